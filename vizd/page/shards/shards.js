/**
 * The verdict and the leader of each shard. The available space decides the view: a grid, a history or a table.
 * The user can always choose the table.
 */
import { leaderChangesOf } from "../data/leader-changes.js";
import { Memo } from "../data/lists.js";
import { countStakes, stakeOf } from "../data/stake.js";
import { formatCount } from "../text/numbers.js";
import { byId, element, onClick, rebuild, setAttribute, setHidden, setPieces } from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { ShardGrid } from "./grid.js";
import { ShardHistory } from "./history.js";
import { shardsOf, writesKeys } from "./label.js";
import { ShardTable } from "./table.js";

/** In pixels, the height that the plots of the nodes need besides their rows, and the history besides its own. */
const AROUND_PLOTS = 70;
const AROUND_HISTORY = 60;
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
    const changes = this.#leaderChanges(model);
    const fitting = this.#fittingView(model);
    const kind = this.#wantsTable ? "table" : fitting;
    setHidden(this.toggle, fitting === "table");
    setAttribute(this.toggle, "aria-pressed", this.#wantsTable);
    setAttribute(byId("shards"), "data-view", kind);
    this.views[kind] ??= new VIEWS[kind](this.page, byId("shards-body"));
    for (const [name, view] of Object.entries(this.views)) setHidden(view.root, name !== kind);
    this.views[kind].draw(model, changes);
    this.#drawNote(model, changes);
    this.#drawLegend(model, kind);
  }

  #leaderChanges({ shards, at }) {
    const { store, incident, hasHistory, oldestAt } = this.page;
    // The leaders before an incident are known only if the history includes its start.
    const isComparable = hasHistory && incident?.from_ms > oldestAt && incident.from_ms <= at;
    const compared = isComparable ? incident : undefined;
    return this.#changes.get([shards, compared], () => leaderChangesOf(store.clusterHistory, compared, shards));
  }

  /** The name of the most detailed view for which there is room. */
  #fittingView({ shards, nodes }) {
    const { sizes } = this.page;
    if (sizes.isPhone || nodes.length > MAX_ROWS) return "table";
    const plotsHeight = AROUND_PLOTS + nodes.length * sizes.row;
    const freeHeight = sizes.height - plotsHeight - AROUND_HISTORY;
    if (sizes.isLarge && freeHeight >= shards.length * ShardHistory.LEAST_ROW) return "history";
    return sizes.hasGrid ? "grid" : "table";
  }

  /** The counts of the summary, each with the number of the step that reports it. */
  #drawNote({ shards }, { withNewLeader }) {
    const { summary } = this.page;
    const pieces = [];
    const addCount = (ids, style, text) => pieces.push(this.#stepPiece(ids), [style, text]);
    if (summary) {
      const { total } = summary.shards;
      const { yes, no, risk, unknown } = countStakes(summary);
      const idsOf = (stake) => shards.filter((shard) => stakeOf(shard) === stake).map((shard) => shard.id);
      if (total === 0) pieces.push(["count", "no node has reported a shard"]);
      else if (total === 1 && yes === 1) pieces.push(["count", "it takes writes"]);
      else if (yes === total) pieces.push(["count", `all ${formatCount(total)} take writes`]);
      if (no) addCount(idsOf("no"), "red", `${formatCount(no)} without writes`);
      if (risk) addCount(idsOf("risk"), "red", `${formatCount(risk)} at risk`);
      if (unknown) addCount(idsOf("unknown"), "count", `${formatCount(unknown)} not known`);
    }
    if (withNewLeader.size) addCount(withNewLeader, "count", "new leaders");
    setPieces(byId("shards-note"), ...pieces);
  }

  /** The number of the last step, up to the shown time, that is about one of these shards; undefined: there is none. */
  #stepPiece(ids) {
    const { incident, time, pointedStep } = this.page;
    const wanted = new Set(ids);
    const steps = incident?.steps ?? [];
    const isAbout = (step) => shardsOf(step).some((shard) => wanted.has(shard));
    const index = steps.findLastIndex((step) => isAbout(step) && step.at_ms <= time.at);
    if (index < 0) return undefined;
    const style = steps[index] === pointedStep ? "number.pointed" : "number";
    return [style, String(index + 1)];
  }

  #drawLegend({ shards }, kind) {
    const keys = kind === "table" ? [] : [...this.views[kind].legend, ...writesKeys(shards)].reverse();
    const createKey = ([className, text]) => element("span.key", [element(`i.${className}`), text]);
    rebuild(byId("shards-legend"), keys, () => keys.map(createKey));
  }
}
