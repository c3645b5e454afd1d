/** What the page shows as a query, so that a link shows the same to others. Pure. */
import { MEASURES } from "./data/measures.js";
import { DEFAULT_TYPES } from "./story/events.js";
import { WINDOWS_S } from "./time.js";

const USUAL_WINDOW = "5";
const MAX_ID = 128;

/** Parse the `search` of a location. Missing and invalid values are undefined. */
export function readUrl(search) {
  const query = new URLSearchParams(search);
  const number = (name) => (/^\d{1,15}$/.test(query.get(name) ?? "") ? Number(query.get(name)) : undefined);
  const incident = query.get("incident") ?? "";
  const span = /^(\d{1,15})-(\d{1,15})$/.exec(query.get("compare") ?? "");
  return {
    at: number("at"),
    seconds: WINDOWS_S.find((each) => windowText(each) === query.get("window")),
    measure: Object.keys(MEASURES).find((each) => each === query.get("measure")),
    incident: /^[\w.-]+$/.test(incident) && incident.length <= MAX_ID ? incident : undefined,
    node: number("node"),
    secondNode: number("node2"),
    shard: number("shard"),
    span: span && Number(span[1]) < Number(span[2]) ? [Number(span[1]), Number(span[2])] : undefined,
    isHourly: query.get("with") === "hour" || undefined,
    hasEvents: query.has("events") || undefined,
    hasIncidents: query.has("incidents") || undefined,
    types: query.has("types") ? query.get("types").split(",").filter(Boolean) : undefined,
    text: query.get("filter") ?? undefined,
    isUtc: query.get("zone") === "utc" || undefined,
    isWall: query.has("wall") || undefined,
  };
}

/** The inverse of `readUrl`. Default values are left out. */
export function writeUrl(view) {
  const { at, seconds, measure, incident, node, secondNode, shard, span, types, text } = view;
  const query = new URLSearchParams();
  const set = (name, value) => value !== undefined && query.set(name, String(value));
  set("at", at === undefined ? undefined : Math.round(at));
  if (windowText(seconds) !== USUAL_WINDOW) set("window", windowText(seconds));
  set("measure", measure);
  set("incident", incident);
  set("node", node);
  set("node2", secondNode);
  set("shard", shard);
  set("compare", span?.map(Math.round).join("-"));
  if (view.isHourly) set("with", "hour");
  if (view.hasEvents) set("events", true);
  if (view.hasIncidents) set("incidents", true);
  if ([...types].sort().join() !== [...DEFAULT_TYPES].sort().join()) set("types", [...types].join());
  if (text) set("filter", text);
  if (view.isUtc) set("zone", "utc");
  if (view.isWall) set("wall", true);
  return query.size ? `?${String(query).replaceAll("%2C", ",")}` : "";
}

/** `20s`, or a number of minutes. */
const windowText = (seconds) => (seconds < 60 ? `${seconds}s` : String(seconds / 60));
