/**
 * The plots of the nodes over the window, below a lane of shards without writes. All of them have the same time
 * axis.
 */
import { cutLine, endOf, sidesOf } from "../data/incidents.js";
import { MEASURES, rateFields, shownMeasure } from "../data/measures.js";
import { STAKE_WORDS } from "../data/stake.js";
import { shortWritesPieces } from "../text/counts.js";
import { formatClock } from "../text/numbers.js";
import {
  add,
  byId,
  element,
  onClick,
  setAttribute,
  setHidden,
  setLabels,
  setPieces,
  setStyles,
  setText,
} from "../ui/dom.js";
import {
  faintly,
  fill,
  hatch,
  paintPartition,
  paintRowGround,
  paintStake,
  prepareOutset,
  scaleOf,
  ticks,
} from "../ui/draw.js";
import { MAX_ROWS } from "../ui/layout.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";
import { PlotPointer } from "./plot-pointer.js";
import { Raster } from "./raster.js";
import { paintRow } from "./row-plot.js";
import { Rows } from "./rows.js";
import { StepMarks } from "./step-marks.js";

const LANE = 28;
const LANE_PLOT = 22;
/** One shard of many stays visible. */
const LEAST_STAKE = 5;
const LANE_COLUMN = 3;
/** The row height of nodes with a problem, if there is a raster. */
const PROBLEM_ROW = 44;
const LABEL_WIDTH = 64;

export class Nodes {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.canvas = byId("nodes-canvas");
    this.raster = new Raster(page);
    this.marks = new StepMarks(page);
    this.pointer = new PlotPointer(page, byId("plot"), (x) => this.#instantAt(x));
    this.rows = new Rows(page, this.pointer);
    this.measures = element("div.choices", undefined, { id: "measures", role: "group", "aria-label": "Measure" });
    byId("plots-note").after(this.measures);
    for (const [field, { title, meaning }] of Object.entries(MEASURES)) {
      onClick(add(this.measures, "button", title, { "data-measure": field, title: meaning }), () =>
        page.setMeasure(field),
      );
    }
    this.blind = add(byId("nodes"), "p.not-available", notAvailable("Fsyncs, write pressure and compactions"));
  }

