/** The menu of a node, a shard or a kind in a row: "only this" and "not this". */
import { clamp } from "../data/lists.js";
import { add, element, onClick, setStyles } from "../ui/dom.js";

export class ChoiceMenu {
  constructor(parent) {
    /** @type {HTMLDialogElement} */
    this.root = add(parent, "dialog.event-menu", undefined, { "aria-label": "Filter the events" });
    // A click beside a modal dialog is one on the dialog.
    this.root.addEventListener("click", () => this.root.close());
    // Back leaves the row that the menu is about.
    addEventListener("popstate", () => this.root.close());
    this.root.addEventListener("keydown", ({ key }) => {
      const sibling = { ArrowUp: "previousElementSibling", ArrowDown: "nextElementSibling" }[key];
      if (sibling) document.activeElement[sibling]?.focus();
    });
  }

  /**
   * Open the menu at a button.
   * @param {(Choice & {name: string})[]} choices
   * @param {(choice: Choice) => void} choose
   */
  open(button, choices, choose) {
    const { root } = this;
    const item = (text, choice) => onClick(element("button", text), () => choose(choice));
    const items = choices.flatMap((choice) => [
      item(`Only ${choice.name}`, choice),
      item(`Not ${choice.name}`, { ...choice, isExcluded: true }),
    ]);
    root.replaceChildren(...items);
    root.showModal();
    const { left, top, bottom } = button.getBoundingClientRect();
    const fitsBelow = bottom + root.offsetHeight <= innerHeight;
    const menuTop = fitsBelow ? bottom : top - root.offsetHeight;
    setStyles(root, { left: clamp(left, 0, innerWidth - root.offsetWidth), top: menuTop });
  }
}
