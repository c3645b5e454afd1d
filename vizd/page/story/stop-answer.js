/** A part of the story of a node: whether it may be stopped now, with the daemon's reason and advice. */
import { Latest, Refresh } from "../net/requests.js";
import { formatClock } from "../text/clocks.js";
import { add, element, part, setHidden, setPieces, setText, showEach } from "../ui/dom.js";

/** Each question asks all daemons of the log which nodes they hear, and takes 2 to 8 s. */
const REFRESH_MS = 10_000;
/** An older answer is not shown, because somebody could act on its `yes`. */
const HOLDS_MS = 20_000;
const WORDS = { yes: ["b", "Yes."], no: ["amber", "No."], unknown: ["b", "Not known."] };

export class StopAnswer {
  #latest = new Latest("stop");
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** The node and the state of the cluster that the last question was about. */
  #subject;
  #answer;
  #answeredAt = -Infinity;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.part = part(parent, "OK to stop?");
    this.part.root.classList.add("stop-answer");
    this.sentence = add(this.part.body, "p.text");
    this.advice = add(this.part.body, "ul.advice");
  }

  /** @param {number} [id] the node; undefined if it is no member */
  draw(id) {
    const { time, summary, isPast, isStale } = this.page;
    // The daemon answers only about the present, or the end of a file.
    const isWanted = id !== undefined && summary !== undefined && !isPast && !isStale;
    setHidden(this.part.root, !isWanted);
    const subject = isWanted ? `${id}/${summary.severity}/${summary.nodes.up}` : undefined;
    const isExpired = !time.file && performance.now() - this.#answeredAt > HOLDS_MS;
    if (subject !== this.#subject || isExpired) this.#answer = undefined;
    this.#subject = subject;
    this.#refresh.runIfDue(() => (isWanted ? this.#ask(id) : this.#latest.cancel()), subject, { isLive: !time.file });

    const answer = this.#answer;
    if (answer) setPieces(this.sentence, WORDS[answer.answer], ` ${answer.reason}`);
    else setPieces(this.sentence, this.#latest.failureText ?? "Asking the daemon.");
    setText(this.part.note, answer ? `at ${formatClock(answer.at_ms)}` : "");
    const texts = answer?.advice.map(({ text }) => text) ?? [];
    showEach(this.advice, texts, () => element("li"), setText);
  }

  async #ask(id) {
    const subject = this.#subject;
    const answer = await this.#latest.ask("api/ok-to-stop", { nodes: id });
    if (subject !== this.#subject) return;
    this.#answer = answer;
    this.#answeredAt = performance.now();
    this.page.changed();
  }
}
