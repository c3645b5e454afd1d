import assert from "node:assert/strict";
import { test } from "node:test";

import { modelAt, severityOf } from "../../../vizd/page/data/model.js";
import { NodeLabels } from "../../../vizd/page/data/node-labels.js";
import { Storage } from "../../../vizd/page/data/storage.js";
import { Store, placed } from "../../../vizd/page/data/store.js";
import { shardLabel, shardState } from "../../../vizd/page/shards/label.js";
import {
  away,
  cache,
  heat,
  leaderless,
  led,
  moved,
  node,
  pressure,
  stall,
  stallSpan,
  timeline,
} from "./daemon-data.mjs";

const BASE = 1_765_000_000_000;

function store(nodes = [1, 2, 3]) {
  const made = new Store();
  made.coverage.take(
    { nodes: nodes.map((node) => ({ node, name: `node-${node}`, connected: true, lost: [], disconnected: [] })) },
    BASE,
  );
  return made;
}

function opened(of, node) {
  const storage = new Storage(node);
  of.storages.set(node, storage);
  return storage;
}

const batch = (at, ...events) => ({
  type: "batch",
  data: { window_start: at - 50, window_end: at, events: events.map((each) => ({ ...each, ts: at })) },
});

function model(of, at) {
  const nodeLabels = new NodeLabels();
  nodeLabels.update(of.clusterHistory.names);
  return modelAt({ store: of, nodeLabels }, at);
}

test("an event is shown at its own time, unless its clock is wrong", () => {
  assert.equal(placed(BASE - 3_600_000, BASE, BASE + 50), BASE + 50);
  assert.equal(placed(BASE + 20, BASE, BASE + 50), BASE + 20);
});

test("the number of the newest change is kept, to ask for later ones", () => {
  const of = store();
  of.applyStatuses({ change: 2, statuses: [led(7, 2, BASE + 100, 1)] });
  assert.equal(of.change, 2);
});

test("the history is rebuilt from the start of the log, and newer moves are kept", () => {
  const of = store();
  of.applyBatch(batch(BASE + 5_000, moved(7, "SnapshotStart")));
  of.replaceHistory(
    { change: 9, statuses: [led(7, 1, BASE - 5_000), led(7, 2, BASE + 1_000, 1)] },
    [{ ...moved(7, "Plan"), ts: BASE - 5_000 }],
    [],
  );
  assert.deepEqual(
    [0, 2_000].map((by) => of.clusterHistory.leadership(7, BASE + by).value.leader),
    [1, 2],
  );
  assert.deepEqual(
    [of.clusterHistory.moving(7, BASE), of.clusterHistory.moving(7, BASE + 6_000), of.change],
    [1, 2, 9],
  );
});

test("a node has the verdict and the label from the daemon, whatever its state is", () => {
  const of = store();
  of.applyStatuses({
    change: 1,
    statuses: [
      node(1, "up", BASE, { label: "db…1", name: "db-with-a-long-name-1" }),
      node(2, "not-reporting", BASE - 4_000),
      node(3, "unreachable", BASE, { state: "dead" }),
    ],
  });
  const { nodes, byNode } = model(of, BASE + 1_000);
  assert.deepEqual(
    nodes.map(({ title, look }) => [title, look.word]),
    [
      ["db…1", "up"],
      ["Node 2", "no data"],
      ["Node 3", "unreachable"],
    ],
  );
  assert.equal(byNode.get(2).since, BASE - 4_000);
});

test("a forgotten node is shown only at earlier times", () => {
  const of = store();
  of.applyStatuses({
    change: 1,
    statuses: [node(1, "dead", BASE), node(1, "dead", BASE + 1_000, { state: "forgotten" })],
  });
  assert.deepEqual(
    [500, 1_500].map((by) => model(of, BASE + by).nodes.length),
    [1, 0],
  );
});

