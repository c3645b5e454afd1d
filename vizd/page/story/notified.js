/** A paragraph in the story of an incident: who was paged when, and which pages and ends have failed or came late. */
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
  const byReceiver = [...Map.groupBy(pages, (item) => item.receiver_id ?? item.receiver).values()];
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
    // A pager keeps its alert open until it gets the end.
    ...troublePieces(notifications.filter(({ kind }) => ["page", "end"].includes(kind))),
  ];
  return pieces.filter(([, text]) => text);
}

const isLate = (item) => item.failed_ms !== undefined;
/** A retry can have another title than the message that has failed. That one has then never arrived. */
const isReplaced = (item) => item.failed_title !== undefined;
const firstTitleOf = (item) => item.failed_title ?? item.title;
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

/** For each of the newest messages that have failed or came late: what has happened at which receiver, and its title. */
function troublePieces(messages) {
  const byTitle = [...Map.groupBy(messages.filter(isTroubled), firstTitleOf).values()];
  const pieces = byTitle.slice(-MAX_TROUBLED).flatMap((items) => {
    const [first] = items;
    const outcomes = items.map(troubleText).join(", and ");
    return [
      ["amber", `${subjectText(first)} ${outcomes}: `],
      ["", `“${firstTitleOf(first)}” `],
      ...items.filter(isReplaced).map((item) => ["", replacementText(item)]),
    ];
  });
  const moreCount = byTitle.length - MAX_TROUBLED;
  return moreCount > 0 ? [...pieces, ["amber", `Earlier ones that failed or came late: ${moreCount}.`]] : pieces;
}

function subjectText({ kind, is_below_critical: isMessage }) {
  if (kind === "end") return "The message about the end";
  return isMessage ? "A message" : "A page";
}

const replacementText = ({ receiver, at_ms, title }) =>
  `A later one reached ${receiver} instead, at ${formatClock(at_ms)}: “${title}” `;

function troubleText(item) {
  const clock = formatClock(item.at_ms);
  if (isReplaced(item)) return `has not reached ${item.receiver} (first tried at ${formatClock(item.failed_ms)})`;
  if (isPartial(item)) return `reached only some recipients of ${item.receiver}, at ${clock}`;
  if (!isLate(item)) return `has not reached ${item.receiver} (first tried at ${clock})`;
  return `reached ${item.receiver} late, at ${clock} (first tried at ${formatClock(item.failed_ms)})`;
}
