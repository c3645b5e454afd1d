/** A span of time that was selected in the plots, compared with the time before it, or with an hour earlier. */
import { endOf } from "../data/incidents.js";
import { mean, median, sortedBy } from "../data/lists.js";
import { TYPES } from "../data/series.js";
import { rangeParameters } from "../net/api.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatClock } from "../text/clocks.js";
import { HOUR_MS, formatCount, formatDuration } from "../text/numbers.js";
import { add, element, onClick, panelHeading, part, rebuild, setAttribute, setHidden, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident-list.js";

const MAX_ROWS = 15;
/** A shorter span has too few measurements. */
const LEAST_MS = 4_000;
/** Each span is requested in about this many steps, of whole seconds. */
const STEPS = 30;
/** The first and the last step reach beyond a span. With fewer steps than this, that distorts its values. */
const LEAST_STEPS = 10;
/** No span can be requested in shorter steps. */
const FINEST_STEP_MS = 1_000;
const RETRY_MS = 2_000;

export class Comparison {
  /** A request for the earlier span, and one for the later. `#spans` and `#timelines` are such pairs, too. */
  #latest = [new Latest("comparison"), new Latest("comparison")];
  #refresh = new Refresh(RETRY_MS, ...this.#latest);
  /** The spans as they were requested, so that they do not move when the daemon deletes old events. */
  #spans;
  #timelines;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    this.heading = panelHeading(this.root, page);
    this.heading.title.textContent = "Comparison";
    this.choices = add(this.root, "div.choices", undefined, { role: "group", "aria-label": "Compare with" });
    this.justBefore = this.#addChoice("the time before it", false);
    this.hourEarlier = this.#addChoice("an hour earlier", true);
    this.changes = part(this.root, "What was different", "before → then");
    this.incidents = part(this.root, "Incidents");
    this.list = add(this.incidents.body, "ul.incidents");
  }

  #addChoice(text, isHourly) {
    const { page } = this;
    return onClick(add(this.choices, "button", text), () => page.compare(...page.selection.span, isHourly));
  }

  draw(/** @type {Model} */ { name }) {
    const { page } = this;
    const [from, to] = page.selection.span;
    const { isHourly = false } = page.selection;
    // The spans depend on the start of the buffer. So they are computed again once that is known, but not as it moves.
    const subject = [from, to, isHourly, page.oldestAt === undefined];
    this.#refresh.runIfDue(() => this.#request(from, to, isHourly), subject);
    setText(this.heading.second, spansText(this.#spans, isHourly));
    setAttribute(this.justBefore, "aria-pressed", !isHourly);
    setAttribute(this.hourEarlier, "aria-pressed", isHourly);
    setHidden(this.hourEarlier, !isHourly && !page.hasHourBefore(to));
    this.#drawDifferences(name);
    const overlaps = (incident) => incident.from_ms < to && (endOf(incident) ?? Infinity) > from;
    const incidents = page.store.incidents.newestFirst().filter(overlaps);
    const { isLoaded } = page.store.incidents;
    setText(this.incidents.note, isLoaded ? "" : page.loadingWord);
    setHidden(this.incidents.root, isLoaded && !incidents.length);
    drawIncidentRows(this.list, incidents, page);
  }

  #drawDifferences(name) {
    const { body } = this.changes;
    if (!this.#timelines) {
      const failed = this.#latest.find((request) => request.failureText);
      const text = failed?.failureText ?? this.page.loadingText;
      rebuild(body, text, () => [element("p", text)]);
      return;
    }
    const [earlier, later] = this.#timelines;
    const rows = differences(earlier, later, name).slice(0, MAX_ROWS);
    const [[from, to]] = this.#spans;
    const remark = remarkOn(earlier, later, to - from, rows.length > 0);
    rebuild(body, [remark, rows], () => {
      const lines = rows.map(differenceRow);
      return remark ? [element("p", remark), ...lines] : lines;
    });
  }

  async #request(start, end, isHourly) {
    this.#spans = comparedSpans(start, end, isHourly, this.page.oldestAt ?? 0);
    this.#timelines = undefined;
    const ask = ([from, to], index) => {
      const step = Math.max(FINEST_STEP_MS, Math.ceil((to - from) / STEPS / 1_000) * 1_000);
      return this.#latest[index].ask("api/timeline", { ...rangeParameters(Math.max(0, from), to), step_ms: step });
    };
    const answers = await Promise.all(this.#spans.map(ask));
    if (answers.every(Boolean)) this.#timelines = answers;
    this.page.changed();
  }
}

/**
 * `[from, to]` of the earlier and of the later span, which are of equal length. The earlier one is directly before the
 * later one. If `isHourly`, it is an hour before it, or as far back as the buffer reaches, which starts at `oldest`.
 */
