/** The table of events in the document. It draws a `TableState`, and tells it what the user does. */
import { add, byId, element, onClick, setAttribute, setHidden, setText } from "../ui/dom.js";
import { ChoiceMenu } from "./choice-menu.js";
import { historyCommand } from "./command.js";
import { FilterBar } from "./filter-bar.js";
import { LOADING, statusOf, textAbove, textBelow } from "./notes.js";
import { HEADINGS, RowView } from "./row-view.js";
import { Scroller } from "./scroller.js";

export class EventTable {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.state = page.events;
    this.root = byId("events");
    const top = add(this.root, "div.event-top", [element("h2", "Events", { id: "events-title" })]);
    this.bar = new FilterBar(this.state, top);
    const copy = element("button.button", "Copy command", { title: "Copy this view as a command of vizctl" });
    const close = element("button.button", ["Close", element("kbd", "Esc")]);
    add(top, "div.event-actions", [onClick(copy, () => this.#copyCommand()), onClick(close, () => page.close())]);
    this.status = add(this.root, "p.event-status", undefined, { role: "status" });
    this.scroller = new Scroller(this.root, HEADINGS, {
      create: (row) => new RowView(this, row),
      scrolled: () => this.#onScrolled(),
      moved: (row) => this.state.stopAt(row),
      released: () => page.invalidate(),
    });
    this.menu = new ChoiceMenu(this.root);
  }

  /** Whether the rows must stay as they are: the user clicks one, has its menu open, or holds the scrollbar. */
  get isHeld() {
    return this.scroller.isPressed || this.menu.root.open;
  }

  // User actions.

  /** Show the table, and put the focus into it: on its rows, or on the text of its filter. */
  focus({ onFilter = false } = {}) {
    setHidden(this.root, false);
    (onFilter ? this.bar.input : this.scroller.root).focus({ preventScroll: true });
  }

  offerChoices(button, choices, row) {
    this.menu.open(button, choices, (choice) => this.state.choose(choice, row));
  }

  toggleRow(/** @type {Row} */ row) {
    this.state.toggleRow(row);
    this.#drawRows();
    this.scroller.revealIfCramped(row.id);
  }

  copyLink(/** @type {Row} */ row) {
    this.state.stopAt(row);
    this.page.scene.share.copyLink();
  }

  #onScrolled() {
    const { scroller, state } = this;
    // A view that has become higher moves the rows, too.
    if (this.page.time.isLive && scroller.isAtBottom) return;
    const row = scroller.rowInView(state.place.opened?.id);
    if (row) state.stopAt(row);
  }

  #copyCommand() {
    const { time, scene } = this.page;
    const { source } = this.state;
    if (!source) return;
    const options = { pageUrl: location.href, follows: time.isLive && !time.file };
    scene.share.copy(historyCommand(source.query, this.scroller.visibleRows, options), "The command");
  }

  // Drawing.

  draw(/** @type {Model} */ model) {
    const { page, state, isHeld } = this;
    const isShown = Boolean(page.selection.hasEvents);
    setHidden(this.root, !isShown);
    if (!isShown) {
      // Remove the rows, once.
      if (this.scroller.views.length) this.#drawRows();
      return;
    }
    this.bar.draw(state.terms, model);
    const [status, isWarning = false] = statusOf(state, isHeld);
    setAttribute(this.scroller.body, "aria-busy", isHeld || status === LOADING);
    setAttribute(this.scroller.body, "data-outdated", state.hasOutdatedRows);
    if (!isHeld) this.#drawRows();
    setText(this.status, status);
    setAttribute(this.status, "data-warning", isWarning);
    setAttribute(this.root, "data-following", page.time.isLive);
  }

  #drawRows() {
    const { state } = this;
    const { place } = state;
    const update = (view) => {
      const { id } = view.row;
      view.draw({ isOpen: id === place.opened?.id, mark: id === place.mark?.id && place.mark.style });
    };
    this.scroller.draw(state.stretch.rows, { place, update, above: textAbove(state), below: textBelow(state) });
  }
}
