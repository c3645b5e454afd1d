/**
 * The positions of the incidents on the time line. Blocks that would overlap are merged. Pure.
 */
import { endOf, lossText } from "../data/incidents.js";

const PADDING = 16;
const GAP = 4;
const MOST_WIDTH = 190;
/** On a phone an ended incident is a mark without text. */
const MARK_WIDTH = 4;

/**
 * @param {object[]} incidents
 * @param {{scale: Function, width: number, measure: (text: string) => number, selected?: string, isShort: boolean}} plot
 * @returns {{x: number, width: number, text: string, title: string, state: string, isRight: boolean, newest: object}[]}
 *   `state`: `critical` or `warning` for an open one, `selected` or `ended`. `isRight`: it begins at its right edge.
 */
export function arrangeBlocks(incidents, { scale, width, measure, selected, isShort }) {
  const blocks = [];
  const shown = incidents.filter((each) => scale(endOf(each) ?? Infinity) >= 0).sort((one, other) => one.from_ms - other.from_ms);
  for (const incident of shown) {
    const block = blockOf([incident], { scale, width, measure, selected, isShort });
    let before = blocks.at(-1);
    let merged = block;
    while (before && before.x + before.width + GAP > merged.x) {
      blocks.pop();
      merged = blockOf([...before.incidents, ...merged.incidents], { scale, width, measure, selected, isShort });
      before = blocks.at(-1);
    }
    blocks.push(merged);
  }
  return blocks;
}

function blockOf(incidents, { scale, width, measure, selected, isShort }) {
  const open = incidents.filter((each) => endOf(each) === undefined);
  const isSelected = incidents.some((each) => each.id === selected);
  const state = open.some((each) => each.severity === "critical") ? "critical" : open.length ? "warning" : isSelected ? "selected" : "ended";
  const newest = incidents.find((each) => each.id === selected) ?? open.at(-1) ?? incidents.at(-1);
  const name = incidents.length > 1 ? `${incidents.length} incidents` : incidents[0].title.replace(/\.$/, "");
  // The end of a long text is cut off.
  const text = [incidents.map(lossText).find(Boolean), name].filter(Boolean).join(" ");
  const title = incidents.flatMap((each) => [each.title, lossText(each)]).filter(Boolean).join(" ");
  const begin = Math.max(0, scale(incidents[0].from_ms));
  const blockWidth = isShort && !open.length ? MARK_WIDTH : Math.min(MOST_WIDTH, measure(text) + PADDING);
  // Near the present there is room only at the left.
  const isRight = begin + blockWidth > width;
  const x = isRight ? Math.max(0, width - blockWidth) : begin;
  return { x, width: blockWidth, text: blockWidth === MARK_WIDTH ? "" : text, title, state, isRight, newest, incidents };
}
