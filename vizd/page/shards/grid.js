/** The shards as a grid: a column for each shard, a row for each node. A column is a button that opens its shard. */
import { lacksSpare } from "../data/faults.js";
import { cutLine, sidesOf } from "../data/incidents.js";
import { lookWithFault } from "../data/model.js";
import { stakeOf } from "../data/stake.js";
import { formatShards } from "../text/numbers.js";
import { DECORATION, add, setAttribute, setAttributes, setStyles, setText, setTexts, showEach } from "../ui/dom.js";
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
    const { place } = page;
    const { shards, nodes } = model;
    const column = place.width / Math.max(1, shards.length);
    const pointed = new Set(shardsOf(page.pointedStep));
    const height = NUMBERS + nodes.length * place.cell;
    const withoutSpare = shards.filter((each) => lacksSpare(each, model.byNode));
    this.legend = legendOf(shards, changes, withoutSpare.length > 0);
    setStyles(this.node, { height });
    showShards(this.columns, page, model, "button", (button, shard, index) => {
      setText(button, String(shard.id));
      setStyles(button, { left: place.x + index * column, width: column });
      setAttribute(button, "data-state", shardState(shard, changes.moved.has(shard.id)));
      setAttributes(button, {
        "data-no-spare": withoutSpare.includes(shard),
        "data-pointed": pointed.has(shard.id),
        "aria-label": button.title,
      });
    });
    showEach(this.rows, nodes, "p span span", (row, node) => {
      setStyles(row, { height: place.cell, lineHeight: place.cell });
      setTexts(row, fittedNames(page).get(node.id), place.hasReadouts ? leadsText(node) : "");
      setAttributes(row.children[0], { title: node.name, class: lookWithFault(node).colour });
    });
    const sides = sidesOf(page);
    const marks = shards.map((each) => [each.id, each.leader, stakeOf(each), each.replicas, each.problem]);
    const rows = nodes.map(({ id, verdict }) => [id, verdict, page.isOpen(id)]);
    const key = JSON.stringify([marks, rows, [...changes.before], place, theme.version, page.pointedNode, [...sides]]);
    if (key === this.#painted) return;
    this.#painted = key;
    this.#paint(model, changes, column, height, cutLine(sides, nodes));
  }

  #paint({ shards, nodes }, { before, moved }, column, height, cutAfter) {
    const { page } = this;
    const { place } = page;
    const { cell } = place;
    const context = prepareOutset(this.canvas, place.total, height + 1);
    nodes.forEach((node, index) => paintRowGround(context, page, node.id, NUMBERS + index * cell, cell));
    fill(context, theme.line, 0, height, place.total, 1);
    const size = Math.min(MOST_MARK, cell - 10);
    shards.forEach((shard, index) => {
      const x = place.x + (index + 0.5) * column;
      const box = /** @type {const} */ ([x - column / 2 + 2, 0.75, column - 4, height - 1.5]);
      paintColumn(context, shard, box);
      nodes.forEach((node, row) => {
        const y = NUMBERS + (row + 0.5) * cell + 0.5;
        const square = (side) => /** @type {const} */ ([x - side / 2, y - side / 2, side, side]);
        if (shard.leader === node.id) {
          fill(context, moved.has(shard.id) ? theme.text : theme.lead, ...square(size));
          if (moved.has(shard.id)) roundFrame(context, square(size + 6), theme.text, 1.5);
        } else if (before.get(shard.id) === node.id) {
          roundFrame(context, square(size - 1), theme.mark, 1, DASHES, theme.bg);
        } else if (shard.replicas.includes(node.id)) {
          context.beginPath();
          context.arc(x, y, 2.2, 0, 2 * Math.PI);
          context.fillStyle = theme.base;
          context.fill();
        }
      });
    });
    if (cutAfter !== undefined) paintPartition(context, 0, place.total, NUMBERS + cutAfter * cell);
  }
}

/** A node without data may lead shards that the daemon does not know of. */
function leadsText({ leads, look, verdict }) {
  const isUnseen = !look.sendsData && !leads && verdict !== "dead" && verdict !== "left";
  return isUnseen ? "not known" : `leads ${formatShards(leads)}`;
}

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
  } else if (shard.problem) roundFrame(context, box, theme.amber, 2.5);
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
  if (shards.some((each) => each.replicas.length)) keys.push(["replica", "replica"]);
  if (shards.some((each) => each.problem && each.writes === "yes")) keys.push(["problem", "in an incident"]);
  if (moved.size) keys.push(["new", "new leader"]);
  if (before.size) keys.push(["before", "led by it before"]);
  if (hasNoSpare) keys.push(["no-spare", "no spare replica"]);
  return keys;
}
