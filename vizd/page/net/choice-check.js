/** Asks what has become of the chosen incident if the page does not have it, as after a new log or a deletion. */
import { sayNotShown } from "../frame/archive.js";
import { ApiError, get } from "./api.js";

const SOON_MS = 250;
/** The archive can delete an incident, too. */
const ARCHIVED_EVERY_MS = 30_000;

export class ChoiceCheck {
  constructor(/** @type {Page} */ page, /** @type {import("./schedule.js").Schedule} */ schedule) {
    this.page = page;
    this.schedule = schedule;
  }

  runIfDue() {
    const { selection, store, url, absentChoice } = this.page;
    const id = selection.incident;
    if (id === undefined || url.awaitsIncident || !store.incidents.isLoaded || store.incidents.get(id)) return;
    this.schedule.runIfDue("choice", id === absentChoice ? ARCHIVED_EVERY_MS : SOON_MS, () => this.#check(id));
  }

  async #check(id) {
    const { page } = this;
    try {
      const { incident } = await get(`api/incidents/${id}`);
      page.absentChoice = id;
      if (incident?.part_of) this.#replace(id, incident.part_of);
    } catch (error) {
      if (!(error instanceof ApiError) || error.isTemporary) throw error;
      if (this.#replace(id, undefined)) sayNotShown(error);
    }
    page.invalidate();
  }

  /** Returns false if the user has chosen something else meanwhile. */
  #replace(id, otherId) {
    const { selection, url } = this.page;
    if (selection.incident !== id) return false;
    selection.incident = otherId;
    url.updateSoon();
    return true;
  }
}
