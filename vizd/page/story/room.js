/**
 * Hides what does not fit into the story, from the end: whole parts, and rows of the last one. The user can scroll to
 * the rest only if the steps of the incident alone are too long.
 */
import { setAttribute } from "../ui/dom.js";

const LEFT_OUT = "data-left-out";

export class Room {
  #fitted = "";

  /**
   * @param {HTMLElement} body with the story @param {HTMLElement[]} parts that can be left out, in their order
   * @param {boolean} isLimited whether the page does not scroll to show more
   */
  fit(body, parts, isLimited) {
    const key = isLimited ? `${body.clientHeight}/${body.clientWidth}/${body.textContent}` : "";
    if (key === this.#fitted) return;
    this.#fitted = key;
    for (const each of body.querySelectorAll(`[${LEFT_OUT}]`)) each.removeAttribute(LEFT_OUT);
    if (!isLimited || body.scrollHeight <= body.clientHeight) return;
    const end = body.getBoundingClientRect().bottom - Number.parseFloat(getComputedStyle(body).paddingBottom) + body.scrollTop;
    // Read all positions first: each change would make the browser compute the layout again.
    const places = parts.filter((each) => !each.hidden).map((part) => ({ part, rows: [...part.querySelectorAll("li, .change")].map((row) => ({ row, isOut: row.getBoundingClientRect().bottom > end })) }));
    for (const { part, rows } of places) {
      for (const { row, isOut } of rows) setAttribute(row, LEFT_OUT, isOut);
      setAttribute(part, LEFT_OUT, rows.every((each) => each.isOut));
    }
  }
}
