/** The left side of the page: what happened. A node, a shard, a comparison or a list opens in its place. */
import { byId, onClick, setAttribute, setHidden } from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { CalmStory } from "./calm.js";
import { Comparison } from "./comparison.js";
import { IncidentList } from "./incident-list.js";
import { IncidentStory } from "./incident.js";
import { NodeStory } from "./node.js";
import { ShardStory } from "./shard.js";
import { StorageTable } from "./storage-table.js";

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
  #fitted = "";

  constructor(/** @type {Page} */ page) {
    this.page = page;
    /** Each is made when it is first shown. */
    this.views = /** @type {Record<string, any>} */ ({ events: page.events });
    byId("story-body").appendChild(page.events.node).dataset.part = "events";
    onClick(byId("all-events"), () => page.openEvents());
    onClick(byId("all-incidents"), () => page.openIncidents());
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { hasEvents, hasIncidents, node, shard, span } = page.selection;
    const opened = {
      events: hasEvents,
      incidents: hasIncidents,
      node: node !== undefined,
      shard: shard !== undefined,
      comparison: span,
    };
    const panel = Object.keys(opened).find((name) => opened[name]);
    const open = panel ?? (page.incident ? "incident" : "calm");
    // A large page has room for more below the story.
    const below = page.place.isLarge && !panel ? ["events", model.nodes.length <= MAX_ROWS && "storage"] : [];
    const shown = new Set([open, ...below]);
    for (const name of shown) {
      if (!name || this.views[name]) continue;
      const { node: made } = (this.views[name] = new VIEWS[name](page));
      made.dataset.part = name;
      page.events.node.before(made);
      // The storage is between the story and the events.
      if (this.views.storage) page.events.node.before(this.views.storage.node);
    }
    for (const [name, view] of Object.entries(this.views)) {
      setHidden(view.node, !shown.has(name));
      if (shown.has(name)) view.draw(model);
    }
    setAttribute(byId("all-incidents"), "aria-pressed", Boolean(hasIncidents));
    setAttribute(byId("all-events"), "aria-pressed", Boolean(hasEvents));
    const { optional } = this.views[open];
    this.#fit(byId("story-body"), optional ?? [], optional !== undefined && !page.place.isLarge && !page.isPhone);
  }

  /**
   * Hide what does not fit into `body`, from the end: whole `parts`, and rows of the last one. The user can scroll to the
   * rest only if the steps of the incident alone are too long. `isLimited`: the page does not scroll to show more.
   */
  #fit(body, parts, isLimited) {
    // All digits have the same width.
    const key = isLimited ? `${body.clientHeight}/${body.clientWidth}/${body.textContent.replace(/\d/g, "0")}` : "";
    if (key === this.#fitted) return;
    this.#fitted = key;
    for (const each of body.querySelectorAll(`[${LEFT_OUT}]`)) each.removeAttribute(LEFT_OUT);
    if (!isLimited || body.scrollHeight <= body.clientHeight) return;
    const padding = Number.parseFloat(getComputedStyle(body).paddingBottom);
    const end = body.getBoundingClientRect().bottom - padding + body.scrollTop;
    // Read all positions first: each change would make the browser compute the layout again.
    const leftOut = parts.flatMap((part) => {
      const rows = [...part.querySelectorAll("li, .change, .explained")];
      const out = rows.filter((row) => row.getBoundingClientRect().bottom > end);
      if (part.hidden) return [];
      const isOut = rows.length ? out.length === rows.length : part.getBoundingClientRect().bottom > end;
      return isOut ? [...out, part] : out;
    });
    for (const each of leftOut) setAttribute(each, LEFT_OUT, true);
  }
}
