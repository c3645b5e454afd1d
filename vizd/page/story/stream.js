/**
 * A part of the calm story: each type of events with its rate, and the newest events. A click opens the table of events
 * with that type. The rates are those of the plots and the events are from the page's stream, so it requests nothing.
 */
import { mean, sortedBy } from "../data/lists.js";
import { isPartial } from "../data/rates.js";
import { TYPES } from "../data/series.js";
import { formatTenths } from "../text/clocks.js";
import { describe } from "../text/describe.js";
import { EVENT_TYPES } from "../text/event-texts.js";
import { formatRate } from "../text/numbers.js";
import { add, element, onClick, part, setAttribute, setHidden, setText, setTexts, showEach } from "../ui/dom.js";
import { paintSpark } from "./spark.js";

/** By the name that the counts have for a type, its title. */
const TITLES = Object.fromEntries(Object.values(EVENT_TYPES).map(({ countName, title }) => [countName, title]));
/** A plot has this many steps. The rate is the mean of the newest ones, so that it changes slowly enough to be read. */
const PLOT_STEPS = 60;
const RATE_STEPS = 10;
/** In pixels, the width of the story that is not for the plot: its margins, the name and the rate. */
const BESIDE_PLOT = 230;
const MAX_PLOT_WIDTH = 230;
const MAX_EVENTS = 6;
/** The newest events change at most this often, so that they can be read. */
const REFRESH_MS = 1_000;

export class Stream {
  #drawnAt = -Infinity;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.types = part(parent, "Events by type");
    setAttribute(this.types.note, "data-wraps", true);
    this.typeRows = add(this.types.body, "div.types");
    this.none = add(this.types.body, "p");
    this.newest = part(parent, "Newest events", "one of each kind");
    this.eventRows = add(this.newest.body, "div.newest");
  }

  draw(/** @type {Model} */ { at }) {
    this.#drawTypes(at);
    this.#drawNewest();
  }

  #drawTypes(at) {
    const { store, sizes, oldestAt, isOld } = this.page;
    const { series } = store;
    // The newest step is not complete yet.
    const steps = series.steps(series.newest(at) - PLOT_STEPS, at).slice(0, -1);
    const wholeSteps = steps.filter((step) => series.count(step) >= 0 && !isPartial(series, step, oldestAt));
    const ratesOf = (type) => wholeSteps.map((step) => (series.count(step, [type]) / series.stepMs) * 1_000);
    // A partial step has no rate, but its events have been sent.
    const sentTypes = TYPES.filter((type) => steps.some((step) => series.count(step, [type]) > 0));
    const rows = sentTypes.map((type) => ({ type, rates: ratesOf(type) }));
    setHidden(this.types.root, !wholeSteps.length || isOld);
    setText(this.types.note, spansText(wholeSteps.length, series.stepMs, rows.length > 0));
    setText(this.none, rows.length ? "" : "No node has sent an event in this time.");
    const width = Math.min(MAX_PLOT_WIDTH, sizes.storyWidth - BESIDE_PLOT);
    const createRow = (current) => this.#createButton(current, ["span.text", "canvas", "b"]);
    showEach(this.typeRows, rows, createRow, (row, { type, rates }) => {
      const [name, canvas, rate] = row.children;
      setAttribute(row, "data-type", type);
      setText(name, TITLES[type]);
      paintSpark(canvas, width, rates);
      setText(rate, formatRate(mean(rates.slice(-RATE_STEPS))));
    });
  }

  #drawNewest() {
    const { store, time, nodeLabels } = this.page;
    // The stream has only the present.
    setHidden(this.newest.root, !time.isLive || !store.newestEvents.size);
    // A row must not change while the user is about to click it.
    const isHeld = matchMedia("(hover: hover)").matches && this.eventRows.matches(":hover");
    if (isHeld || performance.now() - this.#drawnAt < REFRESH_MS) return;
    this.#drawnAt = performance.now();
    const rows = sortedBy([...store.newestEvents.values()], ({ at }) => -at).slice(0, MAX_EVENTS);
    const createRow = (current) => this.#createButton(current, ["time", "span.text", "span"]);
    showEach(this.eventRows, rows, createRow, (row, { type, event, at }) => {
      const { subject, text, value } = describe(event, (node, publisher) => nodeLabels.nameOf(node, publisher));
      setTexts(row, formatTenths(at), `${subject}: ${text}`, value);
      setAttribute(row, "title", `${TITLES[type]}: ${text}`);
    });
  }

  /** A row that opens the table of events with the type of its `current` item. */
  #createButton(current, childNames) {
    const children = childNames.map((name) => element(name));
    const open = () => this.page.openEvents({ text: current().type, hasGauges: true });
    return onClick(element("button", children), open);
  }
}

/** The times that the plots and the rates cover, if `stepCount` steps have data: `plot 48 s, mean of 10 s`. */
export function spansText(stepCount, stepMs, hasRates) {
  const plotS = Math.round((stepCount * stepMs) / 1_000);
  // Rounded to one minute, the time of the plots could seem shorter than that of the rates.
  const plotText = plotS >= 120 ? `${Math.round(plotS / 60)} min` : `${plotS} s`;
  if (!hasRates) return `last ${plotText}`;
  const rateS = (Math.min(stepCount, RATE_STEPS) * stepMs) / 1_000;
  return `plot ${plotText}, mean of ${rateS} s`;
}
