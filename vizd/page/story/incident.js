/**
 * One incident: its steps, what it affects, what has changed, and the incidents before it. All sentences are the
 * daemon's.
 */
import { endOf, lasts, lossText } from "../data/incidents.js";
import { paintSpark } from "../nodes/row-plot.js";
import { formatClock, formatDuration, formatExactDuration, formatMinute, formatTenths, zoneName } from "../text/numbers.js";
import { element, part, pool, rebuild, setAttribute, setHidden, setPieces, setText } from "../ui/dom.js";
import { MAX_NODES, ReachabilityGrid } from "./reachability-grid.js";

const HOUR_MS = 3_600_000;
const MAX_EARLIER = 5;
/** More steps are shown only on request: the first ones have the cause, and the last ones the present state. */
const [MAX_STEPS, FIRST_STEPS, LAST_STEPS] = [10, 4, 5];
/** Narrower stories have no room for the time of each step and the time zone. */
const NARROW_PX = 360;
const SPARK = [72, 16];
const SPARK_BEFORE_MS = 20_000;
/** Measurements that have a curve, as fields of `series.js`. */
const CURVES = { fsync_p99_ms: "p99", write_pressure_percent: "pressure" };

export class IncidentStory {
  #allStepsOf;

  constructor(page) {
    this.page = page;
    this.steps = part("What happened");
    this.outcome = this.steps.body.appendChild(element("p", "outcome"));
    this.list = this.steps.body.appendChild(element("ol", "steps"));
    this.more = this.steps.body.appendChild(element("button", "more", undefined, { type: "button" }));
    this.more.addEventListener("click", () => {
      this.#allStepsOf = this.page.incident?.id;
      page.invalidate();
    });
    this.others = this.steps.body.appendChild(element("ul", "incidents"));
    this.reachability = part("Who can’t reach whom");
    this.reachability.note.textContent = "✕ no answer";
    this.grid = new ReachabilityGrid(this.reachability.body);
    this.effects = part("");
    this.changes = part("What changed");
    this.earlier = part("Earlier");
    this.earlier.note.textContent = "last 60 min";
    this.earlierList = this.earlier.body.appendChild(element("ul", "incidents"));
    this.node = element("div", "", [this.steps, this.reachability, this.effects, this.changes, this.earlier].map((each) => each.node));
    this.node.dataset.part = "incident";
    /** The parts that are left out in small windows. */
    this.optional = [this.changes.node, this.earlier.node];
  }

  draw(model) {
    const { page } = this;
    const { incident } = page;
    const then = page.incidentsThen.find((each) => each.id === incident.id);
    const end = endOf(incident);
    const [from, to] = [formatClock(incident.from_ms), end === undefined ? undefined : formatClock(end)];
    setText(this.steps.note, `${to ? `${from} to ${to}` : `since ${from}`}${this.#isNarrow ? "" : ` ${zoneName(incident.from_ms)}`}`);
    // The headline describes the shown time, and not how the incident has ended.
    setHidden(this.outcome, end === undefined);
    setPieces(this.outcome, end === undefined ? [] : [["b", incident.title], [incident.impact.may_have_lost_data ? "red" : "", ` ${incident.rest}`]]);
    this.#drawSteps(incident);
    drawIncidentRows(this.others, page.incidentsThen.filter((each) => lasts(each) && each.id !== incident.id), page);
    const isCut = page.reachability?.sides.length > 0 && then !== undefined && then.sides.length > 0 && page.reachability.sides.flat().length <= MAX_NODES;
    setHidden(this.reachability.node, !isCut);
    if (isCut) this.grid.draw(page.reachability, model);
    this.#drawEffects(then, model);
    this.#drawChanges(incident, end);
    const earlier = page.store.incidents.newestFirst().filter((each) => each.from_ms < incident.from_ms && each.from_ms > incident.from_ms - HOUR_MS && !lasts(each));
    setHidden(this.earlier.node, !earlier.length);
    drawIncidentRows(this.earlierList, earlier.slice(0, MAX_EARLIER), page);
  }

