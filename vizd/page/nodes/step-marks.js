/**
 * The numbers of an incident's steps, in the plots: at their time, in the row of the node or in the lane of the shards.
 */
import { colourOf } from "../data/stake.js";
import { byId, element, setAttributes, setStyles, setText, showEach } from "../ui/dom.js";
import { moveApart } from "../ui/draw.js";
import { LANE_HEIGHT } from "./lane.js";

/** In pixels: the size of a number, the least space between two, and its distance from the top of a node's row. */
const SIZE = 18;
const GAP = 1;
const ROW_INSET = 8;
/** More numbers would hide the plot of a row. It then has only its first and its last one. */
const MAX_IN_ROW = 4;

export class StepMarks {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.box = byId("marks");
  }

  draw(/** @type {Plot} */ { scale, from, to }, /** @type {RowLayout} */ layout) {
    const { page } = this;
    const { sizes, incident, pointedStep } = page;
    const byY = new Map();
    incident?.steps.forEach((step, index) => {
      const y = topOf(step.subject, layout, sizes);
      if (y === undefined || step.at_ms < from || step.at_ms > to) return;
      if (!byY.has(y)) byY.set(y, []);
      byY.get(y).push({ step, y, number: index + 1, x: scale(step.at_ms) - SIZE / 2 });
    });
    const marks = [...byY.values()].flatMap((row) => spread(arrange(row), sizes.x, sizes.x + sizes.width));
    const createMark = () => element("span.number");
    showEach(this.box, marks, createMark, (span, { step, number, x, y }) => {
      const lasts = incident.open && !step.over;
      setText(span, String(number));
      setAttributes(span, { "data-pointed": step === pointedStep, "data-open": lasts && colourOf(incident) });
      setStyles(span, { transform: `translate(${Math.round(x)}px, ${Math.round(y)}px)` });
    });
  }
}

/** The upper edge of the number of a step about `subject`; undefined: its row is not shown. */
function topOf(subject, /** @type {RowLayout} */ { rows, rowHeight, partitionY }, { nameLine }) {
  if (subject.shard !== undefined || subject.shards) return (LANE_HEIGHT - SIZE) / 2;
  // A step about the nodes of a partition is on the line between its sides.
  if (subject.nodes && partitionY !== undefined) return partitionY - SIZE / 2;
  const index = rows.findIndex((node) => node.id === (subject.node ?? subject.nodes?.[0]));
  return index < 0 ? undefined : LANE_HEIGHT + index * rowHeight + nameLine + ROW_INSET;
}

/**
 * Sort the numbers of a row, and drop the middle ones if there are too many. Move the first one left of its time and
 * the last one right of it, so that they do not hide the span between.
 */
function arrange(row) {
  row.sort((one, other) => one.x - other.x);
  if (row.length > MAX_IN_ROW) row.splice(1, row.length - 2);
  row[0].x -= SIZE / 2;
  if (row.length > 1) row.at(-1).x += SIZE / 2;
  return row;
}

/** Move the numbers of a row apart, so that each can be read. Those without room are left out. */
function spread(row, left, right) {
  moveApart(row, "x", left - SIZE, right - SIZE, SIZE + GAP);
  return row.filter((mark) => mark.x >= left - SIZE);
}
