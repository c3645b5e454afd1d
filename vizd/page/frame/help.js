/** The help dialog: what the keys do, and a button that switches the browser's notifications on. */
import { add, byId, definitions, element, onClick, setText } from "../ui/dom.js";
import { notify } from "./desktop.js";

/** The rows of the help. `keys.js` has the actions. */
const KEYS = {
  "p n": "previous, next incident",
  space: "pause; play from the shown time",
  "← →": "one second back or forward",
  "⇧ ← ⇧ →": "previous, next step of the incident",
  "↑ ↓ ← →": "in the lanes or the heat map: select; Enter opens the shard",
  "Home End": "the oldest time, the present",
  Esc: "close what is open, then back to the present",
  i: "all incidents",
  e: "the table of events",
  "/": "filter the events",
  "↑ ↓": "in the table of events: select a row; Enter opens it",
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

export function showHelp(/** @type {Page} */ { time }) {
  const dialog = /** @type {HTMLDialogElement} */ (byId("help"));
  if (!dialog.children.length) fillHelp(dialog, Boolean(time.file));
  dialog.showModal();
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

/** The text of the button. If notifications are allowed, this first tests whether the browser can show one. */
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
