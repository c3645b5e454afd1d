/**
 * The faults of nodes. Pure.
 *
 * A fault is a step of an incident that is about the node and is not over. It gives the node's row a word and a start.
 */
import { lasts } from "./incidents.js";
import { sortedBy } from "./lists.js";

/** By rule, a fault of a node that is up. A row has room for about 11 characters. */
const WORDS = {
  "restart-loop": "restarts",
  "start-failing": "no start",
  "fsync-stopped": "no fsyncs",
  "fsync-slow": "slow fsyncs",
  "disk-hanging": "disk hangs",
  "disk-full": "disk full",
  "disk-failing": "disk errors",
  "disk-running-out": "low space",
  "disk-nearly-full": "low space",
  "writes-overdue": "errors",
  "write-errors": "errors",
  "writes-failing": "writes fail",
  "requests-failing": "errors",
  "stall-without-compaction": "stalls",
  "write-pressure": "stalls",
  "swim-flapping": "flaps",
};

/**
 * By node, `{since, word, text}` of its earliest fault. So its row shows the same duration as the incident. `word` is
 * undefined if `WORDS` has none for the rule, or if it is not clear which rule the fault is from.
 */
export function faultsOf(incidents) {
  const faults = incidents.filter(lasts).flatMap((incident) => [...faultsIn(incident)]);
  // A map keeps the last entry of each node, so the earliest fault has to come last.
  return new Map(sortedBy(faults, ([, fault]) => -fault.since));
}

/** By node, its fault in one incident. A fault `isShared` if its step is about several nodes. */
function faultsIn(incident) {
  const faults = new Map();
  for (const { over, subject, at_ms: since, text } of incident.steps) {
    const nodes = subject.nodes ?? [subject.node].filter(Number.isFinite);
    for (const node of nodes) {
      // A step about several nodes lasts until all have recovered. A later step tells that one of them has.
      if (over && faults.get(node)?.isShared) faults.delete(node);
      if (over || faults.has(node)) continue;
      faults.set(node, { since, text, word: wordOf(incident, node), isShared: nodes.length > 1 });
    }
  }
  return faults;
}

/** Steps do not name their rule, but the id of a finding does, as in `fsync-slow/node-2/7310`. */
function wordOf({ findings = [], cause }, node) {
  const ids = findings.map((id) => id.split("/"));
  const rules = new Set(ids.filter((parts) => parts.includes(`node-${node}`)).map(([rule]) => rule));
  if (rules.size === 1) {
    const [rule] = rules;
    return WORDS[rule];
  }
  // Of several findings, some may be over. The cause of an incident is not.
  return rules.has(cause) ? WORDS[cause] : undefined;
}

/** A node counts as up for this long after its last message. */
const NOTICED_MS = 7_000;

/**
 * When the absence of a node began. Its fault knows that better than its verdict, which follows up to `NOTICED_MS`
 * later. But an even earlier fault is about something else, such as a restart loop.
 * @param {number} awayAt when its verdict stopped being `up`
 */
export const absentSince = (fault, awayAt) => (fault?.since >= awayAt - NOTICED_MS ? fault.since : awayAt);
