/** Fetches the summary, the incidents and the reachability of the shown time, while that is in the past. */
import { Latest } from "./requests.js";

export class PastFetch {
  #incidentsRequest = new Latest();
  #reachabilityRequest = new Latest();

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
    if (time.isLive || !time.isKnown) return;
    const at = time.atParameter;
    const answer = await this.#incidentsRequest.ask("api/incidents", { at });
    if (!answer || time.isLive) return;
    // The last reachability stays until the new one arrives, so that its table does not flicker.
    page.pastAnswer = { at, ...answer, reachability: page.pastAnswer?.reachability };
    page.changed();

    const isPartitioned = answer.incidents.some((incident) => incident.sides.length);
    if (isPartitioned) await this.#fetchReachability(at);
    else this.#reachabilityRequest.cancel();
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
