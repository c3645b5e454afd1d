/** Detects repeated batches: the daemon sends `provisional` events again when they are stored. */
export class Repeats {
  #shownTo = 0;

  /** Whether everything in this message was shown before. */
  has({ type, provisional, snapshot, data }) {
    if (type !== "batch" || snapshot) return false;
    if (provisional) this.#shownTo = Math.max(this.#shownTo, data.window_end);
    return !provisional && data.window_end <= this.#shownTo;
  }
}
