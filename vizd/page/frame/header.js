/** The first lines of the page: the daemon's summary of the cluster, the time, and the state of the connection. */
import { endOf, isFine, lasts, lossText } from "../data/incidents.js";
import { countStakes, hasAffected, stopsWrites } from "../data/stake.js";
import { nodesText, writesText } from "../text/counts.js";
import { formatClock, formatDate, formatDuration, longZoneName, zone, zoneName } from "../text/numbers.js";
import { silenceText } from "../text/silences.js";
import { SYMBOLS } from "../text/symbols.js";
import { byId, onClick, setAttribute, setHidden, setPieces, setText } from "../ui/dom.js";

const NO_DATA = "nodata";
const BLOCKED =
  "No WebSocket (ws/events) reaches the daemon: check the proxy in front of it. New data arrives every 2 s.";
const INFERRED = "this file has no verdicts: these are inferred from its events";
/** The rough width of a character of the headline, and of all that is beside it. If it would not fit, it is smaller. */
const CHARACTER_PX = 13;
const BESIDE_PX = 330;
const SEPARATOR = "\u00a0\u00a0·\u00a0 ";

/**
 * @typedef {object} Headline
 * @property {string} symbol the name of a symbol of index.html
 * @property {string} at the time to which it refers, if that is not the present
 * @property {string} first its first sentence
 * @property {string} rest its further sentences
 * @property {boolean} isNoticed whether users are affected, or probably are
 * @property {string[][]} second the line below it, as pairs of a style and a text
 * @property {string} outage the sentences about an outage that has just ended
 */

export class Header {
  /** The subject of the headline that a screen reader was last told. */
  #announced;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    onClick(byId("header-button"), () => {
      if (page.time.isLive) page.tryNow();
      else page.goLive();
    });
    onClick(byId("zone"), () => page.setUtc(!zone.isUtc));
    // The only button of the second line names the last incident.
    onClick(byId("second"), (event) => {
      if (!event.target.closest("button")) return;
      const last = lastEnded(page.store.incidents);
      if (last) page.openIncident(last);
    });
  }

  draw() {
    const headline = this.text();
    this.#drawHeadline(headline);
    drawSecondLine(headline.second);
    this.#drawClock();
    this.#drawButton();
    setText(byId("live-note"), noteText(this.page));
    setText(byId("cluster-name"), this.page.stats?.cluster_name ?? "");
  }

  #drawHeadline(/** @type {Headline} */ { symbol, at, first, rest, isNoticed }) {
    const restStyle = isNoticed ? "red" : "";
    const whole = `${at}${first} ${rest}`;
    setPieces(byId("headline-glyph"), ["glyph", symbol]);
    setPieces(byId("headline-text"), at, ["b", first], rest && " ", rest && [restStyle, rest]);
    setAttribute(byId("headline-text"), "title", whole);
    const widthPx = (at + first + rest).length * CHARACTER_PX;
    setAttribute(byId("headline"), "data-long", widthPx > innerWidth - BESIDE_PX);
    const subject = this.#subject(first);
    if (subject !== this.#announced) setText(byId("announce"), whole);
    this.#announced = subject;
  }

  /** What the headline is about, without its durations and counts. A screen reader is told each change of it. */
  #subject(first) {
    const { isDisconnected, isRefused, summary, time } = this.page;
    if (isDisconnected && time.isLive && !isRefused) return "disconnected";
    return summary ? `${summary.short}/${stopsWrites(summary)}` : first;
  }

  /**
   * The sentences of the daemon, or what is wrong with the connection.
   * @returns {Headline}
   */
  text() {
    const { page } = this;
    const { time, summary } = page;
    if (page.isRefused) return withoutData("This daemon asks for a token.");
    if (page.isBeforeBuffer) return withoutData(`Nothing is stored before ${formatClock(page.oldestAt)}.`);
    if (page.isDisconnected && time.file) return withoutData("This file is no longer served.", "Open it again.");
    if (page.isDisconnected && time.isLive) return disconnectedHeadline(page);
    if (!summary && time.isLive) return withoutData("Connecting to the daemon.");
    if (!summary) return withoutData(`Loading ${formatClock(time.at)}.`);
    const silences = this.silenceTexts().map((text) => ["text", text]);
    if (summary.stale) return withoutData(summary.title, summary.rest, [["", withoutStop(summary.also)], ...silences]);
    return summaryHeadline(page, silences);
  }

  /** A sentence without a full stop for each silence that holds. */
  silenceTexts() {
    const { summary, time } = this.page;
    return (summary?.silences ?? []).map((silence) => silenceText(silence, time.now));
  }

  #drawClock() {
    const { page } = this;
    const { time, isStale } = page;
    const isConnecting = time.isLive && !isStale && !page.summary;
    const hasTime = time.isKnown && !page.isRefused && !isConnecting;
    const at = isStale && time.isLive ? page.knownUntil() : time.at;
    const word = hasTime ? clockWord(page, at) : "";
    const clock = hasTime ? formatClock(at) : "";
    setHidden(byId("live-dot"), !hasTime || !time.isLive || Boolean(time.file));
    setText(byId("live-word"), word);
    setText(byId("clock"), clock);
    setAttribute(byId("clock"), "datetime", new Date(time.at).toISOString());
    const otherZone = zone.isUtc ? "the browser's time zone" : "UTC";
    setHidden(byId("zone"), !hasTime);
    setText(byId("zone"), zoneName(at));
    setAttribute(byId("zone"), "title", `${longZoneName(at)}. Click for ${otherZone}.`);
  }

  #drawButton() {
    const { time, isDisconnected } = this.page;
    const button = byId("header-button");
    setHidden(button, time.isLive && !isDisconnected);
    if (time.isLive) setPieces(button, "Try now");
    else if (time.file) setPieces(button, "End", ["kbd", "Esc"]);
    else setPieces(button, "Live", ["kbd", "Esc"]);
  }
}

