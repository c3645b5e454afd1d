/**
 * The view for many nodes: a raster with a thin band for each node, in which colour shows the measure over time. It
 * also chooses the few nodes with problems that get a full row above it. Lengths are CSS pixels.
 */
import { clamp, sortedBy } from "../data/lists.js";
import { lookOf, lookWithFault, severityOf, worstFirst } from "../data/model.js";
import {
  DECORATION,
  add,
  byId,
  createSpan,
  element,
  onClick,
  setPieces,
  setSlider,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { LEAST_SPAN, clipped, dotted, fill } from "../ui/draw.js";
import { fittedNames, moveApart } from "../ui/layout.js";
import { theme } from "../ui/theme.js";

const MAX_PROBLEM_ROWS = 4;
/** A row stays for this long after its problem has ended, so that rows do not jump. */
const STAYS_MS = 60_000;
/** The raster may have this share of the height of the plots and shards, within the two limits. */
const HEIGHT_SHARE = 1 / 4;
const MIN_HEIGHT = 48;
const MAX_HEIGHT = 320;
const MIN_BAND = 2;
const MAX_BAND = 8;
/** A span that starts left of the plot keeps this width. */
const LEAST_CUT_SPAN = 2;
/** The height of a name, and how far its upper edge is above its band. */
const LABEL_EVERY = 14;
const LABEL_RISE = 6;
/** The space between the raster and the names at its left, and at its right. */
const LABEL_GAP = 10;
const CALLOUT_GAP = 4;
/** Up to this many nodes, all names that fit are shown; with more, one for every `NODES_PER_LABEL`. */
const FEW_NODES = 40;
const NODES_PER_LABEL = 20;

export class Raster {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = byId("raster");
    this.lastProblemAt = new Map();
    this.heat = document.createElement("canvas");
    this.labels = add(this.node, "div.raster-labels", undefined, DECORATION);
    this.callouts = add(this.node, "div.raster-callouts");
    this.#listen();
  }

  /** The nodes that get a row: those with a problem within `STAYS_MS`, the worst first, and the selected one. */
  problemNodes(model) {
    const now = performance.now();
    for (const node of model.nodes) if (severityOf(node)) this.lastProblemAt.set(node.id, now);
    for (const [id, at] of this.lastProblemAt) {
      if (now - at > STAYS_MS || !model.byNode.has(id)) this.lastProblemAt.delete(id);
    }
    const { node: selected } = this.page.selection;
    const recent = model.nodes.filter((node) => this.lastProblemAt.has(node.id));
    const worst = worstFirst(recent).slice(0, MAX_PROBLEM_ROWS);
    const lacksSelected = model.byNode.has(selected) && !worst.some((node) => node.id === selected);
    if (!lacksSelected) return worst;
    return [...worst.slice(0, MAX_PROBLEM_ROWS - 1), model.byNode.get(selected)];
  }

  /** Choose the bands for `count` nodes before `paint`, and return the height. Without room, nodes share a band. */
  layOut(count) {
    const most = clamp(this.page.sizes.height * HEIGHT_SHARE, MIN_HEIGHT, MAX_HEIGHT);
    this.perBand = Math.ceil(count / Math.floor(most / MIN_BAND));
    const bands = Math.ceil(count / this.perBand);
    this.bandPx = clamp(Math.floor(most / bands), MIN_BAND, MAX_BAND);
    return bands * this.bandPx;
  }

  paint(context, plot, model, measure) {
    const { x, y, width, height, until, scale } = plot;
    const { store } = this.page;
    const { series } = store;
    this.model = model;
    fill(context, theme.heat[0], x, y, width, height);
    const bands = this.#bands(model.nodes);
    this.#drawHeat(bands, series, model, measure);
    clipped(context, x, y, Math.min(width, scale(until) - x), height, () => {
      context.imageSmoothingEnabled = false;
      const [start, end] = series.range;
      if (end > start) context.drawImage(this.heat, scale(start), y, scale(end) - scale(start), height);
    });
    bands.forEach((nodes, index) => {
      for (const node of nodes) this.#paintStatus(context, node, y + index * this.bandPx, plot, store);
    });
    setStyles(this.node, { top: y, height });
    const names = fittedNames(this.page);
    this.#drawLabels(bands, names, plot);
    this.#drawCallouts(bands, names, plot);
    this.#describeSlider();
  }

  #bands(nodes) {
    const band = (_, index) => nodes.slice(index * this.perBand, (index + 1) * this.perBand);
    return Array.from({ length: Math.ceil(nodes.length / this.perBand) }, band);
  }

  /** Update the image `heat`, which has one pixel per step and band, if its inputs have changed. `paint` scales it. */
  #drawHeat(bands, series, model, measure) {
    const { fsyncLimitMs } = this.page.store;
    const inputs = [
      series.version,
      theme.version,
      model.nodes.length,
      this.perBand,
      fsyncLimitMs,
      measure.field,
      measure.ticks,
    ];
    const key = inputs.join("/");
    const steps = series.end - series.first;
    if (key === this.heatKey || steps <= 0) return;
    this.heatKey = key;
    this.heat.width = steps;
    this.heat.height = bands.length;
    const context = this.heat.getContext("2d");
    bands.forEach((nodes, row) => paintPixels(context, row, bandColours(nodes, series, measure, fsyncLimitMs)));
  }

  /** Over the band of a node: the times in which its verdict was bad, and those without data. */
  #paintStatus(context, node, top, { x, width, from, until, scale }, store) {
    store.clusterHistory.nodes.get(node.id)?.between(from, until, (start, end, verdict) => {
      const colour = theme[lookOf(verdict).colour];
      const left = Math.max(x, scale(start));
      const length = Math.max(scale(end) - left, scale(start) + LEAST_SPAN - left, LEAST_CUT_SPAN);
      if (colour) fill(context, colour, left, top, Math.min(length, x + width - left), this.bandPx);
    });
    for (const [start, end] of store.coverage.holes(node.id, from, until)) {
      const verdict = store.clusterHistory.verdict(node.id, (start + end) / 2)?.value;
      const isExplained = lookOf(verdict).colour || verdict === "left";
      if (isExplained) continue;
      fill(context, theme.bg, scale(start), top, scale(end) - scale(start), this.bandPx);
      dotted(context, scale(start), scale(end), top, theme.mark);
    }
  }

  /** Names at the left: of the first band, at regular distances, and of the last one if it has room. */
  #drawLabels(bands, names, { x, isPhone }) {
    const bandsPerLabel = Math.ceil(LABEL_EVERY / this.bandPx);
    let every = bandsPerLabel;
    if (this.model.nodes.length > FEW_NODES) every = Math.max(every, Math.ceil(NODES_PER_LABEL / this.perBand));
    const isLabelled = (index) => {
      if (index === 0) return true;
      if (index === bands.length - 1 && bands.length % every >= bandsPerLabel) return true;
      return index >= bandsPerLabel && (index + 1) % every === 0;
    };
    const labelled = isPhone ? [] : [...bands.keys()].filter(isLabelled);
    showEach(this.labels, labelled, createSpan, (span, index) => {
      setText(span, names.get(bands[index][0].id));
      setStyles(span, { top: index * this.bandPx - LABEL_RISE, width: x - LABEL_GAP });
    });
  }

  /** Names at the right: of the worst node of each band that has a problem, as many as fit. */
  #drawCallouts(bands, names, { x, width, height, isPhone }) {
    const candidates = bands.map((nodes, index) => ({
      node: worstFirst(nodes)[0],
      y: index * this.bandPx - LABEL_RISE,
    }));
    const withProblem = candidates.filter(({ node }) => severityOf(node));
    const room = isPhone ? 0 : Math.floor(height / LABEL_EVERY);
    const worst = sortedBy(withProblem, ({ node }) => -severityOf(node)).slice(0, room);
    const shown = sortedBy(worst, ({ y }) => y);
    moveApart(shown, "y", -LABEL_RISE, height + LABEL_RISE - LABEL_EVERY, LABEL_EVERY);
    const createCallout = (current) => {
      const button = element("button.callout", undefined, { tabindex: -1 });
      return onClick(button, () => this.page.openNode(current().node.id));
    };
    showEach(this.callouts, shown, createCallout, (callout, { node, y }) => {
      setPieces(callout, "– ", ["text", names.get(node.id)], ` ${problemWord(node)}`);
      setStyles(callout, { top: y, left: x + width + CALLOUT_GAP });
    });
  }

  /** For a screen reader, the raster is a slider that selects a node. */
  #describeSlider() {
    const { nodes, byNode } = this.model;
    const selected = byNode.get(this.page.selection.node);
    const text = selected ? `${selected.name}, ${selected.look.word}` : `${nodes.length} nodes, none selected`;
    setSlider(this.node, nodes.indexOf(selected), nodes.length - 1, text);
  }

  #listen() {
    onClick(this.node, (event) => {
      const band = Math.floor((event.clientY - this.node.getBoundingClientRect().top) / this.bandPx);
      const node = this.model?.nodes[band * this.perBand];
      if (node && !event.target.closest("button")) this.page.openNode(node.id, event.shiftKey);
    });
    this.node.addEventListener("keydown", (event) => {
      const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
      if (!by || !this.model) return;
      event.preventDefault();
      const { nodes, byNode } = this.model;
      const index = nodes.indexOf(byNode.get(this.page.selection.node));
      const next = nodes[clamp(index + by, 0, nodes.length - 1)].id;
      if (next !== this.page.selection.node) this.page.openNode(next);
    });
  }
}