test("each node has the number of its shards, and each shard the style of its verdict, also if it has a leader", () => {
  const of = store();
  of.applyStatuses({
    change: 1,
    statuses: [
      node(1, "up", BASE),
      led(1, 1, BASE),
      { ...led(2, 1, BASE), writes: "no", writes_detail: "Why." },
      leaderless(10, 2, BASE),
      away(11, 2, BASE),
    ],
  });
  const shown = model(of, BASE + 1_000);
  assert.equal(shown.byNode.get(1).leads, 2);
  assert.deepEqual(
    shown.shards.map((each) => [each.id, shardState(each)]),
    [
      [1, "calm"],
      [2, "none"],
      [10, "none"],
      [11, "unknown"],
    ],
  );
  assert.equal(shardLabel(shown.shards[1], shown), "Shard 2, led by node 1. It takes no writes. Why.");
});

test("high write pressure is a problem only while writes stall", () => {
  const of = store();
  of.applyStatuses({ change: 1, statuses: [node(3, "up", BASE)] });
  of.applyBatch(batch(BASE, pressure(3, 0.9, 0.7)));
  of.series.take(timeline(BASE - 2_000, 1_000, Array(3).fill(1), { 3: { pressure: Array(3).fill(0.9) } }));
  assert.equal(severityOf(model(of, BASE).byNode.get(3)), 0);
  of.writePressure.take({ spans: [stallSpan(3, BASE)], merged: [] });
  assert.equal(severityOf(model(of, BASE).byNode.get(3)), 2);
});

test("a stall ends after five seconds without a stall event", () => {
  const of = store();
  of.writePressure.take({ spans: [stallSpan(2, BASE, BASE + 3_000)], merged: [] });
  assert.equal(of.writePressure.stall(2, BASE + 4_000).from_ms, BASE);
  assert.equal(of.writePressure.stall(2, BASE + 9_000), undefined);
});

test("the stalls are requested again only if the stream reports one", () => {
  const of = store();
  of.applyBatch(batch(BASE, pressure(3, 0.9, 0.7)));
  assert.equal(of.writePressure.isOutdated, false);
  of.applyBatch(batch(BASE, stall(3)));
  assert.equal(of.writePressure.isOutdated, true);
});

test("the storage details are those of an open node", () => {
  const of = store();
  const storage = opened(of, 2);
  of.applyBatch(
    batch(
      BASE,
      heat(2, 1, 0, 0.2, 1),
      heat(2, 1, 0, 0.9, 2),
      heat(2, 1, 3, 0.1, 1),
      heat(1, 1, 0, 1, 1),
      cache(2, "block", 0.91),
      cache(1, "block", 0.5),
    ),
  );
  assert.deepEqual(storage.heatOf(1), [0.9, NaN, NaN, 0.1]);
  assert.equal(storage.caches.get("block"), 0.91);
});

test("a heat beyond the limit adds no slot and no level, and known heats still change", () => {
  const storage = new Storage(2);
  for (let shard = 0; shard < 40_000; shard++) storage.fold(heat(2, 1, 0, 0.5, shard), BASE);
  for (const event of [heat(2, 1, 1, 1), heat(2, 5, 0, 1), heat(2, 1, 0, 0.9)]) storage.fold(event, BASE);
  assert.deepEqual([storage.heatOf(1), storage.levels.size], [[0.9], 1]);
});

test("a move that both the stream and the history have is listed once", () => {
  const of = store();
  const phases = ["Plan", "SnapshotStart", "SnapshotDone", "Cutover"];
  const batches = phases.map((kind, index) => batch(BASE + index * 1_000, moved(7, kind)));
  for (const each of batches) of.applyBatch(each);
  const answered = batches.slice(0, 3).map((each) => each.data);
  of.replaceHistory({ change: 0, statuses: [] }, [], answered);
  assert.deepEqual(
    of.clusterHistory.changes.map((change) => change.kind),
    phases,
  );
});

test("the newest events of a forgotten node are dropped, but not those of the next node with its number", () => {
  const of = store();
  const swim = (publisher, kind, ts) => ({ ts, node: publisher, event: { type: "Swim", data: { node: 3, kind } } });
  const events = [swim(1, "Alive", BASE), swim(2, "Suspect", BASE), swim(1, "Confirm", BASE + 200)];
  of.applyBatch({ data: { window_start: BASE, window_end: BASE + 200, events } });
  of.applyStatuses({ change: 1, statuses: [{ ...node(1, "dead", BASE + 100), state: "forgotten" }] });
  assert.deepEqual([...of.newestEvents.keys()], ["Swim/Suspect", "Swim/Confirm"]);
});