function drawSecondLine(parts) {
  const pieces = [];
  for (const [style, text] of parts) {
    if (pieces.length) pieces.push(SEPARATOR, [style, text]);
    else pieces.push([style, text.charAt(0).toUpperCase() + text.slice(1)]);
  }
  setPieces(byId("second"), ...pieces);
  setAttribute(byId("second"), "title", parts.map(([, text]) => text).join("\n"));
}

/** The words before the clock. */
function clockWord({ time, isStale }, at) {
  if (time.file) return `File of ${formatDate(at)}`;
  if (!time.isLive) return "";
  return isStale ? "No data since" : "Live";
}

/** The line below the clock. */
function noteText(/** @type {Page} */ { time, isPhone, isDisconnected, connection }) {
  if (time.file) return spanText(time.file, isPhone);
  if (!time.isLive) return `the past, ${formatDuration(time.now - time.at)} ago`;
  const retryMs = (connection?.retryAt ?? 0) - performance.now();
  if (!isDisconnected || retryMs <= 0) return "";
  // A countdown is rounded up.
  return `tries again in ${formatDuration(retryMs + 999)}`;
}

function spanText({ from_ms, to_ms }, isShort) {
  const duration = formatDuration(to_ms - from_ms);
  return isShort ? duration : `${formatClock(from_ms)} to ${formatClock(to_ms)}, ${duration}`;
}

const withoutStop = (sentence) => sentence.replace(/\.$/, "");

/**
 * A headline that claims nothing about the cluster.
 * @returns {Headline}
 */
function withoutData(first, rest = "", second = []) {
  return { symbol: NO_DATA, at: "", first, rest, isNoticed: false, second, outage: "" };
}

function disconnectedHeadline(/** @type {Page} */ { time, summary, receivedAt }) {
  const first = `This page has had no data for ${formatDuration(time.now - receivedAt)}.`;
  if (!summary) return withoutData(first);
  const rest = `Before that: ${summary.title}`;
  if (summary.stale) return withoutData(first, rest);
  return withoutData(first, rest, [["", `At ${formatClock(receivedAt)}`], ...countsText(summary)]);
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
  const isNoticed = stopsWrites(summary) || Boolean(severity && own && lossText(own));
  const outage = severity && !isNoticed ? outageBefore(incidentsThen, own) : "";

  const second = [];
  if (severity) second.push(["b", severity]);
  for (const warning of warningsOf(page)) second.push(["amber", warning]);
  second.push(...silences);
  if (outage) second.push(["text", withoutStop(outage)]);
  if (also) {
    // During a problem, it says how long that has lasted. Otherwise it names the last incident, which a click opens.
    const style = severity ? "" : "button";
    second.push([style, withoutStop(also)]);
  }
  if (severity) second.push(...countsText(summary));

  const at = time.isLive ? "" : `At ${formatClock(time.at)}: `;
  return { symbol: symbolOf(summary, own), at, first: title, rest, isNoticed, second, outage };
}

/** What is wrong with the file, the daemon or the connection. */
function warningsOf(/** @type {Page} */ { time, degraded, isBlocked }) {
  if (!time.file) return isBlocked ? [...degraded, BLOCKED] : degraded;
  const warnings = [];
  if (time.file.damage.length) warnings.push("this file is damaged or incomplete");
  if (!time.file.exact) warnings.push(INFERRED);
  return warnings;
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

function countsText(summary) {
  const texts = [nodesText(summary), writesText(summary)];
  return texts.filter(Boolean).map((text) => ["", text]);
}

const lastEnded = (incidents) => incidents.newestFirst().find((incident) => endOf(incident) !== undefined);
