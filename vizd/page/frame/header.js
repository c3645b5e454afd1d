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
/** About the width of a character of the headline, and of what is beside it. A longer headline gets smaller type. */
const [CHARACTER_PX, BESIDE_PX] = [13, 330];

export class Header {
  #announced;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    onClick(byId("header-button"), () => (page.time.isLive ? page.tryNow() : page.goLive()));
    onClick(byId("zone"), () => page.setUtc(!zone.isUtc));
    onClick(byId("second"), (event) => {
      const last = event.target.closest("button") && lastEnded(page.store.incidents);
      if (last) page.openIncident(last);
    });
  }

  draw() {
    const { page } = this;
    const { symbol, at, first, rest = "", isNoticed, second } = this.text();
    setPieces(byId("headline-glyph"), ["glyph", symbol]);
    setPieces(byId("headline-text"), at, ["b", first], rest && " ", rest && [isNoticed ? "red" : "", rest]);
    setAttribute(byId("headline-text"), "title", `${at}${first} ${rest}`);
    setAttribute(byId("headline"), "data-long", (at + first + rest).length * CHARACTER_PX > innerWidth - BESIDE_PX);
    const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
    const pieces = ([what, text], index) => (index ? ["\u00a0\u00a0·\u00a0 ", [what, text]] : [[what, capital(text)]]);
    setPieces(byId("second"), ...second.flatMap(pieces));
    setAttribute(byId("second"), "title", second.map(([, text]) => text).join("\n"));
    const announced = this.#subject(first);
    if (announced !== this.#announced) setText(byId("announce"), `${at}${first} ${rest}`);
    this.#announced = announced;
    this.#drawClock();
    setText(byId("cluster-name"), page.stats?.cluster_name ?? "");
  }

  /** What the headline is about, without its durations and counts. A screen reader is told each change of it. */
  #subject(first) {
    const { isDisconnected, isRefused, summary, time } = this.page;
    if (isDisconnected && time.isLive && !isRefused) return "disconnected";
    return summary ? `${summary.short}/${stopsWrites(summary)}` : first;
  }

  /**
   * `{symbol, at, first, rest, isNoticed, second, outage}`: the sentences of the daemon, or what is wrong with the connection.
   * `at` is the time to which they refer, if that is not the present. `isNoticed`: users are affected, or probably are.
   */
  text() {
    const { page } = this;
    const { time, summary } = page;
    const without = (first, rest = "", second = []) => ({
      symbol: NO_DATA,
      at: "",
      first,
      rest,
      isNoticed: false,
      second,
      outage: "",
    });
    if (page.isRefused) return without("This daemon asks for a token.");
    if (page.before !== undefined) return without(`Nothing is stored before ${formatClock(page.before)}.`);
    if (page.isDisconnected && time.file) return without("This file is no longer served.", "Open it again.");
    if (page.isDisconnected && time.isLive) {
      const first = `This page has had no data for ${formatDuration(time.now - page.receivedAt)}.`;
      const counts =
        summary && !summary.stale ? [["", `At ${formatClock(page.receivedAt)}`], ...countsText(summary)] : [];
      return without(first, summary && `Before that: ${summary.title}`, counts);
    }
    if (!summary) return without(time.isLive ? "Connecting to the daemon." : `Loading ${formatClock(time.at)}.`);
    const { severity, title, rest, also } = summary;
    const silences = this.silenceTexts().map((each) => ["text", each]);
    if (summary.stale) return without(title, rest, [["", also.replace(/\.$/, "")], ...silences]);
    const counts = severity ? countsText(summary) : [];
    // For how long it has lasted, and other problems; or the last incident.
    const others = also ? [[severity ? "" : "button", also.replace(/\.$/, "")]] : [];
    const warnings = time.file ? fileWarnings(time.file) : [...page.degraded, ...(page.isBlocked ? [BLOCKED] : [])];
    const degraded = warnings.map((each) => ["amber", each]);
    // A problem can be the headline without an incident of its own: before that opens, or after a critical one.
    const lasting = page.incidentsThen.filter(lasts);
    const own = lasting.find((each) => each.title === title);
    const isNoticed = stopsWrites(summary) || Boolean(severity && own && lossText(own));
    const at = time.isLive ? "" : `At ${formatClock(time.at)}: `;
    const level = severity ? [["b", severity]] : [];
    const outage = severity && !isNoticed ? outageBefore(page.incidentsThen, own) : "";
    const before = outage ? [["text", outage.replace(/\.$/, "")]] : [];
    const second = [...level, ...degraded, ...silences, ...before, ...others, ...counts];
    return { symbol: symbolOf(summary, own), at, first: title, rest, isNoticed, second, outage };
  }

  /** A sentence without a full stop for each silence that holds. */
  silenceTexts() {
    const { summary, time } = this.page;
    return (summary?.silences ?? []).map((each) => silenceText(each, time.now));
  }

  #drawClock() {
    const { page } = this;
    const { time, isStale, isDisconnected } = page;
    const { file } = time;
    const isPast = !time.isLive;
    const isConnecting = !isPast && !isStale && !page.summary;
    const isWithout = page.isRefused || !time.isKnown || isConnecting;
    const clock = byId("clock");
    const at = isStale && !isPast ? page.knownUntil() : time.at;
    setHidden(byId("live-dot"), isPast || isWithout || Boolean(file));
    const word = file ? `File of ${formatDate(at)}` : isPast ? "" : isStale ? "No data since" : "Live";
    setText(byId("live-word"), isWithout ? "" : word);
    setText(clock, isWithout ? "" : formatClock(at));
    setAttribute(clock, "datetime", new Date(time.at).toISOString());
    const zoneButton = byId("zone");
    setHidden(zoneButton, isWithout);
    setText(zoneButton, zoneName(at));
    const other = zone.isUtc ? "the browser's time zone" : "UTC";
    setAttribute(zoneButton, "title", `${longZoneName(at)}. Click for ${other}.`);
    const button = byId("header-button");
    setHidden(button, !isPast && !isDisconnected);
    setPieces(button, isPast ? (file ? "End" : "Live") : "Try now", isPast && ["kbd", "Esc"]);
    const retryMs = Math.max(0, (page.connection?.retryAt ?? 0) - performance.now());
    const retry = isDisconnected && retryMs ? `tries again in ${formatDuration(retryMs + 999)}` : "";
    const note = isPast ? `the past, ${formatDuration(time.now - time.at)} ago` : retry;
    setText(byId("live-note"), file ? spanText(file, page.isPhone) : note);
  }
}

