/**
 * The incidents and the summary. All their sentences come from the daemon. Pure.
 */

/** As many as the daemon keeps, with some that are still open. */
const MAX_INCIDENTS = 1_000;
/** The shards of a node can lose their leader before the node is known to have a problem. */
const EARLIER_MS = 1_000;
const SEVERITIES = ["critical", "warning", "info"];

export class Incidents {
  constructor() {
    this.clear();
  }

  clear() {
    this.byId = new Map();
    this.summary = undefined;
    this.version = (this.version ?? 0) + 1;
  }

  /** For each request that waits for its answer: the incidents that were updated meanwhile, by id. */
  #updatesByRequest = new Set();

  /**
   * Take the answer of `request`, a promise of `/api/incidents` for now. It does not replace what the stream has sent
   * meanwhile, nor the summary while `isStreaming()`: the stream sends only changes, so it would not correct them.
   */
  async load(request, isStreaming) {
    const updates = new Map();
    this.#updatesByRequest.add(updates);
    const { summary, incidents } = await request.finally(() => this.#updatesByRequest.delete(updates));
    this.byId = new Map(incidents.filter((each) => !each.part_of).map((each) => [each.id, each]));
    for (const incident of updates.values()) this.update(incident);
    if (!this.summary || !isStreaming()) this.summary = summary;
    this.version += 1;
  }

  /** Take one incident, or a newer version of it. */
  update(incident) {
    for (const updates of this.#updatesByRequest) updates.set(incident.id, incident);
    if (incident.part_of) this.byId.delete(incident.id);
    else this.byId.set(incident.id, incident);
    if (this.byId.size > MAX_INCIDENTS) this.byId.delete(this.byId.keys().next().value);
    this.version += 1;
  }

  get(id) {
    return this.byId.get(id);
  }

  /** Whether `shard` is a part of an incident at `at`. */
  includes(shard, at) {
    if (this.#spansOf !== this.version) this.#index();
    return this.#spans.get(shard)?.some(([from, to]) => at >= from && at <= to) ?? false;
  }

  #spans = new Map();
  #spansOf;

  #index() {
    this.#spansOf = this.version;
    this.#spans.clear();
    for (const incident of this.byId.values()) {
      const span = [incident.from_ms - EARLIER_MS, endOf(incident) ?? Infinity];
      for (const shard of incident.shards) this.#spans.set(shard, [...(this.#spans.get(shard) ?? []), span]);
    }
  }

  /** All of them, the newest first. */
  newestFirst() {
    return [...this.byId.values()].sort((one, other) => other.from_ms - one.from_ms);
  }

  /** The one that the summary is about: the worst one that lasts. */
  worst() {
    return worstOf(this.byId.values());
  }
}

/** Whether its problems last. The daemon keeps an incident open for a while after they have ended. */
export const lasts = ({ open, steps }) => open && steps.some((each) => !each.over);

/** The worst one that lasts: the highest severity, then the newest; undefined: none lasts. */
export function worstOf(incidents) {
  const order = (one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity) || other.from_ms - one.from_ms;
  return [...incidents].filter(lasts).sort(order)[0];
}

/** Whether the cluster is known to be healthy. False if no shard has a known leader. */
export const isFine = ({ severity, nodes, shards }) => !severity && nodes.up > 0 && (shards.led > 0 || !shards.total);

/** When its problems ended; undefined while they last. */
export function endOf(incident) {
  if (incident.to_ms !== null) return incident.to_ms;
  return lasts(incident) ? undefined : Math.max(incident.from_ms, ...incident.steps.map((each) => each.at_ms));
}

/** The next incident after `at`, or the previous one before it, other than `id`; undefined: there is none. */
export function neighbour(incidents, at, sign, id) {
  const others = incidents.filter((each) => each.id !== id && (each.from_ms - at) * sign > 0);
  return others.sort((one, other) => (one.from_ms - other.from_ms) * sign)[0];
}
