/**
 * One incident: what to do, what it affects, its steps, what has changed, and the incidents before it. All sentences
 * are the daemon's.
 */
import { endOf, lasts } from "../data/incidents.js";
import { colourOf, hasAffected, stakeOf } from "../data/stake.js";
import { formatClock, formatExactDuration, formatTenths, zoneName } from "../text/numbers.js";
import {
  add,
  element,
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
import { paintSpark } from "./spark.js";

const MAX_EARLIER = 5;
/** More steps are shown only on request: the first ones have the cause, and the last ones the present state. */
const MAX_STEPS = 10;
const FIRST_STEPS = 4;
const LAST_STEPS = 5;
/** A narrower story has no time zone, and its steps have the time since the start in place of a clock time. */
const NARROW_PX = 360;
const SPARK_WIDTH = 72;
/** The small curves start this long before the incident, and end this long after it. */
const SPARK_BEFORE_MS = 20_000;
const SPARK_AFTER_MS = 5_000;
const EN_SPACE = "\u2002";
/** Measurements that have a curve, as fields of `series.js`. */
const CURVES = { fsync_p99_ms: "p99", write_pressure_percent: "pressure" };

export class IncidentStory {
  /** The id of the incident whose steps the user has requested in full. */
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
    /** The parts that `Story` may leave out if they do not fit. */
    this.optional = [this.changes.node, this.earlier.node];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { incident } = page;
    // `incident` is the newest version. This is the one of the shown time; undefined if it had not been opened yet.
    const then = page.incidentsThen.find((other) => other.id === incident.id);
    const end = endOf(incident);
    this.#drawOutcome(incident, end);
    this.#drawSpan(incident, end);
    this.#drawSteps(incident);
    const others = page.incidentsThen.filter((other) => lasts(other) && other.id !== incident.id);
    drawIncidentRows(this.others, others, page);
    this.#drawReachability(then, model);
    this.#drawEffects(then, model);
    this.#drawAdvice(incident);
    this.#drawChanges(incident, end);
    const earlier = page.store.incidents.hourBefore(incident.from_ms - 1).filter((other) => !lasts(other));
    setHidden(this.earlier.node, !earlier.length);
    drawIncidentRows(this.earlierList, earlier.slice(0, MAX_EARLIER), page);
  }

  get #isNarrow() {
    return this.page.isPhone || this.page.sizes.storyWidth < NARROW_PX;
  }

  /** Say how the incident has ended, if it has. The headline does not: it describes the shown time. */
  #drawOutcome(incident, end) {
    const restStyle = hasAffected(incident) ? "red" : "";
    setHidden(this.outcome, end === undefined);
    if (end === undefined) setPieces(this.outcome);
    else setPieces(this.outcome, ["b", incident.title], [restStyle, ` ${incident.rest}`]);
  }

  #drawSpan({ from_ms: from }, end) {
    let span = end === undefined ? `since ${formatClock(from)}` : `${formatClock(from)} to ${formatClock(end)}`;
    if (!this.#isNarrow) span += ` ${zoneName(from)}`;
    setText(this.steps.note, span);
  }

  #drawReachability(then, model) {
    const { reachability } = this.page;
    const sides = reachability?.sides ?? [];
    const hasGrid = sides.length > 0 && then?.sides.length > 0 && sides.flat().length <= MAX_NODES;
    setHidden(this.reachability.node, !hasGrid);
    if (hasGrid) drawReachability(this.reachability.body, reachability, model);
  }

  #drawSteps(incident) {
    const { page } = this;
    const numbered = incident.steps.map((step, index) => ({ step, number: index + 1 }));
    const isCut = numbered.length > MAX_STEPS && this.#allStepsOf !== incident.id;
    const shown = isCut ? [...numbered.slice(0, FIRST_STEPS), ...numbered.slice(-LAST_STEPS)] : numbered;
    this.#drawMoreButton(numbered.length - shown.length, incident.omitted.steps);
    setHidden(this.swim, !shown.some(({ step }) => step.text.includes("Swim")));
    const isNarrow = this.#isNarrow;
    // While live, `instant` is undefined, so no step is the current one, and none is later.
    const { instant } = page.time;
    const current = incident.steps.findLast((step) => step.at_ms <= instant);
    showEach(this.list, shown, this.#createStep.bind(this), (row, { step, number }) => {
      const [badge, button, text] = row.children;
      const time = isNarrow ? formatExactDuration(step.at_ms - incident.from_ms) : formatTenths(step.at_ms);
      const isOpen = incident.open && !step.over;
      setText(badge, String(number));
      setTexts(button, time);
      setText(text, step.text);
      setAttributes(row, {
        "data-narrow": isNarrow,
        "data-open": isOpen && colourOf(incident),
        "data-pointed": step === page.pointedStep,
        "data-later": step.at_ms > instant,
      });
      const currentKind = step === current ? "time" : undefined;
      setAttribute(row, "aria-current", currentKind);
    });
  }

  /** A click shows the `hidden` steps. The daemon no longer has the `omitted` ones. */
  #drawMoreButton(hidden, omitted) {
    setHidden(this.more, !hidden && !omitted);
    this.more.disabled = !hidden;
    if (hidden) setText(this.more, `Show ${hidden} more steps after step ${FIRST_STEPS}`);
    else if (omitted) setText(this.more, `${omitted} more steps were not kept`);
    else setText(this.more, "");
  }

  /** The row of a step. Only its time is a button, so that the user can select its text. */
  #createStep(current) {
    const { page } = this;
    const button = element("button", [element("time")]);
    const row = element("li.step", [element("span.number"), button, element("span.text")]);
    for (const name of ["pointerenter", "focusin"]) row.addEventListener(name, () => page.pointAtStep(current()?.step));
    for (const name of ["pointerleave", "focusout"]) row.addEventListener(name, () => page.pointAtStep(undefined));
    return onClick(row, () => page.goToStep(current().step));
  }

  /** What it affects at the shown time. */
  #drawEffects(then, model) {
    const effects = then?.effects ?? [];
    setHidden(this.effects.node, !effects.length);
    setText(this.effects.heading, effectsTitle(this.page));
    const stakes = new Map(model.shards.map((shard) => [shard.id, stakeOf(shard)]));
    const createRow = () => element("li", [element("span"), element("span"), element("p.text")]);
    showEach(this.effectList, effects, createRow, (row, { text, shards = [], nodes = [] }) => {
      const [symbol, sentence, shardsOfSide] = row.children;
      const isSide = then.sides.some((side) => side.join() === nodes.join());
      if (isSide) {
        setAttribute(row, "class", "side");
        setPieces(symbol);
        setPieces(sentence, ["b", text]);
        setText(shardsOfSide, shards.join(EN_SPACE));
      } else {
        setAttribute(row, "class", undefined);
        setPieces(symbol, ["glyph", glyphOf(shards.map((shard) => stakes.get(shard)))]);
        setPieces(sentence, ["text", text]);
        setText(shardsOfSide, "");
      }
    });
  }

  /** The newest advice, whatever time is shown: an earlier one may be wrong by now. */
  #drawAdvice({ advice = [], cause }) {
    const { time, endLabel } = this.page;
    const asOf = time.file ? `as of ${endLabel} · ` : "";
    setHidden(this.advice.node, !advice.length);
    setText(this.adviceTime, asOf);
    setAttribute(this.runbook, "href", `${manualAddress("runbook")}#${cause}`);
    const createRow = () => element("li", [element("span.text"), element("code")]);
    showEach(this.adviceList, advice, createRow, (row, { text, command }) => setTexts(row, text, command ?? ""));
  }

  /** The measurements that differ most from the minute before. */
  #drawChanges({ changes: all, from_ms: from }, end) {
    const { page } = this;
    const hasEnded = end !== undefined;
    // While it lasts, the view of the shards already shows how many each node leads.
    const changes = all.filter((change) => hasEnded || change.measure !== "shards_led");
    const note = hasEnded ? "before → highest" : "before → last measured";
    setHidden(this.changes.node, !changes.length);
    setText(this.changes.note, note);
    const until = Math.min(end ?? Infinity, page.knownUntil()) + SPARK_AFTER_MS;
    const createRow = () => element("p.change", [element("span"), element("canvas")]);
    showEach(this.changes.body, changes, createRow, (row, { measure, node, now, text }) => {
      const [name, canvas] = row.children;
      const isOver = measure === "fsync_p99_ms" && now > page.store.fsyncLimitMs;
      const style = isOver ? "amber" : "text";
      setPieces(name, [style, text]);
      const field = CURVES[measure];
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

function effectsTitle(/** @type {Page} */ page) {
  const { time, isStale } = page;
  if (time.isLive && !isStale && !time.file) return "What it affects now";
  const at = time.isLive && isStale ? page.knownUntil() : time.at;
  return `What it affected at ${formatClock(at)}`;
}
