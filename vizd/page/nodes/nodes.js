/**
 * The plots of the nodes over the window, below a lane of shards without writes. All of them have the same time
 * axis.
 */
import { cutLine, endOf, sidesOf, unknownShards } from "../data/incidents.js";
import { formatClock, formatCount, formatShards } from "../text/numbers.js";
import { byId, setHidden, setLabels, setPieces, setStyle, setText } from "../ui/dom.js";
import { faintly, hatch, prepare, ticks } from "../ui/draw.js";
import { MAX_ROWS } from "../ui/layout.js";
import { theme } from "../ui/theme.js";
import { PlotPointer } from "./plot-pointer.js";
import { Raster } from "./raster.js";
import { paintRow } from "./row-plot.js";
import { Rows } from "./rows.js";
import { StepMarks } from "./step-marks.js";

const LANE = 28;
const LANE_PLOT = 18;
const LANE_COLUMN = 3;
/** The selection of a row continues into the margins of the section. */
const OUTSET = 20;
/** The row height of nodes with a problem, if there is a raster. */
const PROBLEM_ROW = 44;
const LABEL_WIDTH = 64;

export class Nodes {
  constructor(page) {
    this.page = page;
    this.canvas = byId("nodes-canvas");
    this.raster = new Raster(page);
    this.marks = new StepMarks(page);
    this.pointer = new PlotPointer(page, byId("plot"), (x) => this.#instantAt(x));
    this.rows = new Rows(page, this.pointer);
  }

  /** Which rows are drawn, and how high. */
  #layout(model) {
    const { place } = this.page;
    if (model.nodes.length <= MAX_ROWS || (place.isPhone && model.nodes.length <= 3 * MAX_ROWS)) return { rows: model.nodes, height: place.row, hasRaster: false };
    return { rows: this.raster.problemNodes(model), height: PROBLEM_ROW, hasRaster: true };
  }

  draw(model) {
    const { page } = this;
    const { time, place } = page;
    const layout = (this.layout = this.#layout(model));
    const rowsHeight = layout.rows.length * layout.height;
    const rasterTop = LANE + rowsHeight + (layout.hasRaster && rowsHeight ? 7 : 0);
    const rasterHeight = layout.hasRaster ? this.raster.height(model.nodes.length) : 0;
    const bottom = rasterTop + rasterHeight;
    const [from, to] = time.range(place.width);
    const until = Math.min(to, page.knownUntil());
    this.shown = { from, to };
    const scale = (at) => place.x + ((at - from) / (to - from)) * place.width;
    setStyle(byId("rows"), "height", `${rowsHeight}px`);
    setStyle(byId("rows"), "marginBottom", `${bottom - LANE - rowsHeight}px`);
    setHidden(this.raster.node, !layout.hasRaster);
    const context = prepare(this.canvas, place.total + 2 * OUTSET, bottom + 1);
    context.translate(OUTSET, 0);
    this.#paintSpans(context, scale, bottom);
    this.#paintLane(context, from, until, to);
    const sides = sidesOf(page);
    layout.rows.forEach((node, index) => {
      const y = LANE + index * layout.height;
      this.#paintBackground(context, node, y, layout.height);
      const row = { x: place.x, y, width: place.width, height: layout.height, from, to, since: page.oldestAt ?? from, until, hasPressure: !place.isPhone, fsyncLimitMs: page.store.fsyncLimitMs };
      paintRow(context, row, node, { store: page.store, writePressure: page.writePressure });
    });
    if (layout.hasRaster) this.raster.paint(context, { ...place, y: rasterTop, height: rasterHeight, from, to, until }, model);
    this.#paintBefore(context, scale, bottom);
    const cutAfter = cutLine(sides, layout.rows);
    if (cutAfter !== undefined) this.#paintCut(context, scale, LANE + cutAfter * layout.height);
    context.fillStyle = theme.line2;
    context.fillRect(0, bottom, place.total, 1);
    this.#paintTimes(context, scale, bottom);
    this.#drawText(model, layout, sides);
    this.#drawAxis(scale, from, to);
    this.marks.draw({ scale, layout, lane: LANE, cutAfter, from, to });
  }

  /** The time of the incident, and the one that is compared, behind everything. */
  #paintSpans(context, scale, bottom) {
    const { page } = this;
    const { place, incident } = page;
    const paint = (from, to, colour) => {
      const [x, end] = [Math.max(place.x, scale(from)), Math.min(place.x + place.width, scale(to))];
      if (end <= x) return;
      context.fillStyle = colour;
      context.fillRect(x, 0, Math.max(2, end - x), bottom);
    };
    if (incident) paint(incident.from_ms, endOf(incident) ?? page.knownUntil(), theme.raise);
    const span = this.pointer.span ?? page.selection.span;
    if (span) paint(...span, theme.fill);
  }

