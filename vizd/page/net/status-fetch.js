/**
 * Fetches the statuses of nodes and shards, and keeps the live stream in step with them.
 *
 * The summary arrives over the stream, but the statuses that it counts have to be requested. So a new summary is held
 * back until they are there. Otherwise the headline would contradict the rows below it.
 */
import { ApiError, DroppedAnswer, get } from "./api.js";

/** The usual interval of the request for statuses that have changed. */
export const STATUSES_EVERY_MS = 1_000;
/** The name of that request in the schedule. */
export const STATUSES = "statuses";
/** Summaries that arrive within this time share a request. */
const SOONEST_MS = 50;
/** A summary waits for its statuses at most this long. */
const MAX_WAIT_MS = 5_000;

export class StatusFetch {
  /** The messages that are held back, in groups: a summary and the incidents after it. Each is its `show` function. */
  #heldGroups = new Set();
  #timer;

  constructor(/** @type {Page} */ page, /** @type {import("./schedule.js").Schedule} */ schedule) {
    this.page = page;
    this.schedule = schedule;
  }

  /** Fetch the statuses that have changed, and show the messages that have waited for them. */
  async fetch() {
    const { page } = this;
    const { store } = page;
    const after = store.change;
    // Only these groups: the answer may be too old for summaries that arrive while it is on its way.
    const groups = [...this.#heldGroups];
    const requestedAt = performance.now();
    const answer = await this.#ask(after);
    if (store.change !== after) {
      // The whole history was replaced meanwhile, so the answer does not continue it.
      this.#fetchSoon();
      return;
    }
    page.fetches.checkLog(answer.change);
    const wasLacking = page.freshness.lacksStatuses;
    store.applyStatuses(answer);
    page.freshness.statusesReceived(requestedAt, performance.now());
    this.#release(groups);
    const isFirstAnswer = after === undefined;
    if (isFirstAnswer) page.invalidate();
    else if (answer.statuses.length || wasLacking) page.changed();
  }

  async #ask(after) {
    const { page } = this;
    try {
      return await get("api/cluster", { after });
    } catch (error) {
      if (error instanceof ApiError && !(error instanceof DroppedAnswer)) {
        page.freshness.statusesFailed(error.message, performance.now());
        // The next request decides whether the page is stale, so it must follow soon.
        page.fetches.endCalm();
      }
      throw error;
    }
  }

  /** Drop the messages that are held back. */
  forget() {
    this.#heldGroups.clear();
  }

  /** Fetch the statuses, and then call `show` for a summary that counts newer ones than the page has. */
  showAfterFetch(show) {
    const group = [show];
    this.#heldGroups.add(group);
    const heldAt = performance.now();
    setTimeout(() => {
      if (this.#heldGroups.has(group)) this.page.freshness.summaryIsAhead(heldAt);
      this.#release([group]);
    }, MAX_WAIT_MS);
    this.#fetchSoon();
  }

  /** Call `show` for any other message: now, or after those that are held back. */
  showInOrder(show) {
    const lastGroup = [...this.#heldGroups].at(-1);
    if (lastGroup) lastGroup.push(show);
    else show();
  }

  #release(groups) {
    for (const group of groups) {
      // Both its answer and its timeout release a group. The first one counts.
      const wasHeld = this.#heldGroups.delete(group);
      if (!wasHeld) continue;
      for (const show of group) show();
      this.page.changed();
    }
  }

  #fetchSoon() {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      if (this.schedule.isRunning(STATUSES)) this.#fetchSoon();
      else if (this.#heldGroups.size) this.schedule.run(STATUSES, STATUSES_EVERY_MS, () => this.fetch());
    }, SOONEST_MS);
  }
}
