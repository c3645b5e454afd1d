/** Fetches the storage of the nodes that the user has opened: their heat and caches at the shown time. */
import { Storage } from "../data/storage.js";
import { Latest, Refresh } from "./requests.js";

/** The stream has a budget, so it has the storage events of a node only rarely. */
const REFRESH_MS = 10_000;
/** This near to the start of the buffer, the daemon may have no state. */
const MARGIN_MS = 2_000;
/** The daemon's error code for a time that the log no longer has. */
const GONE = "gone";

export class StorageFetch {
  /** @type {Map<number, {latest: Latest, refresh: Refresh}>} by open node */
  #requests = new Map();

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Fetch the storage of each open node if that is due, and forget that of all others. */
  runIfDue() {
    const { openNodes, store, time } = this.page;
    const wanted = this.#isTooEarly ? [] : openNodes;
    for (const node of this.#requests.keys()) {
      if (!wanted.includes(node)) this.#forget(node);
    }
    for (const node of wanted) {
      const { latest, refresh } = this.#requests.get(node) ?? this.#add(node);
      refresh.runIfDue(() => this.#fetch(node, latest), node, time);
      if (refresh.isBehind && store.storages.get(node)?.at !== time.instant) store.storages.delete(node);
    }
  }

  makeDue() {
    for (const { refresh } of this.#requests.values()) refresh.makeDue();
  }

  /** What the page says in place of the storage of a node, while it has none. */
  whyMissing(node) {
    const request = this.#requests.get(node)?.latest;
    if (this.#isTooEarly || request?.error?.code === GONE) return "not stored";
    return request?.failureText ?? this.page.loadingWord;
  }

  get #isTooEarly() {
    const { time, oldestAt } = this.page;
    return !time.isLive && oldestAt !== undefined && time.instant < oldestAt + MARGIN_MS;
  }

  async #fetch(node, /** @type {Latest} */ latest) {
    const { page } = this;
    const { time, store } = page;
    const { isLive, instant } = time;
    let storage = store.storages.get(node);
    // Events from the stream are newer than the answer, so a live storage is kept.
    const isKept = isLive && storage !== undefined && storage.at === undefined;
    if (!isKept) storage = new Storage(node, instant);
    // In the store, it receives the events that arrive before the answer.
    if (isLive) store.storages.set(node, storage);

    const query = { at: time.atParameter, nodes: node, types: "heat,cache" };
    const answer = await latest.ask("api/state", query, () => {
      // The stored one is of another time.
      if (!isLive) store.storages.delete(node);
      page.changed();
    });
    if (!answer) return;
    for (const event of answer.events) storage.fold(event);
    storage.isComplete = true;
    store.storages.set(node, storage);
    page.changed();
  }

  #add(node) {
    const latest = new Latest("node state");
    const request = { latest, refresh: new Refresh(REFRESH_MS, latest) };
    this.#requests.set(node, request);
    return request;
  }

  /** Drop the storage of a node. Its request is cancelled, so that no late answer brings it back. */
  #forget(node) {
    this.#requests.get(node).latest.cancel();
    this.#requests.delete(node);
    this.page.store.storages.delete(node);
  }
}