/** The word for a node that has a problem. */
function problemWord(node) {
  if (node.look.severity || node.fault) return lookWithFault(node).word;
  return node.isPressed ? "pressure" : "fsync";
}

/** For each step, the colour of the highest value of these nodes; amber if one is over its limit. */
function bandColours(nodes, series, { field, shareOf }, fsyncLimitMs) {
  const steps = series.end - series.first;
  const highest = new Float32Array(steps);
  const isOver = new Uint8Array(steps);
  for (const node of nodes) {
    const limit = { p99: fsyncLimitMs, pressure: node.limit }[field];
    for (let index = 0; index < steps; index++) {
      const value = series.value(node.id, field, series.first + index);
      if (value > highest[index]) highest[index] = value;
      if (value > limit) isOver[index] = 1;
    }
  }
  const colours = [];
  for (let index = 0; index < steps; index++) {
    if (isOver[index]) colours.push(theme.amber);
    else colours.push(heatOf(shareOf(highest[index])));
  }
  return colours;
}

/** Paint a row of pixels. Neighbours of one colour are one rectangle. */
function paintPixels(context, row, colours) {
  let start = 0;
  for (let end = 1; end <= colours.length; end++) {
    if (end < colours.length && colours[end] === colours[start]) continue;
    if (colours[start]) fill(context, colours[start], start, row, end - start, 1);
    start = end;
  }
}

/** The colour for a share of the scale, in steps; undefined: the background. */
function heatOf(share) {
  const levels = theme.heat.length;
  const level = Math.min(levels - 1, Math.floor(share * levels));
  return level ? theme.heat[level] : undefined;
}
