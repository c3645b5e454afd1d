/** The menu that hands an incident to somebody else: it copies its report or a link, or saves its file. */
import { ApiError, downloadFile, getReport } from "../net/api.js";
import { archivedFile } from "../net/page-path.js";
import { formatBytes } from "../text/numbers.js";
import { byId, copyText, onClick, setAttribute, setText } from "../ui/dom.js";

/** For how long the notice about the result stays. */
const NOTICE_MS = 5_000;

export class Share {
  #noticeTimer;
  #isSaving = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.menu = /** @type {HTMLDetailsElement} */ (byId("share"));
    onClick(byId("copy-report"), () => this.copyReport());
    onClick(byId("copy-link"), () => this.copyLink());
    onClick(byId("save-file"), () => this.saveFile());
    document.addEventListener("click", ({ target }) => {
      const isMenuButton = target === this.menu.firstElementChild;
      if (!isMenuButton) this.close();
    });
  }

  /** The shown incident, or else the newest one of the log. */
  get #incident() {
    return this.page.incident ?? this.page.store.incidents.newestFirst()[0];
  }

  draw() {
    const hasNone = !this.page.incident && !this.page.store.incidents.byId.size;
    for (const id of ["copy-report", "save-file"]) setAttribute(byId(id), "disabled", hasNone);
  }

  /** Close the menu. Returns whether it was open. */
  close() {
    const wasOpen = this.menu.open;
    this.menu.open = false;
    return wasOpen;
  }

  async copyLink() {
    // The URL may still wait for the last change.
    this.page.url.updateNow();
    if (await copyText(location.href)) this.#say("The link is copied.");
    else this.#say("The browser does not allow copying: copy the address of this page.");
  }

  /** Copy `text`, and say so. `what` names it at the beginning of a sentence. */
  async copy(text, what) {
    if (await copyText(text)) this.#say(`${what} is copied.`);
    else this.#say(`The browser does not allow copying: ${text}`, { stays: true });
  }

  async copyReport() {
    const incident = this.#incident;
    if (!incident) return;
    await this.#attempt("Not copied", async () => {
      const report = await getReport(incident.id);
      if (await copyText(report)) return `Report copied: ${incident.title}`;
      return `The browser does not allow copying: run vizctl report ${incident.id}`;
    });
  }

  /** Save the events around the incident as a file. */
  async saveFile() {
    const incident = this.#incident;
    if (!incident || this.#isSaving) return;
    this.#isSaving = true;
    const showProgress = (bytes) => this.#say(`Loading the events: ${formatBytes(bytes)}.`, { stays: true });
    const showWaiting = () => this.#say("Waiting for the daemon, which is busy.", { stays: true });
    showProgress(0);
    try {
      await this.#attempt("Not saved", async () => {
        const part = archivedFile()?.part;
        const name = await downloadFile(incident.id, { part, progress: showProgress, waiting: showWaiting });
        return `Saved as ${name}.`;
      });
    } finally {
      this.#isSaving = false;
    }
  }

  /** Show the text that `act` returns, or why its request has failed. */
  async #attempt(failure, act) {
    try {
      this.#say(await act());
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#say(`${failure}: ${error.message}`);
    }
  }

  #say(text, { stays = false } = {}) {
    setText(byId("notice"), text);
    clearTimeout(this.#noticeTimer);
    if (!stays) this.#noticeTimer = setTimeout(() => setText(byId("notice"), ""), NOTICE_MS);
  }
}