export function comparedSpans(from, to, isHourly, oldest) {
  let length = to - from;
  // Both have to fit into the buffer.
  if (isHourly) length = Math.min(length, HOUR_MS, (to - oldest) / 2);
  length = Math.max(LEAST_MS, length);
  const directlyBefore = to - 2 * length;
  const hourEarlier = Math.max(oldest, to - length - HOUR_MS);
  // They must not overlap, even if the buffer is too short for two of the least length.
  const start = isHourly ? Math.min(hourEarlier, directlyBefore) : directlyBefore;
  return [
    [start, start + length],
    [to - length, to],
  ];
}

const hasData = (timeline) => timeline.counts.wal.some((count) => count !== null);

/** The sentence above the differences of two answers for spans of `lengthMs`; empty if they need none. */
export function remarkOn(earlier, later, lengthMs, hasDifferences) {
  if (!hasDifferences && !(hasData(earlier) && hasData(later))) return "There is no data for one of these times.";
  // The daemon keeps old data only in longer steps.
  const stepMs = Math.max(earlier.step_ms, later.step_ms);
  const isCoarse = stepMs > FINEST_STEP_MS && stepMs * LEAST_STEPS > lengthMs;
  if (!isCoarse) return hasDifferences ? "" : "Nothing differs much.";
  const approximate = `Data of this age has steps of ${stepMs / 1_000} s, so the values are approximate`;
  return hasDifferences ? `${approximate}.` : `${approximate}, and can hide a difference.`;
}

function spansText([[earlierFrom, earlierTo], [from, to]], isHourly) {
  const later = `${formatClock(from)} to ${formatClock(to)} (${formatDuration(to - from)})`;
  const text = `${later}, compared with ${formatClock(earlierFrom)} to ${formatClock(earlierTo)}.`;
  const isCut = isHourly && from - earlierFrom < HOUR_MS;
  return isCut ? `${text} The history does not reach back further.` : text;
}

function differenceRow({ text, before, now, unit }) {
  const change = element("span.value", [`${formatValue(before)} → `, element("b", `${formatValue(now)} ${unit}`)]);
  return element("p.change", [element("span", text), change]);
}

function formatValue(value) {
  if (value < 10 && !Number.isInteger(value)) return value.toFixed(1);
  return formatCount(Math.round(value));
}

const medianPercent = (ratios) => median(ratios) * 100;

/**
 * What is compared for each node. `typical` makes one value of a column. `noise` is added to both values before they
 * are compared, so that small differences of small values do not count.
 */
const NODE_MEASURES = [
  { title: "typical fsync p99", field: "fsync_p99", typical: median, noise: 20, unit: "ms" },
  { title: "typical write pressure", field: "pressure", typical: medianPercent, noise: 10, unit: "%" },
  { title: "requests", field: "requests", typical: mean, noise: 5, unit: "a second" },
  { title: "failed requests", field: "requests_failed", typical: mean, noise: 1, unit: "a second" },
  { title: "typical mean latency", field: "request_mean_ms", typical: median, noise: 10, unit: "ms" },
];
const EVENT_RATE_NOISE = 5;
/** A difference is shown if one value is at least this many times the other. */
const LEAST_RATIO = 1.3;
const TYPE_NAMES = { wal: "WAL", lsm: "LSM", raft: "Raft", swim: "Swim" };

const knownValues = (column) => (column ?? []).filter((value) => value !== null);

/**
 * Return the measures of nodes and the rates of events that differ much between two answers of `/api/timeline`.
 * @param {Timeline} earlier
 * @param {Timeline} later
 * @param {(node: number) => string} name
 * @returns {{text: string, before: number, now: number, unit: string}[]} the largest difference first
 */
export function differences(earlier, later, name) {
  const found = [];
  const compare = (text, unit, noise, valueIn) => {
    const before = valueIn(earlier);
    const now = valueIn(later);
    if (!Number.isFinite(before) || !Number.isFinite(now)) return;
    const ratio = (now + noise) / (before + noise);
    const size = Math.max(ratio, 1 / ratio);
    if (size >= LEAST_RATIO) found.push({ size, difference: { text, before, now, unit } });
  };
  for (const { node } of later.nodes) {
    for (const { title, field, typical, noise, unit } of NODE_MEASURES) {
      compare(`${title}, ${name(node)}`, unit, noise, (timeline) => {
        const columns = timeline.nodes.find((series) => series.node === node);
        return typical(knownValues(columns?.[field]));
      });
    }
  }
  for (const type of TYPES) {
    const rateIn = (timeline) => mean(knownValues(timeline.counts[type])) * (1_000 / timeline.step_ms);
    compare(`${TYPE_NAMES[type] ?? type} events`, "a second", EVENT_RATE_NOISE, rateIn);
  }
  return sortedBy(found, ({ size }) => -size).map(({ difference }) => difference);
}
