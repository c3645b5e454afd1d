/** Fetches the history of nodes, leaders and shard moves in the whole buffer, and passes it to the store. */
import { ApiError, get } from "./api.js";
import { Source } from "./sources.js";

const EVENTS_PER_PAGE = 5_000;
/** Enough for 10,000 moves. Of the moves after these, only the newest are fetched. */
const MAX_PAGES = 8;
/** Catching up takes one request, and another one each time that the page receives newer statuses meanwhile. */
const CATCH_UP_TRIES = 5;
/** The wait after an error, and before a fetch that was requested during another one. */
const FETCH_AGAIN_MS = 3_000;

export class HistoryFetch {
  #source = new Source("changes");
  #isFetching = false;
  #mustFetchAgain = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Fetch the whole history. If this is called while it is being fetched, it is fetched once more after that. */
  async start() {
    const { page } = this;
    if (this.#isFetching) {
      this.#mustFetchAgain = true;
      return;
    }
    // An empty buffer has no history.
    if (page.oldestAt === undefined) return;
    this.#isFetching = true;
    this.#mustFetchAgain = false;
    try {
      await this.#source.track(() => this.#fetch(page.oldestAt));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#mustFetchAgain = true;
    } finally {
      this.#isFetching = false;
    }
    if (this.#mustFetchAgain) setTimeout(() => this.start(), FETCH_AGAIN_MS);
  }

  /** Fetch the history again if it lacks the shown time, or has grown too large. */
  async replaceIfNeeded() {
    const { page } = this;
    const isOnItsWay = this.#isFetching || this.#mustFetchAgain;
    if (!isOnItsWay && page.store.clusterHistory.needsReplacing(page.judgedAt)) await this.start();
  }

  async #fetch(from) {
    const { page } = this;
    let cluster = await get("api/cluster", { from: Math.floor(from), around: Math.floor(page.judgedAt) });
    if (!page.hasHistory) {
      cluster = await this.#caughtUp(cluster);
      // Show the statuses already: the moves take longer, and the plots do not need them.
      page.store.replaceHistory(cluster, [], []);
      page.invalidate();
    }
    const batches = await fetchMoves(from);
    // The state has the moves that were under way. It is that of the first batch, because an earlier one may be gone.
    const state = batches[0] && (await this.#source.get("api/state", { at: batches[0].window_end, types: "shard" }));
    page.store.replaceHistory(await this.#caughtUp(cluster), state?.events ?? [], batches);
    page.hasHistory = true;
    // The answer for a row of the table depends on the verdicts.
    if (page.events.row) page.fetches.past.fetch();
    page.changed();
  }

  /**
   * `cluster` with the changes that the page has received meanwhile. Without them it would go back to earlier statuses.
   */
  async #caughtUp(cluster) {
    let { change, statuses, hasGap } = cluster;
    this.page.fetches.checkLog(change);
    for (let tries = 0; change < this.page.store.change && tries < CATCH_UP_TRIES; tries++) {
      const since = await get("api/cluster", { after: change });
      change = since.change;
      this.page.fetches.checkLog(change);
      hasGap ||= since.truncated;
      statuses = [...statuses, ...since.statuses];
    }
    return { ...cluster, change, statuses, hasGap };
  }
}

/** The batches with Shard events from the time `from` on. */
async function fetchMoves(from) {
  const ask = (range) => get("api/history", { types: "shard", ...range });
  const batches = [];
  let next = Math.floor(from);
  for (let pages = 0; next !== null && pages < MAX_PAGES; pages++) {
    const answer = await ask({ from: next, limit: EVENTS_PER_PAGE });
    batches.push(...answer.batches);
    next = answer.next_from;
  }
  if (next === null) return batches;
  const newest = await ask({ from: next, last: EVENTS_PER_PAGE });
  return [...batches, ...newest.batches];
}
