/**
 * The first lines of the page: the daemon's summary of the cluster, the time, and the state of the connection.
 */
import { endOf, isFine, worstOf } from "../data/incidents.js";
import { formatClock, formatCount, formatDuration, longZoneName, zone, zoneName } from "../text/numbers.js";
import { SYMBOLS } from "../text/symbols.js";
import { byId, setAttribute, setHidden, setPieces, setText } from "../ui/dom.js";

const NO_DATA = "nodata";

export class Header {
  #announced;

  constructor(page) {
    this.page = page;
    byId("header-button").addEventListener("click", () => (page.time.isLive ? page.tryNow() : page.goLive()));
    byId("zone").addEventListener("click", () => page.setUtc(!zone.isUtc));
    byId("second").addEventListener("click", (event) => {
      const last = event.target.closest("button") && lastEnded(page.store.incidents);
      if (last) page.openIncident(last);
    });
  }

  draw() {
    const { page } = this;
    const { symbol, at = "", first, rest = "", second = [] } = this.text();
    setPieces(byId("headline-glyph"), [["glyph", symbol]]);
    setPieces(byId("headline-text"), [["", at], ["b", first], ["", rest && ` ${rest}`]]);
    setAttribute(byId("headline-text"), "title", `${at}${first} ${rest}`);
    const line = second.map(([what, each], index) => [what, index ? each : each.charAt(0).toUpperCase() + each.slice(1)]);
    setPieces(byId("second"), line.flatMap((each, index) => (index ? [["", "\u00a0 ·\u00a0 "], each] : [each])));
    const announced = page.summary?.short ?? first;
    if (announced !== this.#announced) setText(byId("announce"), `${at}${first} ${rest}`);
    this.#announced = announced;
    this.#drawClock();
  }

  /**
   * `{symbol, at, first, rest, second}`: the sentences of the daemon, or what is wrong with the connection. `at` is the
   * time to which the sentences refer, if that is not the present.
   */
  text() {
    const { page } = this;
    const { time, summary } = page;
    if (page.isRefused) return { symbol: NO_DATA, first: "This daemon asks for a token." };
    if (page.before !== undefined) return { symbol: NO_DATA, first: `Nothing is stored before ${formatClock(page.before)}.` };
    if (page.isStale && time.isLive) return this.#staleText(summary);
    if (!summary) return { symbol: NO_DATA, first: time.isLive ? "Connecting to the daemon." : `Loading ${formatClock(time.at)}.` };
    const { severity, title, rest, also } = summary;
    const counts = severity ? countsText(summary) : [];
    // For how long it has lasted, and other problems; or the last incident.
    const others = also ? [[severity ? "" : "button", also.replace(/\.$/, "")]] : [];
    const degraded = page.degraded.map((each) => ["amber", each]);
    if (page.isBlocked) degraded.push(["amber", "No WebSocket (ws/events) reaches the daemon: check the proxy in front of it. New data arrives every 2 s."]);
    const symbol = symbolOf(summary, worstOf(page.incidentsThen, title) ?? page.incident);
    return { symbol, at: time.isLive ? "" : `At ${formatClock(time.at)}: `, first: title, rest, second: [...degraded, ...others, ...counts] };
  }

  #staleText(summary) {
    const { page } = this;
    const before = summary ? `Before that: ${summary.title}` : "";
    const counts = summary ? [["", `At ${formatClock(page.receivedAt)}`], ...countsText(summary)] : [];
    return { symbol: NO_DATA, first: `This page has had no data for ${formatDuration(Math.max(0, page.time.now - page.receivedAt))}.`, rest: before, second: counts };
  }

  #drawClock() {
    const { page } = this;
    const { time, isStale } = page;
    const isPast = !time.isLive;
    const isWithout = page.isRefused || !time.isKnown;
    const clock = byId("clock");
    const at = isStale && !isPast ? page.receivedAt : time.at;
    setHidden(byId("live-dot"), isPast || isWithout);
    setText(byId("live-word"), isPast || isWithout ? "" : isStale ? "No data since" : "Live");
    setText(clock, isWithout ? "" : formatClock(at));
    setAttribute(clock, "datetime", new Date(time.at).toISOString());
    const zoneButton = byId("zone");
    setHidden(zoneButton, isWithout);
    setText(zoneButton, zoneName(at));
    setAttribute(zoneButton, "title", `${longZoneName(at)}. Click for ${zone.isUtc ? "the browser's time zone" : "UTC"}.`);
    const button = byId("header-button");
    setHidden(button, !isPast && !isStale);
    setPieces(button, isPast ? [["", "Live"], ["kbd", "Esc"]] : [["", "Try now"]]);
    const retryMs = Math.max(0, (page.connection?.retryAt ?? 0) - performance.now());
    setText(byId("live-note"), isPast ? `the past, ${formatDuration(Math.max(0, time.now - time.at))} ago` : isStale && retryMs ? `tries again in ${formatDuration(retryMs + 999)}` : "");
  }
}

function symbolOf(summary, worst) {
  if (!summary.severity) return isFine(summary) ? "fine" : NO_DATA;
  if (summary.shards.without_writes && summary.severity === "critical") return "noleader";
  // The version of the incident can be a second older than the summary.
  const cause = worst?.severity === summary.severity ? worst.cause : undefined;
  return worst?.sides.length ? "cut" : (SYMBOLS[cause] ?? (summary.severity === "critical" ? "noleader" : "limit"));
}

function countsText({ nodes, shards }) {
  const counted = (count, total, noun) => (count === total && total > 1 ? `all ${formatCount(total)} ${noun}` : `${formatCount(count)} of ${formatCount(total)} ${noun}`);
  const texts = [["", `${counted(nodes.up, nodes.total, nodes.total === 1 ? "node is" : "nodes are")} up`]];
  if (shards.total) texts.push(["", `${counted(shards.with_writes, shards.total, shards.total === 1 ? "shard takes" : "shards take")} writes`]);
  return texts;
}

const lastEnded = (incidents) => incidents.newestFirst().find((each) => endOf(each) !== undefined);
