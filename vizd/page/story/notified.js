/** One line in the story of an incident: who was paged when, and who was not reached. */
import { Latest, Refresh } from "../net/requests.js";
import { formatClock } from "../text/clocks.js";
import { add, setHidden, setPieces } from "../ui/dom.js";

const REFRESH_MS = 5_000;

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
function piecesOf({ notifications, remark, not_recorded: notRecorded }) {
  // A daemon without receivers would have the same remark in each incident.
  if (notRecorded && !notifications.length) return [];
  const pages = notifications.filter(({ kind }) => kind === "page");
  // The items that 3.1.0 has stored have no id.
  const idOf = (item) => item.receiver_id ?? item.receiver;
  const byReceiver = [...new Set(pages.map(idOf))].map((id) => pages.filter((item) => idOf(item) === id));
  const isPage = (item) => !item.is_below_critical;
  const isMessage = (item) => item.is_below_critical;
  const firstSent = byReceiver.flatMap((items) => {
    const sent = items.filter(({ result }) => result === "sent");
    return sent.find(isPage) ?? sent[0] ?? [];
  });
  const newest = (wanted) => byReceiver.map((items) => items.at(-1)).filter(({ result }) => result === wanted);
  const sentence = (start, texts) => (texts.length ? `${start} ${[...new Set(texts)].join(", ")}. ` : "");
  const reached = (isWanted) =>
    firstSent.filter(isWanted).map((item) => `${item.receiver} at ${formatClock(item.at_ms)}`);
  const failed = newest("failed").map(({ receiver }) => receiver);
  const held = newest("held");
  const reasons = (isWanted) => held.filter(isWanted).map(({ reason }) => reason);
  const pieces = [
    ["", sentence("Paged", reached(isPage))],
    ["", sentence("Sent a message to", reached(isMessage))],
    ["amber", sentence("Not reached:", failed)],
    ["", sentence("A page was held back by", reasons(isPage))],
    ["", sentence("A message was held back by", reasons(isMessage))],
    ["", remark ?? ""],
  ];
  return pieces.filter(([, text]) => text);
}
