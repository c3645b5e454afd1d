/**
 * The colours of the raster, as an image with one pixel for each step and band of nodes. The plots move many times a
 * second, but their data changes about once. So the image is kept, and each frame only scales it.
 */
import { Memo } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { fill } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { limitSpans } from "./limit-spans.js";

export class HeatImage {
  canvas = document.createElement("canvas");
  #imageMemo = new Memo();

  /**
   * Paint the image again if its inputs have changed.
   * @param {any[][]} bands the nodes of each band
   * @param {Page} page
   * @param {Measure} measure
   */
  update(bands, page, measure) {
    const { series, fsyncLimitMs } = page.store;
    const ids = bands.map((nodes) => nodes.map((node) => node.id));
    const key = [series.version, theme.version, ...ids, fsyncLimitMs, measure.field, measure.ticks].join("/");
    this.#imageMemo.get([key, page.store.writePressure.stalls], () => this.#paint(bands, page, measure));
  }

  #paint(bands, page, measure) {
    const { first, end } = page.store.series;
    if (end <= first) return;
    this.canvas.width = end - first;
    this.canvas.height = bands.length;
    const context = this.canvas.getContext("2d");
    bands.forEach((nodes, row) => paintPixels(context, row, bandColours(nodes, page, measure)));
  }
}

/** For each step, the colour of the highest value of these nodes; amber if one is over its limit. */
export function bandColours(nodes, /** @type {Page} */ page, { field, shareOf }) {
  const { series } = page.store;
  const [from, to] = series.range;
  const steps = series.end - series.first;
  const highest = new Float32Array(steps);
  const isOver = new Uint8Array(steps);
  for (const node of nodes) {
    for (let index = 0; index < steps; index++) {
      const value = colouredValue(series, node.id, field, series.first + index);
      if (value > highest[index]) highest[index] = value;
    }
    for (const { start, end, limit } of limitSpans(page, node, field, from, to)) {
      for (let step = Math.floor(start / series.stepMs); step < end / series.stepMs; step++) {
        if (series.value(node.id, field, step) > limit) isOver[step - series.first] = 1;
      }
    }
  }
  const colours = [];
  for (let index = 0; index < steps; index++) {
    if (isOver[index]) colours.push(theme.amber);
    else colours.push(heatOf(shareOf(highest[index])));
  }
  return colours;
}

/** The scale of the colours of the measure `free`. They show the used share, so that a full disk stands out. */
export const USED_SPACE = { field: "free", shareOf: (share) => share, ticks: [], ends: ["0", "100 % used"] };

function colouredValue(series, node, field, step) {
  if (field !== USED_SPACE.field) return series.value(node, field, step);
  // A step without a probe must not look like an empty disk.
  const last = (name) => series.lastValue(node, name, step * series.stepMs, MEASURES.free.joinMs);
  return 1 - last("free") / last("size");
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
