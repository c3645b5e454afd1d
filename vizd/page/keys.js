/** Keyboard shortcuts. They work unless the focus is in an input field. The wall has none, so that it stays live. */
import { clamp } from "./data/lists.js";
import { showHelp } from "./frame/help.js";
import { WINDOWS_S } from "./time.js";

/** Let the keys in `ACTIONS` control `page`. */
export function listenToKeys(/** @type {Page} */ page) {
  document.body.addEventListener("keydown", (event) => {
    if (page.isWall || document.querySelector("dialog[open]")) return;
    // The controls are hidden, and a pause would stop at the present time, which the file does not have.
    if (page.awaitsFile) return;
    const target = /** @type {Element} */ (event.target);
    const key = keyOf(event);
    // The keys that select a row also work from the buttons and the filter. A menu or an input method needs them.
    const isTaken = event.defaultPrevented || event.isComposing || target.closest("select, details");
    const isForRows = page.selection.hasEvents && key && !isTaken;
    if (isForRows) page.scene.table.scroller.selectByKey(event);
    if (target.matches("input, textarea, select")) {
      // During a composition, Esc belongs to the input method.
      if (key === "Escape" && !event.isComposing) leaveFilter(target);
      return;
    }
    // The space bar presses the button that has the focus.
    if (key === " " && target.closest("button, summary")) return;
    const action = ACTIONS[key];
    // An element such as the raster of nodes may have used the key itself.
    if (!action || event.defaultPrevented) return;
    event.preventDefault();
    action(page, event);
  });
}

const LATIN_LETTER = /^\p{Script=Latin}$/u;
const ANY_LETTER = /^[\p{L}\p{M}]$/u;
const BRACKETS = { BracketLeft: "[", BracketRight: "]" };

/** The name of a key in `ACTIONS`, in any keyboard layout; undefined for a shortcut of the browser. */
export function keyOf({ key, code, ctrlKey, altKey, metaKey }) {
  // In many layouts, these symbols need Option or AltGr. Windows reports AltGr as Ctrl and Alt.
  if (altKey && !metaKey && ["[", "]", "/", "?"].includes(key)) return key;
  if (metaKey || ctrlKey || altKey) return undefined;
  if (LATIN_LETTER.test(key)) return key.toLowerCase();
  if (!ANY_LETTER.test(key)) return key;
  // In a layout of another script, the position of the key counts.
  return BRACKETS[code] ?? code.replace(/^Key/, "").toLowerCase();
}

/** The first Esc clears a filter, and the second one leaves it. */
function leaveFilter(input) {
  if (input.matches("input:not([type=checkbox])") && input.value) {
    input.value = "";
    input.dispatchEvent(new Event("input"));
  } else {
    input.blur();
  }
}

/** @type {Record<string, (page: Page, event: KeyboardEvent) => void>} */
const ACTIONS = {
  " ": (page) => page.togglePlay(),
  ArrowLeft: goBack,
  ArrowRight: goForward,
  Home: goToOldest,
  End: (page) => page.goLive(),
  Escape: closeMenuOrPanel,
  p: (page) => page.toIncident(-1),
  n: (page) => page.toIncident(1),
  i: (page) => page.toggleIncidents(),
  e: (page) => page.toggleEvents(),
  r: (page) => page.scene.share.copyReport(),
  c: (page) => page.scene.share.copyLink(),
  s: (page) => page.scene.share.saveFile(),
  "/": (page) => page.filterEvents(),
  "?": showHelp,
  "[": (page) => changeWindow(page, -1),
  "]": (page) => changeWindow(page, 1),
};

function goToOldest(page) {
  const [timelineStart] = page.bufferRange();
  page.goTo(Math.max(page.oldestAt ?? 0, timelineStart));
}

function goBack(page, { shiftKey }) {
  if (shiftKey) page.toStep(-1);
  else page.goTo(page.time.at - 1_000);
}

function goForward(page, { shiftKey }) {
  if (shiftKey) page.toStep(1);
  else if (!page.time.isLive) page.goTo(page.time.at + 1_000);
}

function closeMenuOrPanel(page) {
  const wasMenuOpen = page.scene.share.close();
  if (!wasMenuOpen) page.close();
}

/** Select the next longer window if `by` is 1, the next shorter one if it is -1. */
function changeWindow(page, by) {
  const index = WINDOWS_S.indexOf(page.time.seconds) + by;
  page.setWindow(WINDOWS_S[clamp(index, 0, WINDOWS_S.length - 1)]);
}
