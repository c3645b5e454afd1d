/** Fetches the storage of the nodes that the user has opened: their heat and caches at the shown time. */
import { Storage } from "../data/storage.js";
import { Latest, STANDS_IN_MS } from "./requests.js";
import { RETRY_MS } from "./sources.js";

/** This near to the start of the buffer, the daemon may have no state. */
const MARGIN_MS = 2_000;
/** The daemon's error code for a time that the log no longer has. */
const GONE = "gone";

export class StorageFetch {
  /** By open node, its request. */
  #requests = new Map();
  /** By open node, the timer that drops its storage of another time, or repeats its request after a failure. */
  #timers = new Map();

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Fetch the storage of the open nodes, and forget that of all others. */
  async fetch() {
    const open = this.page.openNodes;
    for (const id of this.#requests.keys()) {
      if (!open.includes(id)) this.#forget(id);
    }
    await Promise.all(open.map((id) => this.#fetchNode(id)));
  }

  /** What the page says in place of the storage of a node, while it has none. */
  whyMissing(node) {
    const request = this.#requests.get(node);
    if (this.#isTooEarly || request?.error?.code === GONE) return "not stored";
    return request?.failureText ?? this.page.loadingWord;
  }

  get #isTooEarly() {
    const { time, oldestAt } = this.page;
    return !time.isLive && oldestAt !== undefined && time.instant < oldestAt + MARGIN_MS;
  }

  async #fetchNode(node) {
    const { page } = this;
    const { time, store } = page;
    const { isLive, instant } = time;
    if (this.#isTooEarly) {
      this.#forget(node);
      return;
    }

    let storage = store.storages.get(node);
    // Events from the stream are newer than the answer, so a live storage is kept.
    const isKept = isLive && storage !== undefined && storage.at === undefined;
    if (!isKept) storage = new Storage(node, instant);
    // In the store, it receives the events that arrive before the answer.
    if (isLive) store.storages.set(node, storage);

    if (!this.#requests.has(node)) this.#requests.set(node, new Latest("node state"));
    const query = { at: time.atParameter, nodes: node, types: "heat,cache" };
    clearTimeout(this.#timers.get(node));
    const isOfAnotherTime = store.storages.has(node) && store.storages.get(node).at !== instant;
    if (isOfAnotherTime) this.#setTimer(node, STANDS_IN_MS, () => store.storages.delete(node));
    const answer = await this.#requests.get(node).ask("api/state", query, (error) => {
      // The stored one is of another time.
      if (!isLive) store.storages.delete(node);
      if (error.isTemporary) this.#setTimer(node, RETRY_MS, () => this.#fetchNode(node));
      page.changed();
    });
    if (!answer) return;
    clearTimeout(this.#timers.get(node));
    for (const event of answer.events) storage.fold(event);
    storage.isComplete = true;
    store.storages.set(node, storage);
    page.changed();
  }

  #setTimer(node, ms, act) {
    clearTimeout(this.#timers.get(node));
    this.#timers.set(node, setTimeout(act, ms));
  }

  /** Drop the storage of a node. Its request and its retry are cancelled, so that no late answer brings it back. */
  #forget(node) {
    this.#requests.get(node)?.cancel();
    clearTimeout(this.#timers.get(node));
    for (const byNode of [this.#requests, this.#timers, this.page.store.storages]) byNode.delete(node);
  }
}
