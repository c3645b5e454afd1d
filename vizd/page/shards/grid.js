/** The shards as a grid: a column for each shard, a row for each node. A column is a button that opens its shard. */
import { lookWithFault } from "../data/model.js";
import { partitionLine, sidesOf } from "../data/partition.js";
import { stakeOf } from "../data/stake.js";
import { formatShards } from "../text/numbers.js";
import { DECORATION, add, element, setAttributes, setStyles, setText, setTexts, showEach } from "../ui/dom.js";
import { faintly, fill, hatch, paintPartition, paintRowGround, prepareOutset, stripes, stroke } from "../ui/draw.js";
import { fittedNames } from "../ui/fitted-names.js";
import { theme } from "../ui/theme.js";
import { shardState, shardsOf, showShards } from "./label.js";

// Lengths are CSS pixels.
/** The height of the line with the numbers of the shards, above the rows. */
const NUMBERS = 20;
/** The largest side of a leader's square, and the least space above and below it. */
const MOST_MARK = 14;
const MARK_MARGIN = 5;
/** The space between the square of a new leader and its frame. */
const NEW_LEADER_GAP = 3;
const FORMER_LEADER_DASHES = [2.5, 2];
const REPLICA_RADIUS = 2.2;
const FRAME_WIDTH = 1.5;
const PROBLEM_FRAME_WIDTH = 2.5;
const CORNER_RADIUS = 3;
/** The space at each side of a column's frame. */
const COLUMN_MARGIN = 2;
/** The opacity of the red behind a column. */
const GROUND_ALPHA = 0.4;

export class ShardGrid {
  /** The inputs of the picture on the canvas. */
  #painted;
  /** `[className, text]` of each mark that the grid has now. */
  legend = [];

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.root = add(box, "div.shard-grid");
    this.canvas = add(this.root, "canvas");
    this.columns = add(this.root, "div.columns");
    this.rows = add(this.root, "div.grid-rows", undefined, DECORATION);
  }

  /** Return the height that it needs: all of it, because it has no scrollbar. */
  leastHeight() {
    return this.root.offsetHeight;
  }

  /** Draw the grid, and update `legend`. */
  draw(/** @type {Model} */ model, /** @type {LeaderChanges} */ changes) {
    const { page } = this;
    const { sizes } = page;
    const { shards, nodes } = model;
    const column = sizes.width / Math.max(1, shards.length);
    const height = NUMBERS + nodes.length * sizes.cell;
    const withoutSpare = shards.filter((shard) => shard.lacksSpare);
    this.legend = legendOf(shards, changes, withoutSpare.length > 0);
    setStyles(this.root, { height });
    this.#drawColumns(model, changes, column, withoutSpare);
    this.#drawRows(nodes);

    // The canvas is painted only if something in it has changed.
    const sides = sidesOf(page);
    const marks = shards.map((shard) => [shard.id, shard.leader, stakeOf(shard), shard.replicas, shard.problem]);
    const rows = nodes.map(({ id, verdict }) => [id, verdict, page.isOpen(id)]);
    const formerLeaders = [...changes.formerLeaders];
    const key = JSON.stringify([marks, rows, formerLeaders, sizes, theme.version, page.pointedNode, [...sides]]);
    if (key === this.#painted) return;
    this.#painted = key;
    this.#paint(model, changes, column, height, partitionLine(sides, nodes));
  }

  #drawColumns(model, { withNewLeader }, column, withoutSpare) {
    const { page } = this;
    const pointed = new Set(shardsOf(page.pointedStep));
    const createButton = () => element("button");
    showShards(this.columns, page, model, createButton, (button, shard, index) => {
      setText(button, String(shard.id));
      setStyles(button, { left: page.sizes.x + index * column, width: column });
      setAttributes(button, {
        "data-state": shardState(shard, withNewLeader.has(shard.id)),
        "data-no-spare": withoutSpare.includes(shard),
        "data-pointed": pointed.has(shard.id),
        "aria-label": button.title,
      });
    });
  }

  #drawRows(nodes) {
    const { page } = this;
    const { cell, hasReadouts } = page.sizes;
    const createRow = () => element("p", [element("span"), element("span")]);
    showEach(this.rows, nodes, createRow, (row, node) => {
      const leads = hasReadouts ? leadsText(node, page.isOld) : "";
      setStyles(row, { height: cell, lineHeight: cell });
      setTexts(row, fittedNames(page).get(node.id), leads);
      setAttributes(row.children[0], { title: node.name, class: lookWithFault(node).colour });
    });
  }

  #paint({ shards, nodes }, changes, column, height, partitionRow) {
    const { page } = this;
    const { sizes } = page;
    const { cell } = sizes;
    const context = prepareOutset(this.canvas, sizes.total, height + 1);
    nodes.forEach((node, index) => paintRowGround(context, page, node.id, NUMBERS + index * cell, cell));
    fill(context, theme.line, 0, height, sizes.total, 1);
    const size = Math.min(MOST_MARK, cell - 2 * MARK_MARGIN);
    shards.forEach((shard, index) => {
      const x = sizes.x + (index + 0.5) * column;
      const left = x - column / 2 + COLUMN_MARGIN;
      // Half of the frame's line is outside the box, and must still be on the canvas.
      paintColumn(context, shard, [left, FRAME_WIDTH / 2, column - 2 * COLUMN_MARGIN, height - FRAME_WIDTH]);
      nodes.forEach((node, row) => {
        const y = NUMBERS + (row + 0.5) * cell + 0.5;
        paintRole(context, shard, node.id, changes, { x, y, size });
      });
    });
    if (partitionRow !== undefined) paintPartition(context, 0, sizes.total, NUMBERS + partitionRow * cell);
  }
}

