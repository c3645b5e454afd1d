/** Writes the query of the page's URL. */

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

  /** Write `search` into the current entry of the browser's history, or into a new one. */
  writeNow(search, { isNewEntry = false } = {}) {
    this.#search = search;
    clearTimeout(this.#timer);
    // An empty URL would keep the old query.
    const url = search || location.pathname;
    if (isNewEntry) history.pushState(null, "", url);
    else history.replaceState(null, "", url);
  }

  /** Note in the current entry of the history that the user leaves it for the archive. The next write removes that. */
  markLeftForArchive() {
    history.replaceState({ isLeftForArchive: true }, "");
  }

  get isLeftForArchive() {
    return history.state?.isLeftForArchive === true;
  }
}
