/**
 * The incidents and the summary, and functions that answer questions about them. Pure.
 *
 * They arrive both over the stream and in answers of `/api/incidents`, and either can be the newer one. `Incidents`
 * merges the two, so that the page never goes back to an older version.
 */
import { HOUR_MS } from "../text/numbers.js";
import { sortedBy } from "./lists.js";

/** This bounds the memory of a page that stays open for long. Beyond it, the one that was added first is dropped. */
const MAX_INCIDENTS = 1_000;
/** The worst first. */
const SEVERITIES = ["critical", "warning", "info"];

export class Incidents {
  byId = new Map();
  summary = undefined;
  /** Those that only the archive has. */
  archived = [];
  /** The time from which `archived` is complete; Infinity: it must be requested again. */
  archivedFrom = Infinity;
  /** Whether the daemon has answered which incidents its log has. */
  isLoaded = false;
  /** For each request that waits for its answer: the incidents that were updated meanwhile, by id. */
  #updatesByRequest = new Set();
  /** The `at_ms` of the summary if it is from an answer. The stream can be a second behind the answers. */
  #answeredAt;
  /**
   * While the stream is behind an answer, the incidents that it has sent, by id; else undefined. They are applied when
   * it has caught up, because it will not repeat them.
   */
  #deferred;

  clear() {
    this.byId = new Map();
    this.isLoaded = false;
    this.summary = undefined;
    this.#answeredAt = undefined;
    this.#deferred = undefined;
    this.archivedFrom = Infinity;
  }

  /**
   * Wait for `request`, a promise of `/api/incidents` about the present, and take its incidents. Those that the stream
   * has sent meanwhile are newer, and stay. If the stream is current, its summary and open incidents stay as well,
   * because they describe one instant.
   * @param {() => boolean} isStreaming whether the stream's messages arrive without a long delay
   */
  async load(request, isStreaming) {
    const summaryBefore = this.summary;
    const updates = new Map();
    this.#updatesByRequest.add(updates);
    const { summary, incidents } = await request.finally(() => this.#updatesByRequest.delete(updates));
    this.isLoaded = true;
    const hasStreamedMeanwhile = this.summary !== summaryBefore;
    const isStreamCurrent = this.summary && !this.#deferred && (isStreaming() || hasStreamedMeanwhile);
    const known = this.byId;
    this.byId = new Map();
    for (const incident of incidents) {
      // It was merged into another one.
      if (incident.part_of) continue;
      const streamed = isStreamCurrent && incident.open ? known.get(incident.id) : undefined;
      this.byId.set(incident.id, streamed ?? incident);
    }
    for (const incident of updates.values()) this.update(incident);
    // An incident that has left the log may be in the archive now.
    if ([...known.keys()].some((id) => !this.byId.has(id))) this.archivedFrom = Infinity;
    if (!isStreamCurrent) {
      this.summary = summary;
      this.#answeredAt = summary?.at_ms;
    }
  }

  /** Take a summary of the stream, or an incident after it. They do not replace those of a later instant. */
  receive(message) {
    if (message.type !== "incident") this.#receiveSummary(message);
    else if (this.#deferred) this.#deferred.set(message.id, message);
    else this.update(message);
  }

  #receiveSummary(summary) {
    if (summary.at_ms < this.#answeredAt) {
      this.#deferred ??= new Map();
      return;
    }
    // The stream has caught up. What it has sent meanwhile must not open an incident again that the answer has ended.
    for (const [id, incident] of this.#deferred ?? []) {
      if (this.get(id)?.open) this.update(incident);
    }
    this.#answeredAt = undefined;
    this.#deferred = undefined;
    this.summary = summary;
  }

  /** Take one incident, or a newer version of it. */
  update(incident) {
    for (const updates of this.#updatesByRequest) updates.set(incident.id, incident);
    if (incident.part_of) this.byId.delete(incident.id);
    else this.byId.set(incident.id, incident);
    if (this.byId.size > MAX_INCIDENTS) {
      const [oldest] = this.byId.keys();
      this.byId.delete(oldest);
    }
  }

  get(id) {
    return this.byId.get(id);
  }

  /** All of them, the newest first. */
  newestFirst() {
    return sortedBy(this.byId.values(), (incident) => -incident.from_ms);
  }

  /** Those of the log and of the archive, the newest first. */
  withArchived() {
    const archived = this.archived.filter((incident) => !this.byId.has(incident.id));
    return sortedBy([...this.byId.values(), ...archived], (incident) => -incident.from_ms);
  }

  /** Those that began in the hour up to `at`, the newest first. */
  hourBefore(at) {
    return this.newestFirst().filter((incident) => incident.from_ms <= at && incident.from_ms > at - HOUR_MS);
  }
}

/** The incidents that match all given parts of a filter. Each word of its `text` must occur in their sentences. */
export function filtered(incidents, { severity, node, text, day = undefined }) {
  const words = text.toLowerCase().match(/\S+/g) ?? [];
  return incidents.filter((incident) => {
    if (severity && incident.severity !== severity) return false;
    if (node !== undefined && !incident.nodes.includes(node)) return false;
    if (day && !lastsOn(incident, day)) return false;
    return !words.length || hasWords(incident, words);
  });
}

const lastsOn = (incident, day) => incident.from_ms < day.to_ms && (incident.to_ms ?? Infinity) >= day.from_ms;

function hasWords({ title, rest, steps }, words) {
  const sentences = [title, rest, ...steps.map((step) => step.text)];
  const text = sentences.join(" ").toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Whether its problems last. The daemon keeps an incident open for a while after they have ended. */
export const lasts = ({ open, steps }) => open && steps.some((step) => !step.over);

/** The worst one that lasts: the one that has the `title` of the summary, else the most severe, then the newest. */
export function worstOf(incidents, title) {
  const order = (one, other) =>
    SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity) || other.from_ms - one.from_ms;
  const lasting = [...incidents].filter(lasts).sort(order);
  return lasting.find((incident) => incident.title === title) ?? lasting[0];
}

/** Whether a summary says that the cluster is healthy: all nodes are up, and all open shards take writes. */
export function isFine({ severity, nodes, shards }) {
  if (severity || !nodes.up || nodes.up !== nodes.total) return false;
  // NoriKV opens a shard at its first use, so unopened ones are no problem. But at least one must take writes.
  if (!shards.with_writes) return shards.total === 0;
  return shards.with_writes + (shards.unopened ?? 0) === shards.total;
}

/** The warning that goes with the title of an incident wherever it is shown; else an empty string. */
export const lossText = ({ impact }) => (impact.may_have_lost_data ? "Writes may be lost." : "");

/** When its problems ended; undefined while they last. */
export function endOf(incident) {
  if (incident.to_ms !== null) return incident.to_ms;
  if (lasts(incident)) return undefined;
  return Math.max(incident.from_ms, ...incident.steps.map((step) => step.at_ms));
}

/** The first incident after `at` if `sign` is 1, the last one before it if it is -1. That with `id` is skipped. */
export function neighbour(incidents, at, sign, id) {
  const others = incidents.filter((incident) => incident.id !== id && (incident.from_ms - at) * sign > 0);
  return sortedBy(others, (incident) => incident.from_ms * sign)[0];
}
