/** Chooses the few nodes that get a full row above the raster: those with a problem, and the one that is open. */
import { severityOf, worstFirst } from "../data/model.js";

/** More rows would leave too little room for the shards. */
const MAX_ROWS = 2;
/** A row stays for this long after its problem has ended, so that rows do not jump. */
const STAYS_MS = 60_000;

export class ProblemRows {
  /** By node, when it was last seen with a problem, by `performance.now()`. */
  #lastProblemAt = new Map();

  /**
   * Note which nodes have a problem now, and return the nodes that get a row, the worst first.
   * @param {Model} model
   * @param {number} [openNode] the node that is open in the story
   */
  update({ nodes, byNode }, openNode) {
    const now = performance.now();
    for (const node of nodes) {
      if (severityOf(node)) this.#lastProblemAt.set(node.id, now);
    }
    for (const [id, at] of this.#lastProblemAt) {
      if (now - at > STAYS_MS || !byNode.has(id)) this.#lastProblemAt.delete(id);
    }
    const recent = nodes.filter((node) => this.#lastProblemAt.has(node.id));
    const worst = worstFirst(recent).slice(0, MAX_ROWS);
    const lacksOpenNode = byNode.has(openNode) && !worst.some((node) => node.id === openNode);
    return lacksOpenNode ? [...worst.slice(0, MAX_ROWS - 1), byNode.get(openNode)] : worst;
  }
}
