/**
 * The room below the nodes. It has the lanes of the open node or shard, or else all shards: their leaders as a grid or
 * a history, a heat map, or a table. Until the user chooses, the number of shards and the available space decide.
 */
import { leaderChangesOf } from "../data/leader-changes.js";
import { Memo } from "../data/lists.js";
import { countStakes, stakeOf } from "../data/stake.js";
import { HeatMap } from "../storage/heat-map.js";
import { Lanes } from "../storage/lanes.js";
import { formatClock } from "../text/clocks.js";
import { formatCount } from "../text/numbers.js";
import {
  add,
  byId,
  element,
  onClick,
  rebuild,
  setAttribute,
  setHidden,
  setPieces,
  setStyles,
  setText,
} from "../ui/dom.js";
import { MAX_ROWS } from "../ui/layout.js";
import { SHARD_VIEWS } from "../url.js";
import { ShardGrid } from "./grid.js";
import { ShardHistory } from "./history.js";
import { shardsOf, writesKeys } from "./label.js";
import { ShardTable } from "./table.js";

/** In pixels, the height that the plots of the nodes need besides their rows, and the history besides its own. */
const AROUND_PLOTS = 70;
const AROUND_HISTORY = 60;
/** A view without `leastHeight` shrinks or scrolls by itself. Like the table, it needs room for three rows. */
const LEAST_VIEW = 84;
const VIEWS = { grid: ShardGrid, history: ShardHistory, table: ShardTable, heat: HeatMap, lanes: Lanes };
/** The table lists this many shards. More are first shown as a heat map. */
const FEW_SHARDS = 40;

/** Whether a step about shards can explain their new leaders, or their lack of writes. A step has only its text. */
const reportsElection = ({ text }) => / (elected|elections) /.test(text);
const reportsTrouble = (step) => !reportsElection(step) && !/ takes? writes again/.test(step.text);

