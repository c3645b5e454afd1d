/**
 * The view for many nodes: rows for a few nodes with problems, and a raster of all nodes in order, two pixels per node.
 */
import { clamp, sortedBy } from "../data/lists.js";
import { lookOf, lookWithFault, severityOf, worstFirst } from "../data/model.js";
import {
  DECORATION,
  add,
  byId,
  element,
  onClick,
  setPieces,
  setSlider,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { clipped, dotted, fill } from "../ui/draw.js";
import { fittedNames, moveApart } from "../ui/layout.js";
import { theme } from "../ui/theme.js";

const MAX_ROWS = 4;
/** A row stays for this long after its problem has ended, so that rows do not jump. */
const STAYS_MS = 60_000;
const MAX_HEIGHT = 320;
const LABEL_EVERY = 14;
/** Up to this many nodes, all names that fit are shown; with more, every twentieth. */
const FEW_NODES = 40;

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

  /** Up to four nodes: those with a problem within the last minute, the worst first, and the selected one. */
  problemNodes(model) {
    const now = performance.now();
    for (const node of model.nodes) if (severityOf(node)) this.lastProblemAt.set(node.id, now);
    for (const [id, at] of this.lastProblemAt) {
      if (now - at > STAYS_MS || !model.byNode.has(id)) this.lastProblemAt.delete(id);
    }
    const { node: selected } = this.page.selection;
    const some = worstFirst(model.nodes.filter((node) => this.lastProblemAt.has(node.id))).slice(0, MAX_ROWS);
    if (model.byNode.has(selected) && !some.some((node) => node.id === selected)) {
      if (some.length === MAX_ROWS) some.pop();
      some.push(model.byNode.get(selected));
    }
    return some;
  }

  /** The height for `count` nodes. A band is 2 to 8 px high; several nodes share a band if space is short. */
  height(count) {
    const most = Math.max(48, Math.min(MAX_HEIGHT, this.page.place.height / 4));
    this.perBand = Math.ceil(count / Math.floor(most / 2));
    const bands = Math.ceil(count / this.perBand);
    this.bandPx = Math.max(2, Math.min(8, Math.floor(most / bands)));
    return bands * this.bandPx;
  }

  paint(context, place, model, measure) {
    const { x, y, width, height, until, scale } = place;
    const { store } = this.page;
    const { series } = store;
    this.model = model;
    fill(context, theme.heat[0], x, y, width, height);
    const bands = this.#bands(model.nodes);
    this.#drawHeat(bands, series, model, measure);
    clipped(context, x, y, Math.min(width, scale(until) - x), height, () => {
      context.imageSmoothingEnabled = false;
      const [begin, end] = series.range;
      if (end > begin) context.drawImage(this.heat, scale(begin), y, scale(end) - scale(begin), height);
    });
    bands.forEach((nodes, index) => {
      for (const node of nodes) this.#paintStatus(context, node, y + index * this.bandPx, place, store);
    });
    this.#text(bands, place);
  }

  #bands(nodes) {
    const band = (_, index) => nodes.slice(index * this.perBand, (index + 1) * this.perBand);
    return Array.from({ length: Math.ceil(nodes.length / this.perBand) }, band);
  }

  /** One pixel per step and band. The image is redrawn when there are new steps; otherwise it is only moved. */
  #drawHeat(bands, series, model, measure) {
    const [begin, end] = [series.first, series.behind];
    const { fsyncLimitMs } = this.page.store;
    const key = `${series.version}/${theme.version}/${model.nodes.length}/${this.perBand}/${fsyncLimitMs}/${measure.field}/${measure.ticks}`;
    if (key === this.heatKey || end <= begin) return;
    this.heatKey = key;
    const count = end - begin;
    this.heat.width = count;
    this.heat.height = bands.length;
    const context = this.heat.getContext("2d");
    bands.forEach((nodes, row) => {
      const highest = new Float32Array(count);
      const isOver = new Uint8Array(count);
      for (const node of nodes) {
        for (let index = 0; index < count; index++) {
          const value = series.value(node.id, measure.field, begin + index);
          if (value > highest[index]) highest[index] = value;
          if (value > { p99: fsyncLimitMs, pressure: node.limit }[measure.field]) isOver[index] = 1;
        }
      }
      let from = 0;
      let before;
      for (let index = 0; index <= count; index++) {
        const colour = index === count ? null : isOver[index] ? theme.amber : heatOf(measure.shareOf(highest[index]));
        if (index && colour === before) continue;
        if (before) fill(context, before, from, row, index - from, 1);
        from = index;
        before = colour;
      }
    });
  }

  #paintStatus(context, node, top, { x, width, from, until, scale }, store) {
    store.clusterHistory.nodes.get(node.id)?.between(from, until, (begin, end, verdict) => {
      const colour = theme[lookOf(verdict).colour];
      const left = Math.max(x, scale(begin));
      const length = Math.max(scale(end) - left, scale(begin) + 3 - left, 2);
      if (colour) fill(context, colour, left, top, Math.min(length, x + width - left), this.bandPx);
    });
    for (const [begin, end] of store.coverage.holes(node.id, from, until)) {
      const verdict = store.clusterHistory.verdict(node.id, (begin + end) / 2)?.value;
      if (lookOf(verdict).colour || verdict === "left") continue;
      fill(context, theme.bg, scale(begin), top, scale(end) - scale(begin), this.bandPx);
      dotted(context, scale(begin), scale(end), top, theme.mark);
    }
  }

  #text(bands, place) {
    const { nodes, byNode } = this.model;
    setStyles(this.node, { top: place.y, height: place.height });
    const fits = Math.ceil(LABEL_EVERY / this.bandPx);
    const every = nodes.length > FEW_NODES ? Math.max(Math.ceil(20 / this.perBand), fits) : fits;
    const names = fittedNames(this.page);
    const last = bands.length % every >= fits ? bands.length - 1 : 0;
    const isLabelled = (index) => index === 0 || index === last || (index >= fits && (index + 1) % every === 0);
    showEach(this.labels, place.isPhone ? [] : [...bands.keys()].filter(isLabelled), "span", (span, index) => {
      setText(span, names.get(bands[index][0].id));
      setStyles(span, { top: index * this.bandPx - 6, width: place.x - 10 });
    });
    this.#callOut(bands, names, place);
    const selected = byNode.get(this.page.selection.node);
    const text = selected ? `${selected.name}, ${selected.look.word}` : `${nodes.length} nodes, none selected`;
    setSlider(this.node, nodes.indexOf(selected), nodes.length - 1, text);
  }

  /** The names of the nodes with problems, at the right, 14 px apart. */
  #callOut(bands, names, { x, width, height, isPhone }) {
    const worst = bands.map((nodes, index) => ({ node: worstFirst(nodes)[0], y: index * this.bandPx - 6 }));
    const named = sortedBy(worst, ({ node }) => -severityOf(node)).filter(({ node }) => severityOf(node));
    const shown = sortedBy(named.slice(0, isPhone ? 0 : Math.floor(height / LABEL_EVERY)), (each) => each.y);
    moveApart(shown, "y", -6, height + 6 - LABEL_EVERY, LABEL_EVERY);
    const button = () => element("button.callout", undefined, { tabindex: -1 });
    const make = (callout) => onClick(button(), () => this.page.openNode(callout().node.id));
    showEach(this.callouts, shown, make, (callout, { node, y }) => {
      const measure = node.isPressed ? "pressure" : "fsync";
      const word = node.look.severity || node.fault ? lookWithFault(node).word : measure;
      setPieces(callout, "– ", ["text", names.get(node.id)], ` ${word}`);
      setStyles(callout, { top: y, left: x + width + 4 });
    });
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

/** The colour for a share of the scale, in steps; undefined: the background. */
function heatOf(share) {
  const level = Math.min(5, Math.floor(share * 6));
  return level ? theme.heat[level] : undefined;
}
