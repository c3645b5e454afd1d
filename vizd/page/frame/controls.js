/**
 * The buttons for time: previous and next incident, pause, the window of the plots; and what the keys do.
 */
import { WINDOWS_S } from "../time.js";
import { byId, element, setAttribute, setText } from "../ui/dom.js";

const KEYS = [
  ["p n", "previous, next incident"], ["space", "pause; play from the shown time"], ["← →", "one second back or forward"], ["⇧ ← ⇧ →", "previous, next step of the incident"],
  ["Home End", "the oldest time, the present"], ["Esc", "close what is open, then back to the present"], ["e", "all events"], ["/", "filter the events"],
  ["[ ]", "shorter, longer window"], ["c", "copy a link to what the page shows"], ["s", "save the events of the incident as a file"], ["?", "these keys"],
  ["click", "on a name: open the node; on a plot: go to this time"], ["⇧ click", "open a second node beside it"], ["drag", "on a plot: compare this time with the time before it"],
];

export class Controls {
  constructor(page) {
    this.page = page;
    for (const seconds of WINDOWS_S) {
      const button = byId("windows").appendChild(element("button", "", seconds < 60 ? `${seconds} s` : `${seconds / 60} min`, { type: "button", "data-seconds": seconds }));
      button.addEventListener("click", () => page.setWindow(seconds));
    }
    byId("previous").addEventListener("click", () => page.toIncident(-1));
    byId("next").addEventListener("click", () => page.toIncident(1));
    byId("play").addEventListener("click", () => page.togglePlay());
    byId("help-button").addEventListener("click", () => this.help());
  }

  draw() {
    const { page } = this;
    const { time } = page;
    for (const button of byId("windows").children) setAttribute(button, "aria-pressed", Number(button.dataset.seconds) === time.seconds);
    byId("previous").disabled = !page.incidentBeside(-1);
    byId("next").disabled = time.isLive && !page.incidentBeside(1);
    setText(byId("play-word"), time.isLive || time.isPlaying ? "Pause" : "Play");
  }

  /** Show what the keys do. */
  help() {
    const dialog = byId("help");
    if (!dialog.children.length) {
      const close = element("button", "button", "Close", { type: "button" });
      close.addEventListener("click", () => dialog.close());
      dialog.append(element("h2", "", "Keys", { id: "help-title" }), element("dl", "", KEYS.flatMap(([keys, does]) => [element("dt", "", [element("kbd", "", keys)]), element("dd", "", does)])), element("p", "dialog-buttons", [notifyButton(), close]));
    }
    dialog.showModal();
  }
}

/** Asks the browser for permission to notify of new incidents. */
function notifyButton() {
  const button = element("button", "button", "", { type: "button" });
  const draw = () => {
    const permission = globalThis.Notification?.permission;
    button.disabled = permission !== "default";
    setText(button, { granted: "Notifications of new incidents are on", denied: "The browser blocks notifications", default: "Notify me of new incidents" }[permission] ?? "This browser has no notifications here");
  };
  button.addEventListener("click", async () => {
    await Notification.requestPermission();
    draw();
  });
  draw();
  return button;
}
