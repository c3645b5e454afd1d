/**
 * The view for many nodes: a raster with a thin band for each node, in which colour shows the measure over time. Some
 * bands have the name of their node at the left, and those with a problem have it at the right. Lengths are CSS pixels.
 */
import { clamp, sortedBy } from "../data/lists.js";
import { lookOf, lookWithFault, severityOf, worstFirst } from "../data/model.js";
import { formatCount } from "../text/numbers.js";
import {
  DECORATION,
  add,
  byId,
  createSpan,
  element,
  onClick,
  setHidden,
  setPieces,
  setSlider,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { LEAST_SPAN, clipped, dotted, fill, moveApart } from "../ui/draw.js";
import { fittedNames } from "../ui/fitted-names.js";
import { theme } from "../ui/theme.js";
import { HeatImage } from "./heat-image.js";

/** The raster may have this share of the height of the plots and shards, within the two limits. */
const HEIGHT_SHARE = 1 / 6;
const MIN_HEIGHT = 48;
const MAX_HEIGHT = 320;
/** It may have this share if each band then has its name. */
const NAMED_SHARE = 1 / 3;
const MIN_BAND = 2;
const MAX_BAND = 8;
/** The height of a name, and how far its upper edge is above its band. */
const LABEL_HEIGHT = 14;
const LABEL_RISE = 6;
/** The space between the raster and the names at its left, and at its right. */
const LABEL_GAP = 10;
const CALLOUT_GAP = 4;
/** Up to this many nodes, all names that fit are shown; with more, one for every `NODES_PER_LABEL`. */
const FEW_NODES = 40;
const NODES_PER_LABEL = 20;

/**
 * Divide `nodes` into bands. Each node has its own band, unless the page has too little room.
 * @param {Sizes} sizes
 * @returns `groups` has the nodes of each band: `perBand` of them, or fewer in the last one. `bandPx` is the height
 *   of one band, and `height` that of all.
 */
export function bandsOf(nodes, sizes) {
  const mostHeight = clamp(sizes.height * HEIGHT_SHARE, MIN_HEIGHT, MAX_HEIGHT);
  const perBand = Math.ceil(nodes.length / Math.floor(mostHeight / MIN_BAND));
  const count = Math.ceil(nodes.length / perBand);
  const groups = Array.from({ length: count }, (_, index) => nodes.slice(index * perBand, (index + 1) * perBand));
  const haveNames = !sizes.isPhone && count * LABEL_HEIGHT <= sizes.height * NAMED_SHARE;
  const bandPx = haveNames ? LABEL_HEIGHT : clamp(Math.floor(mostHeight / count), MIN_BAND, MAX_BAND);
  return { groups, perBand, bandPx, height: count * bandPx };
}

export class Raster {
  #heat = new HeatImage();
  /** @type {Model} the model and its bands that were last drawn. Clicks and keys refer to them. */
  #model;
  #bands;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = byId("raster");
    this.labels = add(this.root, "div.raster-labels", undefined, DECORATION);
    this.callouts = add(this.root, "div.raster-callouts");
    this.more = add(this.root, "span.callout");
    onClick(this.root, (event) => this.#openClicked(event));
    this.root.addEventListener("keydown", (event) => this.#openNeighbour(event));
  }

  /**
   * Paint the raster into the rectangle of `plot`, and put the names beside it.
   * @param {CanvasRenderingContext2D} context
   * @param {Plot} plot
   * @param {Model} model
   * @param {ReturnType<typeof bandsOf>} bands
   * @param {Measure} measure
   */
  draw(context, plot, model, bands, measure) {
    const { y, height } = plot;
    this.#model = model;
    this.#bands = bands;
    this.#heat.update(bands.groups, this.page, measure);
    this.#paintHeat(context, plot);
    bands.groups.forEach((nodes, index) => {
      for (const node of nodes) this.#paintStatus(context, plot, node, y + index * bands.bandPx);
    });
    setStyles(this.root, { top: y, height });
    const names = fittedNames(this.page);
    this.#drawLabels(plot, names);
    this.#drawCallouts(plot, names);
    this.#describeSlider();
  }

  #paintHeat(context, { x, y, width, height, until, scale }) {
    const [start, end] = this.page.store.series.range;
    fill(context, theme.heat[0], x, y, width, height);
    if (end <= start) return;
    clipped(context, x, y, Math.min(width, scale(until) - x), height, () => {
      context.imageSmoothingEnabled = false;
      context.drawImage(this.#heat.canvas, scale(start), y, scale(end) - scale(start), height);
    });
  }

  /** Over the band of a node: the times in which its verdict was bad, and those without data. */
  #paintStatus(context, { x, width, from, until, scale }, node, top) {
    const { store } = this.page;
    const { bandPx } = this.#bands;
    store.clusterHistory.nodes.get(node.id)?.between(from, until, (start, end, verdict) => {
      const colour = theme[lookOf(verdict).colour];
      if (!colour) return;
      // `between` cuts the spans at `from`, so none starts left of the plot.
      const left = scale(start);
      const right = Math.min(Math.max(scale(end), left + LEAST_SPAN), x + width);
      fill(context, colour, left, top, right - left, bandPx);
    });
    for (const [start, end] of store.coverage.holes(node.id, from, until)) {
      const verdict = store.clusterHistory.verdict(node.id, (start + end) / 2)?.value;
      const isExplained = lookOf(verdict).colour || verdict === "left";
      if (isExplained) continue;
      fill(context, theme.bg, scale(start), top, scale(end) - scale(start), bandPx);
      dotted(context, scale(start), scale(end), top, theme.mark);
    }
  }

  /** Names at the left: of the first band, at regular distances, and of the last one if it has room. */
  #drawLabels({ x, isPhone }, names) {
    const { groups, perBand, bandPx } = this.#bands;
    const bandsPerLabel = Math.ceil(LABEL_HEIGHT / bandPx);
    let every = bandsPerLabel;
    if (this.#model.nodes.length > FEW_NODES) every = Math.max(every, Math.ceil(NODES_PER_LABEL / perBand));
    const bandsAfterLastRegular = groups.length % every;
    const isLabelled = (index) => {
      if (index === 0) return true;
      if (index === groups.length - 1 && bandsAfterLastRegular >= bandsPerLabel) return true;
      const isClearOfFirst = index >= bandsPerLabel;
      return isClearOfFirst && (index + 1) % every === 0;
    };
    const labelled = isPhone ? [] : [...groups.keys()].filter(isLabelled);
    showEach(this.labels, labelled, createSpan, (span, index) => {
      setText(span, names.get(groups[index][0].id));
      setStyles(span, { top: index * bandPx + (bandPx - LABEL_HEIGHT) / 2, width: x - LABEL_GAP });
    });
  }

  /** Names at the right: of the worst node of each band that has a problem, as many as fit. The rest are counted. */
  #drawCallouts({ x, width, height, isPhone }, names) {
    const { groups, bandPx } = this.#bands;
    const candidates = groups.map((nodes, index) => ({ node: worstFirst(nodes)[0], y: index * bandPx - LABEL_RISE }));
    const withProblem = candidates.filter(({ node }) => severityOf(node));
    const room = isPhone ? 0 : Math.floor(height / LABEL_HEIGHT);
    const problemCount = this.#model.nodes.filter(severityOf).length;
    const hasMore = room > 1 && problemCount > Math.min(room, withProblem.length);
    const worst = sortedBy(withProblem, ({ node }) => -severityOf(node)).slice(0, hasMore ? room - 1 : room);
    const shown = sortedBy(worst, ({ y }) => y);
    // It starts at the last name, and `moveApart` puts it below that.
    const more = { y: shown.at(-1)?.y };
    moveApart(hasMore ? [...shown, more] : shown, "y", -LABEL_RISE, height + LABEL_RISE - LABEL_HEIGHT, LABEL_HEIGHT);
    const left = x + width + CALLOUT_GAP;
    const createCallout = (current) => {
      const button = element("button.callout", undefined, { tabindex: -1 });
      return onClick(button, () => this.page.toggleNode(current().node.id));
    };
    showEach(this.callouts, shown, createCallout, (callout, { node, y }) => {
      setPieces(callout, "– ", ["text", names.get(node.id)], ` ${problemWord(node)}`);
      setStyles(callout, { top: y, left });
    });
    setHidden(this.more, !hasMore);
    if (!hasMore) return;
    setText(this.more, `and ${formatCount(problemCount - shown.length)} more`);
    setStyles(this.more, { top: more.y, left });
  }

  /** For a screen reader, the raster is a slider that selects a node. */
  #describeSlider() {
    const { nodes, byNode } = this.#model;
    const selected = byNode.get(this.page.selection.node);
    const text = selected
      ? `${this.page.asOf}${selected.name}, ${lookWithFault(selected).word}`
      : `${nodes.length} nodes, none selected`;
    setSlider(this.root, nodes.indexOf(selected), nodes.length - 1, text);
  }

  #openClicked(event) {
    // A name at the right is a button with its own listener, and their count belongs to no band.
    if (!this.#bands || event.target.closest(".callout")) return;
    const { groups, bandPx } = this.#bands;
    const y = event.clientY - this.root.getBoundingClientRect().top;
    const [node] = groups[Math.floor(y / bandPx)] ?? [];
    if (node) this.page.toggleNode(node.id, event.shiftKey);
  }

  #openNeighbour(event) {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!by || !this.#model) return;
    event.preventDefault();
    const { nodes, byNode } = this.#model;
    const index = nodes.indexOf(byNode.get(this.page.selection.node));
    const next = nodes[clamp(index + by, 0, nodes.length - 1)].id;
    if (next !== this.page.selection.node) this.page.toggleNode(next);
  }
}

/** The word for a node that has a problem. */
function problemWord(node) {
  if (node.look.severity || node.fault) return lookWithFault(node).word;
  return node.isPressed ? "pressure" : "fsync";
}
