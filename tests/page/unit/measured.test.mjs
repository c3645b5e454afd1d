import assert from "node:assert/strict";
import { test } from "node:test";

import { hitRatiosOf } from "../../../vizd/page/data/storage.js";
import { fineTimeline } from "../../../vizd/page/data/fine-timeline.js";
import { differences } from "../../../vizd/page/story/comparison.js";
import { cache, pressure, timeline } from "./daemon-data.mjs";

const BASE = 1_765_000_000_000;
const at = (ts, event) => ({ ...event, ts });
const fsync = (node, ms) => ({ node, event: { type: "Wal", data: { node, seg: 1, kind: { kind: "Fsync", ms } } } });

test("a spike of a second is in the measurements that are computed from events", () => {
  const coarse = timeline(BASE, 5_000, [10, 20], { 1: { p99: [400, 5] } });
  const events = [
    at(BASE + 100, fsync(1, 5)),
    at(BASE + 2_100, fsync(1, 400)),
    at(BASE + 2_200, fsync(1, 3)),
    at(BASE + 7_000, pressure(1, 0.5)),
  ];
  const fine = fineTimeline([{ events }], coarse, 1_000);
  assert.equal(fine.step_ms, 1_000);
  assert.deepEqual(fine.nodes[0].fsync_p99, [5, null, 400, null, null, null, null, null, null, null]);
  assert.equal(fine.nodes[0].pressure[7], 0.5);
  assert.deepEqual([fine.counts.wal[0], fine.counts.wal[9]], [2, 4]);
  const {
    nodes: [quarters],
  } = fineTimeline([{ events }], coarse, 250);
  assert.deepEqual([quarters.fsync_p99.length, quarters.fsync_p99.indexOf(400)], [40, 8]);
});

test("the short steps in a step that is not over have the rate of their fsyncs, and the others keep theirs", () => {
  const coarse = timeline(BASE, 1_000, [4, 2], { 1: {} });
  coarse.nodes[0].fsyncs = [4, null];
  const events = [0, 10, 20, 30, 1_100, 1_300].map((ms) => at(BASE + ms, fsync(1, 5)));
  const [fine] = fineTimeline([{ events }], coarse, 250).nodes;
  assert.deepEqual(fine.fsyncs, [4, 4, 4, 4, 4, 4, null, null]);
});

test("the largest difference from the time before is first, and small ones are left out", () => {
  const [counts, pressure] = [Array(4).fill(100), Array(4).fill(0.2)];
  const earlier = timeline(BASE, 1_000, counts, { 1: { p99: [7, 7, 7, 7] }, 2: { p99: [7, 7, 7, 7], pressure } });
  const later = timeline(BASE, 1_000, counts, {
    1: { p99: [200, 210, 190, 200] },
    2: { p99: [60, 60, 60, 60], pressure },
  });
  const found = differences(earlier, later, (node) => `node ${node}`);
  assert.deepEqual(
    found.map((each) => [each.text, each.before, each.now]),
    [
      ["typical fsync p99, node 1", 7, 200],
      ["typical fsync p99, node 2", 7, 60],
    ],
  );
});

test("each cache has its own hit ratios", () => {
  const events = [cache(2, "block", 0.5), cache(2, "row", 0.1), cache(2, "block", 0.75)];
  assert.deepEqual(hitRatiosOf([{ events }]).get("block"), [0.5, 0.75]);
});
