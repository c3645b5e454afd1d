/** The token of this page's daemon. It is kept in this tab only. */
import { daemonPath } from "./page-path.js";

const storageKey = () => `norikv-viz-token ${daemonPath()}`;

/** The token, for a browser that blocks storage. It is then lost when the page is loaded again. */
let ownToken = "";

export const token = {
  /** Whether the daemon has refused this token, or the lack of one. No request is sent then, except `isTokenAccepted`. */
  isRefused: false,
  /** Called for each refusal, whichever request it answers. */
  onRefused: () => {},
  get() {
    try {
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
