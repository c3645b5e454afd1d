/**
 * The plots of the nodes, on one canvas and one time axis. From the top: a lane that shows how many shards took no
 * writes, a row for each node and, if there are too many nodes for rows, a raster. Lengths are CSS pixels.
 */
import { partitionLine, endOf, sidesOf } from "../data/incidents.js";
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
  NO_DATA_HATCH,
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

/** The height of the lane of shards without writes, and that of the columns in it. */
const LANE = 28;
const LANE_PLOT = 22;
/** The least height of a part of a column, so that one shard of many stays visible. */
const LEAST_STAKE = 5;
/** The width of a column of the lane. */
const LANE_COLUMN = 3;
/** The row height of nodes with a problem, if there is a raster. */
const PROBLEM_ROW = 44;
/** The space between these rows and the raster. */
const RASTER_GAP = 7;
/** A phone scrolls, so it has room for more rows before it needs the raster. */
const MAX_PHONE_ROWS = 3 * MAX_ROWS;
/** The least width of the background of an incident. */
const LEAST_BACKGROUND = 2;
/** The opacity of the veil over what came after the shown time. */
const VEIL_ALPHA = 0.55;
/** The widths of the line at the shown time, and of those at a time that is pointed at. */
const SHOWN_LINE = 2;
const POINTED_LINE = 1;
/** A label of the axis, such as `12:07:11`, and one of its characters. */
const LABEL_WIDTH = 64;
const CHARACTER_WIDTH = 8;
/** Round times this near to an end of the axis get no label. */
const AXIS_MARGIN = 24;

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
      const button = add(this.measures, "button", title, { "data-measure": field, title: meaning });
      onClick(button, () => page.setMeasure(field));
    }
    this.watchedNote = add(byId("nodes"), "p.not-available", notAvailable("Fsyncs, write pressure and compactions"));
  }

  /** Choose the measure of the plots, and return it with its scale. Only measures with data get a button. */
  #chooseMeasure({ nodes }, from, to) {
    const { store, measure: chosen, incident } = this.page;
    const offered = Object.keys(MEASURES).filter((name) => store.series.reported.has(name));
    const watched = nodes.filter((node) => node.isWatched);
    const field = shownMeasure(offered, chosen, incident, watched.length > 0);
    Object.keys(MEASURES).forEach((name, index) => {
      setHidden(this.measures.children[index], !offered.includes(name));
      setAttribute(this.measures.children[index], "aria-pressed", name === field);
    });
    setHidden(this.watchedNote, !watched.length);
    const highest = Math.max(0, ...rateFields(field).map((name) => store.series.highest(name, from, to)));
    return { field, ...MEASURES[field].scale(highest, store.fsyncLimitMs) };
  }

  /** Which rows are drawn, and how high. */
  #layout(model) {
    const { sizes } = this.page;
    const mostRows = sizes.isPhone ? MAX_PHONE_ROWS : MAX_ROWS;
    const hasRaster = model.nodes.length > mostRows;
    if (hasRaster) return { rows: this.raster.problemNodes(model), height: PROBLEM_ROW, hasRaster };
    return { rows: model.nodes, height: sizes.row, hasRaster };
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { time, sizes } = page;
    const layout = this.#layout(model);
    const rowsHeight = layout.rows.length * layout.height;
    const gap = layout.hasRaster && rowsHeight ? RASTER_GAP : 0;
    const rasterTop = LANE + rowsHeight + gap;
    const rasterHeight = layout.hasRaster ? this.raster.layOut(model.nodes.length) : 0;
    const bottom = rasterTop + rasterHeight;
    const [from, to] = time.range(sizes.width);
    const until = Math.min(to, page.knownUntil());
    this.shown = { from, to };
    const scale = scaleOf(from, to, sizes.width, sizes.x);
    setStyles(byId("rows"), { height: rowsHeight, marginBottom: bottom - LANE - rowsHeight });
    setHidden(this.raster.node, !layout.hasRaster);

    const context = prepareOutset(this.canvas, sizes.total, bottom + 1);
    this.#paintSpans(context, scale, bottom);
    this.#paintLane(context, from, until, to);
    const sides = sidesOf(page);
    const measure = this.#chooseMeasure(model, from, to);
    const plot = { ...sizes, from, to, until, scale };
    layout.rows.forEach((node, index) => {
      const y = LANE + index * layout.height;
      paintRowGround(context, page, node.id, y, layout.height);
      paintRow(context, { ...plot, y, height: layout.height }, node, page, measure);
    });
    if (layout.hasRaster) this.raster.paint(context, { ...plot, y: rasterTop, height: rasterHeight }, model, measure);
    this.#paintNoData(context, scale, bottom);
    const partitionRow = partitionLine(sides, layout.rows);
    const partitionX = Math.max(sizes.x, scale(page.incident?.from_ms ?? 0));
    if (partitionRow !== undefined)
      paintPartition(context, partitionX, sizes.total, LANE + partitionRow * layout.height);
    fill(context, theme.line2, 0, bottom, sizes.total, 1);
    this.#paintTimes(context, scale, bottom);

    this.#drawText();
    this.rows.draw(layout, model.at, sides, measure.field);
    this.#drawAxis(scale, from, to);
    this.marks.draw({ scale, layout, lane: LANE, partitionRow, from, to });
  }

  /** The time of the incident, and the one that is compared, behind everything. */
  #paintSpans(context, scale, bottom) {
    const { page } = this;
    const { sizes, incident } = page;
    const paint = (from, to, colour) => {
      const x = Math.max(sizes.x, scale(from));
      const end = Math.min(sizes.x + sizes.width, scale(to));
      if (end > x) fill(context, colour, x, 0, Math.max(LEAST_BACKGROUND, end - x), bottom);
    };
    if (incident) paint(incident.from_ms, endOf(incident) ?? page.knownUntil(), theme.raise);
    const span = this.pointer.span ?? page.selection.span;
    if (span) paint(span[0], span[1], theme.fill);
  }

  /** Each column stacks the shares of the shards that took no writes, were at risk, or were not known. */
  #paintLane(context, from, until, to) {
    const { page } = this;
    const { sizes } = page;
    const columns = Math.max(1, Math.floor(sizes.width / LANE_COLUMN));
    const { clusterHistory } = page.store;
    const stakes = Object.keys(STAKE_WORDS);
    const counts = stakes.map((stake) => clusterHistory.gapColumns(stake, from, to, columns));
    const step = sizes.width / columns;
    for (let column = 0; column < columns; column++) {
      const columnAt = from + ((to - from) * column) / columns;
      if (columnAt >= until) break;
      const x = Math.round(sizes.x + column * step);
      const width = Math.round(sizes.x + (column + 1) * step) - x;
      // The worst stake is at the bottom. A shard whose verdict changes within the column counts twice, so the stack
      // can be too high, and is then cut at the top.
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

  /** Hatch the time before the buffer and, if the page is stale, the time after its last data. */
  #paintNoData(context, scale, bottom) {
    const { page } = this;
    const { sizes } = page;
    const right = sizes.x + sizes.width;
    const spans = [[sizes.x, Math.min(right, scale(page.oldestAt ?? -Infinity))]];
    if (page.isStale) spans.push([Math.max(sizes.x, scale(page.knownUntil())), right]);
    for (const [x, end] of spans) {
      if (end - x <= 1) continue;
      fill(context, theme.bg, x, LANE + 1, end - x, bottom - LANE - 1);
      hatch(context, x, LANE + 1, end - x, bottom - LANE - 1, theme.line, NO_DATA_HATCH);
    }
  }

  /** Veil what came after the shown time and its incident. Mark that time, the pointer and the pointed step. */
  #paintTimes(context, scale, bottom) {
    const { page } = this;
    const { time, sizes, incident, pointedStep } = page;
    const right = sizes.x + sizes.width;
    const line = (at, width) => {
      const x = Math.round(scale(at));
      if (x >= sizes.x && x <= right) fill(context, theme.text, x - Math.floor(width / 2), 0, width, bottom);
    };
    if (!time.isLive) {
      const incidentEnd = incident && endOf(incident);
      const faintFrom = Math.max(time.instant, incidentEnd ?? 0);
      const x = Math.max(sizes.x, Math.round(scale(faintFrom)));
      if (x < right) faintly(context, VEIL_ALPHA, () => fill(context, theme.bg, x, 1, right - x, bottom));
      line(time.instant, SHOWN_LINE);
    }
    if (pointedStep) line(pointedStep.at_ms, POINTED_LINE);
    if (time.hover !== undefined) line(time.hover, POINTED_LINE);
  }

  /** The counts beside the lane, and the note above the plots. */
  #drawText() {
    const { summary, time, isStale } = this.page;
    const counts = byId("stopped");
    if (isStale && time.isLive) setPieces(counts, "not known");
    else if (summary) setPieces(counts, ...shortWritesPieces(summary));
    else setPieces(counts);
    setText(byId("plots-note"), this.#noteText());
  }

  #noteText() {
    const { page } = this;
    const { time } = page;
    if (this.pointer.span) return "Release to compare.";
    if (page.fetches.plots.isLoading) return "Loading.";
    if (time.hover !== undefined) return `at ${formatClock(time.hover)}`;
    return page.isStale && time.isLive ? `as of ${formatClock(page.knownUntil())}` : "";
  }

  /** The pointed or shown time and the present have labels. Round times have one where there is room. */
  #drawAxis(scale, from, to) {
    const { time, sizes, endLabel } = this.page;
    const right = sizes.x + sizes.width;
    const mainLabels = [];
    const addLabel = (at, className) => mainLabels.push({ x: scale(at), text: formatClock(at), className });
    if (time.hover !== undefined) addLabel(time.hover, "at");
    else if (!time.isLive) addLabel(time.instant, "at inv");
    const isEndCovered = mainLabels.some(({ x }) => x > right - LABEL_WIDTH);
    if (time.isLive && !isEndCovered) mainLabels.push({ x: right, text: endLabel, className: "end" });

    // Labels are centred on their position, but the last one ends there.
    const middleOf = ({ x, className }) => (className === "end" ? x - (CHARACTER_WIDTH * endLabel.length) / 2 : x);
    const hasRoom = ({ x }) => {
      const isInside = x > sizes.x + AXIS_MARGIN && x < right - AXIS_MARGIN;
      return isInside && mainLabels.every((label) => Math.abs(middleOf(label) - x) > LABEL_WIDTH);
    };
    const tickCount = sizes.isPhone ? 2 : 6;
    const roundLabels = ticks(from, to, tickCount).map(({ at, text }) => ({ x: scale(at), text }));
    setLabels(byId("nodes-axis"), [...roundLabels.filter(hasRoom), ...mainLabels]);
  }

  /** The time at a horizontal position, or undefined outside the plot. */
  #instantAt(x) {
    const { sizes } = this.page;
    if (!this.shown || x < sizes.x || x > sizes.x + sizes.width) return undefined;
    return this.shown.from + ((x - sizes.x) / sizes.width) * (this.shown.to - this.shown.from);
  }
}
