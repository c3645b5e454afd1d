/**
 * Provides the incidents of the time at the pointer, which have the faults of the nodes. The newest version of an
 * incident does not say when a fault has ended, so an earlier one may have to be requested.
 */
import { endOf, lasts } from "../data/incidents.js";
import { Latest, Refresh } from "./requests.js";
import { RETRY_MS } from "./sources.js";

/** An answer is shown for times this near to its own. Live plots move on under the pointer while the next one loads. */
const HOLDS_MS = 2_500;

export class PointerFetch {
  #latest = new Latest("pointer");
  #refresh = new Refresh(RETRY_MS, this.#latest);
  #answer;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** The `incidents` as they were at the time `at`, and the nodes whose faults are `pending` until an answer arrives. */
  incidentsAt(at) {
    const covers = (incident) => incident.from_ms <= at && at < (endOf(incident) ?? Infinity);
    const incidents = [...this.page.store.incidents.byId.values()].filter(covers);
    const isUnchanged = (incident) => lasts(incident) && incident.steps.every((step) => step.at_ms <= at);
    if (incidents.every(isUnchanged)) return { incidents, pending: [] };
    // The pointer moves faster than answers arrive.
    if (!this.#latest.isWaiting) this.#refresh.runIfDue(() => this.#fetch(Math.floor(at)), Math.floor(at / 1_000));
    if (Math.abs(this.#answer?.at - at) < HOLDS_MS) return { incidents: this.#answer.incidents, pending: [] };
    return { incidents: [], pending: incidents.flatMap((incident) => incident.nodes) };
  }

  async #fetch(at) {
    const answer = await this.#latest.ask("api/incidents", { open: true, at });
    if (!answer) return;
    this.#answer = { at, incidents: answer.incidents };
    this.page.invalidate();
  }
}
