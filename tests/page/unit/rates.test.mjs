import assert from "node:assert/strict";
import { test } from "node:test";

import { fineTimeline } from "../../../vizd/page/data/fine-timeline.js";
import { nodesAt } from "../../../vizd/page/data/model.js";
import { eventRate, storedRates } from "../../../vizd/page/data/rates.js";
import { Store } from "../../../vizd/page/data/store.js";
import { node, timeline } from "./daemon-data.mjs";

const BASE = 1_765_000_000_000;
const HOUR_BEFORE = BASE - 3_600_000;
const _ = null;

/** An answer from `BASE` on. `nodes` has the arrays of each node, whose coverage is by default complete. */
function answerOf(nodes, { stepMs = 1_000, counts = Object.values(nodes[0])[0].map(() => 1) } = {}) {
  const coverage = counts.map(() => "complete");
  const items = nodes.map((arrays, index) => ({ node: index + 1, coverage, ...arrays }));
  return { ...timeline(BASE, stepMs, counts), nodes: items };
}

/** The sources of the rates, and the time `at` in the middle of the newest step. */
function pageOf(answer, oldestAt = HOUR_BEFORE) {
  const store = new Store();
  store.series.take(answer);
  store.clusterHistory.addStatus(node(1, "up", HOUR_BEFORE));
  return { store, oldestAt, at: store.series.range[1] - answer.step_ms / 2 };
}

function firstNode(page, isWatched = false) {
  return nodesAt({ ...page, nodeLabels: { nodes: [{ id: 1, isWatched }] } }, page.at)[0];
}

const writesOf = (arrays) => firstNode(pageOf(answerOf([arrays]))).engineWrites;
const stored = (page) => storedRates(page, page.at);

test("the rate of events is that of the newest complete steps", () => {
  const page = pageOf(timeline(BASE, 1_000, [100, 200, 300, 400, 7]));
  assert.equal(eventRate(page, page.at), 300);
  assert.equal(eventRate({ store: new Store() }, BASE), NaN);
});

test("the cluster stores the sum of its nodes, without the step that is not over", () => {
  const nodes = [{ fsyncs: [10, 10, 25, 1], engine_writes: [50, 60, 70, 1] }, { fsyncs: [5, _, 10, 1] }];
  assert.deepEqual(stored(pageOf(answerOf(nodes))), { fsyncs: 20, engineWrites: 60, writes: NaN });
});

test("the first step of the log does not count, unless it is nearly whole", () => {
  const answer = answerOf([{ engine_writes: [_, 8, 8, _] }], { counts: [10, 40, 40, 3] });
  const young = pageOf(answer, BASE + 750);
  assert.deepEqual([eventRate(young, young.at), stored(young).engineWrites, firstNode(young).engineWrites], [40, 8, 8]);
  const file = pageOf(answerOf([{ engine_writes: [99, _] }], { stepMs: 10_000, counts: [600, 300] }), BASE + 60);
  assert.deepEqual([eventRate(file, file.at), stored(file).engineWrites], [60, 99]);
});

test("the shorter steps of a partial one do not count either", () => {
  const answer = fineTimeline([], answerOf([{ engine_writes: [_, 100, _] }], { counts: [10, 40, 40] }), 250);
  const page = pageOf(answer, BASE + 750);
  assert.deepEqual([eventRate(page, BASE + 1_500), stored(page).engineWrites], [40, 100]);
});

test("the steps in which the daemon has started or a node has first connected do not count", () => {
  const restarted = pageOf(timeline(BASE, 1_000, [40, _, 10, 40, 3]));
  assert.equal(eventRate(restarted, restarted.at), 40);
  const coverage = [_, "complete", "complete", "complete"];
  const nodes = [{ fsyncs: [50, 50, 50, _] }, { fsyncs: [_, _, 50, _], coverage }];
  const page = pageOf(answerOf(nodes, { counts: [50, 60, 100, 3] }));
  assert.deepEqual([stored(page).fsyncs, eventRate(page, page.at)], [100, 75]);
});

test("a node that has disconnected adds nothing to what the cluster stores", () => {
  const coverage = ["complete", "disconnected", "disconnected", "disconnected"];
  const page = pageOf(answerOf([{ fsyncs: [50, 50, 50, _] }, { fsyncs: [50, _, _, _], coverage }]));
  assert.equal(stored(page).fsyncs, 50);
});

test("one write in 4 s is a steady low rate", () => {
  for (let phase = 0; phase < 4; phase++) {
    const steps = Array.from({ length: 20 }, (_, step) => (step % 4 === phase ? 1 : null));
    const rate = writesOf({ engine_writes: [...steps, _] });
    assert.ok(rate >= 0.2 && rate <= 0.3, `${rate} in phase ${phase}`);
  }
});

test("a high rate is the newest value, also after a late report, and then 0", () => {
  assert.equal(writesOf({ engine_writes: [50, 50, 100, _, _] }), 100);
  assert.equal(writesOf({ engine_writes: [50, 50, 100, _, _, _, _, _] }), 0);
});

test("an empty step is not 0 if events are lost or late, or the node is disconnected or watched", () => {
  const engine_writes = [4, 4, _, _, _];
  assert.equal(writesOf({ engine_writes }), 2);
  for (const status of ["lossy", "disconnected"]) {
    assert.equal(writesOf({ engine_writes, coverage: ["complete", "complete", status, status, status] }), 4);
  }
  const page = pageOf(answerOf([{ engine_writes }]));
  assert.equal(firstNode(page, true).engineWrites, NaN);
  page.store.coverage.take({ nodes: [{ node: 1, late: [{ from_ms: BASE + 2_000, to_ms: BASE + 5_000 }] }] });
  assert.equal(firstNode(page).engineWrites, 4);
  assert.equal(writesOf({ fsyncs: [1, 1, 1] }), NaN);
});

test("the low rate of a watched node is the mean of its reports, but its failures end with the next one", () => {
  const page = pageOf(answerOf([{ writes_succeeded: [0.5, _, 0, _], writes_failed: [3, _, 0, _] }]));
  const { writes, writesFailed } = firstNode(page, true);
  assert.deepEqual([writes, writesFailed, stored(page).writes], [0.25, 0, 0.25]);
});

test("a rate in long steps stays until the next answer is overdue", () => {
  // The newest step has no rate until it is over.
  const answer = answerOf([{ engine_writes: [50, 50, _] }], { stepMs: 10_000 });
  const page = pageOf(answer);
  const requestedAt = BASE + 29_900;
  page.store.series.take(answer, requestedAt);
  const rateAfter = (ms) => firstNode({ ...page, at: requestedAt + ms }).engineWrites;
  assert.deepEqual([0, 5_500, 11_000].map(rateAfter), [50, 50, NaN]);
});
