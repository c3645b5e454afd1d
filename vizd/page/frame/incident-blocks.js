/**
 * The incidents on the time line. Each is painted as a block. Blocks can be narrow and overlap, so the buttons over
 * them are wider, and neighbours share one. Lengths are CSS pixels.
 */
import { endOf, lossText } from "../data/incidents.js";
import { clamp, sortedBy } from "../data/lists.js";
import { hasAffected, hasFailedRequests, wasOnlyAtRisk } from "../data/stake.js";
import { formatMinute } from "../text/clocks.js";
import { byId, element, onClick, setAttribute, setStyles, setText, showEach } from "../ui/dom.js";
import { fill, stripes } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

const LEAST_BLOCK_PX = 4;
/** A block is painted this much smaller than its button, at the top and at the bottom. */
const BLOCK_INSET = 2;
/** Below red blocks, an amber or selected one shows as a strip with this share of their height. */
const STRIP_SHARE = 1 / 4;
/** The least width of the button over a block, so that a finger can hit it. */
const LEAST_TARGET_PX = 24;
/** A button names at most this many incidents. */
const MAX_NAMED = 4;

/** Paint the blocks on the canvas of the time line, and put their buttons over them. */
export function drawBlocks(context, /** @type {Page} */ page, /** @type {TimelineLayout} */ layout) {
  const { left, width, scale, blockTop: top, blockHeight: height } = layout;
  const blocks = blocksOf(page.store.incidents.byId.values(), scale, width, page.knownUntil());
  const isChosenByUser = !page.time.isLive || page.selection.incident !== undefined;
  const selected = isChosenByUser ? page.incident?.id : undefined;
  const bottom = top + height - BLOCK_INSET;
  const blockTop = top + BLOCK_INSET;
  const stripTop = bottom - (bottom - blockTop) * STRIP_SHARE;
  // Two patches that meet within a pixel of the screen would show a seam.
  const pixelRatio = context.getTransform().a;
  const onPixelEdge = (x) => Math.round(x * pixelRatio) / pixelRatio;
  for (const patch of patchesOf(blocks, selected)) {
    const { incident, isStrip } = patch;
    const [x, end] = [patch.x, patch.end].map(onPixelEdge);
    const y = isStrip ? stripTop : blockTop;
    if (wasOnlyAtRisk(incident) && !hasFailedRequests(incident)) stripes(context, x, y, end - x, bottom - y);
    else fill(context, theme[colourOf(incident, selected)], x, y, end - x, bottom - y);
  }

  const createButton = (currentTarget) => {
    const button = element("button", [element("span")]);
    return onClick(button, (event) => page.openIncident(clickedIncident(currentTarget(), event)));
  };
  const plotLeft = innerWidth - page.sizes.total + left;
  const targets = targetsOf(blocks, width).map((target) => ({ ...target, selected, stripTop }));
  showEach(byId("blocks"), targets, createButton, (button, target) => {
    setText(button.firstChild, targetText(target));
    // Its text is less than half as wide as the window, and opens towards the middle.
    setAttribute(button, "data-right", plotLeft + target.x > innerWidth / 2);
    setStyles(button, { left: left + target.x, width: target.end - target.x, top, height });
  });
}

/** `{incident, x, end, isStrip}` of the rectangles that show the blocks. A later one covers the earlier ones. */
export function patchesOf(wholeBlocks, selected) {
  const colour = (block) => colourOf(block.incident, selected);
  const blocks = withoutHiddenEnds(wholeBlocks, (block) => colour(block) === "amber");
  const red = blocks.filter((block) => colour(block) === "red");
  // A selected incident that has ended has the colour of the text.
  const isLesser = (block) => ["amber", "text"].includes(colour(block));
  const lesser = blocks.filter(isLesser);
  // Grey blocks must not hide the others.
  const isGrey = (block) => colour(block) === "base";
  const greyFirst = [...blocks.filter(isGrey), ...blocks.filter((block) => !isGrey(block))];
  return greyFirst.flatMap((block) => {
    // A lesser block would hide an outage if it were over it, and shine through its stripes if it were under it.
    if (isLesser(block)) return partsBeside(block, overlapping(block, red));
    if (colour(block) === "red") return [block, ...stripsOver(block, overlapping(block, lesser))];
    return [block];
  });
}

