/** The shards as a grid: a column for each shard, a row for each node. A column is a button that opens its shard. */
import { lacksSpare } from "../data/faults.js";
import { cutLine, sidesOf } from "../data/incidents.js";
import { lookWithFault } from "../data/model.js";
import { stakeOf } from "../data/stake.js";
import { formatShards } from "../text/numbers.js";
import { DECORATION, add, element, setAttributes, setStyles, setText, setTexts, showEach } from "../ui/dom.js";
import { faintly, fill, hatch, paintPartition, paintRowGround, prepareOutset, stripes, stroke } from "../ui/draw.js";
import { fittedNames } from "../ui/layout.js";
import { theme } from "../ui/theme.js";
import { shardState, shardsOf, showShards } from "./label.js";

/** Above the rows: the numbers of the shards. */
const NUMBERS = 20;
const MOST_MARK = 14;
const DASHES = [2.5, 2];

export class ShardGrid {
  #painted;

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.node = add(box, "div.shard-grid");
    this.canvas = add(this.node, "canvas");
    this.columns = add(this.node, "div.columns");
    this.rows = add(this.node, "div.grid-rows", undefined, DECORATION);
  }

  draw(/** @type {Model} */ model, changes) {
    const { page } = this;
    const { sizes } = page;
    const { shards, nodes } = model;
    const column = sizes.width / Math.max(1, shards.length);
    const height = NUMBERS + nodes.length * sizes.cell;
    const withoutSpare = shards.filter((shard) => lacksSpare(shard, model.byNode));
    this.legend = legendOf(shards, changes, withoutSpare.length > 0);
    setStyles(this.node, { height });
    this.#drawColumns(model, changes, column, withoutSpare);
    this.#drawRows(nodes);

    // The canvas is painted only if something in it has changed.
    const sides = sidesOf(page);
    const marks = shards.map((shard) => [shard.id, shard.leader, stakeOf(shard), shard.replicas, shard.problem]);
    const rows = nodes.map(({ id, verdict }) => [id, verdict, page.isOpen(id)]);
    const key = JSON.stringify([marks, rows, [...changes.before], sizes, theme.version, page.pointedNode, [...sides]]);
    if (key === this.#painted) return;
    this.#painted = key;
    this.#paint(model, changes, column, height, cutLine(sides, nodes));
  }

  #drawColumns(model, { moved }, column, withoutSpare) {
    const { page } = this;
    const pointed = new Set(shardsOf(page.pointedStep));
    const createButton = () => element("button");
    showShards(this.columns, page, model, createButton, (button, shard, index) => {
      setText(button, String(shard.id));
      setStyles(button, { left: page.sizes.x + index * column, width: column });
      setAttributes(button, {
        "data-state": shardState(shard, moved.has(shard.id)),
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
      const leads = hasReadouts ? leadsText(node) : "";
      setStyles(row, { height: cell, lineHeight: cell });
      setTexts(row, fittedNames(page).get(node.id), leads);
      setAttributes(row.children[0], { title: node.name, class: lookWithFault(node).colour });
    });
  }

  #paint({ shards, nodes }, changes, column, height, cutAfter) {
    const { page } = this;
    const { sizes } = page;
    const { cell } = sizes;
    const context = prepareOutset(this.canvas, sizes.total, height + 1);
    nodes.forEach((node, index) => paintRowGround(context, page, node.id, NUMBERS + index * cell, cell));
    fill(context, theme.line, 0, height, sizes.total, 1);
    const size = Math.min(MOST_MARK, cell - 10);
    shards.forEach((shard, index) => {
      const x = sizes.x + (index + 0.5) * column;
      paintColumn(context, shard, [x - column / 2 + 2, 0.75, column - 4, height - 1.5]);
      nodes.forEach((node, row) => {
        const y = NUMBERS + (row + 0.5) * cell + 0.5;
        paintRole(context, shard, node.id, changes, { x, y, size });
      });
    });
    if (cutAfter !== undefined) paintPartition(context, 0, sizes.total, NUMBERS + cutAfter * cell);
  }
}

/** A node without data may lead shards that the daemon does not know of. */
function leadsText({ leads, look, verdict }) {
  const isUnseen = !look.sendsData && !leads && verdict !== "dead" && verdict !== "left";
  return isUnseen ? "not known" : `leads ${formatShards(leads)}`;
}

/**
 * What a node is for a shard, around `x` and `y`: a square for its leader, a dashed one for its former leader, a dot
 * for a replica.
 */
function paintRole(context, shard, node, { before, moved }, { x, y, size }) {
  const square = (side) => /** @type {const} */ ([x - side / 2, y - side / 2, side, side]);
  if (shard.leader === node && moved.has(shard.id)) {
    fill(context, theme.text, ...square(size));
    roundFrame(context, square(size + 6), theme.text, 1.5);
  } else if (shard.leader === node) {
    fill(context, theme.lead, ...square(size));
  } else if (before.get(shard.id) === node) {
    roundFrame(context, square(size - 1), theme.mark, 1, DASHES, theme.bg);
  } else if (shard.replicas.includes(node)) {
    context.beginPath();
    context.arc(x, y, 2.2, 0, 2 * Math.PI);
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
    faintly(context, 0.4, () => fill(context, theme.red, ...body));
    roundFrame(context, box, theme.red, 1.5);
  } else if (stake === "risk") {
    faintly(context, 0.4, () => stripes(context, ...body));
    roundFrame(context, box, theme.red, 1.5);
  } else if (stake === "unknown") {
    hatch(context, ...body, theme.line2);
    roundFrame(context, box, theme.base, 1);
  } else if (shard.problem) {
    roundFrame(context, box, theme.amber, 2.5);
  }
}

function roundFrame(context, box, colour, lineWidth, dashes = [], ground = "transparent") {
  context.beginPath();
  context.roundRect(...box, 3);
  context.fillStyle = ground;
  context.fill();
  stroke(context, colour, lineWidth, dashes);
}

/** The legend lists only the marks that are in use. */
function legendOf(shards, { before, moved }, hasNoSpare) {
  const keys = [["leads", "leads"]];
  if (shards.some((shard) => shard.replicas.length)) keys.push(["replica", "replica"]);
  if (shards.some((shard) => shard.problem && shard.writes === "yes")) keys.push(["problem", "in an incident"]);
  if (moved.size) keys.push(["new", "new leader"]);
  if (before.size) keys.push(["before", "led by it before"]);
  if (hasNoSpare) keys.push(["no-spare", "no spare replica"]);
  return keys;
}
