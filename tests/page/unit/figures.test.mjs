/** The figures of the page for a known load, at several instants within a step. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { nodesAt } from "../../../vizd/page/data/model.js";
import { NodeLabels } from "../../../vizd/page/data/node-labels.js";
import { Store } from "../../../vizd/page/data/store.js";
import { hottestAt } from "../../../vizd/page/storage/heat.js";
import { nearestPressure } from "../../../vizd/page/story/limits.js";
import { spansText } from "../../../vizd/page/story/stream.js";
import { node, pressure, stallSpan, timeline } from "./daemon-data.mjs";

const STEPS_MS = [1_000, 5_000, 10_000];

/** The times of [from, to) at an interval. */
const times = (from, to, everyMs) =>
  Array.from({ length: Math.ceil((to - from) / everyMs) }, (_, index) => from + index * everyMs);

/** For each step before `now`, what `reportAt(at)` has returned in it. It is asked every 50 ms; null is no report. */
function reportsByStep(reportAt, stepMs, now) {
  return times(0, now, stepMs).map((start) => {
    const reports = times(start, Math.min(now, start + stepMs), 50).map(reportAt);
    return reports.filter((report) => report !== null);
  });
}

/** A store with the timeline at `now`. Each of `loads` is the `reportAt` of a node. A step has its highest report. */
function storeAt(now, stepMs, field, ...loads) {
  const store = new Store();
  const nodes = {};
  loads.forEach((reportAt, id) => {
    const steps = reportsByStep(reportAt, stepMs, now);
    nodes[id] = { [field]: steps.map((reports) => (reports.length ? Math.max(...reports) : null)) };
    store.applyStatuses({ change: id, statuses: [node(id, "up", 0)] });
    store.writePressure.fold(pressure(id, 0));
  });
  store.series.take(timeline(0, stepMs, times(0, now, stepMs).fill(1), nodes), now);
  return store;
}

function nodesOf(store, at) {
  const nodeLabels = new NodeLabels();
  nodeLabels.update(store.clusterHistory.names);
  return nodesAt({ store, nodeLabels }, at);
}

const nearestOf = (store, at) => nearestPressure(nodesOf(store, at), store, at);

test("the fsync p99 of a steady load is the same at each instant, until the next answer", () => {
  const load = (at) => (at % 1_000 >= 900 ? 60 : 2);
  for (const stepMs of STEPS_MS) {
    for (const now of times(20_050, 20_000 + stepMs, 200)) {
      const store = storeAt(now, stepMs, "p99", load);
      for (const ageMs of [0, 2_000, 5_000]) assert.equal(nodesOf(store, now + ageMs)[0].p99, 60, `${stepMs}, ${now}`);
    }
  }
});

const recoversAt20s = (at) => (at < 20_000 ? 400 : 2);

test("the fsync p99 shows a recovery when its step is no longer young", () => {
  for (const stepMs of STEPS_MS) {
    for (const now of times(21_500, 31_000, 500)) {
      assert.equal(nodesOf(storeAt(now, stepMs, "p99", recoversAt20s), now)[0].p99, 2);
    }
  }
});

test("the fsync p99 of an earlier time is that of its own step", () => {
  for (const stepMs of STEPS_MS) {
    const store = storeAt(20_100 + stepMs, stepMs, "p99", recoversAt20s);
    assert.deepEqual([nodesOf(store, 19_900)[0].p99, nodesOf(store, 20_100)[0].p99], [400, 2]);
  }
});

test("the pressure nearest to its limit is that of the highest engine, also between its reports", () => {
  const engines = (ratiosByOffset) => (at) => ratiosByOffset[at % 10_000] ?? null;
  const loads = [engines({ 2_000: 0.5 }), engines({ 1_000: 0.25, 4_950: 0.75, 7_000: 0.25 })];
  for (const stepMs of STEPS_MS) {
    for (const now of times(20_400, 30_000, 500)) {
      const store = storeAt(now, stepMs, "pressure", ...loads);
      for (const ageMs of [0, 5_000]) {
        const nearest = nearestOf(store, now + ageMs);
        assert.deepEqual([nearest.label, nearest.pressure], ["node 1", 0.75]);
      }
    }
  }
});

