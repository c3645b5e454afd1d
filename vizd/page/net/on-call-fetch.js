/** Fetches who is signed in, the active and planned silences, and what has become of the incident of a form. */
import { LIVE_PAGE } from "../frame/archive.js";
import { ApiError, get, identify } from "./api.js";
import { token } from "./token.js";

/** Without a token for reading, only this request finds that an operator's token is revoked, or accepted again. */
const OPERATOR_EVERY_MS = 60_000;
/** The stream reports the active silences at once, but not the planned ones. */
const SILENCES_EVERY_MS = 10_000;
/** The incident of a form is requested at once when the page loses it, and then at this interval. */
const SUBJECT_EVERY_MS = 2_000;

export class OnCallFetch {
  /** The last answer about the caller, and the token that it is about. */
  #identity = {};
  #identifiedToken;
  /** @type {Silence[]} */
  silences = [];
  /** The ids of the summary's silences at the last request; undefined: the request is due anyway. */
  #activeIds;

  constructor(/** @type {Page} */ page, /** @type {import("./schedule.js").Schedule} */ schedule) {
    this.page = page;
    this.schedule = schedule;
  }

  /** @returns {{name?: string, has_operators?: boolean, isRefused?: boolean}} no `name` until the daemon has answered */
  get operator() {
    return this.#identifiedToken === token.get() ? this.#identity : { has_operators: this.#identity.has_operators };
  }

  runIfDue() {
    const { schedule } = this;
    const { time, store, isArchive } = this.page;
    schedule.runIfDue("operator", OPERATOR_EVERY_MS, () => this.#fetchOperator());
    this.#findSubjectIfLost();
    if (time.file || isArchive || schedule.isRunning("silences")) return;
    const activeIds = String(store.incidents.summary?.silences?.map(({ id }) => id));
    const run = activeIds === this.#activeIds ? "runIfDue" : "run";
    this.#activeIds = activeIds;
    schedule[run]("silences", SILENCES_EVERY_MS, () => this.#fetchSilences());
  }

  /** Only the stream reports a merge. A page that polls, or has missed that message, just lacks the incident. */
  #findSubjectIfLost() {
    const { incidents } = this.page.store;
    const openedId = this.page.scene?.onCall.form.incidentId;
    if (openedId === undefined || incidents.follow(openedId)) return;
    const lostId = incidents.wholeIdOf(openedId);
    this.schedule.runIfDue("subject", SUBJECT_EVERY_MS, () => this.#fetchMerge(lostId));
  }

  async #fetchMerge(id) {
    const { incident } = await get(`api/incidents/${id}`);
    if (incident?.part_of) this.page.store.incidents.update(incident);
    this.page.changed();
  }

  /** Take a silence that this page has begun. Otherwise the next form could open without it, and report a change. */
  addSilence({ replaced = undefined, ...silence }) {
    const others = this.silences.filter(({ id }) => id !== silence.id && id !== replaced?.id);
    this.silences = [...others, /** @type {Silence} */ (silence)];
  }

  /** Request the silences at the next check of the schedule. */
  refreshSilences() {
    this.#activeIds = undefined;
  }

  async #fetchOperator() {
    const sent = token.get();
    let operator;
    try {
      // A file of the archive does not name the operator, but its daemon does.
      operator = await identify(sent, LIVE_PAGE ?? "");
    } catch (error) {
      if (!(error instanceof ApiError && error.isWrongToken)) throw error;
      // If reading needs a token, the other requests open its form. Otherwise only operators' tokens are refused.
      operator = { name: null, has_operators: true, isRefused: true };
    }
    if (sent === token.get()) [this.#identity, this.#identifiedToken] = [operator, sent];
    this.page.changed();
  }

  async #fetchSilences() {
    const { silences, at_ms: answeredAt } = await get("api/silences");
    this.silences = silences.map((silence) => ({ ...silence, isPlanned: silence.from_ms > answeredAt }));
    this.page.changed();
  }
}
