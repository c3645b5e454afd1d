import assert from "node:assert/strict";
import { test } from "node:test";

import { barsOf, lanesOf } from "../../../vizd/page/storage/bars.js";
import { carriedOver, itemAt, moved } from "../../../vizd/page/storage/cursor.js";
import { fsyncColumns } from "../../../vizd/page/storage/fsyncs.js";
import { heatBands, hottestAt, labelsOf, shadeOf, shadedRuns, stoppedRuns } from "../../../vizd/page/storage/heat.js";
import { barRow } from "../../../vizd/page/storage/lane-rows.js";
import {
  barText,
  hottestText,
  laneName,
  stoppedText,
  titleText,
  laneValue,
  totalTexts,
} from "../../../vizd/page/storage/words.js";
import { zone } from "../../../vizd/page/text/clocks.js";

zone.isUtc = true;

const LANE = { kind: "flush", node: 1, level: null };
const span = (from_ms, until_ms, more) => ({ ...LANE, shard: 7, from_ms, until_ms, end: "done", ...more });

function bars(spans, tracks = 3, merged = []) {
  const [lane] = lanesOf({ totals: [{ ...LANE, kind: spans[0].kind }], spans, marks: [], merged }, 1);
  return barsOf(lane.pieces, tracks, 10);
}

test("a node has lanes only for what it has done, and totals over all levels", () => {
  const total = (kind, level, node = 1) => ({ kind, level, node, count: 2, failed: 0, in_bytes: 300, out_bytes: 100 });
  const totals = [total("compaction", 3), total("stall", null, 2), total("compaction", 0), total("flush", null)];
  const lanes = lanesOf({ totals, spans: [], marks: [], merged: [] }, 1);
  assert.deepEqual(lanes.map(laneName), ["Flushes", "Compactions L0", "Compactions L3"]);
  assert.deepEqual(totalTexts(lanes)[1], ["4 compactions", "600 B in, 200 B out, write amplification 3.0×"]);
});

test("the total of stalls does not claim to be the time in which the node stalled", () => {
  const stalls = { kind: "stall", level: null, count: 30, failed: 0, in_bytes: 0, out_bytes: 0, total_ms: 12_000 };
  assert.deepEqual(totalTexts([stalls]), [["30 write stalls", "sum of durations 12 s"]]);
});

test("the name of a node says that it is no replica only if the replicas are known", () => {
  const node = { id: 2, title: "Node 2" };
  assert.equal(titleText(node, false, [0, 1, 3]), "Node 2: not a known replica at this time");
  assert.equal(titleText(node, true, [0, 1, 2]), "Node 2: no storage events");
  assert.equal(titleText(node, false, []), "Node 2");
  assert.equal(titleText(node, false, undefined), "Node 2");
});

test("only spans of the same time are on different tracks", () => {
  assert.deepEqual(
    bars([span(0, 100), span(50, 90), span(100, 200)]).map((bar) => bar.track),
    [0, 1, 0],
  );
});

test("the legend explains merged bars only if they can be seen beside the longest", () => {
  const plot = { from: 0, to: 1_000, until: 1_000, width: 1_000, scale: (at) => at };
  const hasFaintBars = (spans) => {
    const [lane] = lanesOf({ totals: [{ ...LANE, count: spans.length }], spans, marks: [], merged: [] }, 1);
    return barRow(lane, 8, plot, false).hasFaintBars;
  };
  assert.equal(hasFaintBars([span(0, 100), span(20, 50)]), false);
  assert.equal(hasFaintBars([span(0, 100), span(80, 150)]), true);
});

test("many spans merge, each is counted, and the longest keeps its bar", () => {
  const longest = span(300, 700, { shard: 9 });
  const short = Array.from({ length: 500 }, (_, index) => span(2 * index, 2 * index + 1));
  const byDaemon = { ...LANE, from_ms: 0, until_ms: 50, count: 99, unfinished: 0, longest: span(5, 6) };
  const all = bars([...short, longest], 1, [byDaemon]);
  assert.ok(all.length < 100);
  assert.equal(
    all.reduce((total, bar) => total + bar.count, 0),
    600,
  );
  assert.match(
    barText(all.find((bar) => bar.span === longest)),
    /^\d+ flushes.*The longest:\nFlush, shard 9.*\nTook 400 ms/,
  );
});

test("a bar tells its shard, duration, reason and bytes", () => {
  const [bar] = bars([span(0, 1_250, { reason: "WalAge", in_bytes: 4e6, out_bytes: 3e6 })]);
  assert.equal(
    barText(bar),
    "Flush, shard 7, at 00:00:00.0.\nTook 1.2 s.\nReason: the WAL was old.\n4 MB in, 3 MB out.",
  );
});

