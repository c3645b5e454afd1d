/** Keyboard shortcuts. They work unless the focus is in an input field. The wall has none, so that it stays live. */
import { clamp } from "./data/lists.js";
import { WINDOWS_S } from "./time.js";

/** Listen for the whole document. */
export function listenToKeys(/** @type {Page} */ page) {
  document.body.addEventListener("keydown", (event) => {
    if (page.isWall || document.querySelector("dialog[open]")) return;
    const [target, key] = [/** @type {Element} */ (event.target), keyOf(event)];
    if (target.matches("input, textarea, select")) {
      if (key === "Escape") leaveFilter(target);
      return;
    }
    if (key === " " && target.closest("button, summary")) return;
    const act = ACTS[key];
    if (!act || event.defaultPrevented) return;
    event.preventDefault();
    act(page, event);
  });
}

/** The name of a key in `ACTS`, in any keyboard layout; undefined for a shortcut of the browser. */
export function keyOf({ key, code, ctrlKey, altKey, metaKey }) {
  // Many layouts need Option, or AltGr, which Windows reports as Ctrl and Alt, for these symbols.
  if (metaKey || ctrlKey || altKey) return altKey && !metaKey && /^[[\]/?]$/.test(key) ? key : undefined;
  if (/^\p{Script=Latin}$/u.test(key)) return key.toLowerCase();
  if (!/^[\p{L}\p{M}]$/u.test(key)) return key;
  return { BracketLeft: "[", BracketRight: "]" }[code] ?? code.replace(/^Key/, "").toLowerCase();
}

function leaveFilter(input) {
  if (input.matches("input") && input.value) {
    input.value = "";
    input.dispatchEvent(new Event("input"));
  } else input.blur();
}

/** @type {Record<string, (page: Page, event: KeyboardEvent) => void>} */
const ACTS = {
  " ": (page) => page.togglePlay(),
  ArrowLeft: (page, event) => (event.shiftKey ? page.toStep(-1) : page.goTo(page.time.at - 1_000)),
  ArrowRight: (page, event) => (event.shiftKey ? page.toStep(1) : page.time.isLive || page.goTo(page.time.at + 1_000)),
  Home: (page) => page.goTo(Math.max(page.oldestAt ?? 0, page.bufferRange()[0])),
  End: (page) => page.goLive(),
  Escape: (page) => page.scene.share.close() || page.close(),
  p: (page) => page.toIncident(-1),
  n: (page) => page.toIncident(1),
  i: (page) => page.openIncidents(),
  e: (page) => page.openEvents(),
  r: (page) => page.scene.share.copyReport(),
  c: (page) => page.scene.share.copyLink(),
  s: (page) => page.scene.share.saveFile(),
  "/": (page) => page.events.focusFilter(),
  "?": (page) => page.scene.controls.help(),
  "[": (page) => changeWindow(page, -1),
  "]": (page) => changeWindow(page, 1),
};

function changeWindow(page, by) {
  const index = WINDOWS_S.indexOf(page.time.seconds) + by;
  page.setWindow(WINDOWS_S[clamp(index, 0, WINDOWS_S.length - 1)]);
}
