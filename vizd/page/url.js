/** Converts the view of the page to the query of its URL and back, so that a link shows the same to others. Pure. */
import { MEASURES } from "./data/measures.js";
import { USUAL_WINDOW_S, WINDOWS_S } from "./time.js";

/** The daemon makes no longer id of an incident. */
const MAX_ID_LENGTH = 128;

/** The views of all shards, with their titles. */
export const SHARD_VIEWS = { leaders: "Leaders", heat: "Heat map", table: "Table" };

/** Parse the `search` of a location. Missing and invalid values are undefined. */
export function readUrl(search) {
  const query = new URLSearchParams(search);
  // `types` selects whole types, with their gauges. The page writes them as a part of `filter`.
  const filterTexts = [query.get("types"), query.get("filter")].filter(Boolean);
  return {
    at: readTime(query.get("at")),
    stepAt: readNumber(query.get("step")),
    seconds: WINDOWS_S.find((seconds) => windowText(seconds) === query.get("window")),
    measure: Object.keys(MEASURES).find((field) => field === query.get("measure")),
    shardView: Object.keys(SHARD_VIEWS).find((name) => name === query.get("view")),
    incident: readId(query.get("incident")),
    node: readNumber(query.get("node")),
    secondNode: readNumber(query.get("node2")),
    shard: readNumber(query.get("shard")),
    span: readSpan(query.get("compare")),
    isHourly: flag(query.get("with") === "hour"),
    hasEvents: flag(query.has("events") || query.has("event")),
    hasIncidents: flag(query.has("incidents")),
    text: filterTexts.join(", ") || undefined,
    hasGauges: flag(query.has("gauges") || query.has("types")),
    eventId: readId(query.get("event")),
    isUtc: flag(query.get("zone") === "utc"),
    isWall: flag(query.has("wall")),
  };
}

const flag = (isSet) => (isSet ? true : undefined);

/** A whole number of up to 15 digits. JavaScript could round a longer one. */
function readNumber(text) {
  return /^\d{1,15}$/.test(text ?? "") ? Number(text) : undefined;
}

/** A time in ms. As in the daemon's API, it may have a fraction, and with ten digits it is in seconds. */
function readTime(text) {
  if (!/^\d{1,15}(\.\d+)?$/.test(text ?? "")) return undefined;
  const time = Number(text);
  const isSeconds = time >= 1e9 && time < 1e10;
  return isSeconds ? Math.round(time * 1_000) : Math.floor(time);
}

function readId(text) {
  const isValid = /^[\w.-]+$/.test(text ?? "") && text.length <= MAX_ID_LENGTH;
  return isValid ? text : undefined;
}

/** `[from, to]` from a text such as `1765000000000-1765000060000`. */
function readSpan(text) {
  const match = /^(\d{1,15})-(\d{1,15})$/.exec(text ?? "");
  if (!match) return undefined;
  const from = Number(match[1]);
  const to = Number(match[2]);
  return from < to ? [from, to] : undefined;
}

/** The inverse of `readUrl`. Default values are left out. */
export function writeUrl(view) {
  const { at, seconds, measure, incident, node, secondNode, shard, span, text } = view;
  const query = new URLSearchParams();
  const set = (name, value) => {
    if (value !== undefined) query.set(name, String(value));
  };
  if (at !== undefined) set("at", Math.round(at));
  set("step", view.stepAt);
  if (seconds !== USUAL_WINDOW_S) set("window", windowText(seconds));
  set("measure", measure);
  set("view", view.shardView);
  set("incident", incident);
  set("node", node);
  set("node2", secondNode);
  set("shard", shard);
  set("compare", span?.map(Math.round).join("-"));
  if (view.isHourly) set("with", "hour");
  if (view.hasEvents) set("events", true);
  if (view.hasIncidents) set("incidents", true);
  set("event", view.eventId);
  if (text) set("filter", text);
  if (view.hasGauges) set("gauges", true);
  if (view.isUtc) set("zone", "utc");
  if (view.isWall) set("wall", true);
  if (!query.size) return "";
  // A comma is allowed in a query, and easier to read.
  return `?${String(query).replaceAll("%2C", ",")}`;
}

/** `20s`, or a number of minutes. */
const windowText = (seconds) => (seconds < 60 ? `${seconds}s` : String(seconds / 60));