test("a bar without a start or an end claims no duration", () => {
  const second = (more) => barText(bars([span(0, 900, more)])[0]).split("\n")[1];
  assert.equal(second({ end: "running" }), "Still running after 900 ms.");
  assert.equal(second({ start_unknown: true }), "Only its end was reported.");
  assert.equal(second({ kind: "stall" }), "900 ms until its last report.");
  for (const end of ["restarted", "stopped", "lost"]) assert.match(second({ end }), /^End not known/);
});

test("new steps of fsyncs replace the unfinished one, and old ones are dropped", () => {
  const answer = (from, ...counts) => ({ from, step_ms: 10, nodes: [{ node: 1, counts }] });
  const first = fsyncColumns(answer(0, [1], [2], [], [3]), [], 0);
  const columns = fsyncColumns(answer(30, [4], [5]), first, 10);
  assert.deepEqual(
    columns.map(({ from, counts }) => `${from}:${counts}`),
    ["10:2", "30:4", "40:5"],
  );
});

test("the keys lead from a bar to one of its shard, and the cursor stays in new data", () => {
  const rows = () => [
    { key: "a", items: bars([span(0, 50), span(60, 200, { shard: 8 })]) },
    { items: [] },
    { key: "b", items: bars([span(100, 150)]) },
  ];
  const old = rows();
  const above = moved(old, { row: old[2], item: old[2].items[0] }, "ArrowUp");
  assert.equal(above.item, old[0].items[0]);
  assert.equal(moved(old, above, "ArrowLeft").item, above.item);
  const fresh = rows();
  assert.equal(carriedOver(fresh, moved(old, above, "ArrowRight")).item, fresh[0].items[1]);
  assert.equal(carriedOver([], above), undefined);
});

/** Of 1,024 shards, 412 becomes hot and 700 stops for a moment. The first step has no data. */
const HEAT = {
  from: 0,
  step_ms: 5_000,
  covered_ms: [0, 5_000, 5_000, 5_000],
  shards: Array.from({ length: 1_024 }, (_, shard) => ({
    shard,
    counts: shard === 412 ? [0, 10, 500, 500] : [0, 10, 10, 10],
    no_writes: shard === 700 ? [[6_000, 6_100]] : [],
    at_risk: [],
  })),
};

test("one hot and one stopped shard of 1,024 are seen, named and hit", () => {
  const { bands, top, hotRate } = heatBands(HEAT, 60);
  const strong = bands.flatMap((band) => band.cells).filter((cell) => shadeOf(cell.rate / top) > 1);
  assert.deepEqual(
    strong.map((cell) => cell.shard),
    [412, 412],
  );
  assert.deepEqual(
    [...labelsOf(bands, 5, hotRate).values()].filter(Boolean).map((item) => item.shard),
    [412, 700],
  );
  const { cells, stops } = bands.find((band) => band.stops.length);
  assert.equal(cells.length, 3);
  assert.equal(itemAt([...stops, ...cells], 6_200, 200).shard, 700);
});

test("the newest cell ends with its data, so that no recovery follows a stop that lasts", () => {
  const endsOf = (coveredMs) => {
    const row = { shard: 0, counts: coveredMs.map(() => 9), no_writes: [], at_risk: [] };
    const [{ cells }] = heatBands({ from: 0, step_ms: 5_000, covered_ms: coveredMs, shards: [row] }, 60).bands;
    return cells.map((cell) => cell.to);
  };
  assert.deepEqual(endsOf([5_000, 3_000]), [5_000, 8_000]);
  assert.deepEqual(endsOf([5_000, 3_000, 0]), [5_000, 8_000]);
  // The daemon has started in the first step.
  assert.deepEqual(endsOf([3_000, 1_000]), [5_000]);
});

test("the map counts the shards that stopped, each once", () => {
  const text = (times) => {
    const shards = HEAT.shards.map((row) => ({ ...row, ...times }));
    return stoppedText(heatBands({ ...HEAT, shards }, 60).bands);
  };
  assert.equal(text({}), "");
  assert.equal(
    text({
      no_writes: [
        [1, 2],
        [6, 7],
      ],
    }),
    "1,024 shards stopped in this time.",
  );
  assert.equal(text({ at_risk: [[1, 2]] }), "1,024 shards stopped or were at risk in this time.");
});

