/**
 * The left side of the page: what happened. A node, a shard, a comparison or all events open in its place.
 */
import { byId, setHidden, setText } from "../ui/dom.js";
import { CalmStory } from "./calm.js";
import { Comparison } from "./comparison.js";
import { IncidentStory } from "./incident.js";
import { MAX_ROWS } from "../ui/layout.js";
import { NodeStory } from "./node.js";
import { Room } from "./room.js";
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
