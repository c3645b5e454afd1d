/** The elections, fsyncs, stalls and heat of all shards at the shown time, from `/api/shards`, for their table. */
import { measuredOf } from "../data/shard-table.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatDuration, formatShortDuration } from "../text/numbers.js";

/** The measurements cover a minute, so they change slowly. */
const REFRESH_MS = 5_000;

export class Measurements {
  /** By shard, its measurements. Each answer makes a new map, and an error an empty one. */
  byShard = new Map();
  /** The times that they refer to, as a sentence. */
  spansText = "";
  #latest = new Latest("measurements");
  #refresh = new Refresh(REFRESH_MS, this.#latest);

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  requestIfDue() {
    this.#refresh.runIfDue(() => this.#request(), "shards", this.page.time);
    if (this.#refresh.isBehind && this.spansText) this.#set([], "");
  }

  async #request() {
    const { time } = this.page;
    const answer = await this.#latest.ask("api/shards", { at: time.atParameter }, () => this.#set([], ""));
    if (!answer) return;
    const electionsSpan = formatShortDuration(answer.to_ms - answer.elections_from_ms);
    const storageSpan = formatDuration(answer.to_ms - answer.from_ms);
    this.#set(answer.shards, `Elections of ${electionsSpan}, storage of ${storageSpan}.`);
  }

  #set(shards, spansText) {
    this.byShard = measuredOf(shards);
    this.spansText = spansText;
    this.page.changed();
  }
}
