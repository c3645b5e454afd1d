/** The pointer on the plots: it reads values, a click goes to a time, and dragging selects a time to compare. */
import { onClick } from "../ui/dom.js";

/** A shorter movement is a click. */
const DRAG_PX = 6;

export class PlotPointer {
  /** [from, to] while it is dragged. */
  span;
  /** The time and the position at which the button was pressed. */
  #from;
  #fromX;
  /** A drag ends with a click event, which must not go to its time. */
  #wasDrag = false;

  /**
   * @param {Page} page
   * @param {HTMLElement} plot
   * @param {(x: number) => number | undefined} instantAt the time at a position in `plot`
   */
  constructor(page, plot, instantAt) {
    this.page = page;
    this.plot = plot;
    this.instantAt = instantAt;
    plot.addEventListener("pointerdown", (event) => this.#press(event));
    plot.addEventListener("pointermove", (event) => this.#move(event));
    plot.addEventListener("pointerleave", () => page.hover(undefined));
    window.addEventListener("pointerup", () => this.#release());
    onClick(plot, (event) => {
      const hasOwnListener = event.target.closest("[data-node], #raster");
      if (!hasOwnListener) this.goTo(event);
    });
  }

  /** Go to the time of a click. Returns false if it was beside the plot, so that the caller can use it. */
  goTo(event) {
    if (this.#wasDrag) return true;
    const instant = this.#instantOf(event);
    if (instant === undefined) return false;
    this.page.goTo(instant);
    return true;
  }

  #instantOf(event) {
    return this.instantAt(event.clientX - this.plot.getBoundingClientRect().left);
  }

  #press(event) {
    this.#wasDrag = false;
    // Only the main button drags. A finger scrolls the page, and Shift opens a second node.
    if (event.pointerType !== "mouse" || event.button !== 0 || event.shiftKey) return;
    this.#from = this.#instantOf(event);
    this.#fromX = event.clientX;
  }

  #move(event) {
    if (event.pointerType !== "mouse") return;
    const instant = this.#instantOf(event);
    this.page.hover(() => this.#instantOf(event));
    const isClick = !this.span && Math.abs(event.clientX - this.#fromX) < DRAG_PX;
    if (this.#from === undefined || instant === undefined || isClick) return;
    // The drag continues above and below the plots. A capture at the press would take the click from a node's row.
    if (!this.span) this.plot.setPointerCapture(event.pointerId);
    this.span = [Math.min(this.#from, instant), Math.max(this.#from, instant)];
  }

  #release() {
    const { span } = this;
    this.#from = undefined;
    this.span = undefined;
    if (!span) return;
    this.#wasDrag = true;
    this.page.compare(span[0], span[1]);
  }
}
