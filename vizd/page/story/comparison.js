/** A span of time that was selected in the plots, compared with the time before it, or with an hour earlier. */
import { endOf } from "../data/incidents.js";
import { mean, median, sortedBy } from "../data/lists.js";
import { TYPES } from "../data/series.js";
import { Latest, Refresh, whole } from "../net/api.js";
import { HOUR_MS, formatClock, formatCount, formatDuration } from "../text/numbers.js";
import { add, element, onClick, panelHeading, part, rebuild, setAttribute, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident-list.js";

const MAX_ROWS = 15;
/** A shorter span has too few measurements. */
const LEAST_MS = 4_000;
const STEPS = 30;
const RETRY_MS = 2_000;

export class Comparison {
  #latest = [new Latest(), new Latest()];
  #refresh = new Refresh(RETRY_MS, ...this.#latest);
  /** Those of the request. They do not move when the daemon deletes old events. */
  #spans;
  #timelines;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.heading = panelHeading(this.node, page);
    this.heading.title.textContent = "Comparison";
    this.choices = add(this.node, "div.choices", undefined, { role: "group", "aria-label": "Compare with" });
    ["the time before it", "an hour earlier"].forEach((text, index) => {
      onClick(add(this.choices, "button", text), () => page.compare(...page.selection.span, index > 0));
    });
    this.changes = part(this.node, "What was different", "before → then");
    this.incidents = part(this.node, "Incidents");
    this.list = add(this.incidents.body, "ul.incidents");
  }

  draw(/** @type {Model} */ { name }) {
    const { page } = this;
    const [from, to] = page.selection.span;
    const { isHourly = false } = page.selection;
    this.#request(from, to, isHourly);
    const spans = this.#spans;
    const [before, then] = spans.map(([begin, end]) => `${formatClock(begin)} to ${formatClock(end)}`);
    const isCut = isHourly && spans[1][0] - spans[0][0] < HOUR_MS ? " The history does not reach back further." : "";
    setText(
      this.heading.second,
      `${then} (${formatDuration(spans[1][1] - spans[1][0])}), compared with ${before}.${isCut}`,
    );
    [...this.choices.children].forEach((each, index) => setAttribute(each, "aria-pressed", isHourly === index > 0));
    const rows = this.#timelines && differences(this.#timelines[0], this.#timelines[1], name).slice(0, MAX_ROWS);
    const hasData = this.#timelines?.every((each) => each.counts.wal.some((count) => count !== null));
    const none = !rows ? "Loading." : hasData ? "Nothing differs much." : "There is no data for one of these times.";
    rebuild(this.changes.body, rows ?? none, () => (rows?.length ? rows.map(differenceRow) : [element("p", none)]));
    const overlaps = (each) => each.from_ms < to && (endOf(each) ?? Infinity) > from;
    const incidents = page.store.incidents.newestFirst().filter(overlaps);
    this.incidents.node.hidden = !incidents.length;
    drawIncidentRows(this.list, incidents, page);
  }

  async #request(begin, end, isHourly) {
    const { oldestAt } = this.page;
    const key = this.#refresh.due([begin, end, isHourly, oldestAt === undefined]);
    if (!key) return;
    this.#spans = comparedSpans(begin, end, isHourly, oldestAt ?? 0);
    this.#timelines = undefined;
    const ask = ([from, to], index) => {
      const step = Math.max(1_000, Math.ceil((to - from) / STEPS / 1_000) * 1_000);
      return this.#latest[index].ask("api/timeline", { ...whole(Math.max(0, from), to), step_ms: step });
    };
    const answers = await Promise.all(this.#spans.map(ask));
    if (!answers.every(Boolean) || key !== this.#refresh.key) return;
    this.#timelines = answers;
    this.page.changed();
  }
}

/**
 * The earlier and the later span, of equal length. If the history begins less than an hour before, the earlier one is at
 * its beginning.
 */
export function comparedSpans(from, to, isHourly, oldest) {
  const length = Math.max(LEAST_MS, Math.min(to - from, isHourly ? Math.min(HOUR_MS, (to - oldest) / 2) : Infinity));
  const begin = isHourly ? Math.max(oldest, to - length - HOUR_MS) : to - 2 * length;
  return [
    [begin, begin + length],
    [to - length, to],
  ];
}

function differenceRow({ text, before, now, unit }) {
  const number = (value) =>
    value < 10 && !Number.isInteger(value) ? value.toFixed(1) : formatCount(Math.round(value));
  const change = element("span.value", [`${number(before)} → `, element("b", `${number(now)} ${unit}`)]);
  return element("p.change", [element("span", text), change]);
}

/** Is added to both values before they are compared, so that small differences of small values do not count. */
const NOISE = { p99: 20, pressure: 10, rate: 5, latency: 10 };
const LEAST_RATIO = 1.3;
const TYPE_NAMES = { wal: "WAL", lsm: "LSM", raft: "Raft", swim: "Swim" };

/**
 * @param {Timeline} earlier @param {Timeline} later
 * @param {(node: number) => string} name
 * @returns {{text: string, before: number, now: number, unit: string}[]} the largest difference first
 */
export function differences(earlier, later, name) {
  const found = [];
  const compare = (text, valuesOf, typical, noise, unit, factorOf = (_) => 1) => {
    const of = (timeline) => typical((valuesOf(timeline) ?? []).filter((each) => each !== null)) * factorOf(timeline);
    const [before, now] = [of(earlier), of(later)];
    if (!Number.isFinite(before) || !Number.isFinite(now)) return;
    const ratio = (now + noise) / (before + noise);
    const size = Math.max(ratio, 1 / ratio);
    if (size >= LEAST_RATIO) found.push({ size, difference: { text, before, now, unit } });
  };
  for (const { node } of later.nodes) {
    const column = (field) => (timeline) => timeline.nodes.find((each) => each.node === node)?.[field];
    compare(`fsync p99, ${name(node)}`, column("fsync_p99"), median, NOISE.p99, "ms");
    compare(`write pressure, ${name(node)}`, column("pressure"), median, NOISE.pressure, "%", () => 100);
    compare(`requests, ${name(node)}`, column("requests"), mean, NOISE.rate, "a second");
    compare(`failed requests, ${name(node)}`, column("requests_failed"), mean, 1, "a second");
    compare(`mean latency, ${name(node)}`, column("request_mean_ms"), median, NOISE.latency, "ms");
  }
  for (const type of TYPES) {
    const [counts, perSecond] = [(timeline) => timeline.counts[type], (timeline) => 1_000 / timeline.step_ms];
    compare(`${TYPE_NAMES[type] ?? type} events`, counts, mean, NOISE.rate, "a second", perSecond);
  }
  return sortedBy(found, (each) => -each.size).map((each) => each.difference);
}
