/**
 * The story, at the left side of the page, tells what has happened: an incident, or the calm without one. A node, a
 * shard, a comparison or a list opens in its place. This module selects the view, and fits it into the height.
 */
import { byId, onClick, setAttribute, setHidden } from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { CalmStory } from "./calm.js";
import { Comparison } from "./comparison.js";
import { IncidentList } from "./incident-list.js";
import { IncidentStory } from "./incident.js";
import { NodeStory } from "./node.js";
import { ShardStory } from "./shard.js";
import { StorageTable } from "./storage-table.js";

/** The styles hide an element with this attribute. */
const LEFT_OUT = "data-left-out";
const VIEWS = {
  incident: IncidentStory,
  calm: CalmStory,
  storage: StorageTable,
  incidents: IncidentList,
  node: NodeStory,
  shard: ShardStory,
  comparison: Comparison,
};

export class Story {
  /** The view, the size and the text for which the story was last fitted. */
  #fitted = "";

  constructor(/** @type {Page} */ page) {
    this.page = page;
    /** By name. Each is made when it is first shown. */
    this.views = /** @type {Record<string, any>} */ ({});
    onClick(byId("all-events"), () => page.toggleEvents());
    onClick(byId("all-incidents"), () => page.toggleIncidents());
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const main = mainView(page);
    // The table of events covers the story.
    const shown = page.selection.hasEvents ? [] : [main];
    // A large page has room for more below the story.
    if (page.sizes.isLarge && !page.hasPanel && model.nodes.length <= MAX_ROWS) shown.push("storage");
    for (const name of shown) {
      if (!this.views[name]) this.#create(name);
    }
    for (const [name, view] of Object.entries(this.views)) {
      setHidden(view.root, !shown.includes(name));
      if (shown.includes(name)) view.draw(model);
    }
    setAttribute(byId("all-incidents"), "aria-pressed", Boolean(page.selection.hasIncidents));
    setAttribute(byId("all-events"), "aria-pressed", Boolean(page.selection.hasEvents));
    if (shown.length) this.#fit(main);
  }

  #create(name) {
    const view = new VIEWS[name](this.page);
    this.views[name] = view;
    view.root.dataset.part = name;
    byId("story-body").append(view.root);
    // The storage is below the story.
    if (this.views.storage) byId("story-body").append(this.views.storage.root);
  }

  /**
   * Hide the rows of a view's `optional` parts that do not fit into the height. Other parts always stay, so the user
   * has to scroll only if those alone are too long. Large pages and phones hide nothing.
   */
  #fit(name) {
    const { sizes, isPhone } = this.page;
    const { optional } = this.views[name];
    const body = byId("story-body");
    const isLimited = optional !== undefined && !sizes.isLarge && !isPhone;
    const key = isLimited ? fitKey(name, body) : "";
    if (key === this.#fitted) return;
    this.#fitted = key;
    for (const hidden of body.querySelectorAll(`[${LEFT_OUT}]`)) hidden.removeAttribute(LEFT_OUT);
    if (!isLimited || body.scrollHeight <= body.clientHeight) return;
    const padding = Number.parseFloat(getComputedStyle(body).paddingBottom);
    const end = body.getBoundingClientRect().bottom - padding + body.scrollTop;
    // Read all positions first: each change would make the browser compute the layout again.
    const leftOut = optional.flatMap((part) => elementsBelow(part, end));
    for (const row of leftOut) setAttribute(row, LEFT_OUT, true);
  }
}

/** The name of the view that has the place of the story. */
function mainView(/** @type {Page} */ page) {
  const { hasIncidents, node, shard, span } = page.selection;
  if (hasIncidents) return "incidents";
  if (node !== undefined) return "node";
  if (shard !== undefined) return "shard";
  if (span) return "comparison";
  return page.incident ? "incident" : "calm";
}

/** A text that changes when the view `name` has to be fitted into `body` again. */
function fitKey(name, body) {
  // All digits have the same width, so a number that changes needs no new fitting.
  const text = body.textContent.replace(/\d/g, "0");
  // The text includes that of the hidden views, so it does not tell which one is shown.
  return `${name}/${body.clientHeight}/${body.clientWidth}/${text}`;
}

/** The rows of `part` that reach below `end`, and the part itself if nothing of it would be left. */
function elementsBelow(part, end) {
  if (part.hidden) return [];
  const isBelow = (row) => row.getBoundingClientRect().bottom > end;
  const rows = [...part.querySelectorAll("li, .change, .explained")];
  const below = rows.filter(isBelow);
  const isAllBelow = rows.length ? below.length === rows.length : isBelow(part);
  return isAllBelow ? [...below, part] : below;
}