function leadsText({ leads, look, verdict }, isOld) {
  // A node without data may lead shards that the daemon does not know of.
  const isUnseen = !look.sendsData && !leads && verdict !== "dead" && verdict !== "left";
  return isUnseen ? "not known" : `${isOld ? "led" : "leads"} ${formatShards(leads)}`;
}

/**
 * What a node is for a shard, around `x` and `y`: a square for its leader, a dashed one for its former leader, a dot
 * for a replica.
 */
function paintRole(context, shard, node, { formerLeaders, withNewLeader }, { x, y, size }) {
  const square = (side) => /** @type {const} */ ([x - side / 2, y - side / 2, side, side]);
  if (shard.leader === node && withNewLeader.has(shard.id)) {
    fill(context, theme.text, ...square(size));
    roundFrame(context, square(size + 2 * NEW_LEADER_GAP), theme.text, FRAME_WIDTH);
  } else if (shard.leader === node) {
    fill(context, theme.lead, ...square(size));
  } else if (formerLeaders.get(shard.id) === node) {
    roundFrame(context, square(size - 1), theme.mark, 1, FORMER_LEADER_DASHES, theme.bg);
  } else if (shard.replicas.includes(node)) {
    context.beginPath();
    context.arc(x, y, REPLICA_RADIUS, 0, 2 * Math.PI);
    context.fillStyle = theme.base;
    context.fill();
  }
}

/** The background and the frame of a shard that has a problem. */
function paintColumn(context, shard, box) {
  const stake = stakeOf(shard);
  const [x, y, width, height] = box;
  // The number of the shard is above the pattern.
  const body = /** @type {const} */ ([x, y + NUMBERS, width, height - NUMBERS]);
  if (stake === "no") {
    faintly(context, GROUND_ALPHA, () => fill(context, theme.red, ...body));
    roundFrame(context, box, theme.red, FRAME_WIDTH);
  } else if (stake === "risk") {
    faintly(context, GROUND_ALPHA, () => stripes(context, ...body));
    roundFrame(context, box, theme.red, FRAME_WIDTH);
  } else if (stake === "unknown") {
    hatch(context, ...body, theme.line2);
    roundFrame(context, box, theme.base, 1);
  } else if (shard.problem) {
    roundFrame(context, box, theme.amber, PROBLEM_FRAME_WIDTH);
  }
}

function roundFrame(context, box, colour, lineWidth, dashes = [], ground = "transparent") {
  context.beginPath();
  context.roundRect(...box, CORNER_RADIUS);
  context.fillStyle = ground;
  context.fill();
  stroke(context, colour, lineWidth, dashes);
}

/** `[className, text]` of each mark that is in use. */
function legendOf(shards, { formerLeaders, withNewLeader }, hasNoSpare) {
  const keys = [["leads", "leads"]];
  if (shards.some((shard) => shard.replicas.length)) keys.push(["replica", "replica"]);
  if (shards.some((shard) => shard.problem && shard.writes === "yes")) keys.push(["problem", "in an incident"]);
  if (withNewLeader.size) keys.push(["new", "new leader"]);
  if (formerLeaders.size) keys.push(["before", "led by it before"]);
  if (hasNoSpare) keys.push(["no-spare", "no spare replica"]);
  return keys;
}
