/** A sparkline: a small curve without axes, which shows beside a text how a measurement has changed. */
import { setHidden } from "../ui/dom.js";
import { faintly, prepare, stroke } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** In pixels: the height of the canvas, the space above and below the curve, and the width of its line. */
const HEIGHT = 16;
const MARGIN = 2;
const LINE_WIDTH = 1.3;
const AREA_ALPHA = 0.15;

/**
 * Paint `values` on a scale from 0 to the highest one. If there are fewer than two, `canvas` is hidden.
 * @param isOver the values are over a limit, and are painted in amber
 */
export function paintSpark(canvas, width, values, isOver = false) {
  setHidden(canvas, values.length < 2);
  if (values.length < 2) return;
  const context = prepare(canvas, width, HEIGHT);
  // If all values are 0, any scale will do.
  const most = Math.max(...values) || 1;
  context.beginPath();
  values.forEach((value, index) => {
    const x = (index / (values.length - 1)) * width;
    const y = HEIGHT - MARGIN - (value / most) * (HEIGHT - 2 * MARGIN);
    context.lineTo(x, y);
  });
  const colour = isOver ? theme.amber : theme.mark;
  stroke(context, colour, LINE_WIDTH);
  // The area shows where 0 is.
  context.lineTo(width, HEIGHT);
  context.lineTo(0, HEIGHT);
  context.fillStyle = colour;
  faintly(context, AREA_ALPHA, () => context.fill());
}
