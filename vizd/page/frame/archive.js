/**
 * Links between the live page and the archive. The daemon serves this same page for each archived incident, at
 * `/archive/ID/`. A long incident has several files, its parts, at `/archive/ID/PART/`.
 */
import { endOf } from "../data/incidents.js";
import { ApiError, get } from "../net/api.js";
import { archivedFile } from "../net/page-path.js";
import { formatClock, formatDateAndClock } from "../text/clocks.js";
import { DAY_MS } from "../text/numbers.js";
import { byId, element } from "../ui/dom.js";

const { id: INCIDENT_ID, part: PART } = archivedFile() ?? {};
/** The address of the live page, if this page shows a file of the archive. */
export const LIVE_PAGE = livePageAddress();

function livePageAddress() {
  if (!INCIDENT_ID) return null;
  return PART ? "../../../" : "../../";
}

/**
 * Go to the page of an incident that the log lacks, wholly or in part, and return whether there is one. The browser's
 * Back returns to this view.
 */
export async function openArchived(id, { isPartlyInLog }) {
  const address = await findAddress(id, { isPartlyInLog });
  if (address) location.assign(address);
  return address !== undefined;
}

/** The URL names an incident that the log lacks, wholly or in part. If another page has it, replace this page by that. */
export async function followLink(id, { isPartlyInLog }) {
  const address = await findAddress(id, { isPartlyInLog });
  if (address) location.replace(address);
}

/** As `followLink` for an incident that is partly in the log, but only if it is closed and the archive has its end. */
export async function followLinkToSavedEnd(id) {
  const address = await findAddress(id, { isPartlyInLog: true, needsSavedEnd: true });
  if (address) location.replace(address);
}

/**
 * As `addressOf`, but by id, and undefined after a failure. If the incident `isPartlyInLog`, this page can show it, and
 * the failure needs no message. With `needsSavedEnd`, an unfinished incident has no address.
 */
async function findAddress(id, { isPartlyInLog, needsSavedEnd = false }) {
  try {
    const { incident, parts } = await get(`api/incidents/${id}`);
    if (needsSavedEnd && isUnfinished(incident, parts)) return undefined;
    return await addressOf(incident, parts);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (!isPartlyInLog) sayNotShown(error);
    return undefined;
  }
}

/**
 * The address of the incident that this one was merged into, or of its file in the archive; undefined if there is
 * neither. If the archive has only its sentences, these are shown on this page. Throws ApiError.
 */
async function addressOf(incident, parts) {
  if (incident.part_of) return `?incident=${incident.part_of}`;
  if (!parts.length) {
    if (incident.archived) sayOfRequest(`${incident.title} ${incident.rest} The archive has none of its events.`);
    return undefined;
  }
  const address = addressOfPart(incident, parts);
  // Ask the file for its statistics first. If it is damaged, this fails, and the user stays here with a message.
  await get(address.replace(/\?.*/, "api/stats"));
  return address;
}

/** The address of the last part of an incident; that of the first one until the archive has saved its end. */
function addressOfPart(incident, parts) {
  const last = parts.at(-1);
  if (!isUnfinished(incident, parts)) return last.page;
  // `last.page` is `archive/NAME/?incident=ID`. That will soon lead to another file, which a page that is open would mix
  // with this one. An address that names the first part keeps its file.
  return last.page.replace("?", `${parts[0].part}/?`);
}

/** Whether an incident is still open, or its end is not saved yet. */
const isUnfinished = (incident, parts) => incident.open || awaitsEnd(incident, parts);

/** Whether the problems of an incident have ended after its last part. One that has left the log gets no further part. */
const awaitsEnd = (incident, parts) => !incident.archived && parts.at(-1)?.to_ms < endOf(incident);

/** Say which part of an incident this page shows, with links to the other parts and the live page. */
export async function describeArchive() {
  const live = element("a", "Live page", { href: LIVE_PAGE });
  try {
    const { incident, parts } = await get(`${LIVE_PAGE}api/incidents/${INCIDENT_ID}`);
    const missingEnd = awaitsEnd(incident, parts) ? "Its problems are over, but its end is not saved yet. " : "";
    if (parts.length < 2) {
      say("This incident is from the archive. ", missingEnd, live);
      return;
    }
    const shown = parts.find(({ part }) => part === PART) ?? parts.at(-1);
    const others = parts.filter((other) => other !== shown);
    const links = others.map((other) => element("a", `Its ${partName(other)}`, { href: LIVE_PAGE + other.page }));
    const article = shown.part.startsWith("outage") ? "" : "the ";
    const text = `This is ${article}${partName(shown)} of a long incident, from the archive. `;
    say(text, missingEnd, ...missingEvents(parts), ...links.flatMap((link) => [link, " · "]), live);
  } catch (error) {
    // The page asks for a token instead.
    if (!(error instanceof ApiError) || error.isWrongToken) throw error;
    say(`The archive can’t show this: ${error.message}. `, live);
    // The schedule then repeats the request soon.
    throw error;
  }
}

/** Fill `page.daemonSummary`. The requests and the stream of this page are only about its file. */
export async function fetchDaemonSummary(/** @type {Page} */ page) {
  let answer;
  try {
    answer = await get(`${LIVE_PAGE}api/incidents`, { open: true });
  } finally {
    // After a failure, the last summary must not pass for the present.
    page.daemonSummary = answer?.summary;
    page.changed();
  }
}

const partName = ({ part }) => (part === "begin" ? "beginning" : part.replace("-", " "));

/** Return the pieces of a sentence about the times between the parts; none if they overlap. */
function missingEvents(parts) {
  const pairs = parts.slice(1).map((next, index) => [parts[index].to_ms, next.from_ms]);
  const holes = pairs.filter(([from, to]) => from < to);
  if (!holes.length) return [];
  if (holes.length > 1) return ["Events between its parts were not kept. "];
  const [from, to] = holes[0];
  const format = to - from >= DAY_MS ? formatDateAndClock : formatClock;
  const instant = (ms) => element("span.instant", format(ms));
  return ["Events from ", instant(from), " to ", instant(to), " were not kept. "];
}

/** A note about a requested incident could be taken for one about the shown incident. It then stays only this long. */
const BESIDE_INCIDENT_MS = 10_000;
/** While such a note is shown: since when, and the view in which it was first drawn. */
let requestNote;

export const sayNotShown = (/** @type {ApiError} */ error) =>
  sayOfRequest(`The requested incident can’t be shown: ${error.message}`);

function sayOfRequest(text) {
  say(text);
  requestNote = { shownAt: performance.now() };
}

/** Before each frame: remove the note about a requested incident if the page has moved on. */
export function expireNote(/** @type {Page} */ { incident, selection, time }) {
  if (!requestNote) return;
  const view = JSON.stringify([incident?.id, selection, time.instant]);
  requestNote.view ??= view;
  const isOverdue = incident && performance.now() - requestNote.shownAt > BESIDE_INCIDENT_MS;
  if (view === requestNote.view && !isOverdue) return;
  requestNote = undefined;
  say();
}

/** Show texts and links above the story. */
function say(...pieces) {
  const note = byId("archive-note");
  const text = pieces.map((piece) => piece.textContent ?? piece).join("");
  if (note.textContent !== text) note.replaceChildren(...pieces);
}
