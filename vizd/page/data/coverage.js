/** The daemon's coverage of each node: whether its stream is open, and where data is missing. */

export class Coverage {
  /** By node, its item of `/api/coverage`. */
  nodes = new Map();

  /** Replace all by an answer of `/api/coverage`. */
  take(answer) {
    this.nodes = new Map(answer.nodes.map((coverage) => [coverage.node, coverage]));
  }

  /** `[start, end]` of each part of [from, to) in which a node's stream was closed. One that still is ends at `to`. */
  holes(node, from, to) {
    const { connected, disconnected = [] } = this.nodes.get(node) ?? {};
    const holes = [];
    for (const span of disconnected) {
      const isStillClosed = !connected && span === disconnected.at(-1);
      const end = isStillClosed ? Infinity : span.to_ms;
      if (end > from && span.from_ms < to) holes.push([Math.max(span.from_ms, from), Math.min(end, to)]);
    }
    return holes;
  }

  /** The times in which events of a node were lost, as `{from_ms, to_ms, events}`. */
  losses(node) {
    return this.nodes.get(node)?.lost ?? [];
  }
}
