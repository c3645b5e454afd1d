/** The buttons for time: previous and next incident, pause, and the window of the plots; and the one for help. */
import { WINDOWS_S } from "../time.js";
import { add, byId, onClick, setAttribute, setText } from "../ui/dom.js";
import { showHelp } from "./help.js";

export class Controls {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    for (const seconds of WINDOWS_S) {
      const text = seconds < 60 ? `${seconds} s` : `${seconds / 60} min`;
      const button = add(byId("windows"), "button", text, { "data-seconds": seconds });
      onClick(button, () => page.setWindow(seconds));
    }
    onClick(byId("previous"), () => page.toIncident(-1));
    onClick(byId("next"), () => page.toIncident(1));
    onClick(byId("play"), () => page.togglePlay());
    onClick(byId("help-button"), () => showHelp(page));
  }

  draw() {
    const { page } = this;
    const { time } = page;
    const buttons = byId("windows").children;
    WINDOWS_S.forEach((seconds, index) => setAttribute(buttons[index], "aria-pressed", seconds === time.seconds));
    setAttribute(byId("previous"), "disabled", !page.incidentBeside(-1));
    setAttribute(byId("next"), "disabled", time.isLive && !page.incidentBeside(1));
    const isRunning = time.isPlaying || (time.isLive && !time.file);
    const word = isRunning ? "Pause" : "Play";
    setText(byId("play-word"), word);
  }
}
