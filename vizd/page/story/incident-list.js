/** Lists of incidents: the rows that several parts of the story have, and the list of all incidents with its filter. */
import { endOf, filtered, lossText } from "../data/incidents.js";
import { hasAffected, wasOnlyAtRisk } from "../data/stake.js";
import { dayText } from "../text/availability.js";
import { formatDay, formatMinute, zoneName } from "../text/clocks.js";
import { formatCount, formatDuration, plural } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  panelHeading,
  setAttribute,
  setAttributes,
  setHidden,
  setPieces,
  setText,
  showEach,
} from "../ui/dom.js";
import { notice } from "../ui/notice.js";
import { middleOf } from "./days.js";

/** The rows that are shown at first, and that each click on `more` adds. */
const ROWS = 100;
/** The buttons of the filter, by severity. */
const SEVERITIES = { "": "All", critical: "Critical", warning: "Warning" };

export class IncidentList {
  #filter = { severity: "", node: undefined, text: "" };
  #most = ROWS;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    const { title, second } = panelHeading(this.root, page);
    this.title = title;
    this.count = second;
    const bar = add(this.root, "div.incident-filter");
    this.severities = add(bar, "div.choices", undefined, { role: "group", "aria-label": "Severity" });
    for (const [severity, text] of Object.entries(SEVERITIES)) {
      onClick(add(this.severities, "button", text, { "data-severity": severity }), () => this.#change({ severity }));
    }
    this.nodes = add(bar, "select", undefined, { "aria-label": "Node" });
    this.nodes.addEventListener("change", () => {
      const node = this.nodes.value ? Number(this.nodes.value) : undefined;
      this.#change({ node });
    });
    const text = add(bar, "input", undefined, { type: "text", "aria-label": "Text", placeholder: "Text" });
    text.addEventListener("input", () => this.#change({ text: text.value }));
    this.list = add(this.root, "ul.incidents");
    this.more = onClick(add(this.root, "button.more", "Show older ones"), () => {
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
    const { day } = page.selection;
    this.#dropGoneNode();
    this.#drawFilter();
    const { incidents } = page.store;
    // The daemon includes the end of a range.
    const range = day ? { from: day.from_ms, to: day.to_ms - 1 } : { from: 0 };
    const { severity, node, text } = this.#filter;
    const filter = { archived_severity: severity || undefined, archived_node: node, archived_text: text };
    incidents.wantedArchived = { ...range, ...filter, max_archived: this.#most };
    const all = incidents.withArchived();
    const found = filtered(all, { ...this.#filter, day });
    const total = all.length + incidents.unfetched.total;
    const matching = found.length + incidents.unfetched.matching;
    let count = `${formatCount(total)} ${plural(total, "incident")} ${sourceText(page)}, ${zoneName(at)}`;
    if (!incidents.isLoaded || !page.stats) count = `${page.loadingText} The list may be incomplete.`;
    else if (page.stats.archive && incidents.needsArchived) count = "Searching the archive.";
    else if (matching < total) count = `${formatCount(matching)} of ${count}`;
    if (day) {
      setText(this.title, formatDay(middleOf(day), page.time.now));
      setText(this.count, `${dayText(day)} ${count}`);
    } else {
      setText(this.title, "Incidents");
      setText(this.count, count);
    }
    drawIncidentRows(this.list, found.slice(0, this.#most), page, { isFull: true });
    setHidden(this.more, matching <= this.#most);
  }

  /** Whether the filter has a node that the log no longer has. */
  get #hasFormerNode() {
    const { node } = this.#filter;
    return node !== undefined && !this.page.nodeLabels.nodes.some(({ id }) => id === node);
  }

  /** The archive can still have incidents of such a node. Its answer is about the filter of the last frame. */
  #dropGoneNode() {
    const { knowsMembers, stats, store } = this.page;
    const { incidents } = store;
    const { node } = this.#filter;
    const hasAnswers = knowsMembers && incidents.isLoaded && !(stats?.archive && incidents.needsArchived);
    if (!this.#hasFormerNode || !hasAnswers) return;
    if (incidents.withArchived().some((incident) => incident.nodes.includes(node))) return;
    this.#change({ node: undefined });
    notice(`Node ${node} is gone and has no matching incidents, so all nodes are listed.`);
  }

  #drawFilter() {
    for (const button of this.severities.children) {
      setAttribute(button, "aria-pressed", button.dataset.severity === this.#filter.severity);
    }
    const choices = [{ id: "", title: "All nodes" }, ...this.page.nodeLabels.nodes];
    if (this.#hasFormerNode) choices.push({ id: this.#filter.node, title: `Node ${this.#filter.node}` });
    const createOption = () => element("option");
    showEach(this.nodes, choices, createOption, (option, { id, title }) => {
      setText(option, title);
      setAttribute(option, "value", String(id));
    });
    // A new node can take the place of the selected one in the list.
    const selected = String(this.#filter.node ?? "");
    if (this.nodes.value !== selected) this.nodes.value = selected;
  }
}

function sourceText({ time, stats }) {
  if (time.file) return "in this file";
  return stats?.archive ? "in the log and the archive" : "in the log";
}

/**
 * Show `incidents` in `list`: when they began, what they were, and for how long. A click opens one.
 * `isFull`: also their days and their second sentences.
 */
export function drawIncidentRows(list, incidents, /** @type {Page} */ page, { isFull = false } = {}) {
  const createItem = (currentIncident) => {
    const button = element("button.incident", [
      element("span"),
      element("time"),
      element("span.text"),
      element("span.lasted"),
      element("span.rest"),
    ]);
    onClick(button, () => page.openIncident(currentIncident()));
    return element("li", [element("p.day"), button]);
  };
  // In a file, no day is "Today".
  const now = page.time.file ? NaN : page.time.now;
  const dayOf = (incident) => formatDay(incident.from_ms, now);
  showEach(list, incidents, createItem, (item, incident, index) => {
    const [day, button] = item.children;
    const startsDay = isFull && (index === 0 || dayOf(incident) !== dayOf(incidents[index - 1]));
    const heading = startsDay ? dayOf(incident) : "";
    setText(day, heading);
    fillButton(button, incident, isFull, page.isOld);
  });
}

function fillButton(button, incident, isFull, isOld) {
  const [symbol, time, title, lasted, rest] = button.children;
  const end = endOf(incident);
  const loss = lossText(incident);
  const withoutEnd = isOld ? "no end seen" : "not over";
  const duration = end === undefined ? withoutEnd : formatDuration(end - incident.from_ms);
  const secondSentence = isFull ? incident.rest : "";
  setPieces(symbol, ["glyph", glyphOf(incident)], ["unseen", incident.severity]);
  setText(time, formatMinute(incident.from_ms));
  const { acknowledgement } = incident;
  const response = acknowledgement && ` Acknowledged by ${acknowledgement.by}.`;
  setPieces(title, incident.title, loss && " ", loss && ["red", loss], response);
  setText(lasted, duration);
  setText(rest, secondSentence);
  setAttributes(button, { "data-incident": incident.id, "data-open": end === undefined });
}

/** The name of a symbol of index.html: one for users who were affected, or else one for the severity. */
function glyphOf(incident) {
  if (hasAffected(incident)) return wasOnlyAtRisk(incident) ? "risk" : "noleader";
  return { critical: "dead", warning: "limit" }[incident.severity] ?? "alive";
}
