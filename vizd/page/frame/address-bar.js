/** Writes the query of the page's URL, without a new entry in the browser's history. */

/** Browsers limit the rate of URL changes, so the URL is written only after this time without a change. */
const WAIT_MS = 200;

export class AddressBar {
  /** The query that was last written, or waits to be written. */
  #search;
  #timer;

  /** Write `search` after `WAIT_MS`, unless another one follows until then. */
  writeSoon(search) {
    if (search === this.#search) return;
    this.#search = search;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.writeNow(search), WAIT_MS);
  }

  writeNow(search) {
    this.#search = search;
    clearTimeout(this.#timer);
    // An empty URL would keep the old query.
    history.replaceState(null, "", search || location.pathname);
  }
}
