/** The buttons for time: previous and next incident, pause, the window of the plots; and the help dialog. */
import { formatShortDuration } from "../text/numbers.js";
import { WINDOWS_S } from "../time.js";
import { add, byId, definitions, element, onClick, setAttribute, setText } from "../ui/dom.js";
import { notify } from "./tab.js";

/** The rows of the help. `keys.js` has the actions. */
const KEYS = {
  "p n": "previous, next incident",
  space: "pause; play from the shown time",
  "← →": "one second back or forward",
  "⇧ ← ⇧ →": "previous, next step of the incident",
  "Home End": "the oldest time, the present",
  Esc: "close what is open, then back to the present",
  i: "all incidents",
  e: "all events",
  "/": "filter the events",
  "[ ]": "shorter, longer window",
  r: "copy the report of the incident",
  c: "copy a link to what the page shows",
  s: "save the events of the incident as a file",
  "?": "these keys",
  click: "on a name: open the node; on a plot: go to this time",
  "⇧ click": "open a second node beside it",
  drag: "on a plot: compare this time with the time before it",
};
/** The rows that differ if the page shows a file. */
const KEYS_OF_FILE = {
  "Home End": "the beginning, the end of the file",
  Esc: "close what is open, then back to the end",
};

export class Controls {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    for (const seconds of WINDOWS_S) {
      const button = add(byId("windows"), "button", undefined, { "data-seconds": seconds });
      onClick(button, () => page.setWindow(seconds));
    }
    onClick(byId("previous"), () => page.toIncident(-1));
    onClick(byId("next"), () => page.toIncident(1));
    onClick(byId("play"), () => page.togglePlay());
    onClick(byId("help-button"), () => this.help());
  }

  draw() {
    const { page } = this;
    const { time } = page;
    const buttons = byId("windows").children;
    const [from, to] = time.range(page.plotWidth);
    WINDOWS_S.forEach((seconds, index) => {
      const isChosen = seconds === time.seconds;
      let text = seconds < 60 ? `${seconds} s` : `${seconds / 60} min`;
      // A young log has less than the window.
      if (isChosen && to - from < time.widthMs - 1_000) text = `${formatShortDuration(to - from)} of ${text}`;
      setText(buttons[index], text);
      setAttribute(buttons[index], "aria-pressed", isChosen);
    });
    setAttribute(byId("previous"), "disabled", !page.incidentBeside(-1));
    setAttribute(byId("next"), "disabled", time.isLive && !page.incidentBeside(1));
    const isRunning = time.isPlaying || (time.isLive && !time.file);
    const word = isRunning ? "Pause" : "Play";
    setText(byId("play-word"), word);
  }

  /** Show what the keys do. */
  help() {
    const dialog = /** @type {HTMLDialogElement} */ (byId("help"));
    if (!dialog.children.length) fillHelp(dialog, Boolean(this.page.time.file));
    dialog.showModal();
  }
}

function fillHelp(dialog, isFile) {
  const keys = isFile ? { ...KEYS, ...KEYS_OF_FILE } : KEYS;
  const rows = Object.entries(keys).map(([key, effect]) => [element("kbd", key), effect]);
  add(dialog, "h2", "Keys", { id: "help-title" });
  add(dialog, "dl", definitions(rows));
  const buttons = add(dialog, "p.dialog-buttons");
  if (!isFile) buttons.append(notifyButton());
  onClick(add(buttons, "button.button", "Close"), () => dialog.close());
}

const NO_NOTIFICATIONS = "This browser has no notifications here";
const PERMISSIONS = {
  granted: "Notifications of new incidents are on",
  denied: "The browser blocks notifications",
  default: "Notify me of new incidents",
};

function permissionText(permission) {
  if (permission === "granted") {
    // Some browsers grant the permission, and still can't show a notification.
    const trial = notify(PERMISSIONS.granted, { silent: true });
    if (!trial) return NO_NOTIFICATIONS;
    trial.close();
  }
  return PERMISSIONS[permission] ?? NO_NOTIFICATIONS;
}

/** Return a button that asks the browser for permission to notify of new incidents. */
function notifyButton() {
  const button = element("button.button");
  const draw = () => {
    const permission = globalThis.Notification?.permission;
    button.disabled = permission !== "default";
    setText(button, permissionText(permission));
  };
  draw();
  return onClick(button, () => Notification.requestPermission().then(draw));
}