  get #isNarrow() {
    return this.page.isPhone || this.node.clientWidth < NARROW_PX - 40;
  }

  #drawSteps(incident) {
    const { page } = this;
    const numbered = incident.steps.map((step, index) => ({ step, number: index + 1 }));
    const isCut = numbered.length > MAX_STEPS && this.#allStepsOf !== incident.id;
    const shown = isCut ? [...numbered.slice(0, FIRST_STEPS), ...numbered.slice(-LAST_STEPS)] : numbered;
    const hidden = numbered.length - shown.length;
    const left = incident.omitted.steps ?? 0;
    setHidden(this.more, !hidden && !left);
    this.more.disabled = !hidden;
    setText(this.more, !hidden && !left ? "" : hidden ? `Show ${hidden} more steps after step ${FIRST_STEPS}` : `${left} more steps were not kept`);
    const isNarrow = this.#isNarrow;
    const current = page.time.isLive ? undefined : numbered.findLast(({ step }) => step.at_ms <= page.time.instant)?.step;
    const rows = pool(this.list, shown.length, () => this.#makeStep());
    shown.forEach(({ step, number }, index) => {
      const [button] = rows[index].children;
      const [mark, time, text] = button.children;
      button.step = step;
      setText(mark, String(number));
      setText(time, isNarrow ? formatExactDuration(Math.max(0, step.at_ms - incident.from_ms)) : formatTenths(step.at_ms));
      setText(text, step.text);
      setAttribute(button, "data-narrow", isNarrow);
      setAttribute(button, "data-open", !step.over && incident.open);
      setAttribute(button, "data-pointed", step === page.pointedStep);
      setAttribute(button, "aria-current", step === current && "time");
      setAttribute(button, "data-later", !page.time.isLive && step.at_ms > page.time.instant);
    });
  }

  #makeStep() {
    const { page } = this;
    const button = element("button", "step", [element("span", "number"), element("time"), element("span", "text")], { type: "button" });
    button.addEventListener("click", () => page.goToStep(button.step));
    for (const name of ["pointerenter", "focus"]) button.addEventListener(name, () => page.pointAtStep(button.step));
    for (const name of ["pointerleave", "blur"]) button.addEventListener(name, () => page.pointAtStep(undefined));
    return element("li", "", [button]);
  }

  /** What it affects at the shown time. */
  #drawEffects(then, model) {
    const { time, isStale } = this.page;
    const effects = then?.effects ?? [];
    const isNow = time.isLive && !isStale;
    setHidden(this.effects.node, !effects.length);
    setText(this.effects.heading, isNow ? "What it affects now" : `What it affected at ${formatClock(isStale && time.isLive ? this.page.receivedAt : time.at)}`);
    const missing = new Set(model.shards.filter((each) => each.writes === "no").map((each) => each.id));
    const rows = effects.map(({ text, shards = [], nodes = [] }) => {
      const isSide = then.sides.some((side) => side.join() === nodes.join());
      return { text, side: isSide ? shards : undefined, symbol: shards.some((each) => missing.has(each)) ? "noleader" : "affected" };
    });
    rebuild(this.effects.body, rows, () => [element("ul", "effects", rows.map(effectRow))]);
  }

  /** The measurements that differ most from the minute before. */
  #drawChanges({ changes, from_ms: from }, end) {
    const { page } = this;
    setHidden(this.changes.node, !changes.length);
    setText(this.changes.note, end === undefined ? "before → now" : "before → highest");
    const rows = pool(this.changes.body, changes.length, () => element("p", "change", [element("span"), element("canvas", "", undefined, { "aria-hidden": "true" })]));
    changes.forEach(({ measure, node, now, text }, index) => {
      const [name, canvas] = rows[index].children;
      const isOver = measure === "fsync_p99_ms" && now > page.store.fsyncLimitMs;
      setPieces(name, [[isOver ? "amber" : "text", text]]);
      const field = CURVES[measure];
      const until = Math.min(end ?? Infinity, page.knownUntil()) + SPARK_BEFORE_MS / 4;
      const points = field ? page.store.series.values(node, field, from - SPARK_BEFORE_MS, until) : [];
      setHidden(canvas, points.length < 2);
      if (points.length > 1) paintSpark(canvas, SPARK, points, isOver);
    });
  }
}

/** The shards of a side are below its sentence. */
function effectRow({ text, side, symbol }) {
  if (side) return element("li", "side", [element("b", "", text), element("p", "text", side.join("\u2002"))]);
  const row = element("li", "", [element("span"), element("span", "text", text)]);
  setPieces(row.firstElementChild, [["glyph", symbol]]);
  return row;
}

// Incidents as rows: when they began, what they were, and for how long.

/** Show `incidents` in `list`; a click opens one. @param {object} page */
export function drawIncidentRows(list, incidents, page) {
  const rows = pool(list, incidents.length, () => {
    const row = element("button", "incident", [element("time"), element("span", "text"), element("span")], { type: "button" });
    row.addEventListener("click", () => page.openIncident(row.incident));
    return element("li", "", [row]);
  });
  incidents.forEach((incident, index) => {
    const [row] = rows[index].children;
    const [time, title, lasted] = row.children;
    const end = endOf(incident);
    row.incident = incident;
    setText(time, formatMinute(incident.from_ms));
    const loss = lossText(incident);
    setPieces(title, loss ? [["", `${incident.title} `], ["red", loss]] : [["", incident.title]]);
    setText(lasted, end === undefined ? "not over" : formatDuration(end - incident.from_ms));
    setAttribute(row, "data-incident", incident.id);
    setAttribute(row, "data-open", end === undefined);
  });
}
