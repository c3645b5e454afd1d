/**
 * The storage of all nodes in a few numbers, in the story of a large page.
 */
import { Storage } from "../data/storage.js";
import { Latest } from "../net/api.js";
import { formatPercent } from "../text/numbers.js";
import { element, part, rebuild } from "../ui/dom.js";

const REFRESH_MS = 10_000;
const PERCENT = 100;

export class StorageTable {
  #latest = new Latest();
  #asked = { key: "", at: -Infinity };
  #storages = new Map();

  constructor(page) {
    this.page = page;
    const section = part("Storage");
    this.node = section.node;
    this.body = section.body;
    this.node.dataset.part = "storage";
  }

  draw({ nodes, at }) {
    this.#request(nodes);
    const rows = nodes.map((node) => {
      const storage = this.#storages.get(node.id);
      if (!storage || Number.isNaN(node.p99)) return [node.title, "no data"];
      const running = storage.runningCompactions(at).length;
      const found = [...storage.caches.values()];
      const hits = found.length ? `${formatPercent((found.reduce((sum, each) => sum + each, 0) / found.length) * PERCENT)} cache hits` : "";
      return [node.title, `${running} ${running === 1 ? "compaction" : "compactions"}`, hits, node.stall ? "writes wait" : "no stall"];
    });
    rebuild(this.body, rows, () => [element("table", "storage", rows.map(([name, ...values]) => element("tr", "", [element("th", "", name, { scope: "row" }), ...values.map((value) => element("td", value === "writes wait" ? "amber" : "", value, values.length === 1 ? { colspan: 3 } : {}))])))]);
  }

  async #request(nodes) {
    const { time } = this.page;
    const key = `${nodes.length}/${time.instant ?? "live"}`;
    const now = performance.now();
    if (key === this.#asked.key && (!time.isLive || now - this.#asked.at < REFRESH_MS)) return;
    this.#asked = { key, at: now };
    const answer = await this.#latest.ask("api/state", { at: time.isLive ? undefined : Math.round(time.instant), types: "compaction,cache" });
    if (!answer) return;
    this.#storages = new Map(nodes.map(({ id }) => [id, new Storage(id, time.instant)]));
    for (const event of answer.events) for (const storage of this.#storages.values()) storage.fold(event, event.ts);
    this.page.changed();
  }
}
