/**
 * Chooses the words of the headline and of the line below it: the daemon's summary, or why the page has none. The
 * header and the wall show them.
 */
import { isFine, lasts, lossText } from "../data/incidents.js";
import { sortedBy } from "../data/lists.js";
import { countStakes, hasAffected, stopsWrites } from "../data/stake.js";
import { formatClock } from "../text/clocks.js";
import { nodesText, writesText } from "../text/counts.js";
import { inPageZone } from "../text/daemon-times.js";
import { formatDuration } from "../text/numbers.js";
import { silenceText } from "../text/on-call.js";
import { SYMBOLS } from "../text/symbols.js";

const NO_DATA = "nodata";
const BLOCKED = "No WebSocket (ws/events) delivers data, but HTTP works: check the proxy. New data arrives every 2 s.";
const INFERRED = "this file has no verdicts: these are inferred from its events";
/** The health names the option that lists a failing receiver. The users of the page do not start the daemon. */
const RECEIVER_OPTION = " of --notify-file";
/** More silences would fill the screen of a phone, and make the type of the wall too small. */
const MAX_SILENCES = 2;

/**
 * @typedef {object} Headline
 * @property {string} symbol the name of a symbol of index.html
 * @property {string} at the time to which it refers, if that is not the present
 * @property {string} first its first sentence
 * @property {string} rest its further sentences
 * @property {boolean} affectsUsers whether users are affected, or probably are
 * @property {string[][]} second the line below it, as pairs of a style and a text
 * @property {string} outage the sentences about an outage that has just ended
 */

/** @returns {Headline} */
export function headlineOf(/** @type {Page} */ page) {
  const headline = headlineOfShownTime(page);
  // The headline of an earlier time does not say why the page is grey.
  if (!page.time.isLive && page.isSummaryStale) {
    const reason = page.isDisconnected ? "this page gets no data" : "the daemon stores no new events";
    headline.second.unshift(["amber", `now: ${reason}`]);
  }
  return headline;
}

/** @returns {Headline} */
function headlineOfShownTime(/** @type {Page} */ page) {
  const { time, summary } = page;
  if (page.isRefused) return withoutData("This daemon asks for a token.");
  if (page.isBeforeBuffer) return withoutData(`Nothing is stored before ${formatClock(page.oldestAt)}.`);
  if (page.isDisconnected && time.file) return withoutData("This file is no longer served.", "Open it again.");
  if (page.isDisconnected && time.isLive) return disconnectedHeadline(page);
  if (!summary && !time.isLive && page.isOutOfDate) return unloadedHeadline(page);
  if (!summary && time.isLive) return withoutData("Connecting to the daemon.");
  if (!summary && page.hasLongWait) return withoutData(`${formatClock(time.at)} is not loaded.`);
  if (!summary) return withoutData(`Loading ${formatClock(time.at)}.`);
  if (page.unrecorded) return unrecordedHeadline(page.unrecorded);
  // A click leads to the list of silences, which only a daemon has. A button could not be cut at the line's end.
  const silenceStyle = time.file || page.isArchive || page.isOutOfDate ? "text" : "#silences";
  const silences = [...silenceTexts(page), ...presentSilenceTexts(page)].map((text) => [silenceStyle, text]);
  if (summary.stale) return withoutData(summary.title, summary.rest, [["", withoutStop(summary.also)], ...silences]);
  return summaryHeadline(page, silences);
}

/** Sentences without a full stop about the silences that hold. One for the whole cluster comes first. */
export function silenceTexts(/** @type {Page} */ { summary, time }) {
  const silences = sortedBy(summary?.silences ?? [], ({ about }) => (about ? 1 : 0));
  const texts = silences.map((silence) => silenceText(silence, time.now));
  // Only the present has the list of silences.
  const isCounted = texts.length > MAX_SILENCES && time.isLive && !time.file;
  return isCounted ? [texts[0], `${texts.length - 1} more silences are active`] : texts;
}

/** The summary of an earlier time has no silences. Those of the present still decide what pages. */
function presentSilenceTexts(/** @type {Page} */ { time, silences }) {
  const { length } = silences.filter(({ isPlanned }) => !isPlanned);
  if (time.isLive || !length) return [];
  return [`now: ${length} ${length === 1 ? "silence is" : "silences are"} active`];
}

/** The incident that the summary names as the last one; undefined: it names none, or the page does not have it. */
export const lastIncidentOf = (/** @type {Page} */ { summary, store }) =>
  summary?.last_incident ? store.incidents.get(summary.last_incident) : undefined;

export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

export const withoutStop = (sentence) => sentence.replace(/\.$/, "");

/**
 * A headline that claims nothing about the cluster.
 * @returns {Headline}
 */
function withoutData(first, rest = "", second = []) {
  return { symbol: NO_DATA, at: "", first, rest, affectsUsers: false, second, outage: "" };
}

function disconnectedHeadline(/** @type {Page} */ { time, summary, receivedAt }) {
  const first = `This page has had no data for ${formatDuration(time.now - receivedAt)}.`;
  // A daemon that stops ends the streams of all nodes first. Its last summary then says nothing about them.
  if (!summary || (!summary.nodes.up && !summary.severity && !summary.stale)) return withoutData(first);
  const rest = `Before that: ${summary.title}`;
  if (summary.stale) return withoutData(first, rest);
  return withoutData(first, rest, [["", `At ${formatClock(receivedAt)}`], ...countsText(summary)]);
}

