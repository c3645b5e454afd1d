/**
 * The colours of the raster, as an image with one pixel for each step and band of nodes. The plots move many times a
 * second, but their data changes about once. So the image is kept, and each frame only scales it.
 */
import { fill } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

export class HeatImage {
  canvas = document.createElement("canvas");
  /** The inputs of the image on the canvas. */
  #painted;

  /**
   * Paint the image again if its inputs have changed.
   * @param {any[][]} bands the nodes of each band
   * @param {Store} store
   * @param {Measure} measure
   */
  update(bands, { series, fsyncLimitMs }, measure) {
    const bandSizes = bands.map((nodes) => nodes.length);
    const key = [series.version, theme.version, bandSizes, fsyncLimitMs, measure.field, measure.ticks].join("/");
    const steps = series.end - series.first;
    if (key === this.#painted || steps <= 0) return;
    this.#painted = key;
    this.canvas.width = steps;
    this.canvas.height = bands.length;
    const context = this.canvas.getContext("2d");
    bands.forEach((nodes, row) => paintPixels(context, row, bandColours(nodes, series, measure, fsyncLimitMs)));
  }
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
