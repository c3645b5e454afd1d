/** The incidents and the summary. All their sentences come from the daemon. Pure. */
import { HOUR_MS } from "../text/numbers.js";
import { sortedBy } from "./lists.js";

/** As many as the daemon keeps, with some that are still open. */
const MAX_INCIDENTS = 1_000;
const SEVERITIES = ["critical", "warning", "info"];

export class Incidents {
  byId = new Map();
  summary = undefined;
  /** Those that only the archive has, from `archivedFrom` on; that is Infinity if they must be requested again. */
  archived = [];
  archivedFrom = Infinity;
  /** Whether the daemon has answered which incidents its log has. */
  isLoaded = false;
  /** For each request that waits for its answer: the incidents that were updated meanwhile, by id. */
  #updatesByRequest = new Set();
  /** The `at_ms` of the summary if it is from an answer. The stream can be a second behind the answers. */
  #answeredAt;
  /** While the stream is behind: its incidents by id. It does not send them again unless they change. */
  #behind;

  clear() {
    this.byId = new Map();
    this.isLoaded = false;
    this.summary = this.#answeredAt = this.#behind = undefined;
    this.archivedFrom = Infinity;
  }

  /**
   * Take the answer of `request`, a promise of `/api/incidents` for now. It does not replace what the stream has sent
   * meanwhile. While `isStreaming()` it also keeps the summary and the open incidents, which are of one instant.
   */
  async load(request, isStreaming) {
    const [updates, held] = [new Map(), this.summary];
    this.#updatesByRequest.add(updates);
    const { summary, incidents } = await request.finally(() => this.#updatesByRequest.delete(updates));
    const before = this.byId;
    this.isLoaded = true;
    const isStreamed = this.summary && !this.#behind && (isStreaming() || this.summary !== held);
    const kept = (each) => (isStreamed && each.open && before.get(each.id)) || each;
    this.byId = new Map(incidents.filter((each) => !each.part_of).map((each) => [each.id, kept(each)]));
    for (const incident of updates.values()) this.update(incident);
    if ([...before.keys()].some((id) => !this.byId.has(id))) this.archivedFrom = Infinity;
    if (!isStreamed) [this.summary, this.#answeredAt] = [summary, summary?.at_ms];
  }

  /** Take a summary of the stream, or an incident after it. They do not replace those of a later instant. */
  receive(message) {
    if (message.type === "incident") {
      if (this.#behind) this.#behind.set(message.id, message);
      else this.update(message);
    } else if (message.at_ms < this.#answeredAt) this.#behind ??= new Map();
    else {
      this.#behind?.forEach((incident, id) => this.get(id)?.open && this.update(incident));
      this.#answeredAt = this.#behind = undefined;
      this.summary = message;
    }
  }

  /** Take one incident, or a newer version of it. */
  update(incident) {
    for (const updates of this.#updatesByRequest) updates.set(incident.id, incident);
    if (incident.part_of) this.byId.delete(incident.id);
    else this.byId.set(incident.id, incident);
    if (this.byId.size > MAX_INCIDENTS) this.byId.delete(this.byId.keys().next().value);
  }

  get(id) {
    return this.byId.get(id);
  }

  /** All of them, the newest first. */
  newestFirst() {
    return sortedBy(this.byId.values(), (each) => -each.from_ms);
  }

  /** Those of the log and of the archive, the newest first. */
  withArchived() {
    const archived = this.archived.filter((each) => !this.byId.has(each.id));
    return sortedBy([...this.byId.values(), ...archived], (each) => -each.from_ms);
  }

  /** Those that began in the hour up to `at`, the newest first. */
  hourBefore(at) {
    return this.newestFirst().filter((each) => each.from_ms <= at && each.from_ms > at - HOUR_MS);
  }
}

/** Those that have the severity, are about the node, last on the day, and have each word of the text in a sentence. */
export function filtered(incidents, { severity, node, text, day = undefined }) {
  const words = text.toLowerCase().match(/\S+/g) ?? [];
  const hasWords = ({ title, rest, steps }) => {
    const all = [title, rest, ...steps.map((each) => each.text)].join(" ").toLowerCase();
    return words.every((word) => all.includes(word));
  };
  return incidents
    .filter((each) => (!severity || each.severity === severity) && (node === undefined || each.nodes.includes(node)))
    .filter((each) => !day || (each.from_ms < day.to_ms && (each.to_ms ?? Infinity) >= day.from_ms))
    .filter((each) => !words.length || hasWords(each));
}

/** Whether its problems last. The daemon keeps an incident open for a while after they have ended. */
export const lasts = ({ open, steps }) => open && steps.some((each) => !each.over);

/** The worst one that lasts: the one that has the `title` of the summary, else the most severe, then the newest. */
export function worstOf(incidents, title) {
  const order = (one, other) =>
    SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity) || other.from_ms - one.from_ms;
  const lasting = [...incidents].filter(lasts).sort(order);
  return lasting.find((each) => each.title === title) ?? lasting[0];
}

/** Whether a summary says that the cluster is healthy: all nodes are up, and all open shards take writes. */
export const isFine = ({ severity, nodes, shards }) =>
  !severity &&
  nodes.up > 0 &&
  nodes.up === nodes.total &&
  (shards.with_writes && shards.with_writes + (shards.unopened ?? 0)) === shards.total;

/** The warning that goes with the title of an incident wherever it is shown; else an empty string. */
export const lossText = ({ impact }) => (impact.may_have_lost_data ? "Writes may be lost." : "");

/** When its problems ended; undefined while they last. */
export function endOf(incident) {
  if (incident.to_ms !== null) return incident.to_ms;
  return lasts(incident) ? undefined : Math.max(incident.from_ms, ...incident.steps.map((each) => each.at_ms));
}

/** The next incident after `at`, or the previous one before it, other than `id`; undefined: there is none. */
export function neighbour(incidents, at, sign, id) {
  const others = incidents.filter((each) => each.id !== id && (each.from_ms - at) * sign > 0);
  return sortedBy(others, (each) => each.from_ms * sign)[0];
}

export const SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

/** By node, the name of its side at the shown time; empty: there is no partition. */
export function sidesOf({ incident, incidentsThen }) {
  const then = incident && incidentsThen.find((each) => each.id === incident.id);
  const sides = then && lasts(then) ? then.sides : [];
  return new Map(sides.flatMap((nodes, index) => nodes.map((node) => [node, SIDE_NAMES[index] ?? "?"])));
}

/** The number of rows above the line between two sides, if the rows of each side are adjacent; else undefined. */
export function cutLine(sides, rows) {
  if (!sides.size) return undefined;
  const names = rows.map((each) => sides.get(each.id));
  const changes = names.flatMap((name, index) => (index && name !== names[index - 1] ? [index] : []));
  return changes.length === 1 ? changes[0] : undefined;
}
