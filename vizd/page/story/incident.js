/**
 * One incident: what to do, what it affects, its steps, what has changed, and the incidents before it. All sentences
 * are the daemon's.
 */
import { endOf, lasts } from "../data/incidents.js";
import { colourOf, hasAffected, stakeOf } from "../data/stake.js";
import { paintSpark } from "../nodes/row-plot.js";
import { formatClock, formatExactDuration, formatTenths, zoneName } from "../text/numbers.js";
import {
  add,
  element,
  nested,
  onClick,
  part,
  setAttribute,
  setAttributes,
  setHidden,
  setPieces,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { manualAddress, manualLink } from "../ui/manual.js";
import { drawIncidentRows } from "./incident-list.js";
import { MAX_NODES, drawReachability } from "./reachability-grid.js";

const MAX_EARLIER = 5;
/** More steps are shown only on request: the first ones have the cause, and the last ones the present state. */
const [MAX_STEPS, FIRST_STEPS, LAST_STEPS] = [10, 4, 5];
/** Narrower stories have no room for the time of each step and the time zone. */
const NARROW_PX = 360;
const SPARK_WIDTH = 72;
const SPARK_BEFORE_MS = 20_000;
/** Measurements that have a curve, as fields of `series.js`. */
const CURVES = { fsync_p99_ms: "p99", write_pressure_percent: "pressure" };

export class IncidentStory {
  #allStepsOf;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.outcome = add(this.node, "p.outcome");
    this.advice = part(this.node, "What to do");
    this.adviceTime = add(this.advice.note, "span");
    this.runbook = this.advice.note.appendChild(manualLink("Runbook", "runbook"));
    this.adviceList = add(this.advice.body, "ul.advice");
    this.effects = part(this.node, "");
    this.effectList = add(this.effects.body, "ul.effects");
    this.steps = part(this.node, "What happened");
    this.list = add(this.steps.body, "ol.steps");
    this.more = onClick(add(this.steps.body, "button.more"), () => {
      this.#allStepsOf = page.incident?.id;
      page.invalidate();
    });
    this.swim = add(this.steps.body, "p.explained", "Swim is the protocol by which the nodes check each other.");
    this.others = add(this.steps.body, "ul.incidents");
    this.reachability = part(this.node, "Who can’t reach whom", "✕ no answer");
    this.changes = part(this.node, "What changed");
    this.earlier = part(this.node, "Earlier", "last 60 min");
    this.earlierList = add(this.earlier.body, "ul.incidents");
    /** The parts that are left out in small windows. */
    this.optional = [this.changes.node, this.earlier.node];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { incident } = page;
    const then = page.incidentsThen.find((each) => each.id === incident.id);
    const end = endOf(incident);
    const from = formatClock(incident.from_ms);
    const span = end === undefined ? `since ${from}` : `${from} to ${formatClock(end)}`;
    setText(this.steps.note, this.#isNarrow ? span : `${span} ${zoneName(incident.from_ms)}`);
    // The headline describes the shown time, and not how the incident has ended.
    setHidden(this.outcome, end === undefined);
    const rest = [hasAffected(incident) && "red", ` ${incident.rest}`];
    setPieces(this.outcome, ...(end === undefined ? [] : [["b", incident.title], rest]));
    this.#drawSteps(incident);
    const others = page.incidentsThen.filter((each) => lasts(each) && each.id !== incident.id);
    drawIncidentRows(this.others, others, page);
    const sides = page.reachability?.sides ?? [];
    const hasGrid = sides.length > 0 && then?.sides.length > 0 && sides.flat().length <= MAX_NODES;
    setHidden(this.reachability.node, !hasGrid);
    if (hasGrid) drawReachability(this.reachability.body, page.reachability, model);
    this.#drawEffects(then, model);
    this.#drawAdvice(incident);
    this.#drawChanges(incident, end);
    const earlier = page.store.incidents.hourBefore(incident.from_ms - 1).filter((each) => !lasts(each));
    setHidden(this.earlier.node, !earlier.length);
    drawIncidentRows(this.earlierList, earlier.slice(0, MAX_EARLIER), page);
  }

  get #isNarrow() {
    return this.page.isPhone || this.page.place.storyWidth < NARROW_PX;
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
    const notKept = left ? `${left} more steps were not kept` : "";
    setText(this.more, hidden ? `Show ${hidden} more steps after step ${FIRST_STEPS}` : notKept);
    setHidden(this.swim, !shown.some(({ step }) => step.text.includes("Swim")));
    const isNarrow = this.#isNarrow;
    const { instant } = page.time;
    const current = incident.steps.findLast((step) => step.at_ms <= instant);
    showEach(this.list, shown, this.#makeStep.bind(this), (row, { step, number }) => {
      const [badge, button, text] = row.children;
      setText(badge, String(number));
      setTexts(button, isNarrow ? formatExactDuration(step.at_ms - incident.from_ms) : formatTenths(step.at_ms));
      setText(text, step.text);
      setAttributes(row, { "data-narrow": isNarrow, "data-open": !step.over && incident.open && colourOf(incident) });
      setAttributes(row, { "data-pointed": step === page.pointedStep, "data-later": step.at_ms > instant });
      setAttribute(row, "aria-current", step === current ? "time" : undefined);
    });
  }

  /** Only its time is a button, so that its text can be selected. */
  #makeStep(shown) {
    const { page } = this;
    const row = element("li.step", [element("span.number"), nested("button time"), element("span.text")]);
    for (const name of ["pointerenter", "focusin"]) row.addEventListener(name, () => page.pointAtStep(shown()?.step));
    for (const name of ["pointerleave", "focusout"]) row.addEventListener(name, () => page.pointAtStep(undefined));
    return onClick(row, () => page.goToStep(shown().step));
  }

  /** What it affects at the shown time. */
  #drawEffects(then, model) {
    const { time, isStale } = this.page;
    const effects = then?.effects ?? [];
    const isNow = time.isLive && !isStale;
    setHidden(this.effects.node, !effects.length);
    const at = formatClock(isStale && time.isLive ? this.page.knownUntil() : time.at);
    setText(this.effects.heading, isNow && !time.file ? "What it affects now" : `What it affected at ${at}`);
    const stakes = new Map(model.shards.map((each) => [each.id, stakeOf(each)]));
    showEach(this.effectList, effects, "li span span p.text", (row, { text, shards = [], nodes = [] }) => {
      // The shards of a side are below its sentence.
      const isSide = then.sides.some((side) => side.join() === nodes.join());
      const [symbol, sentence, ofSide] = row.children;
      setAttribute(row, "class", isSide && "side");
      setPieces(symbol, !isSide && ["glyph", glyphOf(shards.map((each) => stakes.get(each)))]);
      setPieces(sentence, [isSide ? "b" : "text", text]);
      setText(ofSide, isSide ? shards.join("\u2002") : "");
    });
  }

  /** The newest advice, whatever time is shown: an earlier one may be wrong by now. */
  #drawAdvice({ advice = [], cause }) {
    const { time, endLabel } = this.page;
    setHidden(this.advice.node, !advice.length);
    setText(this.adviceTime, time.file ? `as of ${endLabel} · ` : "");
    setAttribute(this.runbook, "href", `${manualAddress("runbook")}#${cause}`);
    showEach(this.adviceList, advice, "li span.text code", (row, { text, command }) =>
      setTexts(row, text, command ?? ""),
    );
  }

  /** The measurements that differ most from the minute before. */
  #drawChanges({ changes: all, from_ms: from }, end) {
    const { page } = this;
    // While it lasts, the shards show how many each node leads.
    const changes = all.filter((each) => end !== undefined || each.measure !== "shards_led");
    setHidden(this.changes.node, !changes.length);
    setText(this.changes.note, end === undefined ? "before → last measured" : "before → highest");
    showEach(this.changes.body, changes, "p.change span canvas", (row, { measure, node, now, text }) => {
      const [name, canvas] = row.children;
      const isOver = measure === "fsync_p99_ms" && now > page.store.fsyncLimitMs;
      setPieces(name, [isOver ? "amber" : "text", text]);
      const field = CURVES[measure];
      const until = Math.min(end ?? Infinity, page.knownUntil()) + SPARK_BEFORE_MS / 4;
      const points = field ? page.store.series.values(node, field, from - SPARK_BEFORE_MS, until) : [];
      paintSpark(canvas, SPARK_WIDTH, points, isOver);
    });
  }
}

/** The symbol of an effect, by the stakes of its shards. */
function glyphOf(stakes) {
  if (stakes.includes("no")) return "noleader";
  return stakes.includes("risk") ? "risk" : "affected";
}