test("cells of one shade are painted at once, but not over a step without data", () => {
  const cell = (from, rate) => ({ from, to: from + 5, rate });
  assert.deepEqual(shadedRuns([cell(0, 1), cell(5, 2), cell(15, 2), cell(20, 100)], 100), [
    { from: 0, to: 10, shade: 1 },
    { from: 15, to: 20, shade: 1 },
    { from: 20, to: 25, shade: 5 },
  ]);
});

test("stops of one kind that overlap are painted at once", () => {
  const stop = (from, to, stake = "no") => ({ from, to, stake });
  const stops = [stop(12, 13), stop(2, 4), stop(0, 9), stop(8, 12, "risk")];
  assert.deepEqual(stoppedRuns(stops, "no"), [stop(0, 9), stop(12, 13)]);
});

test("a shard is hot since it has stood out, and none is under an even load", () => {
  const text = (at) => hottestText(hottestAt(HEAT, at), "fsyncs");
  assert.equal(text(30_000), " has been hot since 00:00:10: 100 fsyncs/s on all replicas. The others average 2/s.");
  assert.match(text(7_000), /^ is the busiest/);
  assert.equal(hottestAt(HEAT, 0), undefined);
});

test("a single fsync makes no shard hot, also in a step that has just begun", () => {
  const shards = [
    { shard: 0, counts: [1, 1] },
    { shard: 1, counts: [0, 0] },
  ];
  const { rate, since } = hottestAt({ ...HEAT, covered_ms: [5_000, 50], shards }, 5_050);
  assert.deepEqual([rate, since], [0.2, undefined]);
});

test("under a light load, the shard that leads by chance is not hot", () => {
  const shards = HEAT.shards.map(({ shard }) => ({ shard, counts: [shard ? 4 : 18] }));
  assert.equal(hottestAt({ ...HEAT, covered_ms: [5_000], shards }, 0).since, undefined);
});

test("equal input and output are shown as output, and a maximum says if it leaves out spans", () => {
  const lane = { kind: "compaction", count: 2, unfinished: 1, longest_ms: 500, in_bytes: 9_000, out_bytes: 9_000 };
  assert.deepEqual(totalTexts([lane]), [["2 compactions", "9 kB out"]]);
  assert.equal(laneValue(lane), "2, max ≥ 500 ms");
});

/** The texts of a lane that has one span of 4 s that is done, and these without an end. */
function textsWith(kind, unfinishedSpans, merged = []) {
  const unfinished = unfinishedSpans.length + merged.reduce((count, group) => count + group.unfinished, 0);
  const total = { ...LANE, kind, count: 1 + unfinished, unfinished, failed: 0, total_ms: 4_000, longest_ms: 4_000 };
  const spans = [span(0, 4_000), ...unfinishedSpans].map((each) => ({ ...each, kind }));
  const lanes = lanesOf({ totals: [total], spans, marks: [], merged }, 1);
  return [laneValue(lanes[0]), totalTexts(lanes)[0][1]];
}

test("stalls without an end count until their last report, also on a node that has died", () => {
  const stalls = [span(0, 70_000, { end: "running" }), span(0, 46_000, { end: "lost" })];
  assert.deepEqual(textsWith("stall", stalls), ["3, max ≥ 1 min 10 s", "sum of durations ≥ 2 min"]);
  assert.deepEqual(textsWith("stall", []), ["1, max 4.0 s", "sum of durations 4.0 s"]);
});

test("a flush or a compaction without an end counts only while it runs", () => {
  for (const kind of ["flush", "compaction"]) {
    assert.equal(textsWith(kind, [span(0, 55_000, { end: "running" })])[0], "2, max ≥ 55 s");
    for (const end of ["failed", "restarted", "stopped", "lost"])
      assert.equal(textsWith(kind, [span(0, 55_000, { end })])[0], "2, max ≥ 4.0 s");
  }
});

test("of stalls that the daemon has merged, only the longest is known", () => {
  const group = { ...LANE, kind: "stall", from_ms: 0, until_ms: 30_000, count: 5, unfinished: 5 };
  const longest = span(0, 20_000, { kind: "stall", end: "running" });
  assert.deepEqual(textsWith("stall", [], [{ ...group, longest }]), ["6, max ≥ 20 s", "sum of durations ≥ 24 s"]);
});

test("a stall that was reported once and may continue has no duration", () => {
  const total = { ...LANE, kind: "stall", count: 1, unfinished: 1, total_ms: 0, longest_ms: 0 };
  const spans = [span(500, 500, { kind: "stall", end: "running" })];
  const lanes = lanesOf({ totals: [total], spans, marks: [], merged: [] }, 1);
  assert.deepEqual([laneValue(lanes[0]), totalTexts(lanes)], ["1", [["1 write stall", "duration not known"]]]);
});
