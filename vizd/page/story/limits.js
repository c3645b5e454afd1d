/**
 * A part of the calm story that shows how much reserve the cluster has: the highest write pressure, the slowest fsyncs,
 * and the fewest working replicas of a shard.
 */
import { sortedBy } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { formatMs, formatPercent } from "../text/numbers.js";
import { add, element, part, setHidden, setPieces, setStyles, setText, showEach } from "../ui/dom.js";

/** Each engine reports its write pressure every 10 s, so this time has a report of each. */
const PRESSURE_SPAN_MS = 12_000;

export class Limits {
  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    const { root, note, body } = part(parent, "Nearest to a limit");
    this.root = root;
    this.note = note;
    this.rows = add(body, "div.limits");
    this.meanings = add(body, "div");
  }

  draw(/** @type {Model} */ { at, nodes }) {
    const { time, isOld, store } = this.page;
    const { fsyncLimitMs } = store;
    const rows = [];
    const meanings = [];
    const mostPressed = nearestPressure(nodes, store, at);
    if (mostPressed) {
      rows.push(pressureRow(mostPressed, store.writePressure.isLoaded));
      meanings.push(MEASURES.pressure.meaning);
    }
    const slowest = highest(nodes, (node) => node.p99);
    if (slowest && fsyncLimitMs < Infinity) {
      rows.push(fsyncRow(slowest, fsyncLimitMs));
      meanings.push(MEASURES.p99.meaning);
    }
    if (store.spares?.of) rows.push(replicaRow(store.spares));

    const note = time.isLive && !time.file ? "last seconds" : "";
    setHidden(this.root, !rows.length || isOld);
    setText(this.note, note);
    showEach(this.rows, rows, createLimitRow, showLimit);
    showEach(this.meanings, meanings, () => element("p.explained"), setText);
  }
}

/** `{label, pressure, limit, stall}` of the node whose recent peak of pressure is nearest to its limit; or undefined. */
export function nearestPressure(nodes, /** @type {Store} */ { series, writePressure }, at) {
  const from = series.startOfLast(PRESSURE_SPAN_MS, at);
  const peaks = nodes.map(({ id, label, limit, pressure: latest }) => {
    // The latest value can be older than the span. If it is NaN, as for a dead node, so is the result.
    const pressure = Math.max(latest, ...series.values(id, "pressure", from, at));
    const stall = writePressure.stall(id, at, at - from);
    return { label, pressure, limit, stall };
  });
  return highest(peaks, ({ pressure, limit }) => pressure / limit);
}

/** The node with the highest value; undefined if no node has one. */
function highest(nodes, valueOf) {
  // A missing value is NaN, which fails the comparison.
  const measured = nodes.filter((node) => valueOf(node) >= 0);
  return sortedBy(measured, (node) => -valueOf(node))[0];
}

function replicaRow(/** @type {Spares} */ { fewest, of }) {
  return { name: "working replicas, fewest", value: String(fewest), rest: ` of ${of}` };
}

function fsyncRow({ label, p99 }, limitMs) {
  return { name: `fsync p99, ${label}`, value: formatMs(p99), rest: `, limit ${limitMs} ms`, share: p99 / limitMs };
}

/** Above the limit there is no gauge, but a word on stalls: real nodes report high pressure all the time. */
function pressureRow({ label, pressure, limit, stall }, areStallsLoaded) {
  const name = `write pressure, ${label}`;
  const value = formatPercent(pressure * 100);
  if (pressure < limit) return { name, value, rest: `, limit ${formatPercent(limit * 100)}`, share: pressure / limit };
  if (stall) return { name, value, rest: ", some stalls" };
  return { name, value, rest: areStallsLoaded ? ", no stalls" : "" };
}

function createLimitRow() {
  const gauge = element("span.gauge", [element("i")]);
  return element("p.change", [element("span"), gauge, element("span.value")]);
}

/** `share` is that of the limit; undefined: the row has no gauge. */
function showLimit(row, { name, value, rest, share }) {
  const [label, gauge, text] = row.children;
  setText(label, name);
  setHidden(gauge, share === undefined);
  setStyles(gauge.firstChild, { width: `${Math.min(1, share ?? 0) * 100}%` });
  setPieces(text, ["b", value], rest);
}
