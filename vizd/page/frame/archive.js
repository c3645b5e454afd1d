/** The way from a link to an incident in the archive, and from there back to the live page. */
import { ApiError, get } from "../net/api.js";
import { formatClock } from "../text/numbers.js";
import { byId, element } from "../ui/dom.js";

const place = /\/archive\/([\w.-]+\.\d+)\/(begin\/)?$/.exec(location.pathname);
/** The address of the live page, if this page shows a file of the archive. */
export const LIVE_PAGE = place && (place[2] ? "../../../" : "../../");

/** Go to an incident that only the archive has. The browser's Back returns to this view. */
export const openArchived = (id) => followLink(id, false, (address) => location.assign(address));

/** Go to the incident that `id` was merged into, or to its file in the archive. `isInLog`: the page can show it. */
export async function followLink(id, isInLog, go = (address) => location.replace(address)) {
  try {
    const { incident, parts } = await get(`api/incidents/${id}`);
    const page = parts.at(-1)?.page;
    if (incident.part_of) go(`?incident=${incident.part_of}`);
    else if (page) {
      await get(page.replace(/\?.*/, "api/stats")); // Fails if the file is damaged.
      go(page);
    } else if (incident.archived) say(`${incident.title} ${incident.rest} The archive has none of its events.`);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (!isInLog) say(`This incident can’t be shown: ${error.message}`);
  }
}

/** Say which part of an incident this page shows, with links to the other part and the live page. */
export async function describeArchive() {
  const live = element("a", "Live page", { href: LIVE_PAGE });
  try {
    const { parts } = await get(`${LIVE_PAGE}api/incidents/${place[1]}`);
    const [begin, end] = parts;
    if (!end) return say("This incident is from the archive. ", live);
    const [shown, other] = place[2] ? [begin, end] : [end, begin];
    const hole = `Events from ${formatClock(begin.to_ms)} to ${formatClock(end.from_ms)} were not kept. `;
    const link = element("a", `Its ${other.part}`, { href: LIVE_PAGE + other.page });
    const text = `This is the ${shown.part} of a long incident, from the archive. `;
    say(text, begin.to_ms < end.from_ms ? hole : "", link, " · ", live);
  } catch (error) {
    if (!(error instanceof ApiError) || error.status === 401) throw error;
    say(`The archive can’t show this: ${error.message}. `, live);
  }
}

function say(...pieces) {
  const note = byId("archive-note");
  const text = pieces.map((each) => each.textContent ?? each).join("");
  if (note.textContent !== text) note.replaceChildren(...pieces);
}
