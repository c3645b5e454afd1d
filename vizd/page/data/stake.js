/**
 * Whether users are affected, according to a shard, a summary or an incident. This decides the colours of the whole
 * page: red means that they are, or probably are; any other fault is amber.
 *
 * The stake of a shard says in one word whether users can write to it. Pure.
 */

/** The stake of a shard: `yes`, `no`, `risk` if it probably takes no writes, or `unknown` if nothing shows this. */
export const stakeOf = ({ writes, isAtRisk }) => (isAtRisk ? "risk" : writes);

/** The words for each stake but `yes`, the worst first. */
export const STAKE_WORDS = { no: "no writes", risk: "probably no writes", unknown: "not known" };

export const isRed = (stake) => stake === "no" || stake === "risk";

/** The number of shards with each stake in a summary. */
export function countStakes({ shards }) {
  const { total, with_writes: yes, without_writes: no, at_risk: risk = 0 } = shards;
  return { yes, no, risk, unknown: total - yes - no - risk };
}

/** Whether a summary has shards that take no writes, or probably none, as a problem. */
export function stopsWrites(summary) {
  const { no, risk } = countStakes(summary);
  // Shards whose nodes have all left take no writes either, but the summary then has no severity.
  return Boolean(summary.severity) && no + risk > 0;
}

/** Whether users were affected by an incident at any time, or probably were. */
export const hasAffected = ({ impact }) =>
  Boolean(impact.shards || impact.unknown_shards || impact.unknown_ms || impact.may_have_lost_data);

/** Whether requests of users have failed in an incident. Shards may have taken writes all the time. */
export const hasFailedRequests = ({ impact, findings = [] }) =>
  Boolean(impact.has_failed_writes) || findings.some((id) => id.startsWith("requests-failing/"));

/** Whether users were only probably affected by an incident. */
export const wasOnlyAtRisk = (incident) =>
  hasAffected(incident) && !incident.impact.shards && !incident.impact.may_have_lost_data;

/** The colour of an incident, as a class and as a name in the theme. */
export const colourOf = (incident) => (hasAffected(incident) ? "red" : "amber");
