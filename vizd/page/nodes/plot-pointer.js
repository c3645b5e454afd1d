/**
 * The pointer on the plots: it reads values, a click goes to a time, and dragging selects a time to compare.
 */

/** A shorter movement is a click. */
const DRAG_PX = 6;

export class PlotPointer {
  #from;
  #fromX;
  #wasDrag = false;

  /** @param {object} page @param {HTMLElement} plot @param {(x: number) => number | undefined} instantAt */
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
      if (this.#from === undefined || instant === undefined || (!this.span && Math.abs(event.clientX - this.#fromX) < DRAG_PX)) return;
      this.span = [Math.min(this.#from, instant), Math.max(this.#from, instant)];
    });
    window.addEventListener("pointerup", () => {
      const { span } = this;
      this.#from = this.span = undefined;
      if (!span) return;
      this.#wasDrag = true;
      page.compare(...span);
    });
    plot.addEventListener("pointerleave", () => page.hover(undefined));
    plot.addEventListener("click", (event) => {
      if (this.#wasDrag || event.target.closest("[data-node], #raster")) return;
      this.goTo(event);
    });
    this.goTo = (event) => {
      const instant = at(event);
      if (instant !== undefined && !this.#wasDrag) page.goTo(instant);
      return instant !== undefined || this.#wasDrag;
    };
  }
}
