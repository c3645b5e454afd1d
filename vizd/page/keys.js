/** Keyboard shortcuts. They work unless the focus is in an input field. */
import { clamp } from "./data/lists.js";
import { WINDOWS_S } from "./time.js";

/** Listen for the whole document. */
export function listenToKeys(/** @type {Page} */ page) {
  document.body.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
    const [target, key] = [/** @type {Element} */ (event.target), event.key];
    if (target.matches("input, textarea")) {
      if (key === "Escape") leaveFilter(target);
      return;
    }
    if (key === " " && target.closest("button")) return;
    const act = ACTS[key];
    if (!act || event.defaultPrevented) return;
    event.preventDefault();
    act(page, event);
  });
}

function leaveFilter(input) {
  if (input.value) {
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
  Escape: (page) => page.close(),
  p: (page) => page.toIncident(-1),
  n: (page) => page.toIncident(1),
  e: (page) => page.openEvents(),
  c: (page) => page.copyLink(),
  s: (page) => page.saveFile(),
  "/": (page) => page.events.focusFilter(),
  "?": (page) => page.scene.controls.help(),
  "[": (page) => changeWindow(page, -1),
  "]": (page) => changeWindow(page, 1),
};

function changeWindow(page, by) {
  const index = WINDOWS_S.indexOf(page.time.seconds) + by;
  page.setWindow(WINDOWS_S[clamp(index, 0, WINDOWS_S.length - 1)]);
}
