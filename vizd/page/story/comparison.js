/** A span of time that was selected in the plots, compared with the time before it. */
import { endOf } from "../data/incidents.js";
import { mean, median, sortedBy } from "../data/lists.js";
import { TYPES } from "../data/series.js";
import { Latest, whole } from "../net/api.js";
import { formatClock, formatCount, formatDuration } from "../text/numbers.js";
import { add, element, panelHeading, part, rebuild, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident.js";

const MAX_ROWS = 15;
/** A shorter span has too few measurements. */
const LEAST_MS = 4_000;
const STEPS = 60;

export class Comparison {
  #latest = new Latest();
  #asked;
  #timeline;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.heading = panelHeading(this.node, page);
    this.heading.title.textContent = "Comparison";
    this.changes = part(this.node, "What was different", "before → then");
    this.incidents = part(this.node, "Incidents");
    this.list = add(this.incidents.body, "ul.incidents");
  }

  draw(/** @type {Model} */ { name }) {
    const { page } = this;
    const [from, to] = page.selection.span;
    const span = `${formatClock(from)} to ${formatClock(to)} (${formatDuration(to - from)})`;
    setText(this.heading.second, `${span}, and the time before it`);
    this.#request(from, to);
    const rows = this.#timeline && differences(this.#timeline, name).slice(0, MAX_ROWS);
    const none = rows ? "Nothing differs much." : "Loading.";
    rebuild(this.changes.body, rows ?? none, () => (rows?.length ? rows.map(differenceRow) : [element("p", none)]));
    const overlaps = (each) => each.from_ms < to && (endOf(each) ?? Infinity) > from;
    const incidents = page.store.incidents.newestFirst().filter(overlaps);
    this.incidents.node.hidden = !incidents.length;
    drawIncidentRows(this.list, incidents, page);
  }

  async #request(from, to) {
    const key = `${from}-${to}`;
    if (key === this.#asked) return;
    this.#asked = key;
    this.#timeline = undefined;
    const length = Math.max(LEAST_MS, to - from);
    const step = Math.max(1_000, Math.ceil(length / STEPS / 1_000) * 1_000);
    const query = { ...whole(Math.max(0, to - 2 * length), to), step_ms: step };
    const answer = await this.#latest.ask("api/timeline", query);
    if (!answer || key !== this.#asked) return;
    this.#timeline = answer;
    this.page.changed();
  }
}

function differenceRow({ text, before, now, unit }) {
  const number = (value) =>
    value < 10 && !Number.isInteger(value) ? value.toFixed(1) : formatCount(Math.round(value));
  const change = element("span.value", [`${number(before)} → `, element("b", `${number(now)} ${unit}`)]);
  return element("p.change", [element("span", text), change]);
}

/** Is added to both values before they are compared, so that small differences of small values do not count. */
const NOISE = { p99: 20, pressure: 10, rate: 5 };
const LEAST_RATIO = 1.3;
const TYPE_NAMES = { wal: "WAL", lsm: "LSM", raft: "Raft", swim: "Swim" };

/**
 * @param {Timeline} timeline for twice the span: the time before, and the span itself
 * @param {(node: number) => string} name
 * @returns {{text: string, before: number, now: number, unit: string}[]} the largest difference first
 */
export function differences(timeline, name) {
  const middle = Math.floor(timeline.counts.wal.length / 2);
  const found = [];
  const compare = (text, values, typical, noise, unit, factor = 1) => {
    const of = (half) => typical(half.filter((each) => each !== null)) * factor;
    const [before, now] = [of(values.slice(0, middle)), of(values.slice(middle))];
    if (!Number.isFinite(before) || !Number.isFinite(now)) return;
    const ratio = (now + noise) / (before + noise);
    const size = Math.max(ratio, 1 / ratio);
    if (size >= LEAST_RATIO) found.push({ size, difference: { text, before, now, unit } });
  };
  for (const node of timeline.nodes) {
    compare(`fsync p99, ${name(node.node)}`, node.fsync_p99, median, NOISE.p99, "ms");
    compare(`write pressure, ${name(node.node)}`, node.pressure, median, NOISE.pressure, "%", 100);
  }
  const { counts, step_ms: stepMs } = timeline;
  for (const type of TYPES) {
    compare(`${TYPE_NAMES[type] ?? type} events`, counts[type], mean, NOISE.rate, "a second", 1_000 / stepMs);
  }
  return sortedBy(found, (each) => -each.size).map((each) => each.difference);
}