  #paintLane(context, from, until, to) {
    const { page } = this;
    const { place } = page;
    const columns = Math.max(1, Math.floor(place.width / LANE_COLUMN));
    const [stopped, unknown] = ["no", "unknown"].map((writes) => page.store.clusterHistory.gapColumns(writes, from, to, columns));
    const both = stopped.map((count, column) => count + unknown[column]);
    const most = Math.max(4, ...both);
    for (const [counts, colour] of [[both, theme.base], [stopped, theme.red]]) {
      context.fillStyle = colour;
      counts.forEach((count, column) => {
        const at = from + ((to - from) * column) / columns;
        if (!count || at >= until) return;
        const height = Math.max(3, Math.round((count / most) * LANE_PLOT));
        context.fillRect(place.x + (column * place.width) / columns, LANE - 1 - height, place.width / columns + 0.3, height);
      });
    }
  }

  #paintBackground(context, node, y, height) {
    const { page } = this;
    const { place, selection, pointedNode } = page;
    const isOpen = selection.node === node.id || selection.secondNode === node.id;
    if (isOpen || pointedNode === node.id) {
      context.fillStyle = theme.raise;
      context.fillRect(-OUTSET, y + 1, place.total + 2 * OUTSET, height - 1);
    }
    if (isOpen) {
      context.fillStyle = theme.text;
      context.fillRect(-OUTSET, y + 1, 3, height - 1);
    }
    context.fillStyle = theme.line;
    context.fillRect(0, y, place.total, 1);
  }

  /** There is no data before the buffer and after the last message. */
  #paintBefore(context, scale, bottom) {
    const { page } = this;
    const { place } = page;
    const right = place.x + place.width;
    const spans = [[place.x, Math.min(right, scale(page.oldestAt ?? -Infinity))]];
    if (page.isStale) spans.push([Math.max(place.x, scale(page.receivedAt)), right]);
    for (const [x, end] of spans) {
      if (end - x <= 1) continue;
      context.fillStyle = theme.bg;
      context.fillRect(x, LANE + 1, end - x, bottom - LANE - 1);
      hatch(context, x, LANE + 1, end - x, bottom - LANE - 1, theme.line, 7);
    }
  }

  #paintCut(context, scale, y) {
    const { place, incident } = this.page;
    const x = Math.max(place.x, scale(incident?.from_ms ?? 0));
    context.save();
    context.strokeStyle = theme.amber;
    context.lineWidth = 3;
    context.setLineDash([7, 4]);
    context.beginPath();
    context.moveTo(x, y + 0.5);
    context.lineTo(place.total, y + 0.5);
    context.stroke();
    context.restore();
  }

  /** What came after the shown time or incident is fainter; lines at the shown time, the pointer and the pointed step. */
  #paintTimes(context, scale, bottom) {
    const { page } = this;
    const { time, place, incident, pointedStep } = page;
    const right = place.x + place.width;
    const line = (at, width) => {
      const x = Math.round(scale(at));
      if (x < place.x || x > right) return;
      context.fillStyle = theme.text;
      context.fillRect(x - Math.floor(width / 2), 0, width, bottom);
    };
    if (!time.isLive) {
      const x = Math.max(place.x, Math.round(scale(Math.max(time.instant, (incident && endOf(incident)) ?? 0))));
      if (x < right) {
        faintly(context, 0.55, () => {
          context.fillStyle = theme.bg;
          context.fillRect(x, 1, right - x, bottom);
        });
      }
      line(time.instant, 2);
    }
    if (pointedStep) line(pointedStep.at_ms, 1);
    if (time.hover !== undefined) line(time.hover, 1);
  }

  #drawText(model, layout, sides) {
    const { page } = this;
    const { place, time } = page;
    const { total, without_writes: stopped = 0 } = page.summary?.shards ?? {};
    const unknown = total ? unknownShards(page.summary) : 0;
    const missing = [stopped ? "red" : "text", formatCount(stopped)];
    const hasReadouts = place.total > place.x + place.width;
    setPieces(byId("stopped"), !total ? [] : hasReadouts ? [missing, ["", unknown ? `, ${formatCount(unknown)} not known` : ` of ${formatShards(total)}`]] : [missing]);
    const note = hasReadouts ? "" : "fsync p99, below it write pressure";
    const compared = this.pointer.span ? "Release to compare this time with the time before it." : "";
    setText(byId("plots-note"), compared || (time.hover === undefined ? note : `at ${formatClock(time.hover)}`));
    this.rows.draw(layout, model.at, sides);
  }

  #drawAxis(scale, from, to) {
    const { page } = this;
    const { time, place } = page;
    const right = place.x + place.width;
    const edges = [];
    if (time.hover !== undefined) edges.push({ x: scale(time.hover), text: formatClock(time.hover), className: "at" });
    else if (!time.isLive) edges.push({ x: scale(time.instant), text: formatClock(time.instant), className: "at inv" });
    if (time.isLive && !(edges[0]?.x > right - LABEL_WIDTH)) edges.push({ x: right, text: page.isStale ? formatClock(page.receivedAt) : "now", className: "end" });
    const labels = ticks(from, to, place.isPhone ? 2 : 6).map((tick) => ({ x: scale(tick.at), text: tick.text }));
    const isFree = ({ x }) => x > place.x + 24 && x < right - 24 && edges.every((edge) => Math.abs(edge.x - x) > LABEL_WIDTH);
    setLabels(byId("nodes-axis"), [...labels.filter(isFree), ...edges]);
  }

  /** The time at a horizontal position, or undefined outside the plot. */
  #instantAt(x) {
    const { place } = this.page;
    if (!this.shown || x < place.x || x > place.x + place.width) return undefined;
    return this.shown.from + ((x - place.x) / place.width) * (this.shown.to - this.shown.from);
  }
}
