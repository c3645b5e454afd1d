/**
 * The storage engines at work: lanes for each open node, or for each replica of the open shard under its leaders.
 * Below them are the totals of the window. Lengths are CSS pixels.
 */
import { Memo, clamp, sum } from "../data/lists.js";
import { formatMs } from "../text/numbers.js";
import { add, element, rebuild, setHidden, setText } from "../ui/dom.js";
import { notAvailable } from "../ui/manual.js";
import { WaitButtons } from "../ui/wait-buttons.js";
import { isMark, lanesOf } from "./bars.js";
import { TITLE_HEIGHT, barRow, fsyncRow, leaderRow, missingTimes, ofNode, titleRow } from "./lane-rows.js";
import { LABEL, Picture, plotOf } from "./picture.js";
import { FsyncFetch, WindowFetch } from "./window-fetch.js";
import { titleText, totalTexts } from "./words.js";

const EVERY_MS = 1_000;
/** The daemon merges the spans beyond this number. The lanes have no room for more. */
const MAX_SPANS = 600;
/** About this many columns of fsyncs, each of whole seconds. */
const COLUMNS = 180;
/** The fsyncs are shown up to 256 ms at least, so that fast ones are low. */
const LEAST_BUCKETS = 9;
/** The highest lane of bars, and that of a phone. The fsyncs have the height of `FSYNC_LANES` of them. */
const MOST_LANE = 72;
const PHONE_LANE = 22;
const FSYNC_LANES = 2.5;
/** The height of the heading, the leaders, the axis and the margins. */
const AROUND = 92;

export class Lanes {
  /** `[className, text]` of each mark that the lanes have now. */
  legend = [];
  #rows = new Memo();

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.spans = new WindowFetch(page, "lanes", "api/storage", EVERY_MS);
    this.fsyncs = new FsyncFetch(page, "fsyncs", "api/storage/fsyncs", EVERY_MS);
    this.root = add(box, "div.over-time", undefined, { "data-part": "lanes", tabindex: -1 });
    this.picture = new Picture(page, this.root, "Storage over time");
    this.totals = add(this.root, "div.totals");
    this.note = add(this.root, "p");
    this.waitButtons = WaitButtons.forAll(page, add(this.root, "p.wait"), () => this.#longWaits);
    this.watchedNote = add(this.root, "p", notAvailable("Fsyncs, flushes and compactions"));
  }

