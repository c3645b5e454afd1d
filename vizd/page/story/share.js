/** The menu that hands an incident to somebody else: it copies its report or a link, or saves its file. */
import { lastIncidentOf } from "../frame/headline.js";
import { ApiError, downloadFile, getReport } from "../net/api.js";
import { archivedFile } from "../net/page-path.js";
import { SILENCE_MS } from "../net/wait.js";
import { formatBytes } from "../text/numbers.js";
import { byId, copyText, onClick, setAttribute } from "../ui/dom.js";
import { notice } from "../ui/notice.js";
import { WaitButtons } from "../ui/wait-buttons.js";

const WAITING = `No data of the file has arrived for ${SILENCE_MS / 1_000} s. The page keeps waiting.`;

export class Share {
  /** @type {AbortController} that of the download; undefined: there is none */
  #download;
  /** @type {import("../net/wait.js").Wait} its wait, once that has been long */
  #wait;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.menu = /** @type {HTMLDetailsElement} */ (byId("share"));
    onClick(byId("copy-report"), () => this.copyReport());
    onClick(byId("copy-link"), () => this.copyLink());
    onClick(byId("save-file"), () => this.saveFile());
    this.waitButtons = new WaitButtons(byId("save-wait"), {
      repeat: () => this.#repeatDownload(),
      cancel: () => this.#download?.abort(),
    });
    document.addEventListener("click", ({ target }) => {
      const isMenuButton = target === this.menu.firstElementChild;
      if (!isMenuButton) this.close();
    });
  }

  /** The shown incident, or the one that the header names, or else the newest one up to the shown time. */
  get #incident() {
    const { page } = this;
    const { incident, summary, selection, store, time } = page;
    // Until it is loaded, any other one could be the wrong one.
    if (incident || !summary || !store.incidents.isLoaded || selection.incident !== undefined) return incident;
    return lastIncidentOf(page) ?? store.incidents.newestFirst().find(({ from_ms }) => from_ms <= time.at);
  }

  draw() {
    const hasNone = !this.#incident;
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
    if (await copyText(location.href)) notice("The link is copied.");
    else notice("The browser does not allow copying: copy the address of this page.");
  }

  /** Copy `text`, and say so. `what` names it at the beginning of a sentence. */
  async copy(text, what) {
    if (await copyText(text)) notice(`${what} is copied.`);
    else notice(`The browser does not allow copying: ${text}`, { stays: true });
  }

  async copyReport() {
    const incident = this.#incident;
    if (!incident) return;
    notice("Loading the report.", { stays: true });
    await this.#attempt("Not copied", async () => {
      const report = await getReport(incident.id);
      if (await copyText(report)) return `Report copied: ${incident.title}`;
      return `The browser does not allow copying: run vizctl report ${incident.id}`;
    });
  }

  /** Save the events around the incident as a file. */
  async saveFile() {
    const incident = this.#incident;
    if (!incident || this.#download) return;
    this.#download = new AbortController();
    const { signal } = this.#download;
    const progress = (bytes) => this.#showProgress(bytes);
    const onLong = (wait) => {
      this.#wait = wait;
      this.waitButtons.draw([wait]);
      notice(WAITING, { stays: true });
    };
    progress(0);
    try {
      await this.#attempt("Not saved", async () => {
        const part = archivedFile()?.part;
        const name = await downloadFile(incident.id, { part, progress, signal, onLong });
        return `Saved as ${name}.`;
      });
    } catch (error) {
      if (!signal.aborted) throw error;
      notice("Not saved: cancelled");
    } finally {
      this.#download = undefined;
      this.waitButtons.draw([]);
    }
  }

  #repeatDownload() {
    this.#wait.repeat();
    this.#showProgress(0);
  }

  #showProgress(bytes) {
    this.waitButtons.draw([]);
    notice(`Loading the events: ${formatBytes(bytes)}.`, { stays: true });
  }

  /** Show the text that `act` returns, or why its request has failed. */
  async #attempt(failure, act) {
    try {
      notice(await act());
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      notice(`${failure}: ${error.message}`);
    }
  }
}