const hasWidth = ({ x, end }) => x < end;
const overlapping = ({ x, end }, others) => others.filter((other) => other.x < end && x < other.end);

/**
 * Cut each amber block where the next one starts. That one is still open, so it covers the rest.
 * Otherwise each amber block would need two patches for each outage.
 */
function withoutHiddenEnds(blocks, isAmber) {
  const amber = blocks.filter(isAmber);
  const cuts = new Map(amber.slice(1).map((next, index) => [amber[index], next.x]));
  return blocks.map((block) => ({ ...block, end: Math.min(block.end, cuts.get(block) ?? Infinity) }));
}

/** The parts of a block that overlap none of `others`, which are in order from the left. */
function partsBeside(block, others) {
  const parts = [];
  let { x } = block;
  for (const other of others) {
    parts.push({ ...block, x, end: Math.min(block.end, other.x) });
    x = Math.max(x, other.end);
  }
  return [...parts, { ...block, x }].filter(hasWidth);
}

/** The parts of `others` that are within a block, as strips. All of them must overlap it. */
function stripsOver({ x, end }, others) {
  return others.map((other) => ({ ...other, x: Math.max(x, other.x), end: Math.min(end, other.end), isStrip: true }));
}

/** Of the incidents of a button, the one that is visible nearest to the pointer; with a key, the newest one. */
function clickedIncident({ blocks, selected, stripTop }, { detail, clientX, clientY }) {
  const isByKey = detail === 0;
  if (isByKey) return blocks.at(-1).incident;
  const plot = byId("timeline-plot").getBoundingClientRect();
  const x = clientX - plot.left;
  const isOnStrips = clientY - plot.top >= stripTop;
  const patches = patchesOf(blocks, selected).filter((patch) => isOnStrips || !patch.isStrip);
  const distance = (patch) => Math.max(0, patch.x - x, x - patch.end);
  return sortedBy(patches.toReversed(), distance)[0].incident;
}

/** `{incident, x, end}` of each incident in the plot, from the left. Those that last end at the time `until`. */
export function blocksOf(incidents, scale, width, until) {
  return sortedBy(incidents, (incident) => incident.from_ms).flatMap((incident) => {
    const end = Math.min(width, scale(endOf(incident) ?? until));
    const x = clamp(scale(incident.from_ms), 0, width - LEAST_BLOCK_PX);
    return end < 0 ? [] : [{ incident, x, end: Math.max(end, x + LEAST_BLOCK_PX) }];
  });
}

/** `{blocks, x, end}` of the buttons over the blocks. Buttons that would overlap are one. */
export function targetsOf(blocks, width) {
  const targets = [];
  for (const block of blocks) {
    const size = Math.max(LEAST_TARGET_PX, block.end - block.x);
    const x = clamp((block.x + block.end - size) / 2, 0, width - size);
    const target = { blocks: [block], x, end: x + size };
    while (targets.at(-1)?.end > target.x) {
      const before = targets.pop();
      before.blocks.push(...target.blocks);
      target.blocks = before.blocks;
      target.x = Math.min(target.x, before.x);
      target.end = Math.max(target.end, before.end);
    }
    targets.push(target);
  }
  return targets;
}

/** The text of a button: a line for each of its newest incidents. Those that may have lost writes are preferred. */
export function targetText({ blocks }) {
  const incidents = blocks.map((block) => block.incident);
  const withoutLoss = incidents.filter((incident) => !lossText(incident));
  const withLoss = incidents.filter(lossText);
  const named = [...withoutLoss, ...withLoss].slice(-MAX_NAMED);
  const lines = named.map((incident) =>
    `${formatMinute(incident.from_ms)} ${incident.title} ${lossText(incident)}`.trim(),
  );
  if (incidents.length > MAX_NAMED) lines.push(`and ${incidents.length - MAX_NAMED} more`);
  return lines.join("\n");
}

/** The name of an incident's colour in the theme. `selected` is the id of the one that the user has chosen. */
function colourOf(incident, selected) {
  if (hasAffected(incident) || hasFailedRequests(incident)) return "red";
  if (endOf(incident) === undefined) return "amber";
  return incident.id === selected ? "text" : "base";
}
