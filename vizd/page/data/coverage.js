/** The daemon's coverage of each node: whether its stream is open, and where data is missing. */

export class Coverage {
  nodes = new Map();

  /** Take an answer of `/api/coverage`. */
  take(answer) {
    this.nodes = new Map(answer.nodes.map((each) => [each.node, each]));
  }

  /** The spans of [from, to) in which a node's stream was closed; one that is still closed goes on to `to`. */
  holes(node, from, to) {
    const { connected, disconnected = [] } = this.nodes.get(node) ?? {};
    return disconnected
      .map((each) => [each.from_ms, !connected && each === disconnected.at(-1) ? Infinity : each.to_ms])
      .filter(([begin, end]) => end > from && begin < to)
      .map(([begin, end]) => [Math.max(begin, from), Math.min(end, to)]);
  }

  /** The losses of a node, as `{from_ms, to_ms, events}`. */
  losses(node) {
    return this.nodes.get(node)?.lost ?? [];
  }
}
