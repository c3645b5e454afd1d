/** The storage of all nodes in a few numbers, in the story of a large page. */
import { mean } from "../data/lists.js";
import { Storage } from "../data/storage.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatPercent } from "../text/numbers.js";
import { add, element, part, rebuild } from "../ui/dom.js";

const REFRESH_MS = 10_000;
/** The cells after the name of a node. */
const COLUMNS = 2;
const STALLED = "writes wait";

export class StorageTable {
  #latest = new Latest("caches");
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** By node, its `Storage` at the shown time. */
  #storages = new Map();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    const { root, body } = part(undefined, "Storage");
    this.root = root;
    this.table = add(body, "table.storage");
  }

  draw({ nodes }) {
    this.#refresh.runIfDue(() => this.#request(nodes), nodes.length, this.page.time);
    if (this.#refresh.isBehind) this.#storages.clear();
    const rows = nodes.map((node) => [node.title, ...storageTexts(this.page, node, this.#storages.get(node.id))]);
    rebuild(this.table, rows, () => rows.map(tableRow));
  }

  async #request(nodes) {
    const { time } = this.page;
    const answer = await this.#latest.ask("api/state", { at: time.atParameter, types: "cache" });
    if (!answer) return;
    this.#storages = new Map(nodes.map(({ id }) => [id, new Storage(id, time.instant)]));
    for (const storage of this.#storages.values()) {
      for (const event of answer.events) storage.fold(event);
    }
    this.page.changed();
  }
}

/** Cache hits and stalls of a node; or one text that says why they are missing. */
function storageTexts(/** @type {Page} */ page, node, storage) {
  if (node.isWatched) return ["not available: it is watched"];
  if (!storage || page.fetches.plots.isLoading) return [page.loadingWord];
  if (Number.isNaN(node.p99)) return ["no data"];
  const hitRatios = [...storage.caches.values()];
  const hits = hitRatios.length ? `${formatPercent(mean(hitRatios) * 100)} cache hits` : "";
  const withoutStall = page.store.writePressure.isLoaded ? "no stall" : page.loadingWord;
  return [hits, node.stall ? STALLED : withoutStall];
}

function tableRow([name, ...texts]) {
  const colspan = texts.length === 1 ? COLUMNS : undefined;
  const cells = texts.map((text) => {
    const cellName = text === STALLED ? "td.amber" : "td";
    return element(cellName, text, { colspan });
  });
  return element("tr", [element("th", name, { scope: "row" }), ...cells]);
}
