/** Lists of incidents: the rows that several parts of the story have, and the list of all incidents with its filter. */
import { endOf, filtered, lossText } from "../data/incidents.js";
import { hasAffected, wasOnlyAtRisk } from "../data/stake.js";
import { dayText } from "../text/availability.js";
import { formatCount, formatDay, formatDuration, formatMinute, plural, zoneName } from "../text/numbers.js";
import {
  add,
  element,
  nested,
  onClick,
  panelHeading,
  setAttribute,
  setAttributes,
  setHidden,
  setPieces,
  setText,
  showEach,
} from "../ui/dom.js";
import { middleOf } from "./days.js";

/** The rows that are shown at first, and that each click on `more` adds. */
const ROWS = 100;
const SEVERITIES = { "": "All", critical: "Critical", warning: "Warning" };

export class IncidentList {
  #filter = { severity: "", node: undefined, text: "" };
  #most = ROWS;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    const { title, second } = panelHeading(this.node, page);
    this.title = title;
    this.count = second;
    const bar = add(this.node, "div.incident-filter");
    this.severities = add(bar, "div.choices", undefined, { role: "group", "aria-label": "Severity" });
    for (const [severity, text] of Object.entries(SEVERITIES)) {
      onClick(add(this.severities, "button", text, { "data-severity": severity }), () => this.#change({ severity }));
    }
    const nodes = (this.nodes = add(bar, "select", undefined, { "aria-label": "Node" }));
    nodes.addEventListener("change", () => this.#change({ node: nodes.value ? Number(nodes.value) : undefined }));
    const text = add(bar, "input", undefined, { type: "text", "aria-label": "Text", placeholder: "Text" });
    text.addEventListener("input", () => this.#change({ text: text.value }));
    this.list = add(this.node, "ul.incidents");
    this.more = onClick(add(this.node, "button.more", "Show older ones"), () => {
      this.#most += ROWS;
      page.invalidate();
    });
  }

  #change(filter) {
    Object.assign(this.#filter, filter);
    this.#most = ROWS;
    this.page.invalidate();
  }

  draw(/** @type {Model} */ { at }) {
    const { page } = this;
    for (const button of this.severities.children) {
      setAttribute(button, "aria-pressed", button.dataset.severity === this.#filter.severity);
    }
    showEach(this.nodes, [{ id: "", title: "All nodes" }, ...page.nodeLabels.nodes], "option", (option, each) => {
      setText(option, each.title);
      setAttribute(option, "value", String(each.id));
    });
    // A new node can take the place of the selected one in the list.
    const selected = String(this.#filter.node ?? "");
    if (this.nodes.value !== selected) this.nodes.value = selected;
    const all = page.store.incidents.withArchived();
    const { day } = page.selection;
    setText(this.title, day ? formatDay(middleOf(day), page.time.now) : "Incidents");
    const found = filtered(all, { ...this.#filter, day });
    const share = found.length < all.length ? `${formatCount(found.length)} of ` : "";
    const count = `${share}${formatCount(all.length)} ${plural(all.length, "incident")}`;
    const listed = `${count} ${placeText(page)}, ${zoneName(at)}`;
    setText(this.count, day ? `${dayText(day)} ${listed}` : listed);
    drawIncidentRows(this.list, found.slice(0, this.#most), page, true);
    setHidden(this.more, found.length <= this.#most);
  }
}

const placeText = ({ time, stats }) =>
  time.file ? "in this file" : stats?.archive ? "in the log and the archive" : "in the log";

/**
 * Show `incidents` in `list`: when they began, what they were, and for how long. A click opens one.
 * `isFull`: also their days and their second sentences.
 */
export function drawIncidentRows(list, incidents, /** @type {Page} */ page, isFull = false) {
  const make = (incident) => {
    const button = nested("button.incident span time span.text span.lasted span.rest");
    return element("li", [element("p.day"), onClick(button, () => page.openIncident(incident()))]);
  };
  const dayOf = (incident) => incident && formatDay(incident.from_ms, page.time.file ? NaN : page.time.now);
  showEach(list, incidents, make, ({ children: [day, row] }, incident, index) => {
    const [symbol, time, title, lasted, rest] = row.children;
    const [end, loss] = [endOf(incident), lossText(incident)];
    setText(day, isFull && dayOf(incident) !== dayOf(incidents[index - 1]) ? dayOf(incident) : "");
    setPieces(symbol, ["glyph", glyphOf(incident)], ["unseen", incident.severity]);
    setText(time, formatMinute(incident.from_ms));
    setPieces(title, incident.title, loss && " ", loss && ["red", loss]);
    setText(lasted, end === undefined ? "not over" : formatDuration(end - incident.from_ms));
    setText(rest, isFull ? incident.rest : "");
    setAttributes(row, { "data-incident": incident.id, "data-open": end === undefined });
  });
}

function glyphOf(incident) {
  if (hasAffected(incident)) return wasOnlyAtRisk(incident) ? "risk" : "noleader";
  return { critical: "dead", warning: "limit" }[incident.severity] ?? "alive";
}
