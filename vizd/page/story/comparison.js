/**
 * A span of time that was selected in the plots, compared with the time before it.
 */
import { endOf } from "../data/incidents.js";
import { TYPES } from "../data/series.js";
import { Latest } from "../net/api.js";
import { formatClock, formatCount, formatDuration } from "../text/numbers.js";
import { element, panelHeading, part, rebuild, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident.js";

const MAX_ROWS = 15;
/** A shorter span has too few measurements. */
const LEAST_MS = 4_000;
const STEPS = 60;

export class Comparison {
  #latest = new Latest();
  #asked;
  #timeline;

  constructor(page) {
    this.page = page;
    this.heading = panelHeading(page);
    this.heading.title.textContent = "Comparison";
    this.changes = part("What was different");
    this.changes.note.textContent = "before → then";
    this.incidents = part("Incidents");
    this.list = this.incidents.body.appendChild(element("ul", "incidents"));
    this.node = element("div", "", [this.heading, this.changes, this.incidents].map((each) => each.node));
    this.node.dataset.part = "comparison";
  }

  draw({ byNode }) {
    const { page } = this;
    const { span } = page.selection;
    const [from, to] = span;
    setText(this.heading.second, `${formatClock(from)} to ${formatClock(to)} (${formatDuration(to - from)}), and the time before it`);
    this.#request(span);
    const name = (node) => byNode.get(node)?.label ?? `node ${node}`;
    const rows = this.#timeline ? differences(this.#timeline, name).slice(0, MAX_ROWS) : undefined;
    const text = (value) => (value < 10 && !Number.isInteger(value) ? value.toFixed(1) : formatCount(Math.round(value)));
    rebuild(this.changes.body, rows ?? "loading", () => {
      if (!rows) return [element("p", "", "Loading.")];
      if (!rows.length) return [element("p", "", "Nothing differs much.")];
      return rows.map((each) => element("p", "change", [element("span", "", each.text), element("span", "value", [`${text(each.before)} → `, element("b", "", `${text(each.now)} ${each.unit}`)])]));
    });
    const incidents = page.store.incidents.newestFirst().filter((each) => each.from_ms < to && (endOf(each) ?? Infinity) > from);
    this.incidents.node.hidden = !incidents.length;
    drawIncidentRows(this.list, incidents, page);
  }

  async #request([from, to]) {
    const key = `${from}-${to}`;
    if (key === this.#asked) return;
    this.#asked = key;
    this.#timeline = undefined;
    const length = Math.max(LEAST_MS, to - from);
    const step = Math.max(1_000, Math.ceil(length / STEPS / 1_000) * 1_000);
    const answer = await this.#latest.ask("api/timeline", { from: Math.max(0, Math.floor(to - 2 * length)), to: Math.ceil(to), step_ms: step });
    if (!answer || key !== this.#asked) return;
    this.#timeline = answer;
    this.page.changed();
  }
}

// What was different in a span of time from the time before it.

/** Is added to both values before they are compared, so that small differences of small values do not count. */
const NOISE = { p99: 20, pressure: 10, rate: 5 };
const LEAST_RATIO = 1.3;
const PERCENT = 100;
const TYPE_NAMES = { wal: "WAL", lsm: "LSM", raft: "Raft", swim: "Swim" };

/**
 * @param {object} timeline an answer of `/api/timeline` for twice the span: the time before, and the span itself
 * @param {(node: number) => string} name
 * @returns {{text: string, before: number, now: number, unit: string}[]} the largest difference first
 */
export function differences(timeline, name) {
  const middle = Math.floor(timeline.counts.wal.length / 2);
  const found = [];
  const add = (text, values, typical, noise, unit, factor = 1) => {
    const [before, now] = [values.slice(0, middle), values.slice(middle)].map((part) => typical(part.filter((each) => each !== null)) * factor);
    if (!Number.isFinite(before) || !Number.isFinite(now)) return;
    const ratio = (now + noise) / (before + noise);
    if (Math.max(ratio, 1 / ratio) >= LEAST_RATIO) found.push({ text, before, now, unit, size: Math.abs(Math.log(ratio)) });
  };
  for (const node of timeline.nodes) {
    add(`fsync p99, ${name(node.node)}`, node.fsync_p99, median, NOISE.p99, "ms");
    add(`write pressure, ${name(node.node)}`, node.pressure, median, NOISE.pressure, "%", PERCENT);
  }
  for (const type of TYPES) add(`${TYPE_NAMES[type] ?? type} events`, timeline.counts[type], mean, NOISE.rate, "a second", 1_000 / timeline.step_ms);
  return found.sort((one, other) => other.size - one.size).map(({ text, before, now, unit }) => ({ text, before, now, unit }));
}

const median = (values) => [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
const mean = (values) => values.reduce((sum, each) => sum + each, 0) / values.length;
