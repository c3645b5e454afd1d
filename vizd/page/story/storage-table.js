/** The storage of all nodes in a few numbers, in the story of a large page. */
import { mean } from "../data/lists.js";
import { Storage } from "../data/storage.js";
import { Latest, Refresh } from "../net/api.js";
import { formatPercent, plural } from "../text/numbers.js";
import { add, element, part, rebuild } from "../ui/dom.js";

const REFRESH_MS = 10_000;

export class StorageTable {
  #latest = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  #storages = new Map();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    const { node, body } = part(undefined, "Storage");
    this.node = node;
    this.table = add(body, "table.storage");
  }

  draw({ nodes, at }) {
    this.#request(nodes);
    const rows = nodes.map((node) => {
      const storage = this.#storages.get(node.id);
      if (node.isWatched) return [node.title, "not available: it is watched"];
      if (!storage || Number.isNaN(node.p99)) return [node.title, "no data"];
      const running = storage.runningCompactions(at).length;
      const found = [...storage.caches.values()];
      const hits = found.length ? `${formatPercent(mean(found) * 100)} cache hits` : "";
      return [node.title, `${running} ${plural(running, "compaction")}`, hits, node.stall ? "writes wait" : "no stall"];
    });
    rebuild(this.table, rows, () => rows.map(tableRow));
  }

  async #request(nodes) {
    const { time } = this.page;
    if (!this.#refresh.due(nodes.length, time)) return;
    const answer = await this.#latest.ask("api/state", { at: time.asked, types: "compaction,cache" });
    if (!answer) return;
    this.#storages = new Map(nodes.map(({ id }) => [id, new Storage(id, time.instant)]));
    for (const event of answer.events) for (const storage of this.#storages.values()) storage.fold(event, event.ts);
    this.page.changed();
  }
}

function tableRow([name, ...values]) {
  const colspan = values.length === 1 && 3;
  const cells = values.map((value) => element(value === "writes wait" ? "td.amber" : "td", value, { colspan }));
  return element("tr", [element("th", name, { scope: "row" }), ...cells]);
}
