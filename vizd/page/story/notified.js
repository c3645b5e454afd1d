/** A paragraph in the story of an incident: who was paged when, and which pages have failed or came late. */
import { Latest, Refresh } from "../net/requests.js";
import { formatClock } from "../text/clocks.js";
import { add, setHidden, setPieces } from "../ui/dom.js";

const REFRESH_MS = 5_000;
/** More titles would push the rest of the story far down. The report lists all. */
const MAX_TROUBLED = 3;

export class Notified {
  #latest = new Latest("notifications");
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  #id;
  #answer;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.line = add(parent, "p.explained.notified");
  }

  /** It describes the whole incident, whatever time is shown. */
  draw({ id }) {
    if (id !== this.#id) this.#answer = undefined;
    this.#id = id;
    this.#refresh.runIfDue(() => this.#ask(id), id, { isLive: !this.page.time.file });
    const pieces = this.#answer ? piecesOf(this.#answer) : [];
    setHidden(this.line, !pieces.length);
    setPieces(this.line, ...pieces);
  }

  async #ask(id) {
    const answer = await this.#latest.ask("api/notifications", { incident: id });
    if (!answer || id !== this.#id) return;
    this.#answer = answer;
    this.page.changed();
  }
}

/** The sentences about an answer of `/api/notifications`, for `setPieces`. */
export function piecesOf({ notifications, remark, not_recorded: notRecorded }) {
  // A daemon without receivers would have the same remark in each incident.
  if (notRecorded && !notifications.length) return [];
  const pages = notifications.filter(({ kind }) => kind === "page");
  // The items that 3.1.0 has stored have no id.
  const byReceiver = grouped(pages, (item) => item.receiver_id ?? item.receiver);
  const isPage = (item) => !item.is_below_critical;
  const isMessage = (item) => item.is_below_critical;
  const onTime = byReceiver.map((items) => {
    const sent = items.filter((item) => item.result === "sent" && !isTroubled(item));
    return sent.some(isPage) ? sent.filter(isPage) : sent;
  });
  const reached = (isWanted) => onTime.filter((items) => items.some(isWanted)).map(arrivalsText);
  const held = byReceiver.map((items) => items.at(-1)).filter(({ result }) => result === "held");
  const reasons = (isWanted) => held.filter(isWanted).map(({ reason }) => reason);
  const sentence = (start, texts) => (texts.length ? `${start} ${[...new Set(texts)].join(", ")}. ` : "");
  const pieces = [
    ["", sentence("Paged", reached(isPage))],
    ["", sentence("Sent a message to", reached(isMessage))],
    ["", sentence("A page was held back by", reasons(isPage))],
    ["", sentence("A message was held back by", reasons(isMessage))],
    ["", remark ?? ""],
    ...troublePieces(pages),
  ];
  return pieces.filter(([, text]) => text);
}

/** A list of items for each key, in the order of their first items. */
const grouped = (items, keyOf) =>
  [...new Set(items.map(keyOf))].map((key) => items.filter((item) => keyOf(item) === key));

const isLate = (item) => item.failed_ms !== undefined;
/** A page that was sent has a reason if only some recipients of its receiver have got it. */
const isPartial = (item) => item.result === "sent" && Boolean(item.reason);
const isTroubled = (item) => item.result === "failed" || isLate(item) || isPartial(item);

/** `Pager at 12:07:11 and 12:09:30`, for some items of one receiver. */
function arrivalsText(items) {
  const [first, last] = [items[0], items.at(-1)].map((item) => formatClock(item.at_ms));
  const { receiver } = items[0];
  if (items.length > 2) return `${receiver} ${items.length} times from ${first} to ${last}`;
  return items.length > 1 ? `${receiver} at ${first} and ${last}` : `${receiver} at ${first}`;
}

/** For each of the newest pages that have failed or came late: what has happened at which receiver, and its title. */
function troublePieces(pages) {
  const byTitle = grouped(pages.filter(isTroubled), (item) => item.title);
  const pieces = byTitle.slice(-MAX_TROUBLED).flatMap((items) => {
    const { title, is_below_critical: isMessage } = items[0];
    const outcomes = items.map(troubleText).join(", and ");
    return [
      ["amber", `A ${isMessage ? "message" : "page"} ${outcomes}: `],
      ["", `“${title}” `],
    ];
  });
  const moreCount = byTitle.length - MAX_TROUBLED;
  return moreCount > 0 ? [...pieces, ["amber", `Earlier ones that failed or came late: ${moreCount}.`]] : pieces;
}

function troubleText(item) {
  const clock = formatClock(item.at_ms);
  if (isPartial(item)) return `reached only some recipients of ${item.receiver}, at ${clock}`;
  if (!isLate(item)) return `has not reached ${item.receiver} (first tried at ${clock})`;
  return `reached ${item.receiver} late, at ${clock} (first tried at ${formatClock(item.failed_ms)})`;
}
