/**
 * The plots of the nodes, on one canvas and one time axis. From the top: a lane that shows how many shards took no
 * writes, a row for each node and, if there are too many nodes for rows, a raster. Lengths are CSS pixels.
 */
import { endOf } from "../data/incidents.js";
import { MEASURES, rateFields, shownMeasure } from "../data/measures.js";
import { areAllWatched } from "../data/model.js";
import { partitionLine, sidesOf } from "../data/partition.js";
import { formatClock } from "../text/clocks.js";
import { shortWritesPieces } from "../text/counts.js";
import {
  add,
  byId,
  element,
  onClick,
  rebuild,
  setAttribute,
  setHidden,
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
  prepareOutset,
  scaleOf,
} from "../ui/draw.js";
import { MAX_ROWS } from "../ui/layout.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";
import { drawAxis } from "./axis.js";
import { USED_SPACE } from "./heat-image.js";
import { LANE_HEIGHT, paintLane } from "./lane.js";
import { PlotPointer } from "./plot-pointer.js";
import { ProblemRows } from "./problem-rows.js";
import { Raster, bandsOf } from "./raster.js";
import { paintRow } from "./row-plot.js";
import { Rows } from "./rows.js";
import { StepMarks } from "./step-marks.js";

/** The row height of nodes with a problem, if there is a raster. */
const PROBLEM_ROW = 44;
/** The space between these rows and the raster. */
const RASTER_GAP = 7;
/** A phone scrolls, so it has room for more rows before it needs the raster. */
const MAX_PHONE_ROWS = 2 * MAX_ROWS;
/** The least width of the background of an incident. */
const LEAST_BACKGROUND = 2;
/** The opacity of the veil over what came after the shown time. */
const VEIL_ALPHA = 0.55;
/** The widths of the line at the shown time, and of those at a time that is pointed at. */
const SHOWN_LINE = 2;
const POINTED_LINE = 1;

export class Nodes {
  #problemRows = new ProblemRows();
  /** @type {Plot} the one that was last drawn, to which the pointer refers */
  #plot;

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
    this.menu = element("select", undefined, { id: "measure-menu", "aria-label": "Measure" });
    this.measures.after(this.menu);
    this.menu.addEventListener("change", () => page.setMeasure(this.menu.value));
    this.legend = add(byId("nodes"), "p.heat-legend");
    this.watchedNote = add(byId("nodes"), "p.not-available", notAvailable("Fsyncs, write pressure and compactions"));
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const plot = plotOf(page);
    const sides = sidesOf(page);
    const layout = this.#layOut(model, sides);
    const reported = Object.keys(MEASURES).filter((field) => page.store.series.reported.has(field));
    const offered = areAllWatched(model.nodes) ? reported.filter((field) => !MEASURES[field].isOfStorage) : reported;
    const hasWatched = model.nodes.some((node) => node.isWatched);
    const field = shownMeasure(offered, page.measure, page.incident, hasWatched);
    this.#plot = plot;
    const measure = scaledMeasure(field, page.store, plot);
    const rasterMeasure = field === USED_SPACE.field ? USED_SPACE : measure;
    this.#paint(model, plot, layout, measure, rasterMeasure);

