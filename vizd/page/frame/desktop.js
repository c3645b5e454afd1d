/** Shows the alerts of `AlertRule` as notifications on the desktop, and closes them when they are out of date. */
import { AlertRule } from "../data/alert-rule.js";
import { daemonPath } from "../net/page-path.js";

export class Desktop {
  #rule = new AlertRule();
  /** @type {Notification | undefined} */
  #notification;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Follow the newest data. A notification is never updated silently, because Firefox and Safari may show that. */
  update() {
    const { store } = this.page;
    if (!store.incidents.summary) return;
    const alertBefore = this.#rule.alert;
    this.#rule.update(situationIn(store), performance.now());
    const { alert } = this.#rule;
    if (alert === alertBefore) return;
    if (alert && this.#mayNotify) {
      // With the tag, it replaces the previous notification of this daemon. Without `renotify`, it would do so silently.
      const tag = `norikv ${daemonPath()}`;
      this.#notification = notify(alert.title, { body: alert.body, tag, renotify: true });
    } else {
      this.#notification?.close();
      this.#notification = undefined;
    }
  }

  get #mayNotify() {
    const { time, isPast } = this.page;
    if (isPast || time.file) return false;
    return !document.hasFocus() && globalThis.Notification?.permission === "granted";
  }
}

function situationIn(/** @type {Store} */ { incidents, clusterHistory }) {
  const { summary } = incidents;
  const verdicts = new Map();
  for (const node of clusterHistory.nodes.keys()) {
    // The page can have newer verdicts, of which the text of this summary says nothing yet.
    const verdict = clusterHistory.verdict(node, summary.at_ms ?? Infinity);
    verdicts.set(node, verdict?.value);
  }
  return { summary, incidents: [...incidents.byId.values()], verdicts };
}

/**
 * Show a notification, and return it; undefined if the browser can't. Chrome on Android can't, even with a permission.
 * A click on it brings this tab to the front.
 */
export function notify(title, options) {
  try {
    const notification = new Notification(title, options);
    notification.onclick = () => {
      window.focus();
      notification.close();
    };
    return notification;
  } catch {
    return undefined;
  }
}
