/**
 * One incident: what to do, what it affects, its steps, what has changed, and the incidents before it. All sentences
 * are the daemon's.
 */
import { endOf, lasts } from "../data/incidents.js";
import { hasAffected, stakeOf } from "../data/stake.js";
import { forPage } from "../events/command.js";
import { formatClock, formatDateAndClock, zoneName } from "../text/clocks.js";
import { inPageZone } from "../text/daemon-times.js";
import { DAY_MS } from "../text/numbers.js";
import { add, element, part, setAttribute, setHidden, setPieces, setText, setTexts, showEach } from "../ui/dom.js";
import { manualAddress, manualLink } from "../ui/manual.js";
import { drawIncidentRows } from "./incident-list.js";
import { Notified } from "./notified.js";
import { MAX_NODES, ReachabilityGrid } from "./reachability-grid.js";
import { paintSpark } from "./spark.js";
import { Steps } from "./steps.js";
import { unnamedNodesByState } from "./unnamed-nodes.js";

const MAX_EARLIER = 5;
/** A narrower story has no room for a time zone, or for the clock times of the steps. */
const NARROW_PX = 360;
const SPARK_WIDTH = 72;
/** The small curves start this long before the incident, and end this long after it. */
const SPARK_BEFORE_MS = 20_000;
const SPARK_AFTER_MS = 5_000;
const EN_SPACE = "\u2002";
/** Measurements that have a curve, as fields of `series.js`. */
const CURVES = { fsync_p99_ms: "p99", write_pressure_percent: "pressure" };
/** The causes that the lanes of a node explain: they show its fsyncs, flushes, compactions and stalls. */
const CAUSES_IN_LANES = [
  "fsync-slow",
  "stall-without-compaction",
  "write-pressure",
  "compaction-failing",
  "compaction-unfinished",
  "flush-unfinished",
];

export class IncidentStory {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    this.outcome = add(this.root, "p.outcome");
    this.advice = part(this.root, "What to do");
    this.adviceTime = add(this.advice.note, "span");
    this.runbook = this.advice.note.appendChild(manualLink("Runbook", "runbook"));
    this.adviceList = add(this.advice.body, "ul.advice");
    this.lanes = add(this.advice.body, "button.more");
    this.lanes.addEventListener("click", () => page.toggleNode(page.incident.nodes[0]));
    this.effects = part(this.root, "");
    this.effectList = add(this.effects.body, "ul.effects");
    this.notUp = part(this.root, "");
    this.notUpList = add(this.notUp.body, "ul.not-up");
    this.happened = part(this.root, "What happened");
    this.steps = new Steps(page, this.happened.body);
    this.notified = new Notified(page, this.happened.body);
    this.others = add(this.happened.body, "ul.incidents");
    this.reachability = new ReachabilityGrid(page, this.root);
    this.changes = part(this.root, "What changed");
    this.earlier = part(this.root, "Earlier", "last 60 min");
    this.earlierList = add(this.earlier.body, "ul.incidents");
    /** The parts that `Story` may leave out if they do not fit. */
    this.optional = [this.changes.root, this.earlier.root];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { incident } = page;
    // `incident` is the newest version. This is the one of the shown time; undefined if it had not been opened yet.
    const then = page.incidentsThen.find((other) => other.id === incident.id);
    const end = endOf(incident);
    this.#drawOutcome(incident, then, end);
    this.#drawSpan(incident, end);
    this.steps.draw(incident, { isNarrow: this.#isNarrow });
    this.notified.draw(incident);
    const others = page.incidentsThen.filter((other) => lasts(other) && other.id !== incident.id);
    drawIncidentRows(this.others, others, page);
    this.#drawReachability(then, model);
    this.#drawEffects(then, model);
    this.#drawNodesNotUp(incident, model);
    this.#drawAdvice(incident, model);
    this.#drawChanges(incident, end);
    const earlier = page.store.incidents.hourBefore(incident.from_ms - 1).filter((other) => !lasts(other));
    setHidden(this.earlier.root, !earlier.length);
    drawIncidentRows(this.earlierList, earlier.slice(0, MAX_EARLIER), page);
  }

  get #isNarrow() {
    return this.page.isPhone || this.page.sizes.storyWidth < NARROW_PX;
  }

