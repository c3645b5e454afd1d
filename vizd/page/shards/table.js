/**
 * The view for many shards: a bar for each leader, and a table with the worst shards first. A click on a heading sorts
 * the table, and a click on a bar filters it. `data/shard-table.js` computes the rows and the bars.
 */
import { Memo, clamp } from "../data/lists.js";
import { COLUMNS, barName, barStyles, barsOf, tableRows } from "../data/shard-table.js";
import { UNKNOWN, formatCount, formatMs, formatPercent, isKnown } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  setAttribute,
  setAttributes,
  setPieces,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { shortNamesOf } from "../ui/fitted-names.js";
import { TABLE_ROW } from "../ui/layout.js";
import { revealRest, revealStart } from "../ui/scrolling.js";
import { shardLabel, shardState, shardsOf } from "./label.js";
import { Measurements } from "./measurements.js";
import { NameCells, barTitle } from "./name-cells.js";

const MAX_BARS = 6;
/** The user finds further shards by sorting, with a bar, or by their number. */
const MAX_ROWS = 40;
/** The least number of rows. A phone has no more. */
const MIN_ROWS = 10;
/** If the window has room for fewer whole rows, the page scrolls. */
const LEAST_ROWS_IN_VIEW = 3;
/** In pixels, the margins above the rows and below the note. */
const MARGINS = 6 + 12;
/** The headings that differ from the name of their column. */
const TITLES = { fsync: "fsync p99", stalls: "stall reports", load: "reads + writes/s" };
/** The first click on these columns puts the lowest value first, and on the others the highest or worst. */
const RISING_COLUMNS = ["shard", "leader", "replicas"];

export class ShardTable {
  /** The bars and the rows are drawn only when their inputs have changed. */
  #barsMemo = new Memo();
  #rowsMemo = new Memo();
  /** The order and the filter that the user has chosen. */
  #view = { column: "writes", isReversed: false, bar: undefined, text: "" };
  /** Rows are costly, so only those in view are drawn until the table or the page first scrolls. */
  #needsAllRows = false;
  /** Whether the bars have been drawn with data. The rows wait for that. */
  #hasBars = false;

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.measurements = new Measurements(page);
    this.root = add(box, "div.shard-table");
    this.bars = add(this.root, "div.bars", undefined, { role: "group", "aria-label": "Shards by leader" });
    this.scroller = add(this.root, "div.scroller");
    this.scroller.addEventListener("scroll", () => {
      this.#needsAllRows = true;
      page.invalidate();
    });
    const table = add(this.scroller, "table");
    this.headings = add(add(table, "thead"), "tr");
    for (const column of COLUMNS) {
      const button = element("button", TITLES[column] ?? column, { "data-sort": column });
      add(this.headings, "th", [onClick(button, () => this.#sortBy(column))], { scope: "col" });
    }
    this.nameCells = new NameCells(page, this.headings);
    this.body = add(table, "tbody");
    const input = element("input", undefined, { inputmode: "numeric", size: 5, id: "find-shard" });
    input.addEventListener("input", () => this.#find(input.value.replace(/\D/g, "")));
    this.note = element("span");
    this.footer = add(this.root, "p.table-note", [this.note, element("label", ["Find shard ", input])]);
  }

  #sortBy(column) {
    this.#changeView({ column, isReversed: column === this.#view.column && !this.#view.isReversed });
    // The headings stay in view while the page scrolls, so the first rows can be above the window.
    if (this.page.sizes.isPageScrolling) revealStart(this.scroller);
  }

  #find(text) {
    this.#changeView({ text });
    const { isPageScrolling, isPhone } = this.page.sizes;
    // On a phone, the field at the end must stay above the keyboard.
    const block = isPhone ? "end" : "nearest";
    // The field stays in view, so the browser does not scroll to the matches. They are drawn earlier in that frame.
    if (isPageScrolling) requestAnimationFrame(() => revealRest(this.root, block));
  }

  #changeView(view) {
    this.#view = { ...this.#view, ...view };
    this.scroller.scrollTop = 0;
    this.page.invalidate();
  }

