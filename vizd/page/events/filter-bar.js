/** The controls above the table: a menu each for node, shard and kind, the text of the filter, and the gauges. */
import { EVENT_TYPES } from "../text/event-texts.js";
import { add, element, onClick, rebuild, setAttribute } from "../ui/dom.js";
import { DEFAULT_FILTER, valuesOf } from "./filter.js";
import { KINDS } from "./kinds.js";

/** A text is applied when the user has stopped typing for this long. */
const TYPING_MS = 200;
/** By field, what its menu selects. */
const NOUNS = { nodes: "node", shards: "shard", types: "kind" };
/** The value of a menu if the text says more than one of its options can. */
const SEVERAL = "several";

const option = (value, text) => element("option", text, { value });

export class FilterBar {
  #typingTimer;

  constructor(/** @type {TableState} */ table, parent) {
    this.table = table;
    const root = add(parent, "div.event-filter", undefined, { role: "search", "aria-label": "Events" });
    this.menus = Object.keys(NOUNS).map((field) => this.#addMenu(root, field));
    this.input = add(root, "input", undefined, {
      type: "text",
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: "false",
      "aria-label": "Filter events by node, shard, type or kind",
      placeholder: "node 3, shard 7, stall, -Wal",
    });
    this.input.addEventListener("input", () => {
      clearTimeout(this.#typingTimer);
      this.#typingTimer = setTimeout(() => table.setFilter({ ...table.filter, text: this.input.value }), TYPING_MS);
    });
    this.gauges = element("input", undefined, { type: "checkbox" });
    this.gauges.addEventListener("change", () => table.setFilter({ ...table.filter, hasGauges: this.gauges.checked }));
    add(root, "label", [this.gauges, "Gauges"], { title: "Measured values, such as fsyncs, heat and caches" });
    this.reset = onClick(add(root, "button.button", "Reset"), () => table.setFilter(DEFAULT_FILTER));
    table.onFilter = (filter) => this.#show(filter);
  }

  #addMenu(parent, field) {
    const menu = add(parent, "select", undefined, { name: field, "aria-label": `Only this ${NOUNS[field]}` });
    menu.addEventListener("change", () => {
      const value = field === "types" ? menu.value : Number(menu.value);
      this.table.choose({ field, value: menu.value ? value : undefined });
    });
    return menu;
  }

  /** Put a filter into the controls, in place of what the user is typing. */
  #show(/** @type {EventFilter} */ { text, hasGauges }) {
    clearTimeout(this.#typingTimer);
    if (this.input.value !== text) this.input.value = text;
    this.gauges.checked = hasGauges;
    setAttribute(this.reset, "disabled", !text && !hasGauges);
  }

  draw(terms, /** @type {Model} */ model) {
    const options = {
      nodes: this.table.page.nodeLabels.nodes.map(({ id, title }) => [id, title]),
      shards: model.shards.map(({ id }) => [id, `Shard ${id}`]),
    };
    for (const menu of this.menus) {
      const field = menu.name;
      const noun = NOUNS[field];
      rebuild(menu, options[field] ?? field, () => [
        option("", `All ${noun}s`),
        element("option", `Some ${noun}s`, { value: SEVERAL, hidden: true, disabled: true }),
        ...(options[field]?.map(([id, text]) => option(id, text)) ?? kindOptions()),
      ]);
      const included = valuesOf(terms, field);
      const isFiltered = terms.some((term) => term.field === field);
      const otherwise = isFiltered ? SEVERAL : "";
      const value = included.length === 1 ? String(included[0]) : otherwise;
      if (menu.value !== value) menu.value = value;
      // A node or a shard that the page does not know has no option.
      if (menu.selectedIndex < 0) menu.value = SEVERAL;
    }
  }
}

/** A group for each type, with the type itself and its kinds. */
function kindOptions() {
  return Object.entries(EVENT_TYPES).map(([type, { title }]) => {
    const kinds = KINDS.filter((kind) => kind.type === type).map((kind) => kind.name);
    const options = [...new Set([type, ...kinds])].map((name) => option(name, name));
    return element("optgroup", options, { label: title });
  });
}
