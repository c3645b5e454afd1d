/** Fetches the summary, the incidents and the reachability of the shown time, while that is in the past. */
import { isSameStep, lasts } from "../data/incidents.js";
import { cellsOf } from "../events/cells.js";
import { STORED_WITHIN_MS, firstAnswer } from "./first-answer.js";
import { Latest } from "./requests.js";
import { RETRY_MS } from "./sources.js";

/** The summary keeps the sentence of a minor warning for up to this time after its incident has changed. */
const HELD_MS = 10_000;

export class PastFetch {
  #incidentsRequest = new Latest("shown time");
  #reachabilityRequest = new Latest("reachability");
  #stepRequest = new Latest("step");

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Whether the last fetch has failed for a temporary reason. */
  get canRetry() {
    return this.#incidentsRequest.canRetry || this.#reachabilityRequest.canRetry;
  }

  /** Fill `page.pastAnswer`. A live page needs none. */
  async fetch() {
    const { page } = this;
    const { time } = page;
    // A request that hangs must not outlast the time that it is about.
    if (time.instant !== page.visit?.step.at_ms) this.#stepRequest.cancel();
    if (time.isLive) for (const request of [this.#incidentsRequest, this.#reachabilityRequest]) request.cancel();
    if (time.isLive || !time.isKnown) return;
    const at = time.atParameter;
    const { row } = page.events;
    const answer = await (row ? this.#answerWith(row) : this.#incidentsRequest.ask("api/incidents", { at }));
    if (!answer || time.isLive) return;
    // The last reachability stays until the new one arrives, so that its table does not flicker.
    page.pastAnswer = { ...answer, at, reachability: page.pastAnswer?.reachability };
    page.changed();

    const isPartitioned = answer.incidents.some((incident) => incident.sides.length);
    if (isPartitioned) await this.#fetchReachability(answer.at ?? at);
    else this.#reachabilityRequest.cancel();
  }

  /** The first answer with the verdicts that the node and the shard of a row have after its window. */
  #answerWith(/** @type {Row} */ row) {
    const { store, nodeLabels } = this.page;
    const history = store.clusterHistory;
    const { node, shard } = cellsOf(row, (id, publisher) => nodeLabels.nameOf(id, publisher));
    const from = Math.max(row.at, row.end);
    const verdicts = [history.verdict(node, from), history.leadership(shard, from), history.writes(shard, from)];
    const changes = verdicts.filter((verdict) => verdict?.at > row.start);
    const isWanted = ({ summary }) => changes.every((change) => change.at <= summary.at_ms);
    return firstAnswer(this.#incidentsRequest, { from, to: from + STORED_WITHIN_MS, isWanted });
  }

  /**
   * The first time at which the daemon knew a step; the time of the step if that is not found.
   * @param {() => boolean} isWanted whether the user still waits for it. So long, a failed search is repeated.
   */
  async timeWith(step, isWanted = () => false) {
    const from = step.at_ms;
    const stepsOf = (answer) => answer.incidents.flatMap((incident) => incident.steps);
    const stepIn = (answer) => stepsOf(answer).find((each) => isSameStep(each, step));
    const search = { from, to: this.page.time.now, isWanted: stepIn, query: { from, to: from } };
    let answer = await firstAnswer(this.#stepRequest, search);
    while (this.#stepRequest.canRetry) {
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      if (!isWanted()) return from;
      answer = await firstAnswer(this.#stepRequest, search);
    }
    if (!answer || !stepIn(answer)) return from;
    // A short outage can get its step only together with that of its end. It is then shown just before it ends.
    const newSteps = stepsOf(answer).filter((each) => each.at_ms > Math.max(from, answer.at - STORED_WITHIN_MS));
    const end = newSteps.find((each) => JSON.stringify(each.subject) === JSON.stringify(step.subject));
    if (end && stepIn(answer).over) return end.at_ms - 1;
    const incident = answer.incidents.find(({ steps }) => steps.includes(stepIn(answer)));
    return this.#timeWithSummary(incident, answer);
  }

  /** The first time from that of an answer on at which the summary agrees with one of its incidents. */
  async #timeWithSummary(incident, answer) {
    const isWanted = ({ summary }) => (lasts(incident) ? summary.title === incident.title : !summary.severity);
    const isCurrent = answer.incidents.some((each) => lasts(each) && each.title === answer.summary.title);
    if (answer.summary.severity !== "warning" || isCurrent) return answer.at;
    const to = Math.min(answer.at + HELD_MS + STORED_WITHIN_MS, this.page.time.now);
    const later = await firstAnswer(this.#stepRequest, { from: answer.at, to, isWanted });
    return (later ?? answer).at;
  }

  async #fetchReachability(at) {
    // After a failure, the reachability of another time must not stay.
    const forget = () => this.#showReachability(undefined);
    const reachability = await this.#reachabilityRequest.ask("api/reachability", { at }, forget);
    if (reachability) this.#showReachability(reachability);
  }

  #showReachability(reachability) {
    const { page } = this;
    // The page may have gone live during the request.
    if (!page.pastAnswer) return;
    page.pastAnswer.reachability = reachability;
    page.changed();
  }
}
