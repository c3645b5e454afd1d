/** While the page shows the past: the line of the header that names a critical problem of the present, and leads to it. */
import { worstOf } from "../data/incidents.js";
import { byId, onClick, setAttribute, setHidden, setPieces } from "../ui/dom.js";
import { LIVE_PAGE } from "./archive.js";

export class Present {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    onClick(byId("present"), () => this.#show());
  }

  draw() {
    const summary = this.page.criticalNow;
    const button = byId("present");
    setHidden(button, !summary);
    if (!summary) return;
    setPieces(button, ["b", `Critical now: ${summary.title}`], ` ${summary.rest}`);
    setAttribute(button, "title", `${button.textContent.trim()} Click to see it.`);
  }

  #show() {
    const { page } = this;
    if (page.isArchive) {
      location.assign(LIVE_PAGE);
      return;
    }
    const incident = worstOf(page.store.incidents.byId.values(), page.criticalNow?.title);
    // The summary can name a problem before its incident opens.
    if (incident) page.openIncident(incident);
    else page.goLive();
    // The button disappears, and would take the focus with it.
    byId("story-body").focus({ preventScroll: true });
  }
}