/** The summary of such a time would say that no node sends data, although it was the daemon that did not listen. */
function unrecordedHeadline({ from_ms, to_ms }) {
  const first = `Nothing is stored from ${formatClock(from_ms)} to ${formatClock(to_ms)}.`;
  return withoutData(first, "The daemon did not run, or stored nothing.");
}

function unloadedHeadline(/** @type {Page} */ page) {
  const first = `${formatClock(page.time.at)} can’t be loaded.`;
  if (page.isDisconnected) return withoutData(first, "The daemon does not answer.");
  return withoutData(first, "", [["amber", requestsText(page)]]);
}

/** Why the statuses are out of date although the summary is not, without a full stop; else an empty string. */
export function requestsText(/** @type {Page} */ { freshness, isOutOfDate, isDisconnected }) {
  if (!isOutOfDate || isDisconnected) return "";
  if (!freshness.statusesError) return "Nodes and shards are out of date: the answer is late";
  return `Nodes and shards are out of date: ${freshness.statusesError}. If a login has expired, reload the page`;
}

/**
 * The headline for a current summary.
 * @returns {Headline}
 */
function summaryHeadline(/** @type {Page} */ page, silences) {
  const { time, summary, incidentsThen } = page;
  const { severity, title, rest, also } = summary;
  // A problem can be the headline without an incident of its own: before that opens, or after a critical one.
  const own = incidentsThen.find((incident) => lasts(incident) && incident.title === title);
  const affectsUsers = stopsWrites(summary) || Boolean(severity && own && lossText(own));
  const outage = severity && !affectsUsers ? outageBefore(incidentsThen, own) : "";

  const second = [];
  if (severity) second.push(["b", severity]);
  const warnings = [requestsText(page), ...warningsOf(page), ...truncationsOf(page)];
  for (const warning of warnings.filter(Boolean)) second.push(["amber", warning]);
  second.push(...silences);
  if (outage) second.push(["text", withoutStop(outage)]);
  if (also) {
    // During a problem, it says how long that has lasted. Otherwise it names the last incident, which a click opens.
    const style = lastIncidentOf(page) ? "button" : "";
    second.push([style, withoutStop(also)]);
  }
  // A headline such as `Writes keep stopping` also stands between two stops.
  const isBetweenStops = Boolean(own) && hasAffected(own) && !stopsWrites(summary);
  if (severity) second.push(...countsText(summary, isBetweenStops));

  // At a row of the table, the summary can be later than the event.
  const at = page.isPast ? `At ${formatClock(Math.max(time.at, page.judgedAt))}: ` : "";
  return { symbol: symbolOf(summary, own), at, first: title, rest, affectsUsers, second, outage };
}

/** What is wrong with the daemon, such as a receiver that fails, unless the headline says it. */
export function healthTexts(/** @type {Page} */ { time, degraded, summary }) {
  // These are always about the present, of which the headline may say the same.
  const isInRest = (reason) => summary.rest.toLowerCase().includes(reason.split(":")[0]);
  const isTold = (reason) => reason.startsWith(withoutStop(summary.title)) || isInRest(reason);
  const reasons = time.isLive ? degraded.filter((reason) => !isTold(reason)) : degraded.map((each) => `now: ${each}`);
  const forOperators = reasons.map((reason) => reason.replace(RECEIVER_OPTION, ""));
  return forOperators.map((reason) => inPageZone(reason, [time.now]));
}

/** What is wrong with the file, the daemon or the connection. */
function warningsOf(/** @type {Page} */ page) {
  const { time, isBlocked, isOutOfDate } = page;
  const reasons = healthTexts(page);
  const receivesByPolling = isBlocked && !isOutOfDate;
  if (!time.file) return receivesByPolling ? [...reasons, BLOCKED] : reasons;
  const warnings = [];
  if (time.file.damage.length) warnings.push("this file is damaged or incomplete");
  if (!time.file.exact) warnings.push(INFERRED);
  return warnings;
}

/** What the daemon has dropped because of a limit. */
function truncationsOf(/** @type {Page} */ { completeFrom, store }) {
  const texts = [];
  if (completeFrom)
    texts.push(`too many changes: verdicts or incidents before ${formatClock(completeFrom)} are missing`);
  if (store.series.isTruncated) texts.push("too many measurements: the plots lack some");
  return texts;
}

/** @param incident the one that has the title of the summary, if there is one */
function symbolOf(summary, incident) {
  if (!summary.severity) return isFine(summary) ? "fine" : NO_DATA;
  if (stopsWrites(summary)) return countStakes(summary).no ? "noleader" : "risk";
  if (incident?.sides.length) return "cut";
  const symbol = SYMBOLS[incident?.cause] ?? "limit";
  // `noleader`, the diamond, means that users are affected. No writes are stopped here, so only a loss counts.
  return symbol === "noleader" && !lossText(incident) ? "limit" : symbol;
}

/** An outage that has just ended, while a lesser problem is the headline. */
function outageBefore(incidents, own) {
  const outage = incidents.find((incident) => incident.open && incident !== own && hasAffected(incident));
  return outage ? `Just before: ${outage.title} ${outage.rest}`.trim() : "";
}

function countsText(summary, isBetweenStops = false) {
  const writes = writesText(summary);
  const texts = [nodesText(summary), writes && isBetweenStops ? `${writes} at the moment` : writes];
  return texts.filter(Boolean).map((text) => ["", text]);
}