function spanText({ from_ms, to_ms }, isShort) {
  const duration = formatDuration(to_ms - from_ms);
  return isShort ? duration : `${formatClock(from_ms)} to ${formatClock(to_ms)}, ${duration}`;
}

const fileWarnings = ({ exact, damage }) => [
  ...(damage.length ? ["this file is damaged or incomplete"] : []),
  ...(exact ? [] : [INFERRED]),
];

/** @param incident the one that has the title of the summary, if there is one */
function symbolOf(summary, incident) {
  if (!summary.severity) return isFine(summary) ? "fine" : NO_DATA;
  if (stopsWrites(summary)) return countStakes(summary).no ? "noleader" : "risk";
  if (incident?.sides.length) return "cut";
  const symbol = SYMBOLS[incident?.cause] ?? "limit";
  // The diamond is for users who are affected.
  return symbol === "noleader" && !lossText(incident) ? "limit" : symbol;
}

/** An outage that has just ended, while a lesser problem is the headline. */
function outageBefore(incidents, own) {
  const outage = incidents.find((each) => each.open && each !== own && hasAffected(each));
  return outage ? `Just before: ${outage.title} ${outage.rest}`.trim() : "";
}

function countsText(summary) {
  const texts = [nodesText(summary), writesText(summary)];
  return texts.filter(Boolean).map((text) => ["", text]);
}

const lastEnded = (incidents) => incidents.newestFirst().find((each) => endOf(each) !== undefined);