const fallsAt20s = (at) => (at < 20_000 ? 0.875 : 0.125);

test("a peak of pressure is nearest to the limit for 12 s, together with its stall", () => {
  const shownAt = (now, ageMs = 0) => {
    const store = storeAt(now, 1_000, "pressure", fallsAt20s);
    store.writePressure.take({ spans: [stallSpan(0, 18_000, 19_500)], merged: [] });
    return nearestOf(store, now + ageMs);
  };
  assert.equal(shownAt(31_900).pressure, 0.875);
  assert.ok(shownAt(31_900, 2_000).stall);
  assert.equal(shownAt(32_000).pressure, 0.125);
});

test("a dead node is not nearest to a limit", () => {
  const store = storeAt(22_000, 1_000, "pressure", fallsAt20s);
  store.applyStatuses({ change: 2, statuses: [node(0, "dead", 21_000)] });
  assert.equal(nearestOf(store, 22_000), undefined);
});

test("the pressure beside a plot is that of the curve, live and at the pointer", () => {
  const store = storeAt(27_000, 1_000, "pressure", fallsAt20s);
  for (const at of times(18_000, 27_001, 500)) assert.equal(nodesOf(store, at)[0].pressure, fallsAt20s(at));
});

/** The hottest shard at `now`. Each of `rates` returns the load of a shard, which is reported early in each second. */
function hottestOf(now, ...rates) {
  const shards = rates.map((rateAt, shard) => {
    const steps = reportsByStep((at) => (at % 1_000 === 50 ? rateAt(at) : 0), 5_000, now);
    return { shard, counts: steps.map((reports) => reports.reduce((sum, count) => sum + count)) };
  });
  const coveredMs = times(0, now, 5_000).map((start) => Math.min(5_000, now - start));
  return hottestAt({ from: 0, step_ms: 5_000, covered_ms: coveredMs, shards }, now);
}

const steady = (rate) => () => rate;
const changesAt10s = (before, after) => (at) => (at < 10_000 ? before : after);

test("the busiest shard has its true rate at each instant of a period, whether it is hot or not", () => {
  for (const sent of [500, 5_000]) {
    for (const now of times(10_100, 15_000, 250)) {
      const { shard, rate, others } = hottestOf(now, steady(200), steady(sent));
      assert.deepEqual([shard, rate, others], [1, sent, 200]);
    }
  }
});

test("a shard that becomes hot is named in the open period, also if another one was hot before", () => {
  for (const now of times(12_100, 15_000, 500)) {
    for (const other of [steady(120), changesAt10s(5_000, 120)]) {
      const { shard, since } = hottestOf(now, other, changesAt10s(100, 5_000));
      assert.deepEqual([shard, since], [1, 10_000]);
    }
  }
});

test("a shard stops being hot in the open period", () => {
  const { shard, since } = hottestOf(12_100, steady(120), changesAt10s(5_000, 100));
  assert.deepEqual([shard, since], [0, undefined]);
});

test("after an idle period, the open one names the busiest shard", () => {
  assert.equal(hottestOf(12_100, changesAt10s(0, 100), changesAt10s(0, 120)).shard, 1);
});

test("the rates of events are labelled with their own time, which is at most that of their plots", () => {
  assert.equal(spansText(48, 1_000, true), "plot 48 s, mean of 10 s");
  assert.equal(spansText(7, 1_000, true), "plot 7 s, mean of 7 s");
  assert.equal(spansText(8, 10_000, true), "plot 80 s, mean of 80 s");
  assert.equal(spansText(60, 10_000, true), "plot 10 min, mean of 100 s");
  assert.equal(spansText(48, 1_000, false), "last 48 s");
});