  get #longWaits() {
    return [...this.spans.longWaits, ...this.fsyncs.longWaits];
  }

  draw(/** @type {Model} */ model) {
    const { page, spans, fsyncs } = this;
    const { selection, store, time } = page;
    const { shard } = selection;
    const nodes = shard === undefined ? page.openNodes.join() : undefined;
    spans.update({ nodes, shards: shard, limit: MAX_SPANS });
    fsyncs.update({ nodes, shard, step_ms: Math.ceil(time.seconds / COLUMNS) * 1_000 });
    const plot = plotOf(page);
    // The verdicts of a large cluster change all the time, and only the lanes of a shard show them.
    const verdictsVersion = shard === undefined ? undefined : store.clusterHistory.version;
    const data = [spans.answer, fsyncs.answer, store.clusterHistory, verdictsVersion, store.coverage.nodes];
    const replicas = replicasOf(model, shard)?.join();
    const looks = [selection, replicas, page.nodeLabels.nodes, store.fsyncLimitMs, plot.width, plot.shardsHeight];
    const rows = this.#rows.get([...data, ...looks], () => this.#build(model, plot));
    this.picture.draw(plot, rows);
    const isEmpty = !rows.some((row) => row.group) && this.watchedNote.hidden;
    setText(this.note, spans.note || fsyncs.note || (isEmpty ? "No storage events in this time." : ""));
    this.waitButtons.draw(this.#longWaits);
  }

  /** Return the rows, and update the legend and the texts below. */
  #build(/** @type {Model} */ model, /** @type {Plot} */ plot) {
    const { selection, store } = this.page;
    const isShard = selection.shard !== undefined;
    const all = this.#groups(model);
    const groups = all.filter(({ node, lanes, columns }) => !node.isWatched || lanes.length || columns.length);
    const hasTitles = isShard || all.length > 1;
    const height = laneHeight(groups, plot);
    const scale = fsyncScale(this.fsyncs.answer, store.fsyncLimitMs);
    const history = store.clusterHistory.shards.get(selection.shard);
    /** @type {PictureRow[]} */
    const rows = history ? [leaderRow(history, model.name, plot)] : [];
    const replicas = replicasOf(model, selection.shard);
    for (const { node, lanes, columns } of groups) {
      /** @type {PictureRow[]} */
      const own = lanes.map((lane) =>
        barRow(lane, isMark(lane) ? Math.min(height, TITLE_HEIGHT) : height, plot, !isShard),
      );
      if (columns.length) own.unshift(fsyncRow(columns, Math.floor(FSYNC_LANES * height), scale));
      // That one replica has done nothing can be the answer, so it keeps its name.
      const isSilent = !own.length && this.spans.answer && this.fsyncs.answer;
      if (hasTitles) rows.push(titleRow(titleText(node, isSilent, replicas)));
      rows.push(...own.map((row) => ofNode(row, node, store.coverage)));
    }
    const withLanes = groups.filter(({ lanes, columns }) => lanes.length || columns.length);
    const isHatched = withLanes.some(({ node }) => missingTimes(node.id, store.coverage, plot).length);
    this.legend = legendOf(groups, rows, scale, isHatched);
    this.#drawTotals(groups, hasTitles);
    setHidden(this.watchedNote, !all.some(({ node }) => node.isWatched));
    return rows;
  }

  /** `{node, lanes, columns}` of each open node, or of each node that has or had a replica of the open shard. */
  #groups(/** @type {Model} */ model) {
    const { answer } = this.spans;
    const { columns = [] } = this.fsyncs.answer ?? {};
    const { selection, openNodes } = this.page;
    const expected = replicasOf(model, selection.shard) ?? openNodes;
    const reporting = [...(answer?.totals ?? []), ...columns].map((item) => item.node);
    const ids = new Set([...expected, ...reporting]);
    const nodes = [...model.byNode.values()].filter((node) => ids.has(node.id));
    return nodes.map((node) => ({
      node,
      lanes: answer ? lanesOf(answer, node.id) : [],
      columns: columns.filter((column) => column.node === node.id),
    }));
  }

  #drawTotals(groups, hasTitles) {
    const all = groups.map(({ node, lanes }) => [hasTitles ? node.title : "Totals", totalTexts(lanes)]);
    const lines = all.filter(([, totals]) => totals.length);
    const createTotal = ([count, rest]) => element("span", [element("b", count), rest && `: ${rest} `]);
    const createLine = ([name, totals]) => [element("p", name), element("p", totals.map(createTotal))];
    rebuild(this.totals, lines, () => lines.flatMap(createLine));
  }
}

/** The known replicas of a shard at the shown time; undefined without such a shard. */
const replicasOf = (/** @type {Model} */ { shards }, shard) => shards.find(({ id }) => id === shard)?.replicas;

/** The height of a lane of bars with which all fill their room. If the least height is too much, they scroll. */
function laneHeight(groups, /** @type {Plot} */ { isPhone, shardsHeight }) {
  if (isPhone) return PHONE_LANE;
  const lanes = groups.flatMap((group) => group.lanes);
  const marks = lanes.filter(isMark).length;
  // Each node has a title, and a line of totals.
  const free = shardsHeight - AROUND - marks * (LABEL + 1) - groups.length * 2 * TITLE_HEIGHT;
  return clamp(Math.floor(free / (lanes.length - marks + groups.length * FSYNC_LANES)), LABEL, MOST_LANE);
}

/** The scale of `fsyncRow`. */
function fsyncScale(answer, limitMs) {
  const { columns = [], bounds_ms: bounds = [] } = answer ?? {};
  const used = Math.max(0, ...columns.map(({ counts }) => counts.length));
  const most = Math.max(0, ...columns.map(({ counts }) => Math.max(...counts)));
  const slow = bounds.filter((ms) => ms <= limitMs).length;
  return { bounds, used, buckets: Math.max(LEAST_BUCKETS, used + 1), most, slow };
}

function legendOf(groups, rows, { bounds, used, slow }, isHatched) {
  const total = (field) => sum(groups.flatMap((group) => group.lanes).map((lane) => lane[field]));
  const keys = [];
  if (used) keys.push(["shades", "few to many fsyncs"]);
  if (used > slow) keys.push(["slow", `≥ ${formatMs(bounds[slow])}`]);
  if (rows.some((row) => row.hasFaintBars)) keys.push(["merged", "several in one bar"]);
  if (total("unfinished") > total("failed")) keys.push(["open", "no end seen"]);
  if (total("failed")) keys.push(["open.failed", "failed"]);
  if (isHatched) keys.push(["unknown", "events missing or late"]);
  return keys;
}