  /** Say how the incident has ended, if it has. The headline does not: it describes the shown time. */
  #drawOutcome(incident, then, end) {
    const { summary, selection } = this.page;
    const restStyle = hasAffected(incident) ? "red" : "";
    // If the headline is about this incident, the title would repeat it. Only what users have suffered is new.
    const isHeadline = summary?.severity && (selection.incident === undefined || then?.title === summary.title);
    const isShown = end !== undefined && (!isHeadline || hasAffected(incident));
    setHidden(this.outcome, !isShown);
    if (!isShown) setPieces(this.outcome);
    else setPieces(this.outcome, ["b", isHeadline ? "Outcome:" : incident.title], [restStyle, ` ${incident.rest}`]);
  }

  #drawSpan({ from_ms: from }, end) {
    const { note } = this.happened;
    const lengthMs = (end ?? this.page.time.now) - from;
    const hasDates = lengthMs >= DAY_MS;
    const hasZone = !this.#isNarrow;
    setAttribute(note, "data-wraps", hasDates);
    if (hasDates) setPieces(note, ...spanWithDates(from, end, hasZone));
    else setPieces(note, spanWithoutDates(from, end, hasZone));
  }

  #drawReachability(then, model) {
    const { reachability } = this.page;
    const sides = reachability?.sides ?? [];
    const hasGrid = sides.length > 0 && then?.sides.length > 0 && sides.flat().length <= MAX_NODES;
    setHidden(this.reachability.root, !hasGrid);
    if (hasGrid) this.reachability.draw(reachability, model);
  }

  /** What it affects at the shown time. */
  #drawEffects(then, model) {
    const effects = then?.effects ?? [];
    setHidden(this.effects.root, !effects.length);
    const clock = shownClock(this.page);
    setText(this.effects.heading, clock ? `What it affected at ${clock}` : "What it affects now");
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

  /** The nodes that are not up at the shown time, if they are too many for the daemon's sentences. */
  #drawNodesNotUp(incident, model) {
    const states = this.page.lacksVerdicts ? [] : unnamedNodesByState(incident, model);
    setHidden(this.notUp.root, !states.length);
    const clock = shownClock(this.page);
    setText(this.notUp.heading, clock ? `Nodes that were not up at ${clock}` : "Nodes that are not up");
    const createRow = () => element("li");
    showEach(this.notUpList, states, createRow, (row, { state, labels, more, isAmber }) => {
      const names = labels.flatMap((label, index) => [index ? ", " : " ", ["text.unbroken", label]]);
      setPieces(row, [isAmber ? "amber" : "text", `${state}:`], ...names, more);
    });
  }

  /** The newest advice, whatever time is shown: an earlier one may be wrong by now. */
  #drawAdvice({ advice = [], cause, nodes, steps, from_ms: from }, { name }) {
    const { time, endLabel } = this.page;
    const asOf = time.file ? `as of ${endLabel} · ` : "";
    setHidden(this.advice.root, !advice.length);
    setText(this.adviceTime, asOf);
    setHidden(this.lanes, !CAUSES_IN_LANES.includes(cause) || !nodes.length);
    setText(this.lanes, `Show the lanes of ${name(nodes[0])}`);
    setAttribute(this.runbook, "href", `${manualAddress("runbook")}#${cause}`);
    const createRow = () => element("li", [element("span.text"), element("code")]);
    const nearMs = [from, ...steps.map((step) => step.at_ms)];
    showEach(this.adviceList, advice, createRow, (row, { text, command }) => {
      // Without an option, `vizctl` asks a daemon. The page does not know the path of its file, but serves that.
      const usable = command && time.file ? forPage(command, location.href) : command;
      setTexts(row, inPageZone(text, nearMs), inPageZone(usable ?? "", nearMs));
    });
  }

  /** The measurements that differ most from the minute before. */
  #drawChanges({ changes: all, from_ms: from }, end) {
    const { page } = this;
    const hasEnded = end !== undefined;
    // While it lasts, the right side shows newer values of these two measures.
    const changes = all.filter((change) => hasEnded || !["shards_led", "fsync_p99_ms"].includes(change.measure));
    const note = hasEnded ? "before → highest" : "before → last measured";
    setHidden(this.changes.root, !changes.length);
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

/** `12:07:11 to 12:09:30 UTC`, or `since 12:07:11 UTC` without an `end`. */
function spanWithoutDates(from, end, hasZone) {
  const span = end === undefined ? `since ${formatClock(from)}` : `${formatClock(from)} to ${formatClock(end)}`;
  return hasZone ? `${span} ${zoneName(from)}` : span;
}

/** The same with dates, for `setPieces`. It may need two lines, and the styles keep each instant on one of them. */
function spanWithDates(from, end, hasZone) {
  if (end === undefined) return ["since ", instantPiece(from, hasZone)];
  // Summer time can begin or end during the incident.
  const hasTwoZones = hasZone && zoneName(from) !== zoneName(end);
  return [instantPiece(from, hasTwoZones), " to ", instantPiece(end, hasZone)];
}

function instantPiece(ms, hasZone) {
  const text = formatDateAndClock(ms);
  return ["instant", hasZone ? `${text} ${zoneName(ms)}` : text];
}

/** The symbol of an effect, by the stakes of its shards. */
function glyphOf(stakes) {
  if (stakes.includes("no")) return "noleader";
  return stakes.includes("risk") ? "risk" : "affected";
}

/** The time that the verdicts describe; an empty string if that is the present. */
function shownClock(/** @type {Page} */ page) {
  const { time, isOld } = page;
  if (time.isLive && !isOld && !time.file) return "";
  const at = isOld ? page.knownUntil() : time.at;
  return formatClock(at);
}
