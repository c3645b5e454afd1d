/**
 * Detects batches that the stream repeats. While the daemon can't store events, it sends them as `provisional`, and it
 * sends them again once they are stored. Pure.
 */
export class Repeats {
  /** The end of the newest provisional window, in ms. */
  #shownTo = 0;

  /** Take note of each message of the stream. */
  note(message) {
    if (isWindow(message) && message.provisional) this.#shownTo = Math.max(this.#shownTo, message.data.window_end);
  }

  /** Whether everything in this message was shown before. */
  has(message) {
    return isWindow(message) && !message.provisional && message.data.window_end <= this.#shownTo;
  }
}

/** Whether a message has the events of windows, and not the state. */
const isWindow = ({ type, snapshot }) => type === "batch" && !snapshot;
