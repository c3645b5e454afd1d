/** The daemon's coverage of each node: whether its stream is open, and where data is missing. */
import { sortedBy } from "./lists.js";

export class Coverage {
  /** By node, its item of `/api/coverage`. */
  nodes = new Map();
  #late = [];

  /** Replace all by an answer of `/api/coverage`. */
  take(answer) {
    this.nodes = new Map(answer.nodes.map((coverage) => [coverage.node, coverage]));
    this.#late = answer.nodes.flatMap((coverage) => coverage.late ?? []);
  }

  /**
   * `[start, end]` of each part of [from, to) in which a node's stream was closed, or its measurements arrived late.
   * If the stream is still closed, the last part ends at `to`.
   */
  holes(node, from, to) {
    const { connected, disconnected = [], late = [] } = this.nodes.get(node) ?? {};
    const holes = [];
    for (const span of sortedBy([...disconnected, ...late], (each) => each.from_ms)) {
      const isStillClosed = !connected && span === disconnected.at(-1);
      const end = isStillClosed ? Infinity : span.to_ms;
      if (end <= from || span.from_ms >= to) continue;
      const last = holes.at(-1);
      if (last?.[1] >= span.from_ms) last[1] = Math.max(last[1], Math.min(end, to));
      else holes.push([Math.max(span.from_ms, from), Math.min(end, to)]);
    }
    return holes;
  }

  /** Whether the measurements of any node in a part of [from, to) arrived late. */
  isLate(from, to) {
    return this.#late.some((span) => span.to_ms > from && span.from_ms < to);
  }

  /** The times in which events of a node were lost, as `{from_ms, to_ms, events}`. */
  losses(node) {
    return this.nodes.get(node)?.lost ?? [];
  }
}
