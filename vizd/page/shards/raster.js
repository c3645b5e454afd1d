/** The view for too many shards to draw as cells, 64 per row. Colour shows only problems and recent changes. */
import { clamp } from "../data/lists.js";
import { MINUTE_MS } from "../text/numbers.js";
import { DECORATION, add, setAttribute, setSlider, setStyles, setText, showEach } from "../ui/dom.js";
import { fill, frame, hatch, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { shardLabel } from "./label.js";

const [LEAST_WIDTH, MOST_WIDTH] = [6, 30];
const MOST_HEIGHT = 36;
const GAP_X = 1;
const GAP_Y = 1;
const LABELS = 34;
const PER_ROW = 64;
/** With more shards, each position represents a group of shards and shows the worst of them. */
const MAX_PLACES = 2_048;
/** The keys of the legend for the colours of new leaders. */
const AGES = { heat5: "new leader, less than 1 min ago", heat4: "5", heat3: "15" };

export class ShardRaster {
  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.box = box;
    this.node = add(box, "div.shard-raster", undefined, { tabindex: 0, role: "slider", "aria-label": "Shard" });
    setAttribute(this.node, "aria-valuemin", 0);
    this.labels = add(this.node, "div.shard-labels", undefined, DECORATION);
    this.canvas = add(this.node, "canvas");
    this.perRow = PER_ROW;
    this.#listen();
  }

  /** The legend lists only the marks that are in use. */
  get legend() {
    const { shards, at } = this.model;
    const keys = shards.some((each) => at - each.changedAt < 15 * MINUTE_MS) ? Object.entries(AGES) : [];
    if (this.page.selection.node !== undefined) keys.push(["led", "led by the open node"]);
    return keys;
  }

  draw(/** @type {Model} */ model) {
    const { shards } = model;
    this.model = model;
    const room = this.box.clientWidth - LABELS;
    const perRow = (this.perRow = Math.min(PER_ROW, Math.max(16, Math.floor(room / (LEAST_WIDTH + GAP_X)))));
    this.cell = Math.max(LEAST_WIDTH, Math.min(MOST_WIDTH, Math.floor(room / perRow) - GAP_X));
    this.group = Math.ceil(shards.length / MAX_PLACES);
    const places = Math.ceil(shards.length / this.group);
    const rows = Math.ceil(places / perRow);
    this.pitch = Math.max(4, Math.min(MOST_HEIGHT + GAP_Y, Math.floor((this.box.clientHeight || 200) / rows)));
    const context = prepare(this.canvas, perRow * (this.cell + GAP_X) + 4, rows * this.pitch + 4);
    context.translate(2, 2);
    const later = [];
    for (let place = 0; place < places; place++) {
      const [x, y] = [(place % perRow) * (this.cell + GAP_X), Math.floor(place / perRow) * this.pitch];
      const { colour, mark, isSelected } = this.#worst(shards, place, model.at);
      fill(context, colour, x, y, this.cell, this.pitch - GAP_Y);
      if (mark) later.push([x, y, mark]);
      if (isSelected) later.push([x, y, "selected"]);
    }
    for (const [x, y, what] of later) this.#mark(context, x, y, what);
    this.#text(shards, rows);
  }

  /** The state that a position shows for its shards. */
  #worst(shards, place, at) {
    const { selection, pointedNode } = this.page;
    let [age, isLed, mark, isSelected] = [Infinity, false, undefined, false];
    for (let index = place * this.group; index < Math.min(shards.length, (place + 1) * this.group); index++) {
      const { id, leader, writes, changedAt, phase } = shards[index];
      if (writes === "no") mark = "none";
      else if (writes !== "yes" && mark !== "none") mark = "unknown";
      else if (phase !== undefined) mark ??= "moving";
      if (typeof leader === "number" && (leader === selection.node || leader === pointedNode)) isLed = true;
      if (changedAt !== undefined) age = Math.min(age, at - changedAt);
      if (id === selection.shard) isSelected = true;
    }
    const heat = age < MINUTE_MS ? 5 : age < 5 * MINUTE_MS ? 4 : age < 15 * MINUTE_MS ? 3 : undefined;
    return { colour: isLed ? theme.text : (theme.heat[heat] ?? theme.fill), mark, isSelected };
  }

  #mark(context, x, y, what) {
    const height = this.pitch - GAP_Y;
    if (what === "none") {
      fill(context, theme.bg, x - 2, y - 2, this.cell + 4, height + 4);
      frame(context, x - 2, y - 2, this.cell + 4, height + 4, theme.red, 2);
    } else if (what === "moving" || what === "unknown") {
      fill(context, theme.bg, x, y, this.cell, height);
      if (what === "unknown") hatch(context, x, y, this.cell, height, theme.hatch, 4);
      frame(context, x, y, this.cell, height, what === "moving" ? theme.text : theme.mark, 1, [2, 1.5]);
    } else frame(context, x - 2, y - 2, this.cell + 4, height + 4, theme.text, 2);
  }

  #text(shards, rows) {
    const every = Math.max(1, Math.ceil(rows / 4));
    const labelled = Array.from({ length: Math.ceil(rows / every) }, (_, index) => index * every);
    showEach(this.labels, labelled, "span", (span, row) => {
      setText(span, String(shards[row * this.perRow * this.group]?.id ?? ""));
      setStyles(span, { top: row * this.pitch });
    });
    const selected = shards.find((each) => each.id === this.page.selection.shard);
    const text = selected ? shardLabel(selected, this.model) : `${shards.length} shards, none selected`;
    setSlider(this.node, shards.indexOf(selected), shards.length - 1, text);
  }

  #listen() {
    const shardAt = (event) => {
      const { left, top } = this.canvas.getBoundingClientRect();
      const column = Math.floor((event.clientX - left - 2) / (this.cell + GAP_X));
      const row = Math.floor((event.clientY - top - 2) / this.pitch);
      if (column < 0 || column >= this.perRow) return undefined;
      return this.model?.shards[(row * this.perRow + column) * this.group];
    };
    this.canvas.addEventListener("click", (event) => {
      const shard = shardAt(event);
      if (shard) this.page.openShard(shard.id);
    });
    this.canvas.addEventListener("pointermove", (event) => {
      const shard = shardAt(event);
      this.canvas.title = shard ? shardLabel(shard, this.model) : "";
    });
    this.node.addEventListener("keydown", (event) => {
      const by = { ArrowRight: 1, ArrowLeft: -1, ArrowDown: this.perRow, ArrowUp: -this.perRow }[event.key];
      if (!by || !this.model || event.shiftKey) return;
      event.preventDefault();
      event.stopPropagation();
      const { shards } = this.model;
      const index = shards.findIndex((each) => each.id === this.page.selection.shard);
      const next = shards[clamp(index + by, 0, shards.length - 1)].id;
      if (next !== this.page.selection.shard) this.page.openShard(next);
    });
  }
}
