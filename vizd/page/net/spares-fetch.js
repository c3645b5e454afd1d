/** Fetches how many replicas of the shards work at the shown time. The page does not count them itself. */
import { Latest, Refresh } from "./requests.js";

/** A replica can open or fail without a new summary. That is likely only while some are missing. */
const LACKING_EVERY_MS = 2_000;
const COMPLETE_EVERY_MS = 30_000;

export class SparesFetch {
  #latest = new Latest("spares");
  #refresh = new Refresh(COMPLETE_EVERY_MS, this.#latest);
  /** The shown time of the last request. */
  #instant;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  runIfDue() {
    const { summary, time, store, isWall } = this.page;
    if (this.#refresh.isBehind) store.spares = undefined;
    // The summary and the shown time can change faster than answers arrive. But a request that hangs must give way.
    const hangsInOtherTime = this.#latest.source.isOverdue && !time.isPlaying && time.instant !== this.#instant;
    if (!summary || isWall || (this.#latest.isWaiting && !hangsInOtherTime)) return;
    const isLacking = summary.severity || store.spares?.fewest < store.spares?.of;
    this.#refresh.everyMs = isLacking ? LACKING_EVERY_MS : COMPLETE_EVERY_MS;
    this.#refresh.runIfDue(() => this.#fetch(), `${summary.at_ms}/${summary.short}`, time);
  }

  async #fetch() {
    const { page } = this;
    this.#instant = page.time.instant;
    const answer = await this.#latest.ask("api/spares", { at: page.time.atParameter });
    // A newer request has replaced this one.
    if (this.#latest.isWaiting) return;
    // After an error, the counts of another time must not stay.
    page.store.spares = answer;
    page.changed();
  }
}
