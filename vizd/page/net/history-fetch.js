/** Fetches the history of nodes, leaders and shard moves in the whole buffer, and passes it to the store. */
import { ApiError, get } from "./api.js";

/** Events per answer, and the number of answers: enough for an hour of a cluster with problems. */
const HISTORY_PAGE = 5_000;
const HISTORY_PAGES = 8;
/** A further one is needed only if another answer has overtaken it. */
const CATCH_UP_TRIES = 5;
const FETCH_AGAIN_MS = 3_000;

export class HistoryFetch {
  #isFetching = false;
  #mustFetchAgain = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Fetch the whole history. If this is called while it is being fetched, it is fetched once more after that. */
  async start() {
    const { page } = this;
    if (this.#isFetching || page.oldestAt === undefined) {
      this.#mustFetchAgain = this.#isFetching;
      return;
    }
    this.#isFetching = true;
    this.#mustFetchAgain = false;
    try {
      await this.#fetch(page.oldestAt);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#mustFetchAgain = true;
    } finally {
      this.#isFetching = false;
    }
    if (this.#mustFetchAgain) setTimeout(() => this.start(), FETCH_AGAIN_MS);
  }

  async #fetch(from) {
    const { page } = this;
    let cluster = await get("api/cluster", { from: Math.floor(from) });
    if (!page.hasHistory) {
      cluster = await this.#caughtUp(cluster);
      page.store.replaceHistory(cluster, [], []); // The moves take longer, and the plots do not need them.
      page.invalidate();
    }
    const batches = [];
    let next = Math.floor(from);
    for (let pages = 0; next !== null && pages < HISTORY_PAGES; pages++) {
      const answer = await get("api/history", { types: "shard", from: next, limit: HISTORY_PAGE });
      batches.push(...answer.batches);
      next = answer.next_from;
    }
    // As of the first of them: earlier, there may be no state any more.
    const state = batches[0] && (await get("api/state", { at: batches[0].window_end, types: "shard" }));
    page.store.replaceHistory(await this.#caughtUp(cluster), state?.events ?? [], batches);
    page.hasHistory = true;
    page.changed();
  }

  /**
   * `cluster` with the changes that the page has received meanwhile. Without them it would go back to earlier statuses.
   */
  async #caughtUp({ change, statuses }) {
    for (let tries = 0; change < this.page.store.change && tries < CATCH_UP_TRIES; tries++) {
      const since = await get("api/cluster", { after: change });
      change = since.change;
      statuses = [...statuses, ...since.statuses];
    }
    return { change, statuses };
  }
}