  /** The measure of the plots, with its scale. Those without data are not offered. */
  #measure({ nodes }, from, to) {
    const { store, measure: chosen, incident } = this.page;
    const offered = Object.keys(MEASURES).filter((each) => store.series.reported.has(each));
    const watched = nodes.filter((each) => each.isWatched);
    const field = shownMeasure(offered, chosen, incident, watched.length > 0);
    Object.keys(MEASURES).forEach((each, index) => {
      setHidden(this.measures.children[index], !offered.includes(each));
      setAttribute(this.measures.children[index], "aria-pressed", each === field);
    });
    setHidden(this.blind, !watched.length);
    const highest = Math.max(0, ...rateFields(field).map((each) => store.series.highest(each, from, to)));
    return { field, ...MEASURES[field].scale(highest, store.fsyncLimitMs) };
  }

  /** Which rows are drawn, and how high. */
  #layout(model) {
    const { place } = this.page;
    const hasRaster = model.nodes.length > (place.isPhone ? 3 * MAX_ROWS : MAX_ROWS);
    if (hasRaster) return { rows: this.raster.problemNodes(model), height: PROBLEM_ROW, hasRaster };
    return { rows: model.nodes, height: place.row, hasRaster };
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { time, place } = page;
    const layout = this.#layout(model);
    const rowsHeight = layout.rows.length * layout.height;
    const rasterTop = LANE + rowsHeight + (layout.hasRaster && rowsHeight ? 7 : 0);
    const rasterHeight = layout.hasRaster ? this.raster.height(model.nodes.length) : 0;
    const bottom = rasterTop + rasterHeight;
    const [from, to] = time.range(place.width);
    const until = Math.min(to, page.knownUntil());
    this.shown = { from, to };
    const scale = scaleOf(from, to, place.width, place.x);
    setStyles(byId("rows"), { height: rowsHeight, marginBottom: bottom - LANE - rowsHeight });
    setHidden(this.raster.node, !layout.hasRaster);
    const context = prepareOutset(this.canvas, place.total, bottom + 1);
    this.#paintSpans(context, scale, bottom);
    this.#paintLane(context, from, until, to);
    const [sides, measure] = [sidesOf(page), this.#measure(model, from, to)];
    const plot = { ...place, from, to, until, scale };
    layout.rows.forEach((node, index) => {
      const y = LANE + index * layout.height;
      paintRowGround(context, page, node.id, y, layout.height);
      paintRow(context, { ...plot, y, height: layout.height }, node, page, measure);
    });
    if (layout.hasRaster) this.raster.paint(context, { ...plot, y: rasterTop, height: rasterHeight }, model, measure);
    this.#paintBefore(context, scale, bottom);
    const cutAfter = cutLine(sides, layout.rows);
    const cutX = Math.max(place.x, scale(page.incident?.from_ms ?? 0));
    if (cutAfter !== undefined) paintPartition(context, cutX, place.total, LANE + cutAfter * layout.height);
    fill(context, theme.line2, 0, bottom, place.total, 1);
    this.#paintTimes(context, scale, bottom);
    this.#drawText(model, layout, sides, measure.field);
    this.#drawAxis(scale, from, to);
    this.marks.draw({ scale, layout, lane: LANE, cutAfter, from, to });
  }

  /** The time of the incident, and the one that is compared, behind everything. */
  #paintSpans(context, scale, bottom) {
    const { page } = this;
    const { place, incident } = page;
    const paint = (from, to, colour) => {
      const [x, end] = [Math.max(place.x, scale(from)), Math.min(place.x + place.width, scale(to))];
      if (end > x) fill(context, colour, x, 0, Math.max(2, end - x), bottom);
    };
    if (incident) paint(incident.from_ms, endOf(incident) ?? page.knownUntil(), theme.raise);
    const span = this.pointer.span ?? page.selection.span;
    if (span) paint(span[0], span[1], theme.fill);
  }

  #paintLane(context, from, until, to) {
    const { page } = this;
    const { place } = page;
    const columns = Math.max(1, Math.floor(place.width / LANE_COLUMN));
    const { clusterHistory } = page.store;
    const stakes = Object.keys(STAKE_WORDS);
    const counts = stakes.map((stake) => clusterHistory.gapColumns(stake, from, to, columns));
    const step = place.width / columns;
    for (let column = 0; column < columns && from + ((to - from) * column) / columns < until; column++) {
      const x = Math.round(place.x + column * step);
      const width = Math.round(place.x + (column + 1) * step) - x;
      // The worst stake is lowest. In a column in which a verdict changes, a shard has two, and the lesser one is cut.
      let free = LANE_PLOT;
      stakes.forEach((stake, index) => {
        const share = counts[index][column] / clusterHistory.shards.size;
        if (!share || !free) return;
        const height = Math.min(free, Math.max(LEAST_STAKE, Math.round(share * LANE_PLOT)));
        free -= height;
        paintStake(context, stake, x, LANE - 1 - LANE_PLOT + free, width, height);
      });
    }
  }

  /** There is no data before the buffer and after the last message. */
  #paintBefore(context, scale, bottom) {
    const { page } = this;
    const { place } = page;
    const right = place.x + place.width;
    const spans = [[place.x, Math.min(right, scale(page.oldestAt ?? -Infinity))]];
    if (page.isStale) spans.push([Math.max(place.x, scale(page.knownUntil())), right]);
    for (const [x, end] of spans) {
      if (end - x <= 1) continue;
      fill(context, theme.bg, x, LANE + 1, end - x, bottom - LANE - 1);
      hatch(context, x, LANE + 1, end - x, bottom - LANE - 1, theme.line, 7);
    }
  }

  /** What came after the shown time or incident is fainter; lines at the shown time, the pointer and the pointed step. */
  #paintTimes(context, scale, bottom) {
    const { page } = this;
    const { time, place, incident, pointedStep } = page;
    const right = place.x + place.width;
    const line = (at, width) => {
      const x = Math.round(scale(at));
      if (x >= place.x && x <= right) fill(context, theme.text, x - Math.floor(width / 2), 0, width, bottom);
    };
    if (!time.isLive) {
      const x = Math.max(place.x, Math.round(scale(Math.max(time.instant, (incident && endOf(incident)) ?? 0))));
      if (x < right) faintly(context, 0.55, () => fill(context, theme.bg, x, 1, right - x, bottom));
      line(time.instant, 2);
    }
    if (pointedStep) line(pointedStep.at_ms, 1);
    if (time.hover !== undefined) line(time.hover, 1);
  }

  #drawText(model, layout, sides, field) {
    const { page } = this;
    const { summary, time } = page;
    if (page.isStale && time.isLive) setPieces(byId("stopped"), "not known");
    else setPieces(byId("stopped"), ...(summary ? shortWritesPieces(summary) : []));
    const note = this.pointer.span ? "Release to compare." : page.fetches.isLoadingPlots ? "Loading." : "";
    const asOf = page.isStale && time.isLive ? `as of ${formatClock(page.knownUntil())}` : "";
    setText(byId("plots-note"), note || (time.hover === undefined ? asOf : `at ${formatClock(time.hover)}`));
    this.rows.draw(layout, model.at, sides, field);
  }

  #drawAxis(scale, from, to) {
    const { page } = this;
    const { time, place } = page;
    const right = place.x + place.width;
    const edges = [];
    const mark = (at, className) => edges.push({ x: scale(at), text: formatClock(at), className });
    if (time.hover !== undefined) mark(time.hover, "at");
    else if (!time.isLive) mark(time.instant, "at inv");
    const text = page.endLabel;
    if (time.isLive && !(edges[0]?.x > right - LABEL_WIDTH)) edges.push({ x: right, text, className: "end" });
    const labels = ticks(from, to, place.isPhone ? 2 : 6).map((tick) => ({ x: scale(tick.at), text: tick.text }));
    // The last label ends at its position.
    const middleOf = ({ x, className }) => (className === "end" ? x - (LABEL_WIDTH * text.length) / 16 : x);
    const isFree = ({ x }) =>
      x > place.x + 24 && x < right - 24 && edges.every((edge) => Math.abs(middleOf(edge) - x) > LABEL_WIDTH);
    setLabels(byId("nodes-axis"), [...labels.filter(isFree), ...edges]);
  }

  /** The time at a horizontal position, or undefined outside the plot. */
  #instantAt(x) {
    const { place } = this.page;
    if (!this.shown || x < place.x || x > place.x + place.width) return undefined;
    return this.shown.from + ((x - place.x) / place.width) * (this.shown.to - this.shown.from);
  }
}