  draw(/** @type {Model} */ model, /** @type {LeaderChanges} */ changes) {
    const { page } = this;
    this.measurements.requestIfDue();
    const { selection, pointedStep, nodeLabels, sizes, store } = page;
    const names = shortNamesOf(model);
    // `changes` is a new object whenever the shards have changed.
    const inputs = [changes, nodeLabels.nodes, names, this.#view, sizes.isPhone];
    this.#barsMemo.get([...inputs, sizes.x, sizes.hasReadouts], () => this.#drawBars(model, changes, names));
    // The first frame with data has only the bars, so that it appears sooner. It requests another one for the rows.
    if (!this.#hasBars) {
      this.#hasBars = model.nodes.length > 0;
      if (this.#hasBars) page.changed();
      return;
    }
    this.#needsAllRows ||= sizes.isPageScrolling;
    const count = this.#rowCount();
    // The nodes of the model are new objects in each frame, so a text of their states is compared.
    const nodeStates = model.nodes.map((node) => `${node.verdict}/${node.side}/${node.fault?.word}`).join();
    const rowInputs = [count, nodeStates, this.measurements.byShard, selection.shard, pointedStep, store.fsyncLimitMs];
    const { widths } = this.nameCells;
    this.#rowsMemo.get([...inputs, ...rowInputs, widths, page.asOf, page.lacksVerdicts && page.loadingText], () =>
      this.#drawRows(model, changes, names, count),
    );
  }

  /** Return the height that it needs for `LEAST_ROWS_IN_VIEW`, with the bars above them and the note below. */
  leastHeight(/** @type {Model} */ { shards }) {
    const { bars, headings, scroller, footer } = this;
    const rowsHeight = headings.offsetHeight + Math.min(LEAST_ROWS_IN_VIEW, shards.length) * TABLE_ROW;
    const scrollbarHeight = scroller.offsetHeight - scroller.clientHeight;
    return bars.offsetHeight + rowsHeight + scrollbarHeight + footer.offsetHeight + MARGINS;
  }

  #rowCount() {
    const { isPhone, shardsHeight } = this.page.sizes;
    if (isPhone) return MIN_ROWS;
    if (this.#needsAllRows) return MAX_ROWS;
    // A bar is about as high as a row.
    const inView = Math.ceil(shardsHeight / TABLE_ROW) - this.bars.children.length;
    return clamp(inView, MIN_ROWS, MAX_ROWS);
  }

  #drawRows(model, changes, names, count) {
    const { page } = this;
    const { column, isReversed } = this.#view;
    COLUMNS.forEach((name, index) => {
      const order = name === column ? orderOf(column, isReversed) : undefined;
      setAttribute(this.headings.children[index], "aria-sort", order);
    });
    const { byShard, spansText } = this.measurements;
    const rows = tableRows(model, byShard, this.#view);
    const isCounted = rows.some((row) => row.load);
    setAttribute(this.scroller, "data-counted", isCounted);
    const shown = rows.slice(0, count);
    const pointed = new Set(shardsOf(page.pointedStep));
    const create = (currentRow) => onClick(createRow(), () => page.toggleShard(currentRow().id));
    showEach(this.body, shown, create, (tableRow, row) => {
      setAttribute(tableRow, "data-pointed", pointed.has(row.id));
      this.#fillRow(tableRow, row, model, changes, names);
    });
    const hidden = rows.length - shown.length;
    if (!rows.length) setText(this.note, page.lacksVerdicts ? page.loadingText : "No shard matches.");
    else if (hidden) setText(this.note, `${formatCount(hidden)} more. ${spansText}`);
    else setText(this.note, spansText);
  }

  #drawBars(model, { ledBefore }, names) {
    const bars = barsOf(model, MAX_BARS);
    // A filter by a bar that has disappeared could not be switched off.
    if (!bars.some((bar) => bar.key === this.#view.bar)) this.#view.bar = undefined;
    const { hasReadouts, isPhone } = this.page.sizes;
    const create = (currentBar) => onClick(createBar(), () => this.#toggleBar(currentBar().key));
    showEach(this.bars, bars, create, (button, bar) => {
      const { key, count, node } = bar;
      const [name, track, number] = button.children;
      const title = node ? barTitle(this.page, node, names) : barName(bar);
      const note = hasReadouts && !isPhone ? barNote(bar, ledBefore) : "";
      setText(name, title);
      setStyles(track.firstChild, barStyles(count, model.shards.length));
      setPieces(number, ["text", formatCount(count)], note && ["before", note]);
      setAttributes(button, { "data-bar": key, "aria-pressed": key === this.#view.bar, disabled: key === "others" });
    });
  }

  #toggleBar(key) {
    const bar = this.#view.bar === key ? undefined : key;
    this.#changeView({ bar });
  }

  #fillRow(tableRow, row, model, { withNewLeader }, names) {
    const { selection, store } = this.page;
    const [number, writes, leader, replicas, elections, fsync, stalls, heat, load] = tableRow.children;
    const label = this.page.asOf + shardLabel(row, model);
    const hasNewLeader = withNewLeader.has(row.id);
    setText(number.firstChild, String(row.id));
    setAttributes(number.firstChild, {
      "data-shard": row.id,
      "data-state": shardState(row, hasNewLeader),
      title: label,
      "aria-label": label,
      "aria-pressed": selection.shard === row.id,
    });
    const fsyncStyle = row.fsync > store.fsyncLimitMs ? "amber" : "";
    const heatText = typeof row.heat === "number" ? formatPercent(row.heat * 100) : UNKNOWN;
    setPieces(writes, ...writesPieces(row));
    this.nameCells.drawLeader(leader, row, model, names, { isBold: hasNewLeader });
    this.nameCells.drawReplicas(replicas, row, model, names);
    setText(elections, formatCount(row.elections));
    setPieces(fsync, [fsyncStyle, formatMs(row.fsync)]);
    this.nameCells.drawStalls(stalls, row, model, names);
    setText(heat, heatText);
    setText(load, row.load?.map(loadText).join(" + ") ?? UNKNOWN);
  }
}

function createBar() {
  const track = element("span.track", [element("i")]);
  return element("button", [element("span.name"), track, element("span.count")]);
}

function createRow() {
  const cells = COLUMNS.slice(1).map(() => element("td"));
  return element("tr", [element("th", [element("button")], { scope: "row" }), ...cells]);
}

function orderOf(column, isReversed) {
  const isRising = RISING_COLUMNS.includes(column) !== isReversed;
  return isRising ? "ascending" : "descending";
}

/** The words after the count of a bar. */
function barNote({ key, count, node }, ledBefore) {
  // A node can also lead shards that are in another bar.
  if (node?.leads > count) return " with writes";
  const countBefore = ledBefore.get(key) ?? count;
  return countBefore === count ? "" : `, before ${formatCount(countBefore)}`;
}

/** `1,240` or `0.25`. A load below 1 has up to two decimals, so that a quiet shard does not look idle. */
function loadText(perSecond) {
  if (!isKnown(perSecond) || perSecond >= 1) return formatCount(perSecond);
  const rounded = Number(perSecond.toFixed(2));
  return String(rounded);
}

function writesPieces(shard) {
  const { writes, isAtRisk, reason, problem } = shard;
  const why = `, ${reason.replaceAll("-", " ")}`;
  if (writes === "no") return [["red", "none"], why];
  if (isAtRisk) return [["red", "probably none"], why];
  if (writes !== "yes") return [["text", "not known"], why];
  if (problem) return [["amber", problem]];
  return shard.lacksSpare ? ["yes, ", ["amber", "no spare replica"]] : ["yes"];
}
