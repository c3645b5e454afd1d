/** The shards as a bar for each leader, and a table with the worst first. It sorts by any column, and a bar filters it. */
import { lacksSpare } from "../data/faults.js";
import { Memo, clamp } from "../data/lists.js";
import { COLUMNS, barName, barStyles, barsOf, measuredOf, tableRows } from "../data/shard-table.js";
import { Latest, Refresh } from "../net/api.js";
import { UNKNOWN, formatCount, formatDuration, formatMs, formatPercent, formatShortDuration } from "../text/numbers.js";
import {
  add,
  element,
  nested,
  onClick,
  setAttribute,
  setAttributes,
  setPieces,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { fittedNames } from "../ui/layout.js";
import { shardLabel, shardState, shardsOf } from "./label.js";

const MAX_BARS = 6;
/** Further rows are reached by the order, a bar or the number. */
const [MAX_ROWS, PHONE_ROWS] = [40, 10];
const ROW_PX = 25;
/** The measurements are those of a minute. */
const REFRESH_MS = 5_000;
const TITLES = { fsync: "fsync p99" };

export class ShardTable {
  #latest = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  #bars = new Memo();
  #rows = new Memo();
  /** The times that the measurements refer to, as a sentence. */
  #spans = "";
  #measured = new Map();
  #view = { column: "writes", isReversed: false, bar: undefined, text: "" };
  /** Rows are costly, so only those in view are drawn until the user scrolls. */
  #hasScrolled = false;
  #hasBars = false;

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.node = add(box, "div.shard-table");
    this.bars = add(this.node, "div.bars", undefined, { role: "group", "aria-label": "Shards by leader" });
    this.scroller = add(this.node, "div.scroller");
    this.scroller.addEventListener("scroll", () => {
      this.#hasScrolled = true;
      page.invalidate();
    });
    const table = add(this.scroller, "table");
    this.headings = add(add(table, "thead"), "tr");
    for (const column of COLUMNS) {
      const button = element("button", TITLES[column] ?? column, { "data-sort": column });
      add(this.headings, "th", [onClick(button, () => this.#sortBy(column))], { scope: "col" });
    }
    this.body = add(table, "tbody");
    const input = element("input", undefined, { inputmode: "numeric", size: 5, id: "find-shard" });
    input.addEventListener("input", () => this.#change({ text: input.value.replace(/\D/g, "") }));
    this.note = element("span");
    add(this.node, "p.table-note", [this.note, element("label", ["Find shard ", input])]);
  }

  #sortBy(column) {
    this.#change({ column, isReversed: column === this.#view.column && !this.#view.isReversed });
  }

  #change(view) {
    this.#view = { ...this.#view, ...view };
    this.scroller.scrollTop = 0;
    this.page.invalidate();
  }

  draw(/** @type {Model} */ model, changes) {
    const { page } = this;
    this.#request();
    const { selection, pointedStep, nodeLabels, place, store } = page;
    const inputs = [changes, nodeLabels.nodes, this.#view, place.isPhone];
    this.#bars.get([...inputs, place.x, place.hasReadouts], () => this.#drawBars(model, changes));
    const inView = this.#hasScrolled ? MAX_ROWS : Math.ceil(place.shardsHeight / ROW_PX) - this.bars.children.length;
    const count = place.isPhone ? PHONE_ROWS : clamp(inView, PHONE_ROWS, MAX_ROWS);
    const faults = model.nodes.map((each) => `${each.verdict}/${each.fault?.word}`).join();
    const shown = [count, faults, this.#measured, selection.shard, pointedStep, store.fsyncLimitMs];
    // The first frame with data does not wait for the rows.
    if (this.#hasBars) this.#rows.get([...inputs, ...shown], () => this.#drawRows(model, changes, count));
    else if (model.nodes.length) page.changed();
    this.#hasBars ||= model.nodes.length > 0;
  }

  #drawRows(model, changes, count) {
    const { page } = this;
    const { column, isReversed } = this.#view;
    COLUMNS.forEach((each, index) => {
      const isRising = ["shard", "leader", "replicas"].includes(each) !== isReversed;
      setAttribute(this.headings.children[index], "aria-sort", each === column ? sortOf(isRising) : undefined);
    });
    const rows = tableRows(model, this.#measured, this.#view);
    const shown = rows.slice(0, count);
    const pointed = new Set(shardsOf(page.pointedStep));
    const make = (row) => {
      const cells = COLUMNS.slice(1).map(() => element("td"));
      const made = element("tr", [element("th", [element("button")], { scope: "row" }), ...cells]);
      return onClick(made, () => page.openShard(row().id));
    };
    showEach(this.body, shown, make, (made, row) => {
      setAttribute(made, "data-pointed", pointed.has(row.id));
      this.#fill(made, row, model, changes);
    });
    const more = rows.length > shown.length ? `${formatCount(rows.length - shown.length)} more. ` : "";
    setText(this.note, rows.length ? more + this.#spans : "No shard matches.");
  }

  #drawBars(model, { led }) {
    const bars = barsOf(model, MAX_BARS);
    if (!bars.some((each) => each.key === this.#view.bar)) this.#view.bar = undefined;
    const make = (bar) => {
      const made = nested("button span.name span.track span.count");
      add(made.children[1], "i");
      return onClick(made, () => this.#change({ bar: this.#view.bar === bar().key ? undefined : bar().key }));
    };
    const { hasReadouts, isPhone } = this.page.place;
    showEach(this.bars, bars, make, (button, bar) => {
      const { key, count, node } = bar;
      const [name, track, number] = button.children;
      setText(name, node ? fittedNames(this.page).get(node.id) : barName(bar));
      setStyles(track.firstChild, barStyles(count, model.shards.length));
      const before = led.has(key) && led.get(key) !== count && `, before ${formatCount(led.get(key))}`;
      // A node can also lead shards that are in another bar.
      const more = hasReadouts && !isPhone && (node?.leads > count ? " with writes" : before);
      setPieces(number, ["text", formatCount(count)], more && ["before", more]);
      setAttributes(button, { "data-bar": key, "aria-pressed": key === this.#view.bar, disabled: key === "others" });
    });
  }

  #fill(made, row, model, { moved }) {
    const { id, leader, fsync, stalls, stalled } = row;
    const { name, nodes } = model;
    const [number, writes, led, replicas, elections, slowest, stalling, heat] = made.children;
    const label = shardLabel(row, model);
    setText(number.firstChild, String(id));
    setAttributes(number.firstChild, { "data-shard": id, "data-state": shardState(row, moved.has(id)), title: label });
    setAttributes(number.firstChild, { "aria-label": label, "aria-pressed": this.page.selection.shard === id });
    setPieces(writes, ...writesPieces(row, model));
    setPieces(led, [moved.has(id) ? "b" : "", leader === null ? "none" : leader === undefined ? "?" : name(leader)]);
    const replica = (node) => [node.look.sendsData ? "" : "away", node.label];
    setPieces(
      replicas,
      ...nodes
        .filter((node) => row.replicas.includes(node.id))
        .flatMap((node, index) => [index ? ", " : "", replica(node)]),
    );
    setText(elections, formatCount(row.elections));
    setPieces(slowest, [fsync > this.page.store.fsyncLimitMs ? "amber" : "", formatMs(fsync)]);
    const where = stalls && (stalled.length > 1 ? `${stalled.length} nodes` : name(stalled[0]));
    setPieces(stalling, [stalls ? "amber" : "", formatCount(stalls)], stalls ? ` on ${where}` : "");
    setText(heat, typeof row.heat === "number" ? formatPercent(row.heat * 100) : UNKNOWN);
  }

  async #request() {
    const { page } = this;
    const key = this.#refresh.due("shards", page.time);
    const answer = key && (await this.#latest.ask("api/shards", { at: page.time.asked }, () => this.#take(undefined)));
    if (answer) this.#take(answer);
  }

  #take(answer) {
    const { from_ms: from, to_ms: to, elections_from_ms: since, shards = [] } = answer ?? {};
    this.#spans = answer
      ? `Elections of ${formatShortDuration(to - since)}, storage of ${formatDuration(to - from)}.`
      : "";
    this.#measured = measuredOf(shards);
    this.page.changed();
  }
}

const sortOf = (isRising) => (isRising ? "ascending" : "descending");

function writesPieces(shard, { byNode }) {
  const { writes, isAtRisk, reason, problem } = shard;
  const why = `, ${reason.replaceAll("-", " ")}`;
  if (writes === "no") return [["red", "none"], why];
  if (isAtRisk) return [["red", "at risk"], why];
  if (writes !== "yes") return [["text", "not known"], why];
  if (problem) return [["amber", problem]];
  return lacksSpare(shard, byNode) ? ["yes, ", ["amber", "no spare replica"]] : ["yes"];
}
