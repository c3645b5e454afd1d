/**
 * The verdict and the leader of each shard. The available space decides the view: a grid, a history or a table.
 * The user can always choose the table.
 */
import { Memo, countBy } from "../data/lists.js";
import { countStakes, stakeOf } from "../data/stake.js";
import { formatCount } from "../text/numbers.js";
import { byId, element, onClick, rebuild, setAttribute, setHidden, setPieces } from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { ShardGrid } from "./grid.js";
import { ShardHistory } from "./history.js";
import { shardsOf, writesKeys } from "./label.js";
import { ShardTable } from "./table.js";

const VIEWS = { grid: ShardGrid, history: ShardHistory, table: ShardTable };

export class Shards {
  /** Each is made when it is first shown. */
  views = /** @type {Record<string, any>} */ ({});
  #wantsTable = false;
  #changes = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.toggle = onClick(element("button.button", "Table", { id: "shards-table" }), () => {
      this.#wantsTable = !this.#wantsTable;
      page.invalidate();
    });
    byId("shards-legend").after(this.toggle);
  }

  draw(/** @type {Model} */ model) {
    const { store, incident, hasHistory, oldestAt } = this.page;
    const begun = hasHistory && incident?.from_ms > oldestAt && incident.from_ms <= model.at ? incident : undefined;
    const changes = this.#changes.get([model.shards, begun], () =>
      changesOf(store.clusterHistory, begun, model.shards),
    );
    const fitting = this.#kind(model);
    const kind = this.#wantsTable ? "table" : fitting;
    setHidden(this.toggle, fitting === "table");
    setAttribute(this.toggle, "aria-pressed", this.#wantsTable);
    setAttribute(byId("shards"), "data-view", kind);
    this.views[kind] ??= new VIEWS[kind](this.page, byId("shards-body"));
    for (const [name, view] of Object.entries(this.views)) setHidden(view.node, name !== kind);
    this.views[kind].draw(model, changes);
    this.#drawNote(model, changes, kind);
  }

  #kind({ shards, nodes }) {
    const { place } = this.page;
    if (place.isPhone || nodes.length > MAX_ROWS) return "table";
    const rowsHeight = 70 + nodes.length * place.row;
    if (place.isLarge && place.height - rowsHeight - 60 >= shards.length * ShardHistory.LEAST_ROW) return "history";
    return place.hasGrid ? "grid" : "table";
  }

  /** The counts of the summary, each with the number of the step that reports it. */
  #drawNote({ shards }, { moved }, kind) {
    const { page } = this;
    const steps = page.incident?.steps ?? [];
    const stepOf = (ids) => {
      const isAbout = (step) => shardsOf(step).some((each) => ids.has(each));
      return steps.findLastIndex((each) => isAbout(each) && each.at_ms <= page.time.at) + 1;
    };
    const pieces = [];
    const note = (ids, text, className) => {
      const step = stepOf(ids);
      if (step) pieces.push([`number${steps[step - 1] === page.pointedStep ? ".pointed" : ""}`, String(step)]);
      pieces.push([className, text]);
    };
    const { summary } = page;
    const total = summary?.shards.total;
    const counts = summary && countStakes(summary);
    const idsOf = (stake) => new Set(shards.filter((each) => stakeOf(each) === stake).map((each) => each.id));
    if (total === 0) pieces.push(["count", "no node has reported a shard"]);
    const all = total === 1 ? "it takes writes" : `all ${formatCount(total)} take writes`;
    if (total && counts.yes === total) pieces.push(["count", all]);
    if (counts?.no) note(idsOf("no"), `${formatCount(counts.no)} without writes`, "red");
    if (counts?.risk) note(idsOf("risk"), `${formatCount(counts.risk)} at risk`, "red");
    if (counts?.unknown) note(idsOf("unknown"), `${formatCount(counts.unknown)} not known`, "count");
    if (moved.size) note(new Set(moved.keys()), "new leaders", "count");
    setPieces(byId("shards-note"), ...pieces);
    const keys = kind === "table" ? [] : [...this.views[kind].legend, ...writesKeys(shards)].reverse();
    const key = ([className, text]) => element("span.key", [element(`i.${className}`), text]);
    rebuild(byId("shards-legend"), keys, () => keys.map(key));
  }
}

/** Shards can replace a leader this long before its failure is noticed. */
const NOTICED_MS = 6_000;

/**
 * What has changed since `incident` began. By shard of the incident: who led it `before`, and the new leader if it has
 * `moved`. By node: how many of all shards it `led`. A shard without a leader then counts for its last one.
 */
function changesOf(clusterHistory, incident, shards) {
  const formerOf = ({ id }) => {
    const then = clusterHistory.leadership(id, incident.from_ms - 1)?.value;
    const isReplaced = then?.since >= incident.from_ms - NOTICED_MS && incident.nodes.includes(then.before);
    return isReplaced ? then.before : (then?.leader ?? then?.before);
  };
  const changes = { before: new Map(), moved: new Map(), led: countBy(incident ? shards : [], formerOf) };
  const own = new Set(incident?.shards);
  for (const { id, leader } of shards) {
    const before = own.has(id) ? formerOf({ id }) : undefined;
    if (before === undefined || before === leader) continue;
    changes.before.set(id, before);
    if (leader !== null && leader !== undefined) changes.moved.set(id, leader);
  }
  return changes;
}
