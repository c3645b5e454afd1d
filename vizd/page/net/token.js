/**
 * The token of this page's daemon. It is kept in this tab, or for all tabs if the user wants it remembered.
 *
 * Each sign-out changes a stamp that all tabs share, and a tab's token counts only with the stamp that it was entered
 * at. So a sign-out also reaches a tab that the browser has unloaded, or that shows another site meanwhile.
 */
import { daemonPath } from "./page-path.js";

const TAB = "sessionStorage";
const DEVICE = "localStorage";
const TOKEN = "token";
const STAMP = "signed-out";
const keyOf = (name) => `norikv-viz-${name} ${daemonPath()}`;

/** The token, for a browser that blocks storage. It is then lost when the page is loaded again. */
let ownToken = "";

function read(storage, name) {
  try {
    return globalThis[storage].getItem(keyOf(name)) ?? "";
  } catch {
    return "";
  }
}

/** Store `text`, or delete the item if that is empty. Returns whether the browser allows it. */
function write(storage, name, text) {
  try {
    if (text) globalThis[storage].setItem(keyOf(name), text);
    else globalThis[storage].removeItem(keyOf(name));
    return true;
  } catch {
    return false;
  }
}

export const token = {
  /** Whether the daemon has refused this token, or the lack of one. Only the checks of a token are sent then. */
  isRefused: false,
  /** Called for each refusal of a request that reads. */
  onRefused: () => {},
  get() {
    const isSignedOut = read(TAB, STAMP) !== read(DEVICE, STAMP);
    if (isSignedOut) write(TAB, TOKEN, "");
    return ownToken || read(TAB, TOKEN) || read(DEVICE, TOKEN);
  },
  set(text, isRemembered = false) {
    // Without a copy of its own, this tab follows when another one remembers a new token.
    const ofTab = isRemembered && write(DEVICE, TOKEN, text) ? "" : text;
    write(TAB, STAMP, read(DEVICE, STAMP));
    ownToken = write(TAB, TOKEN, ofTab) ? "" : ofTab;
  },
  /** Forget the token in all tabs. */
  signOut() {
    write(DEVICE, TOKEN, "");
    write(DEVICE, STAMP, String(Math.random()));
    token.set("");
  },
};
