/**
 * The incidents that the page knows, and the summary. Pure.
 *
 * They arrive both over the stream and in answers of `/api/incidents`, and either can be the newer one. `Incidents`
 * merges the two, so that an older version does not replace a newer one.
 */
import { HOUR_MS } from "../text/numbers.js";
import { sortedBy } from "./lists.js";

/** This bounds the memory of a page that stays open for long. Beyond it, the oldest one that has ended is dropped. */
const MAX_INCIDENTS = 1_000;

export class Incidents {
  byId = new Map();
  summary = undefined;
  /** Of the incidents that only the archive has, those that the page shows. */
  archived = [];
  /** How many more the archive has: in `total`, and `matching` the request. */
  unfetched = { total: 0, matching: 0 };
  /** The parameters that select the archived incidents to show. The part of the story that lists them sets these. */
  wantedArchived = undefined;
  /** The parameters of `archived`, as JSON; undefined: it must be requested again. */
  archivedQuery = undefined;
  /** Whether the daemon has answered which incidents its log has, since the stream last missed any. */
  isLoaded = false;
  /** By the id of an incident that was merged, the id of the one that it has joined. No list of the daemon has these. */
  #joined = new Map();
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
    this.#joined = new Map();
    this.isLoaded = false;
    this.summary = undefined;
    this.#answeredAt = undefined;
    this.#deferred = undefined;
    this.archivedQuery = undefined;
  }

  /**
   * Wait for `request`, a promise of `/api/incidents` about the present, and take its incidents. Those that the stream
   * has sent meanwhile are newer, and stay. If the stream is current, its summary and open incidents stay as well,
   * because they describe one instant. Returns whether the answer has replaced the summary.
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
    const versionToKeep = (answered) => {
      const prefersStream = isStreamCurrent && answered.open;
      return prefersStream ? (known.get(answered.id) ?? answered) : answered;
    };
    for (const incident of incidents) this.#noteMerge(incident);
    const separate = incidents.filter((incident) => !incident.part_of);
    this.byId = new Map(separate.map((incident) => [incident.id, versionToKeep(incident)]));
    for (const incident of updates.values()) this.update(incident);
    // An incident that has left the log may be in the archive now.
    if ([...known.keys()].some((id) => !this.byId.has(id))) this.archivedQuery = undefined;
    if (!isStreamCurrent) {
      this.summary = summary;
      this.#answeredAt = summary?.at_ms;
    }
    return !isStreamCurrent;
  }

  /** Take a summary or an incident of the stream. While the stream is behind an answer, that answer stays. */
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
    this.#noteMerge(incident);
    if (incident.part_of) this.byId.delete(incident.id);
    else this.byId.set(incident.id, incident);
    if (this.byId.size > MAX_INCIDENTS) this.#dropOldest();
  }

  /** An incident with `part_of` was merged into another one. */
  #noteMerge({ id, part_of: wholeId }) {
    if (!wholeId) return;
    this.#joined.set(id, wholeId);
    const [oldestId] = this.#joined.keys();
    if (this.#joined.size > MAX_INCIDENTS) this.#joined.delete(oldestId);
  }

  /** Drop the oldest incident that has ended; if all are open, the oldest of those. */
  #dropOldest() {
    const all = this.newestFirst();
    const oldest = all.findLast((incident) => !incident.open) ?? all.at(-1);
    this.byId.delete(oldest.id);
  }

  get(id) {
    return this.byId.get(id);
  }

  /** As `get`, but the id of a merged incident means the one that it has joined. */
  follow(id) {
    return this.get(this.wholeIdOf(id));
  }

  /** The id of the incident that contains this one, as far as the page knows; its own if it was not merged. */
  wholeIdOf(id) {
    let current = id;
    // The limit is for a damaged file, whose merges may form a circle.
    for (let left = this.#joined.size; left > 0 && this.#joined.has(current); left--)
      current = this.#joined.get(current);
    return current;
  }

  /** All of them, the newest first. */
  newestFirst() {
    return sortedBy(this.byId.values(), (incident) => -incident.from_ms);
  }

  /** Whether `archived` is not what `wantedArchived` selects. */
  get needsArchived() {
    return JSON.stringify(this.wantedArchived) !== this.archivedQuery;
  }

  /** Take the answer of `/api/incidents` to these parameters. */
  setArchived(parameters, { incidents, archive = { total: 0, matching: 0 } }) {
    this.archived = incidents.filter((incident) => incident.archived);
    const { length } = this.archived;
    this.unfetched = { total: archive.total - length, matching: archive.matching - length };
    this.archivedQuery = JSON.stringify(parameters);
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
