/** The first lines of the page: the daemon's summary of the cluster, the time, and the state of the connection. */
import { stopsWrites } from "../data/stake.js";
import { formatClock, formatDate, longZoneName, zone, zoneName } from "../text/clocks.js";
import { formatDuration } from "../text/numbers.js";
import { byId, onClick, setAttribute, setHidden, setPieces, setText } from "../ui/dom.js";
import { capitalized, headlineOf, lastIncidentOf } from "./headline.js";

/** The rough width of a character of the headline, and of all that is beside it. If it would not fit, it is smaller. */
const CHARACTER_PX = 13;
const BESIDE_PX = 330;
const SEPARATOR = "\u00a0\u00a0·\u00a0 ";

export class Header {
  /** The subject of the headline that a screen reader was last told. */
  #announced;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    onClick(byId("header-button"), () => {
      if (page.time.isLive) page.reconnect();
      else page.goLive();
    });
    onClick(byId("zone"), () => page.setUtc(!zone.isUtc));
    // The only button of the second line names the last incident, and its links name silences.
    onClick(byId("second"), (event) => {
      const last = lastIncidentOf(page);
      if (event.target.closest("button") && last) page.openIncident(last);
    });
    byId("second").addEventListener("click", (event) => {
      if (!(event.target instanceof HTMLAnchorElement)) return;
      // A fragment in the URL would add an entry to the history.
      event.preventDefault();
      page.scene.onCall.revealSilences();
    });
  }

  draw() {
    const headline = headlineOf(this.page);
    this.#drawHeadline(headline);
    drawSecondLine(headline.second);
    setText(byId("source-notes"), this.page.scene.sourceNotes.sentences.join(" "));
    this.#drawClock();
    this.#drawButton();
    setText(byId("live-note"), noteText(this.page));
    setText(byId("origin"), this.page.originText);
    setText(byId("cluster-name"), this.page.stats?.cluster_name ?? "");
  }

  #drawHeadline({ symbol, at, first, rest, affectsUsers }) {
    const restStyle = affectsUsers ? "red" : "";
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
    const { isDisconnected, isRefused, isPast, summary, time } = this.page;
    if (isRefused || (isDisconnected && time.file)) return first;
    if (isDisconnected && time.isLive) return "disconnected";
    return summary ? `${summary.short}/${stopsWrites(summary)}/${isPast}` : first;
  }

  #drawClock() {
    const { page } = this;
    const { time, isStale } = page;
    const isConnecting = time.isLive && !isStale && !page.summary;
    const hasTime = time.isKnown && !page.isRefused && !isConnecting;
    const at = page.isOld ? page.knownUntil() : time.at;
    const word = hasTime ? clockWord(page, at) : "";
    const clock = hasTime ? formatClock(at) : "";
    setHidden(byId("live-dot"), !hasTime || !time.isLive || Boolean(time.file));
    setText(byId("live-word"), word);
    setText(byId("clock"), clock);
    const ofPresent = page.isPast ? "No data now" : `${word} ${clock}`.trim() || "No data";
    const warning = isStale ? ofPresent : page.scene.sourceNotes.sentences.join(" ");
    const marks = [page.isPast && `The past: ${clock}`, page.criticalNow && `Now: ${page.criticalNow.title}`, warning];
    setText(byId("past-mark"), marks.filter(Boolean).join(SEPARATOR));
    setAttribute(byId("clock"), "datetime", new Date(time.at).toISOString());
    const otherZone = zone.isUtc ? "the browser's time zone" : "UTC";
    setHidden(byId("zone"), !hasTime);
    setText(byId("zone"), zoneName(at));
    setAttribute(byId("zone"), "title", `${longZoneName(at)}. Click for ${otherZone}.`);
  }

  #drawButton() {
    const { time, isArchive, isDisconnected, hasPanel } = this.page;
    const button = byId("header-button");
    setHidden(button, time.isLive && !isDisconnected);
    // Esc first closes what is open.
    const key = !hasPanel && ["kbd", "Esc"];
    if (time.isLive) setPieces(button, "Try now");
    else setPieces(button, time.file || isArchive ? "End" : "Live", key);
  }
}

function drawSecondLine(parts) {
  const pieces = [];
  for (const [style, text] of parts) {
    if (pieces.length) pieces.push(SEPARATOR, [style, text]);
    else pieces.push([style, capitalized(text)]);
  }
  setPieces(byId("second"), ...pieces);
  setAttribute(byId("second"), "title", parts.map(([, text]) => text).join("\n"));
}

/** The words before the clock. */
function clockWord({ time, isStale, isSummaryStale, endedRecording }, at) {
  if (endedRecording) return time.isLive ? "Ended" : "";
  if (time.file) return `File of ${formatDate(at)}`;
  if (!time.isLive) return "";
  if (!isStale) return "Live";
  // If only the statuses are out of date, the headline is still that of the present.
  return isSummaryStale ? "No data since" : "Stale since";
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
