/** The buttons for time: previous and next incident, pause, and the window of the plots; and the one for help. */
import { formatShortDuration } from "../text/numbers.js";
import { WINDOWS_S } from "../time.js";
import { add, byId, onClick, setAttribute, setText } from "../ui/dom.js";
import { showHelp } from "./help.js";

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
    onClick(byId("help-button"), () => showHelp(page));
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
}
