/**
 * The shards as a grid: a column for each shard, a row for each node. A column is a button that opens its shard.
 */
import { cutLine, sidesOf } from "../data/incidents.js";
import { formatShards } from "../text/numbers.js";
import { element, pool, setAttribute, setStyle, setText } from "../ui/dom.js";
import { hatch, prepare } from "../ui/draw.js";
import { fittedNames } from "../ui/layout.js";
import { theme } from "../ui/theme.js";
import { shardLabel, shardState } from "./label.js";

/** Above the rows: the numbers of the shards. */
const NUMBERS = 20;
const OUTSET = 20;
const MOST_MARK = 14;
/** As in the rows of the nodes, so that both have the same names. */
const NAME_INSET = 24;

export class ShardGrid {
  #painted;

  constructor(page, box) {
    this.page = page;
    this.node = box.appendChild(element("div", "shard-grid"));
    this.canvas = this.node.appendChild(element("canvas", "", undefined, { "aria-hidden": "true" }));
    this.columns = this.node.appendChild(element("div", "columns"));
    this.rows = this.node.appendChild(element("div", "grid-rows", undefined, { "aria-hidden": "true" }));
  }

  draw(model, changes) {
    const { page } = this;
    const { place, selection } = page;
    const { shards, nodes } = model;
    const column = place.width / Math.max(1, shards.length);
    const pointed = new Set(page.pointedStep?.subject.shards ?? [page.pointedStep?.subject.shard]);
    const height = NUMBERS + nodes.length * place.cell;
    this.legend = legendOf(shards, changes);
    setStyle(this.node, "height", `${height}px`);
    const buttons = pool(this.columns, shards.length, () => this.#makeColumn());
    shards.forEach((shard, index) => {
      const button = buttons[index];
      button.shardId = shard.id;
      setText(button, String(shard.id));
      setStyle(button, "left", `${place.x + index * column}px`);
      setStyle(button, "width", `${column}px`);
      setAttribute(button, "data-shard", shard.id);
      setAttribute(button, "data-state", shardState(shard, changes.moved.has(shard.id)));
      setAttribute(button, "data-pointed", pointed.has(shard.id));
      setAttribute(button, "aria-pressed", selection.shard === shard.id);
      for (const name of ["aria-label", "title"]) setAttribute(button, name, shardLabel(shard, model));
    });
    this.#drawRows(model);
    const sides = sidesOf(page);
    const key = JSON.stringify([shards.map(({ id, leader, writes, replicas }) => [id, leader, writes, replicas]), nodes.map(({ id, verdict }) => [id, verdict]), [...changes.before], place, theme.version, page.pointedNode, selection.node, selection.secondNode, [...sides]]);
    if (key === this.#painted) return;
    this.#painted = key;
    this.#paint(model, changes, column, height, cutLine(sides, nodes));
  }

  #makeColumn() {
    const button = element("button", "", undefined, { type: "button" });
    button.addEventListener("click", () => this.page.openShard(button.shardId));
    return button;
  }

  #drawRows({ nodes }) {
    const { place, nodeLabels } = this.page;
    const names = fittedNames(nodeLabels.nodes, place.x - NAME_INSET);
    const rows = pool(this.rows, nodes.length, () => element("p", "", [element("span"), element("span")]));
    nodes.forEach((node, index) => {
      const [name, leads] = rows[index].children;
      setStyle(rows[index], "height", `${place.cell}px`);
      setStyle(rows[index], "lineHeight", `${place.cell}px`);
      setText(name, names.get(node.id));
      setAttribute(name, "title", node.name);
      setText(leads, place.total > place.x + place.width ? `leads ${formatShards(node.leads)}` : "");
    });
  }

  #paint({ shards, nodes }, { before, moved }, column, height, cutAfter) {
    const { page } = this;
    const { place, selection, pointedNode } = page;
    const { cell } = place;
    const context = prepare(this.canvas, place.total + 2 * OUTSET, height + 1);
    context.translate(OUTSET, 0);
    const fill = (colour, x, y, width, high) => {
      context.fillStyle = colour;
      context.fillRect(x, y, width, high);
    };
    nodes.forEach((node, index) => {
      const y = NUMBERS + index * cell;
      const isOpen = selection.node === node.id || selection.secondNode === node.id;
      if (isOpen || pointedNode === node.id) fill(theme.raise, -OUTSET, y + 1, place.total + 2 * OUTSET, cell - 1);
      if (isOpen) fill(theme.text, -OUTSET, y + 1, 3, cell - 1);
      fill(theme.line, 0, y, place.total, 1);
      if (node.look.sendsData) return;
      context.globalAlpha = 0.35;
      hatch(context, place.x, y + 1, place.width, cell - 1, theme.hatch, 7, 1.2);
      context.globalAlpha = 1;
    });
    fill(theme.line, 0, height, place.total, 1);
    const size = Math.min(MOST_MARK, cell - 10);
    shards.forEach((shard, index) => {
      const x = place.x + (index + 0.5) * column;
      const box = [x - column / 2 + 2, 0.75, column - 4, height - 1.5];
      if (shard.writes === "no") frame(context, ...box, theme.red, 1.5, theme["red-wash"]);
      else if (shard.writes !== "yes") {
        hatch(context, ...box, theme.line2);
        context.setLineDash([2.5, 2]);
        frame(context, ...box, theme.mark, 1);
        context.setLineDash([]);
      }
      nodes.forEach((node, row) => {
        const y = NUMBERS + (row + 0.5) * cell + 0.5;
        if (shard.leader === node.id) {
          const isNew = moved.has(shard.id);
          fill(isNew ? theme.text : theme.lead, x - size / 2, y - size / 2, size, size);
          if (isNew) frame(context, x - size / 2 - 3, y - size / 2 - 3, size + 6, size + 6, theme.text, 1.5);
        } else if (before.get(shard.id) === node.id) {
          context.setLineDash([2.5, 2]);
          frame(context, x - size / 2 + 0.5, y - size / 2 + 0.5, size - 1, size - 1, theme.mark, 1, theme.bg);
          context.setLineDash([]);
        } else if (shard.replicas.includes(node.id)) {
          context.beginPath();
          context.arc(x, y, 2.2, 0, 2 * Math.PI);
          context.fillStyle = theme.base;
          context.fill();
        }
      });
    });
    if (cutAfter === undefined) return;
    context.strokeStyle = theme.amber;
    context.lineWidth = 3;
    context.setLineDash([7, 4]);
    context.beginPath();
    context.moveTo(0, NUMBERS + cutAfter * cell + 0.5);
    context.lineTo(place.total, NUMBERS + cutAfter * cell + 0.5);
    context.stroke();
  }
}

function frame(context, x, y, width, height, colour, lineWidth, ground) {
  context.beginPath();
  context.roundRect(x, y, width, height, 3);
  if (ground) {
    context.fillStyle = ground;
    context.fill();
  }
  context.strokeStyle = colour;
  context.lineWidth = lineWidth;
  context.stroke();
}

/** The legend lists only the marks that are in use. */
function legendOf(shards, { before, moved }) {
  const keys = [["leads", "leads"]];
  if (shards.some((each) => each.replicas.length)) keys.push(["replica", "replica"]);
  if (moved.size) keys.push(["new", "new leader"]);
  if (before.size) keys.push(["before", "led by it before"]);
  return keys;
}
