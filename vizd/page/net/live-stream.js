/** The live stream from the daemon: passes its messages to the store. */
import { askForToken } from "../frame/prompt.js";
import { answered } from "./api.js";
import { Connection } from "./connection.js";

const MAX_KBPS = "150";

export class LiveStream {
  #wasDisconnected = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.connection = undefined;
  }

  /** Connect; again after a token was given. */
  start() {
    const { page } = this;
    const query = new URLSearchParams({ json: "true", max_kbps: MAX_KBPS, incidents: "true" });
    this.connection?.close();
    this.connection = new Connection(query, { message: this.#receive.bind(this), status: () => this.#status() });
    this.connection.open();
    page.fetches.start(() => this.#refused());
    page.events.start();
  }

  #receive(message, receivedMs) {
    const { page } = this;
    const { time, store } = page;
    switch (message.type) {
      case "connected":
        time.synchronize(message.server_time_ms, receivedMs);
        page.oldestAt = message.oldest_timestamp_ms ?? undefined;
        page.setFile(message.file);
        if (!time.isLive) this.connection.setPaused(true);
        if (!page.hasHistory) page.fetches.again();
        if (!time.isLive) page.settle();
        break;
      case "pong":
        time.synchronize(message.timestamp_ms + (this.connection.roundTripMs ?? 0) / 2, receivedMs);
        break;
      case "batch":
        this.#batch(message);
        break;
      case "gap":
        if (message.reason === "restart") {
          store.forget();
          page.hasHistory = false;
        }
        page.fetches.again();
        break;
      case "incident":
        page.fetches.afterStatuses(() => store.incidents.receive(message), false);
        break;
      case "summary": {
        const { summary } = store.incidents;
        const isAhead = summary !== undefined && summary.at_ms !== message.at_ms;
        page.fetches.afterStatuses(() => this.#summary(message), isAhead);
        break;
      }
    }
    // The page is drawn at least once a second, and only an open node or shard shows single events.
    if (page.hasPanel || !["batch", "position", "pong"].includes(message.type)) page.changed();
  }

  #summary(summary) {
    const { fetches, store, scene } = this.page;
    const hasNewStatuses = summary.at_ms !== store.incidents.summary?.at_ms;
    if (summary.severity !== null || summary.stale || hasNewStatuses) fetches.endCalm();
    store.incidents.receive(summary);
    scene.tab.draw();
  }

  #batch(message) {
    const { page } = this;
    if (page.oldestAt === undefined && message.data.events.length) page.fetches.startsAt(message.data.window_start);
    page.store.batch(message);
    if (message.provisional) page.fetches.endCalm();
  }

  #status() {
    const { page } = this;
    const { isDisconnected, time } = page;
    // Without the stream, the daemon's time comes from an HTTP answer.
    if (page.isBlocked && !time.isKnown && answered.serverMs) time.synchronize(answered.serverMs, answered.at);
    if (this.#wasDisconnected && !isDisconnected) page.fetches.soon();
    this.#wasDisconnected = isDisconnected;
    page.invalidate();
  }

  #refused() {
    const { page } = this;
    if (page.isRefused) return;
    page.isRefused = true;
    this.connection?.close();
    page.invalidate();
    askForToken(() => {
      page.isRefused = false;
      this.start();
    });
  }
}
