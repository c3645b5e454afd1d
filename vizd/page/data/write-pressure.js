/** The stalls of each node in the window of the plots, and its limit of write pressure. */
import { sortedBy } from "./lists.js";

/** A stall has no event for its end. As in the daemon, it may last for this long after its last report. */
const STALL_OVER_MS = 5_000;

export class WritePressure {
  /** By node, the limit that it has reported, 0 to 1. */
  limits = new Map();
  /** `{node, from_ms, until_ms}` of each stall, by its start. */
  stalls = [];
  /** Whether the stalls are those of the present window of the plots. */
  isLoaded = false;
  /** Whether the stalls have to be requested again. */
  isOutdated = false;

  /** Apply an event of the stream. */
  fold({ event: { data } }) {
    if (data.kind?.kind === "WritePressureUpdate") this.limits.set(data.node, data.kind.threshold);
    else if (data.kind?.kind === "L0Stall") this.isOutdated = true;
  }

  /** Replace the stalls by those of an answer of `/api/storage`. */
  take({ spans, merged }) {
    this.stalls = sortedBy([...spans, ...merged], (stall) => stall.from_ms);
    this.isLoaded = true;
  }

  /** A stall of a node that may last at `at`, or undefined. With `backMs`: one that was reported up to that long ago. */
  stall(node, at, backMs = STALL_OVER_MS) {
    return this.stalls.find((stall) => stall.node === node && stall.from_ms <= at && at <= stall.until_ms + backMs);
  }
}
