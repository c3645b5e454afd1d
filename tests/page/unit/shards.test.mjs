import assert from "node:assert/strict";
import { test } from "node:test";

import { MEASURES, shownMeasure } from "../../../vizd/page/data/measures.js";
import { lookOf } from "../../../vizd/page/data/model.js";
import { barsOf, measuredOf, tableRows } from "../../../vizd/page/data/shard-table.js";
import { comparedSpans, remarkOn } from "../../../vizd/page/story/comparison.js";
import { timeline } from "./daemon-data.mjs";

const node = (id, verdict = "up") => ({ id, verdict, look: lookOf(verdict) });
const shard = (id, leader, writes = "yes", reason = "majority") => ({ id, leader, writes, reason, replicas: [1, 2] });
const modelOf = (nodes, shards) => ({ nodes, shards, byNode: new Map(nodes.map((each) => [each.id, each])) });

const SHARDS = [
  shard(0, undefined, "unknown", "not-open"),
  shard(1, 1),
  shard(2, 2),
  shard(3, 1, "unknown", "stalled"),
  shard(4, 1, "no", "no-majority"),
  shard(40, 2),
];
const MODEL = modelOf([node(1), node(2)], SHARDS);
const MEASURED = measuredOf([
  { shard: 1, fsync_p99_ms: 5, heat: 0.9, stalls: 0 },
  { shard: 2, fsync_p99_ms: 80, heat: 0.1, stalls: 0 },
  { shard: 40, fsync_p99_ms: 1, heat: null, stalls: 2 },
]);
const order = (view) => tableRows(MODEL, MEASURED, { column: "writes", text: "", ...view }).map((each) => each.id);

test("the worst shards are first, then the slowest, and those that were never opened are last", () => {
  assert.deepEqual(order(), [4, 3, 40, 2, 1, 0]);
});

/** The order of shard 1, which is the slower one, and of shard 2, which has a replica on node 4. */
function orderWithNode4(verdict, measurements = {}) {
  const nodes = [node(1), node(2), node(3), node(4, verdict)];
  const shards = [
    { ...shard(1, 1), replicas: [1, 2, 3] },
    { ...shard(2, 1), replicas: [1, 2, 4], lacksSpare: true, hasLostSpare: verdict === "dead" },
  ];
  const measured = measuredOf([{ shard: 1, fsync_p99_ms: 80, ...measurements }]);
  return tableRows(modelOf(nodes, shards), measured, { column: "writes", text: "" }).map((each) => each.id);
}

test("a shard that has lost its spare replica is after those with stalls, and before those that are well", () => {
  assert.deepEqual(orderWithNode4("dead"), [2, 1]);
  assert.deepEqual(orderWithNode4("dead", { stalls: 1 }), [1, 2]);
});

test("a partition does not change the order of shards that take writes", () => {
  assert.deepEqual(orderWithNode4("partitioned"), [1, 2]);
});

test("a column sorts the highest value first, and a shard without one after all others", () => {
  assert.deepEqual(order({ column: "heat" }).slice(0, 2), [1, 2]);
  assert.deepEqual(order({ column: "shard", isReversed: true }), [40, 4, 3, 2, 1, 0]);
});

test("a bar and the beginning of a number filter the rows", () => {
  assert.deepEqual(
    [order({ bar: 2 }), order({ bar: "unknown" }), order({ text: "4" })],
    [
      [40, 2],
      [3, 0],
      [4, 40],
    ],
  );
});

test("each shard counts in one bar, and many nodes share one", () => {
  const counts = (bars) => Object.fromEntries(bars.map(({ key, count }) => [key, count]));
  assert.deepEqual(counts(barsOf(MODEL, 6)), { no: 1, unknown: 2, 1: 1, 2: 2 });
  const many = modelOf([node(1), node(2), node(3), node(4, "dead")], SHARDS);
  assert.deepEqual(counts(barsOf(many, 3)), { no: 1, unknown: 2, others: 3 });
});

test("the plots show the chosen measure, else that of the incident, if it has data", () => {
  const [offered, incident] = [["p99", "pressure"], { cause: "write-pressure" }];
  assert.equal(shownMeasure(offered, "p99", incident, false), "p99");
  assert.equal(shownMeasure(offered, "requests", incident, false), "pressure");
  assert.equal(shownMeasure([], undefined, undefined, true), "requests");
});

test("the axis of requests ends at a round number above the highest rate", () => {
  const ends = [0, 10, 11, 480, 501].map((highest) => MEASURES.requests.scale(highest).ticks[1][1]);
  assert.deepEqual(ends, ["10/s", "10/s", "20/s", "500/s", "1,000/s"]);
});

test("an hour earlier is the beginning of a shorter history, and does not overlap the span", () => {
  const minutes = (...values) => values.map((each) => each * 60_000);
  assert.deepEqual(comparedSpans(...minutes(100, 105), true, 0), [minutes(40, 45), minutes(100, 105)]);
  assert.deepEqual(comparedSpans(...minutes(3, 8), true, 0), [minutes(0, 4), minutes(4, 8)]);
  const [earlier, later] = comparedSpans(0, 100_000, true, 200_000);
  assert.equal(earlier[1], later[0], "before the buffer, the earlier span is still the earlier one");
});

test("a comparison names steps that are too long for its time, and then does not say that nothing differs", () => {
  const [fine, coarse, empty] = [timeline(0, 1_000, [3]), timeline(0, 5_000, [3]), timeline(0, 5_000, [])];
  const approximate = "Data of this age has steps of 5 s, so the values are approximate";
  assert.equal(remarkOn(coarse, fine, 10_000, true), `${approximate}.`);
  assert.equal(remarkOn(coarse, coarse, 49_000, false), `${approximate}, and can hide a difference.`);
  assert.equal(remarkOn(coarse, coarse, 50_000, false), "Nothing differs much.");
  assert.equal(remarkOn(fine, fine, 4_000, false), "Nothing differs much.");
  assert.equal(remarkOn(fine, fine, 4_000, true), "");
  assert.equal(remarkOn(empty, fine, 10_000, false), "There is no data for one of these times.");
});
