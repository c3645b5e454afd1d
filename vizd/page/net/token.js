/** The token of this page's daemon. It is kept in this tab only. */
import { daemonPath } from "./page-path.js";

/** Up to version 1.5.12, all daemons of a host have shared this key. */
const SHARED_KEY = "norikv-viz-token";
const storageKey = () => `${SHARED_KEY} ${daemonPath()}`;

/** The token, for a browser that blocks storage. It is then lost when the page is loaded again. */
let ownToken = "";

export const token = {
  get() {
    try {
      // An empty token is stored too, so that only the first visit of a daemon can take an old one.
      if (sessionStorage.getItem(storageKey()) === null) sessionStorage.setItem(storageKey(), tokenBeforeUpgrade());
      return sessionStorage.getItem(storageKey()) || ownToken;
    } catch {
      return ownToken;
    }
  },
  set(text) {
    ownToken = text;
    try {
      sessionStorage.setItem(storageKey(), text);
    } catch {
      // The token is still in `ownToken`.
    }
  },
};

/**
 * The token that an older page has used at this address; else an empty string. A page reloads itself after an upgrade,
 * and nobody is at a wall to enter the token again. Without a reload, the token may be that of another daemon.
 */
function tokenBeforeUpgrade() {
  const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  if (navigation?.type !== "reload") return "";
  return sessionStorage.getItem(SHARED_KEY) ?? "";
}
