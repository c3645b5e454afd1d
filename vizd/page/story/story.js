/**
 * The left side of the page: what happened. A node, a shard, a comparison or all events open in its place.
 */
import { byId, setAttribute, setHidden, setText } from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { CalmStory } from "./calm.js";
import { Comparison } from "./comparison.js";
import { IncidentStory } from "./incident.js";
import { NodeStory } from "./node.js";
import { ShardStory } from "./shard.js";
import { StorageTable } from "./storage-table.js";

const NOTICE_MS = 5_000;

export class Story {
  #room = new Room();

  constructor(page) {
    this.page = page;
    const body = byId("story-body");
    this.views = { incident: new IncidentStory(page), calm: new CalmStory(page), storage: new StorageTable(page), events: page.events, node: new NodeStory(page), shard: new ShardStory(page), comparison: new Comparison(page) };
    body.append(...Object.values(this.views).map((each) => each.node));
    byId("all-events").addEventListener("click", () => page.openEvents());
    byId("save-file").addEventListener("click", () => page.saveFile());
    byId("copy-link").addEventListener("click", () => page.copyLink());
  }

  /** Show a temporary notice with the result of copying a link or saving a file. */
  notify(text) {
    setText(byId("notice"), text);
    clearTimeout(this.#noticeTimer);
    this.#noticeTimer = setTimeout(() => setText(byId("notice"), ""), NOTICE_MS);
  }

  #noticeTimer;

  draw(model) {
    const { page } = this;
    const { hasEvents, node, shard, span } = page.selection;
    const panel = hasEvents ? "events" : node !== undefined ? "node" : shard !== undefined ? "shard" : span ? "comparison" : undefined;
    const open = panel ?? (page.incident ? "incident" : "calm");
    // A large page has room for more below the story.
    const below = !page.place.isLarge || panel ? [] : model.nodes.length > MAX_ROWS ? ["events"] : ["storage", "events"];
    const shown = new Set([open, ...below]);
    for (const [name, view] of Object.entries(this.views)) {
      setHidden(view.node, !shown.has(name));
      if (shown.has(name)) view.draw(model, name !== "events" || panel === "events");
    }
    const { optional } = this.views[open];
    this.#room.fit(byId("story-body"), optional ?? [], optional !== undefined && !page.place.isLarge && !page.isPhone);
    byId("save-file").disabled = !page.incident && !page.store.incidents.byId.size;
    byId("all-events").setAttribute("aria-pressed", String(hasEvents));
  }
}

// Hides what does not fit into the story, from the end: whole parts, and rows of the last one. The user can scroll to
// the rest only if the steps of the incident alone are too long.

const LEFT_OUT = "data-left-out";

export class Room {
  #fitted = "";

  /**
   * @param {HTMLElement} body with the story @param {HTMLElement[]} parts that can be left out, in their order
   * @param {boolean} isLimited whether the page does not scroll to show more
   */
  fit(body, parts, isLimited) {
    const key = isLimited ? `${body.clientHeight}/${body.clientWidth}/${body.textContent}` : "";
    if (key === this.#fitted) return;
    this.#fitted = key;
    for (const each of body.querySelectorAll(`[${LEFT_OUT}]`)) each.removeAttribute(LEFT_OUT);
    if (!isLimited || body.scrollHeight <= body.clientHeight) return;
    const end = body.getBoundingClientRect().bottom - Number.parseFloat(getComputedStyle(body).paddingBottom) + body.scrollTop;
    // Read all positions first: each change would make the browser compute the layout again.
    const places = parts.filter((each) => !each.hidden).map((part) => ({ part, rows: [...part.querySelectorAll("li, .change")].map((row) => ({ row, isOut: row.getBoundingClientRect().bottom > end })) }));
    for (const { part, rows } of places) {
      for (const { row, isOut } of rows) setAttribute(row, LEFT_OUT, isOut);
      setAttribute(part, LEFT_OUT, rows.every((each) => each.isOut));
    }
  }
}
