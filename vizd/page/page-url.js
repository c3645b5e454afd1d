/** Keeps the page's view in its URL, and shows the view that a URL names. `url.js` has the format. */
import { endOf, lasts, linkTimes } from "./data/incidents.js";
import { AddressBar } from "./frame/address-bar.js";
import { followLink, followLinkToSavedEnd } from "./frame/archive.js";
import { zone } from "./text/clocks.js";
import { incidentView } from "./time.js";
import { readUrl, writeUrl } from "./url.js";

export class PageUrl {
  /** Whether the URL that was restored has a window or a time. */
  hasWindowOrTime = false;
  #addressBar = new AddressBar();
  /** The id of the incident in the URL, until it has been shown. */
  #linkedIncident;
  /** The time that stands for the step in the URL. */
  #linkedStepAt;
  /** Whether the user has returned to the restored URL from another view of this page, or from the archive. */
  #isRevisited = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Whether the URL names an incident that has not been shown yet. */
  get awaitsIncident() {
    return this.#linkedIncident !== undefined;
  }

  /** Save the current view in the URL when it has stopped changing. */
  updateSoon() {
    this.#addressBar.writeSoon(this.#currentSearch());
  }

  /** Save the current view in the URL at once. */
  updateNow() {
    this.#addressBar.writeNow(this.#currentSearch());
  }

  /** Call `change`, and make its view a new entry in the browser's history. Back returns to the view before it. */
  addEntry(change) {
    this.updateNow();
    change();
    this.#addressBar.writeNow(this.#currentSearch(), { isNewEntry: true });
  }

  /** Save the current view in the URL, so that Back from a page of the archive returns to it. */
  saveBeforeArchive() {
    this.updateNow();
    this.#addressBar.markLeftForArchive();
  }

  #currentSearch() {
    const { page } = this;
    return writeUrl({
      ...page.selection,
      ...this.#linkedTimes(),
      seconds: page.time.seconds,
      measure: page.measure,
      shardView: page.shardView,
      ...page.events.filter,
      eventId: page.selection.hasEvents ? page.events.place.linkedId : undefined,
      isUtc: zone.isUtc,
      isWall: page.isWall,
    });
  }

  /**
   * The shown time, and that of the step which the page is at. The daemon can still change a step, so the link must not
   * depend on it. Only while the time is being searched, the link has the step's, and searches too.
   */
  #linkedTimes() {
    const { step, incident, selection, time, visit } = this.page;
    if (this.awaitsIncident) return { at: time.instant, stepAt: this.#linkedStepAt };
    if (!step || selection.hasEvents) return { at: time.instant };
    const stepAt = linkTimes(incident.steps)[incident.steps.indexOf(step)];
    return visit?.isSearching ? { at: stepAt } : { at: time.instant, stepAt };
  }

  /** Show the view of the URL. A wall ignores its time and selection, so that it stays live. */
  restore({ isRevisited = this.#addressBar.isLeftForArchive } = {}) {
    const { page } = this;
    const view = readUrl(location.search);
    const { at, stepAt, seconds, measure, shardView, text, hasGauges, eventId, isUtc, isWall, ...selection } = view;
    page.isWall = isWall ?? false;
    page.measure = measure;
    page.shardView = shardView;
    this.hasWindowOrTime = seconds !== undefined || at !== undefined;
    if (seconds) page.time.setWindow(seconds);
    if (at !== undefined && !isWall) page.time.instant = at;
    zone.isUtc = isUtc ?? false;
    page.selection = isWall ? {} : selection;
    this.#linkedIncident = page.selection.incident;
    this.#linkedStepAt = stepAt;
    this.#isRevisited = isRevisited;
    page.events.restore({ text, hasGauges, eventId: isWall ? undefined : eventId });
    // The URL of a wall must not name a time or a selection that it does not show.
    if (isWall) this.updateSoon();
    page.invalidate();
  }

  /**
   * Show the incident that the URL names. Called whenever the incidents, the daemon's time or the start of the buffer
   * have arrived, which happens in any order. It acts once after `restore`, as soon as it has what it needs.
   */
  showLinkedIncident() {
    const { page } = this;
    const { incidents } = page.store;
    const id = this.#linkedIncident;
    if (!id || !incidents.isLoaded) return;
    const linked = incidents.get(id);
    if (linked && !page.isBufferKnown) return;
    this.#linkedIncident = undefined;
    // The user may have left the incident meanwhile.
    if (page.selection.incident !== id) return;
    page.noteChoice(linked);
    if (this.#needsArchive(linked)) this.#tryArchive(id, linked);
    if (!linked) return;
    if (!page.time.isLive) {
      // The link has a time, too. Keep it, and put the window where `openIncident` put it for the link's author.
      page.time.showStart(this.#shownStart(linked));
      page.fetchShownTime();
      this.#showLinkedStep(linked);
    } else if (!this.#hasLostItsStart(linked) && !lasts(linked) && !page.selection.hasEvents) {
      page.openIncident(linked);
    }
  }

  #showLinkedStep({ steps }) {
    const { page } = this;
    if (this.#linkedStepAt === undefined) {
      if (page.step && !page.selection.hasEvents) page.goToStep(page.step);
      return;
    }
    const step = steps[linkTimes(steps).indexOf(this.#linkedStepAt)];
    if (step) page.visit = { step, knownAt: page.time.instant, isSearching: false };
  }

  /** Replace this page by that of the archive, if the archive has what the link asks for. */
  #tryArchive(id, linked) {
    const isPartlyInLog = linked !== undefined;
    // Without its end, the archive would show the problem to an operator who has just repaired it and reloads.
    if (isPartlyInLog && this.page.time.isLive) followLinkToSavedEnd(id);
    else followLink(id, { isPartlyInLog });
  }

  /** The time to which `openIncident` aligns the window of the plots. */
  #shownStart(incident) {
    if (lasts(incident)) return incident.from_ms;
    return incidentView(incident.from_ms, endOf(incident), this.page.oldestAt).start;
  }

  #hasLostItsStart(incident) {
    return incident.from_ms < this.page.oldestAt;
  }

  /** Whether the URL asks for what the log has deleted. `linked` is its incident; undefined: the log lacks it. */
  #needsArchive(linked) {
    const { time, hasPanel, isArchive, isBeforeBuffer } = this.page;
    if (time.file || isArchive) return false;
    if (!linked) return true;
    if (lasts(linked) || !this.#hasLostItsStart(linked)) return false;
    // Back must return to the view that the user had, and not lead to the archive again.
    if (this.#isRevisited) return false;
    // The archive's page would lose a time that the log still has, or what is open in the story.
    return time.isLive ? !hasPanel : isBeforeBuffer;
  }
}