export class Shards {
  /** Each is made when it is first shown. */
  views = /** @type {Record<string, any>} */ ({});
  /** The view that is shown, and the element that had the focus in the one before. */
  #shown;
  #lastFocused;
  #changes = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    for (const [name, title] of Object.entries(SHARD_VIEWS)) {
      onClick(add(byId("shard-views"), "button", title, { id: `shards-${name}` }), () => page.setShardView(name));
    }
  }

  /** The name of the view if it is a picture over time, for which the nodes make room; else undefined. */
  pictureOf(/** @type {Model} */ { shards }) {
    const { hasLanes, shardView, store } = this.page;
    if (hasLanes) return "lanes";
    // Without fsyncs, as for watched nodes, the map would be empty.
    const mayHaveFsyncs = !store.series.end || store.series.reported.has("p99");
    const isHeat = shardView ? shardView === "heat" : shards.length > FEW_SHARDS && mayHaveFsyncs;
    return isHeat ? "heat" : undefined;
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const changes = this.#leaderChanges(model);
    const fitting = this.#fittingView(model);
    const kind = this.pictureOf(model) ?? (page.shardView === "table" ? "table" : fitting);
    const pressed = kind === "grid" || kind === "history" ? "leaders" : kind;
    for (const name in SHARD_VIEWS) setAttribute(byId(`shards-${name}`), "aria-pressed", name === pressed);
    setHidden(byId("shards-leaders"), fitting === "table");
    setAttribute(byId("shards"), "data-view", kind);
    setText(byId("shards-title"), this.#title(model));
    this.views[kind] ??= new VIEWS[kind](page, byId("shards-body"));
    this.#show(this.views[kind]);
    // The counts of only some shards would contradict the headline.
    setStyles(this.#shown.root, { opacity: page.lacksVerdicts && !page.sizes.hasPicture ? "0" : "" });
    setHidden(byId("shards-note"), page.hasLanes);
    this.#drawNote(model, changes);
    if (page.sizes.hasPicture) return;
    this.#shown.draw(model, changes);
    drawLegend(kind === "table" ? [] : [...this.#shown.legend, ...writesKeys(model.shards)]);
  }

  /** The element in which the content of the shown view scrolls, unless the page does. */
  get viewBox() {
    return this.#shown.scroller ?? this.#shown.root;
  }

  /** Return the height that the nodes and the view need, as `draw` has left them. */
  leastClusterHeight(/** @type {Model} */ model) {
    const aboveView = byId("shards-body").offsetTop - byId("nodes").offsetTop;
    const viewHeight = this.#shown.leastHeight?.(model) ?? LEAST_VIEW;
    return aboveView + viewHeight;
  }

  /** Draw the lanes or the heat map, which `draw` leaves out. */
  drawPicture(/** @type {Model} */ model) {
    const picture = this.views[this.pictureOf(model)];
    // The user may have chosen another view since the last frame.
    if (!picture || picture !== this.#shown) return;
    picture.draw(model);
    drawLegend(picture.legend);
  }

  /** Replace the shown view. If it has the focus, that goes to the new view, and later returns to where it was. */
  #show(view) {
    const before = this.#shown;
    this.#shown = view;
    if (!before || before === view) return;
    const focused = document.activeElement;
    setHidden(view.root, false);
    if (before.root.contains(focused)) {
      const target = view.root.contains(this.#lastFocused) ? this.#lastFocused : view.root;
      target.focus();
      this.#lastFocused = focused;
    }
    setHidden(before.root, true);
  }

  #title(/** @type {Model} */ { name }) {
    const { selection, hasLanes, openNodes } = this.page;
    if (selection.shard !== undefined) return `Replicas of shard ${selection.shard}`;
    return hasLanes ? `Storage of ${openNodes.map(name).join(" and ")}` : "Shards";
  }

  #leaderChanges({ shards, at }) {
    const { store, incident, hasHistory, oldestAt } = this.page;
    // The leaders before an incident are known only if the history includes its start.
    const { clusterHistory } = store;
    const knownFrom = clusterHistory.completeFrom ?? oldestAt;
    const hasStart = incident?.from_ms > knownFrom && !clusterHistory.isOmitted(incident.from_ms - 1);
    const isComparable = hasHistory && hasStart && incident.from_ms <= at;
    const compared = isComparable ? incident : undefined;
    return this.#changes.get([shards, compared], () => leaderChangesOf(clusterHistory, compared, shards));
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
    const { summary, hasCounts, isOld, isSummaryStale } = this.page;
    // The counts are the summary's, which can be current while the statuses are not.
    if (summary && isOld && isSummaryStale) {
      setPieces(byId("shards-note"), ["count", `as of ${formatClock(this.page.knownUntil())}`]);
      return;
    }
    const pieces = [];
    const addCount = (ids, style, text, explains = reportsTrouble) => {
      const step = this.#stepPiece(ids, explains);
      pieces.push([style, step ? `${text}, step` : text], step);
    };
    if (hasCounts) {
      const { total } = summary.shards;
      const { yes, no, risk, unknown } = countStakes(summary);
      const idsOf = (stake) => shards.filter((shard) => stakeOf(shard) === stake).map((shard) => shard.id);
      if (total === 0) pieces.push(["count", "no node has reported a shard"]);
      else if (total === 1 && yes === 1) pieces.push(["count", "it takes writes"]);
      else if (yes === total) pieces.push(["count", `all ${formatCount(total)} take writes`]);
      if (no) addCount(idsOf("no"), "red", `${formatCount(no)} without writes`);
      if (risk) addCount(idsOf("risk"), "red", `${formatCount(risk)} probably without writes`);
      if (unknown) addCount(idsOf("unknown"), "count", `${formatCount(unknown)} not known`);
    }
    if (this.page.lacksVerdicts) pieces.push(["count", this.page.loadingWord]);
    else if (withNewLeader.size) addCount(withNewLeader, "count", "new leaders", reportsElection);
    setPieces(byId("shards-note"), ...pieces);
  }

  /** The number of the last step up to the shown time that `explains` one of these shards; undefined: there is none. */
  #stepPiece(ids, explains) {
    const { incident, time, pointedStep } = this.page;
    const wanted = new Set(ids);
    const steps = incident?.steps ?? [];
    const isAbout = (step) => shardsOf(step).some((shard) => wanted.has(shard));
    const index = steps.findLastIndex((step) => isAbout(step) && explains(step) && step.at_ms <= time.at);
    if (index < 0) return undefined;
    const style = steps[index] === pointedStep ? "number.pointed" : "number";
    return [style, String(index + 1)];
  }
}

/** `keys` has `[className, text]` of each mark. */
function drawLegend(keys) {
  const createKey = ([className, text]) => element("span.key", [element(`i.${className}`), text]);
  rebuild(byId("shards-legend"), keys, () => keys.toReversed().map(createKey));
}
