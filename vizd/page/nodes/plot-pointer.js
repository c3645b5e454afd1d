/** The pointer on the plots: it reads values, a click goes to a time, and dragging selects a time to compare. */
import { onClick } from "../ui/dom.js";

/** A shorter movement is a click. */
const DRAG_PX = 6;

export class PlotPointer {
  #from;
  #fromX;
  #wasDrag = false;

  /** @param {Page} page @param {HTMLElement} plot @param {(x: number) => number | undefined} instantAt */
  constructor(page, plot, instantAt) {
    this.page = page;
    /** [from, to] while it is dragged. */
    this.span = undefined;
    const at = (event) => instantAt(event.clientX - plot.getBoundingClientRect().left);
    plot.addEventListener("pointerdown", (event) => {
      this.#wasDrag = false;
      if (event.pointerType !== "mouse" || event.button || event.shiftKey) return;
      this.#from = at(event);
      this.#fromX = event.clientX;
    });
    plot.addEventListener("pointermove", (event) => {
      if (event.pointerType !== "mouse") return;
      const instant = at(event);
      page.hover(instant);
      const isClick = !this.span && Math.abs(event.clientX - this.#fromX) < DRAG_PX;
      if (this.#from === undefined || instant === undefined || isClick) return;
      this.span = [Math.min(this.#from, instant), Math.max(this.#from, instant)];
    });
    window.addEventListener("pointerup", () => {
      const { span } = this;
      this.#from = this.span = undefined;
      if (!span) return;
      this.#wasDrag = true;
      page.compare(span[0], span[1]);
    });
    plot.addEventListener("pointerleave", () => page.hover(undefined));
    onClick(plot, (event) => event.target.closest("[data-node], #raster") || this.goTo(event));
    /** Go to the time of a click. Returns whether the click was meant for the plot. */
    this.goTo = (event) => {
      const instant = at(event);
      if (instant !== undefined && !this.#wasDrag) page.goTo(instant);
      return instant !== undefined || this.#wasDrag;
    };
  }
}