    const { rowsHeight, bottom } = layout;
    setStyles(byId("rows"), { height: rowsHeight, marginBottom: bottom - LANE_HEIGHT - rowsHeight });
    setHidden(this.raster.root, !layout.bands);
    setHidden(this.legend, !layout.bands);
    this.#drawLegend(rasterMeasure);
    // A picture below has this sentence itself.
    setHidden(this.watchedNote, !hasWatched || page.sizes.hasPicture);
    this.#drawMeasureButtons(offered, field);
    this.#drawText();
    this.rows.draw(layout, model.at, sides, field);
    drawAxis(page, plot, byId("nodes-axis"));
    this.marks.draw(plot, layout);
  }

  /** @returns {RowLayout} */
  #layOut(/** @type {Model} */ model, sides) {
    const { sizes, selection } = this.page;
    const mostRows = sizes.isPhone ? MAX_PHONE_ROWS : MAX_ROWS;
    const bands = model.nodes.length > mostRows ? bandsOf(model.nodes, sizes) : undefined;
    const rows = bands ? this.#problemRows.update(model, selection.node) : model.nodes;
    const rowHeight = bands ? PROBLEM_ROW + sizes.nameLine : sizes.row;
    const rowsHeight = rows.length * rowHeight;
    const gap = bands && rows.length ? RASTER_GAP : 0;
    const bottom = LANE_HEIGHT + rowsHeight + gap + (bands?.height ?? 0);
    const rowsAboveLine = partitionLine(sides, rows);
    const partitionY = rowsAboveLine === undefined ? undefined : LANE_HEIGHT + rowsAboveLine * rowHeight;
    return { rows, rowHeight, rowsHeight, bands, partitionY, bottom };
  }

  /** Paint the canvas, from the back to the front. */
  #paint(model, /** @type {Plot} */ plot, /** @type {RowLayout} */ layout, measure, rasterMeasure) {
    const { page } = this;
    const { x, total, scale, nameLine } = plot;
    const { rows, rowHeight, bands, partitionY, bottom } = layout;
    const context = prepareOutset(this.canvas, total, bottom + 1);
    this.#paintSpans(context, scale, bottom);
    paintLane(context, plot, page.store.clusterHistory);
    rows.forEach((node, index) => {
      const y = LANE_HEIGHT + index * rowHeight;
      paintRowGround(context, page, node.id, y, rowHeight);
      const area = { ...plot, y: y + nameLine, height: rowHeight - nameLine };
      paintRow(context, area, node, page, measure.field === "free" ? ownSpaceMeasure(node, page.store, plot) : measure);
    });
    if (bands) {
      const { height } = bands;
      this.raster.draw(context, { ...plot, y: bottom - height, height }, model, bands, rasterMeasure);
    }
    this.#paintNoData(context, scale, bottom);
    if (partitionY !== undefined) {
      const start = Math.max(x, scale(page.incident.from_ms));
      paintPartition(context, start, total, partitionY);
    }
    fill(context, theme.line2, 0, bottom, total, 1);
    this.#paintTimes(context, scale, bottom);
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

  /** Hatch the time before the buffer and, if the page is stale, the time after its last data. */
  #paintNoData(context, scale, bottom) {
    const { page } = this;
    const { sizes } = page;
    const right = sizes.x + sizes.width;
    const spans = [[sizes.x, Math.min(right, scale(page.oldestAt ?? -Infinity))]];
    if (page.isStale) spans.push([Math.max(sizes.x, scale(page.knownUntil())), right]);
    const top = LANE_HEIGHT + 1;
    for (const [x, end] of spans) {
      if (end - x <= 1) continue;
      fill(context, theme.bg, x, top, end - x, bottom - top);
      hatch(context, x, top, end - x, bottom - top, theme.line, NO_DATA_HATCH);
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

  /** Only the measures that have data are `offered`. A phone shows them as a menu. */
  #drawMeasureButtons(offered, shown) {
    for (const button of this.measures.children) {
      setHidden(button, !offered.includes(button.dataset.measure));
      setAttribute(button, "aria-pressed", button.dataset.measure === shown);
    }
    const createOption = (field) => element("option", MEASURES[field].title, { value: field });
    rebuild(this.menu, offered, () => offered.map(createOption));
    setHidden(this.menu, !offered.length);
    // Setting the value would disturb a menu that is open.
    if (this.menu.value !== shown) this.menu.value = shown;
  }

  /** What the colours of the raster mean. */
  #drawLegend(/** @type {Measure} */ { ends: [least, most] }) {
    const createColours = () => theme.heat.map((_, level) => element(`i.heat${level}`));
    rebuild(this.legend, [least, most], () => [least, element("span.ramp", createColours()), most]);
  }

  /** The counts beside the lane, and the note above the plots. */
  #drawText() {
    const { summary, hasCounts, time, isSummaryStale, sizes } = this.page;
    const isPointing = time.hover !== undefined;
    // The counts are below the heading of the values, but they do not follow the pointer.
    const prefix = isPointing && sizes.hasReadouts && summary?.shards.total ? "latest: " : "";
    const counts = byId("stopped");
    if (isSummaryStale && time.isLive) setPieces(counts, "not known");
    else if (hasCounts) setPieces(counts, prefix, ...shortWritesPieces(summary));
    else setPieces(counts);
    setText(byId("plots-note"), this.#noteText());
    setText(byId("values-note"), isPointing ? "At pointer" : "Latest");
  }

  #noteText() {
    const { page } = this;
    const { time } = page;
    if (this.pointer.span) return "Release to compare.";
    if (page.fetches.plots.isLoading) return page.loadingText;
    if (time.hover !== undefined) return `at ${formatClock(time.hover)}`;
    if (page.isOld) return `as of ${formatClock(page.knownUntil())}`;
    return page.store.series.reported.size ? "" : "No fsyncs or requests to plot.";
  }

  /** The time at a horizontal position, or undefined outside the plot. */
  #instantAt(position) {
    if (!this.#plot) return undefined;
    const { x, width, from, to } = this.#plot;
    if (position < x || position > x + width) return undefined;
    return from + ((position - x) / width) * (to - from);
  }
}

/** @returns {Plot} the area of all plots */
function plotOf(/** @type {Page} */ page) {
  const { time, sizes } = page;
  const [from, to] = time.range(sizes.width);
  const until = Math.min(to, page.knownUntil());
  return { ...sizes, y: 0, from, to, until, scale: scaleOf(from, to, sizes.width, sizes.x) };
}

/** @returns {Measure} the free space of one node. Disks differ in size, so a common scale would hide that one fills. */
function ownSpaceMeasure(node, /** @type {Store} */ { series }, { from, to }) {
  const highest = Math.max(0, ...series.values(node.id, "free", from, to));
  return { field: "free", ...MEASURES.free.scale(highest) };
}

/** @returns {Measure} with a scale for the highest value of any node in the plot, so that rows can be compared */
function scaledMeasure(field, /** @type {Store} */ { series, fsyncLimitMs }, { from, to }) {
  const highest = Math.max(0, ...[field, ...rateFields(field)].map((name) => series.highest(name, from, to)));
  return { field, ...MEASURES[field].scale(highest, fsyncLimitMs) };
}
