/**
 * Decides when the desktop is alerted, and when an alert is out of date. Pure.
 *
 * The text of the summary also changes when a problem is reworded or improves. So this compares facts, such as that
 * writes have stopped. A fact is news if it holds, and did not in the last `MEMORY_MS`.
 */
import { FORGOTTEN } from "./cluster-history.js";
import { lasts, lossText, worstOf } from "./incidents.js";
import { stopsWrites } from "./stake.js";

/** A fact that returns within this time is no news, and its alert stays. So a flapping problem alerts once. */
const MEMORY_MS = 10_000;
/** A partitioned node still sends data. In a bad network, this verdict moves from node to node every few seconds. */
const NOT_AWAY = ["up", "partitioned", FORGOTTEN];

const PROBLEM = "there is a problem";
const CRITICAL = "it is critical";
const NO_WRITES = "writes have stopped";
const STALE = "the daemon is stale";
const lossFact = ({ id }) => `incident ${id} may have lost data`;
const headFact = ({ id }) => `incident ${id} has headed the summary`;

/**
 * The cluster at one instant.
 * @typedef {object} Situation
 * @property {any} summary
 * @property {any[]} incidents
 * @property {Map<number, string>} verdicts by node
 */

export class AlertRule {
  /**
   * The last alert, until it is out of date. Each alert is a new object.
   * @type {{title: string, body: string} | undefined}
   */
  alert;
  /** The alert is out of date when one of these facts has been over for `MEMORY_MS`. */
  #claims = [];
  /** The id of the incident that the alert is about; undefined if that is not known. */
  #incidentId;
  /** By fact, when it ended; `Infinity` while it holds. It is dropped `MEMORY_MS` later. */
  #endedAt = new Map();
  /** @type {Situation | undefined} that of the last alert, while no incident has headed the summary since then */
  #announcement;

  /**
   * Take the newest situation, and set `alert`. The previous situation has lasted until now.
   * @param {Situation} situation
   * @param {number} now ms
   */
  update(situation, now) {
    const head = headOf(situation);
    const facts = this.#factsOf(situation, head);
    const newFacts = this.#remember(facts, now);
    const announced = head ? this.#takeAnnounced(head) : [];
    const news = newFacts.filter((fact) => !announced.includes(fact));
    if (this.#isOutOfDate(situation, head)) this.#withdraw();
    if (news.length || this.#lacksAlert(facts)) this.#raise(news, situation, head);
  }

  #factsOf(/** @type {Situation} */ { summary, incidents, verdicts }, head) {
    const facts = [...summaryFacts(summary), ...incidents.filter(isOpenWithLoss).map(lossFact)];
    // A summary arrives before its incidents, so these can still last when it says that all is well.
    if (!facts.includes(PROBLEM)) return facts;
    for (const incident of incidents.filter(lasts)) {
      facts.push(...awayFacts(incident, verdicts));
      // This fact stays while a worse incident heads the summary. Otherwise the end of that one would alert.
      const hasHeaded = incident === head || this.#endedAt.get(headFact(incident)) === Infinity;
      if (hasHeaded) facts.push(headFact(incident));
    }
    return facts;
  }

  /** Note that exactly these facts hold from now on, and return those that did not in the last `MEMORY_MS`. */
  #remember(facts, now) {
    for (const [fact, endedAt] of this.#endedAt) {
      if (endedAt === Infinity) this.#endedAt.set(fact, now);
      else if (now - endedAt >= MEMORY_MS) this.#endedAt.delete(fact);
    }
    const newFacts = facts.filter((fact) => !this.#endedAt.has(fact));
    for (const fact of facts) this.#endedAt.set(fact, Infinity);
    return newFacts;
  }

  /** The summary names a problem before it has an incident. If that has alerted, return the facts that it has told. */
  #takeAnnounced(head) {
    const announcement = this.#announcement;
    this.#announcement = undefined;
    if (!announcement) return [];
    this.#incidentId = head.id;
    return [headFact(head), ...awayFacts(head, announcement.verdicts)];
  }

  #raise(news, /** @type {Situation} */ situation, head) {
    const { summary } = situation;
    this.alert = alertFor(news, situation, head);
    // The text does not name the severity, so it stays true when that falls.
    this.#claims = summaryFacts(summary).filter((fact) => fact !== CRITICAL);
    this.#incidentId = head?.id;
    const awaitsIncident = !head && summary.severity && !summary.stale;
    this.#announcement = awaitsIncident ? situation : undefined;
  }

  /** With or without news, a critical summary needs an alert, and stopped writes need one that names them. */
  #lacksAlert(facts) {
    if (facts.includes(NO_WRITES)) return !this.#claims.includes(NO_WRITES);
    return facts.includes(CRITICAL) && !this.alert;
  }

  #isOutOfDate(/** @type {Situation} */ { incidents }, head) {
    const isRecent = (fact) => this.#endedAt.has(fact);
    if (!this.#claims.every(isRecent)) return true;
    // One outage can pass from an incident to the next.
    if (this.#claims.includes(NO_WRITES)) return false;
    // An incident that is missing was merged into another one, in which its problems last.
    const incident = incidents.find(({ id }) => id === this.#incidentId);
    const isOver = incident !== undefined && !lasts(incident) && !isRecent(headFact(incident));
    // Until another incident heads the summary, that can still name the problem, which may only pause.
    return isOver && head !== undefined;
  }

  #withdraw() {
    this.alert = undefined;
    this.#claims = [];
    this.#announcement = undefined;
  }
}

/** The text of an alert. It is that of the summary, which is enough unless the news is about another incident. */
function alertFor(news, /** @type {Situation} */ { summary, incidents, verdicts }, head) {
  const others = incidents.filter((incident) => incident !== head);
  const withLoss = others.find((incident) => news.includes(lossFact(incident)));
  // The summary may even say that all is well again. So its text is added only if writes have stopped.
  const outage = stopsWrites(summary) ? `${summary.title} ${summary.rest}` : "";
  if (withLoss) return { title: withLoss.title, body: `${lossText(withLoss)} ${outage}`.trim() };
  const factsOfOthers = others.filter(lasts).flatMap((incident) => awayFacts(incident, verdicts));
  const isAboutOthers = factsOfOthers.some((fact) => news.includes(fact));
  const body = isAboutOthers ? `${summary.rest} ${summary.also}`.trim() : summary.rest;
  return { title: summary.short, body };
}

function summaryFacts(summary) {
  const facts = [];
  if (summary.severity || summary.stale) facts.push(PROBLEM);
  if (summary.severity === "critical") facts.push(CRITICAL);
  if (stopsWrites(summary)) facts.push(NO_WRITES);
  if (summary.stale) facts.push(STALE);
  return facts;
}

/** A node without a verdict counts as away. Otherwise a page that loads would alert again when the verdicts arrive. */
function awayFacts({ nodes }, verdicts) {
  const awayNodes = nodes.filter((node) => !NOT_AWAY.includes(verdicts.get(node)));
  return awayNodes.map((node) => `node ${node} is away`);
}

const isOpenWithLoss = ({ open, impact }) => open && impact.may_have_lost_data;

/** The incident that heads the summary; undefined if none does. The summary has no id, but repeats its title. */
function headOf(/** @type {Situation} */ { summary, incidents }) {
  const worst = worstOf(incidents, summary.title);
  return worst?.title === summary.title ? worst : undefined;
}
