/** The buttons for time: previous and next incident, pause, the window of the plots; and what the keys do. */
import { formatShortDuration } from "../text/numbers.js";
import { WINDOWS_S } from "../time.js";
import { add, byId, definitions, element, onClick, setAttribute, setText } from "../ui/dom.js";
import { notify } from "./tab.js";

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
const KEYS_OF_FILE = {
  "Home End": "the beginning, the end of the file",
  Esc: "close what is open, then back to the end",
};

export class Controls {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    for (const seconds of WINDOWS_S) {
      onClick(add(byId("windows"), "button", undefined, { "data-seconds": seconds }), () => page.setWindow(seconds));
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
      const text = seconds < 60 ? `${seconds} s` : `${seconds / 60} min`;
      // A young log has less than the window.
      const isCut = isChosen && to - from < time.widthMs - 1_000;
      setText(buttons[index], isCut ? `${formatShortDuration(to - from)} of ${text}` : text);
      setAttribute(buttons[index], "aria-pressed", isChosen);
    });
    setAttribute(byId("previous"), "disabled", !page.incidentBeside(-1));
    setAttribute(byId("next"), "disabled", time.isLive && !page.incidentBeside(1));
    setText(byId("play-word"), (time.isLive && !time.file) || time.isPlaying ? "Pause" : "Play");
  }

  /** Show what the keys do. */
  help() {
    const dialog = /** @type {HTMLDialogElement} */ (byId("help"));
    if (!dialog.children.length) {
      add(dialog, "h2", "Keys", { id: "help-title" });
      const { file } = this.page.time;
      add(
        dialog,
        "dl",
        definitions(
          Object.entries(file ? { ...KEYS, ...KEYS_OF_FILE } : KEYS).map(([keys, does]) => [
            element("kbd", keys),
            does,
          ]),
        ),
      );
      const close = onClick(element("button.button", "Close"), () => dialog.close());
      add(dialog, "p.dialog-buttons", file ? [close] : [notifyButton(), close]);
    }
    dialog.showModal();
  }
}

const PERMISSIONS = {
  granted: "Notifications of new incidents are on",
  denied: "The browser blocks notifications",
  default: "Notify me of new incidents",
};

/** Asks the browser for permission to notify of new incidents. */
function notifyButton() {
  const button = element("button.button");
  const draw = () => {
    const permission = globalThis.Notification?.permission;
    const trial = permission === "granted" ? notify(PERMISSIONS.granted, { silent: true }) : undefined;
    trial?.close();
    const text = (permission !== "granted" || trial) && PERMISSIONS[permission];
    button.disabled = permission !== "default";
    setText(button, text || "This browser has no notifications here");
  };
  draw();
  return onClick(button, () => Notification.requestPermission().then(draw));
}
