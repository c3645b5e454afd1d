/** One row of the table in the document: its cells, and the JSON of its event while it is open. */
import { formatMillis, zone } from "../text/clocks.js";
import { add, element, glyph, onClick, setAttribute, setAttributes } from "../ui/dom.js";
import { cellsOf, gapText } from "./cells.js";

export const HEADINGS = ["Time", "Node", "Shard", "Kind", "Values"];

const cell = (name, content) => element(`span.${name}`, content, { role: "cell" });

export class RowView {
  /** The names of the nodes and the time zone with which the cells were made. */
  #nodes;
  #isUtc;
  #details;

  constructor(/** @type {import("./table.js").EventTable} */ table, /** @type {Row} */ row) {
    this.table = table;
    this.row = row;
    this.root = element("div.event-row", undefined, { role: "row", "data-id": row.id, "data-gap": Boolean(row.gap) });
    // Tab visits only the buttons of the row that has the focus. The arrow keys lead to the others.
    this.root.addEventListener("focusin", () => this.#setTabIndex(0));
    this.root.addEventListener("focusout", () => this.#setTabIndex(-1));
    if (row.gap) return;
    onClick(this.root, ({ target }) => {
      const hasOwnAction = target.closest("[aria-haspopup], .event-details");
      if (!hasOwnAction) table.toggleRow(this.row);
    });
  }

  focus() {
    this.root.querySelector("[tabindex]").focus({ preventScroll: true });
  }

  /** @param {{isOpen: boolean, mark: string | false}} state `mark` is the style of the mark of `TablePlace` */
  draw({ isOpen, mark }) {
    const { nodes } = this.table.page.nodeLabels;
    if (nodes !== this.#nodes || zone.isUtc !== this.#isUtc) {
      this.#nodes = nodes;
      this.#isUtc = zone.isUtc;
      this.#details = undefined;
      this.root.replaceChildren(...(this.row.gap ? this.#gapCells() : this.#eventCells()));
    }
    setAttributes(this.root, { "data-open": isOpen, "data-marked": mark });
    if (this.row.gap) return;
    setAttribute(this.root.querySelector("button"), "aria-expanded", isOpen);
    if (isOpen) {
      this.#details ??= this.#addDetails();
    } else {
      this.#details?.remove();
      this.#details = undefined;
    }
  }

  #gapCells() {
    const text = cell("values", gapText(this.row));
    setAttributes(text, { tabindex: -1, "aria-colspan": HEADINGS.length - 1 });
    return [cell("time", formatMillis(this.row.at)), text];
  }

  #eventCells() {
    const { nodeLabels } = this.table.page;
    const nameOf = (id, publisher) => nodeLabels.nameOf(id, publisher);
    const { node, shard, type, kind, sentence, others, isWarning } = cellsOf(this.row, nameOf);
    const shardName = shard === undefined ? "" : `shard ${shard}`;
    const summary = [isWarning && "Warning", nameOf(node), shardName, kind, sentence].filter(Boolean).join(", ");
    const time = element("button", formatMillis(this.row.at), { tabindex: -1, "aria-description": summary });
    const kindChoices = [...new Set([kind, type])].map((value) => ({ field: "types", value, name: value }));
    const shardButton = shardName && this.#filterButton(shard, [{ field: "shards", value: shard, name: shardName }]);
    const otherValues = others.flatMap(([name, text]) => [" ", element("span", [`${name} `, element("bdi", text)])]);
    return [
      cell("time", [time]),
      cell("node", [this.#filterButton(nameOf(node), [{ field: "nodes", value: node, name: nameOf(node) }])]),
      cell("shard", [shardButton]),
      cell("kind", [this.#filterButton(kind, kindChoices)]),
      cell("values", [isWarning && glyph("suspect"), element("bdi", sentence), ...otherValues]),
    ];
  }

  /** A button that offers "only this" and "not this" for each of `choices`. */
  #filterButton(text, choices) {
    const attributes = { tabindex: -1, "aria-haspopup": "dialog", "aria-label": choices[0].name };
    const button = element("button", String(text), attributes);
    return onClick(button, () => this.table.offerChoices(button, choices, this.row));
  }

  #addDetails() {
    const { table, row } = this;
    const json = JSON.stringify(row.event);
    const button = (text, act, disabled = false) => onClick(element("button.button", text, { disabled }), act);
    const buttons = element("div", [
      button("Show in context", () => table.state.showInContext(row)),
      button("Copy JSON", () => table.page.scene.share.copy(json, "The JSON")),
      // A row of the stream has no link. It is about to be replaced by that of the log.
      button("Copy link", () => table.copyLink(row), Boolean(row.isStreamed)),
    ]);
    const code = element("pre", JSON.stringify(row.event, undefined, 2));
    return add(this.root, "div.event-details", [buttons, code], { role: "cell" });
  }

  #setTabIndex(index) {
    for (const button of this.root.querySelectorAll("[aria-haspopup], [aria-expanded]")) button.tabIndex = index;
  }
}
