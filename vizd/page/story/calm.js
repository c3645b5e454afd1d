/**
 * The story while no incident is shown: what the cluster stores, its events, the newest incidents, the last days, other
 * changes, and the measurements nearest to a limit.
 */
import { endOf } from "../data/incidents.js";
import { areAllWatched } from "../data/model.js";
import { storedRates } from "../data/rates.js";
import { formatClock } from "../text/clocks.js";
import { formatCount, formatRate } from "../text/numbers.js";
import { add, element, onClick, part, setHidden, setText, setTexts, showEach } from "../ui/dom.js";
import { Days } from "./days.js";
import { drawIncidentRows } from "./incident-list.js";
import { Limits } from "./limits.js";
import { OtherChanges } from "./other-changes.js";
import { Stream } from "./stream.js";

/** The button "Show all" opens the older ones. */
const MAX_INCIDENTS = 5;

/** By rate, what it counts. */
const STORED = {
  writes: "successful writes on the watched nodes",
  engineWrites: "writes on all replicas",
  fsyncs: "fsyncs on all nodes",
};

export class CalmStory {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    this.stored = part(this.root, "What the cluster stores");
    this.stream = new Stream(page, this.root);
    this.incidents = part(this.root, "Incidents");
    this.all = onClick(add(this.incidents.note, "button.more"), () => page.openIncidents());
    this.incidentRows = add(this.incidents.body, "ul.incidents");
    this.none = add(this.incidents.body, "p");
    this.days = new Days(page, this.root);
    this.changes = new OtherChanges(page, this.root);
    this.limits = new Limits(page, this.root);
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { incidents } = page.store;
    incidents.wantedArchived = { from: 0, max_archived: MAX_INCIDENTS };
    const all = incidents.withArchived();
    const total = all.length + incidents.unfetched.total;
    const ended = all.filter((incident) => (endOf(incident) ?? Infinity) <= model.at);
    setHidden(this.all, !total);
    const isComplete = incidents.isLoaded && page.stats && !(page.stats.archive && incidents.needsArchived);
    setText(this.all, isComplete ? `Show all ${formatCount(total)}` : "Show all");
    drawIncidentRows(this.incidentRows, ended.slice(0, MAX_INCIDENTS), page, { isFull: true });
    setText(this.none, this.#noneText(model.at, ended.length > 0));
    this.#drawStored(model);
    this.stream.draw(model);
    this.days.draw();
    this.changes.draw(model);
    this.limits.draw(model);
  }

  #drawStored(/** @type {Model} */ { at, nodes }) {
    const { isStale, summary } = this.page;
    const rates = storedRates(this.page, at);
    // Fsyncs only stand in for writes that the nodes do not count.
    if (rates.engineWrites >= 0) rates.fsyncs = NaN;
    const fields = areAllWatched(nodes) ? ["writes"] : Object.keys(STORED);
    const known = isStale || !summary ? [] : fields.filter((field) => !Number.isNaN(rates[field]));
    setHidden(this.stored.root, !known.length);
    const createRow = () => element("p.stored", [element("b"), element("span")]);
    showEach(this.stored.body, known, createRow, (row, field) =>
      setTexts(row, formatRate(rates[field]), STORED[field]),
    );
  }

  /** The text below the incidents. It says "none" only when the daemon has answered, and not during a problem. */
  #noneText(at, hasEnded) {
    const { isOld, isPast, time, store, summary } = this.page;
    // Before this time, there may have been incidents that the daemon no longer has.
    const from = this.page.completeFrom ?? this.page.oldestAt;
    if (at < from) return "";
    if (!summary || !store.incidents.isLoaded) return this.page.loadingText;
    if (summary.severity) return isOld ? "" : "The problem above has no incident yet. One opens if it lasts.";
    if (hasEnded || !from) return "";
    if (isOld || isPast || time.file) return `None from ${formatClock(from)} to ${formatClock(at)}.`;
    return `None since ${formatClock(from)}.`;
  }
}
