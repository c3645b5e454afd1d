import assert from "node:assert/strict";
import { test } from "node:test";

import { ClusterHistory } from "../../../vizd/page/data/cluster-history.js";
import { away, leaderless, led, moved, node } from "./daemon-data.mjs";

function told(...statuses) {
  const clusterHistory = new ClusterHistory();
  statuses.forEach((status) => clusterHistory.addStatus(status));
  return clusterHistory;
}

test("the leader at any time is the one that the daemon reported", () => {
  const clusterHistory = told(led(7, 1, 100), leaderless(7, 1, 200), led(7, 3, 250, 1), away(7, 3, 300));
  assert.equal(clusterHistory.leadership(7, 50), undefined);
  assert.deepEqual(
    [100, 249, 299, 999].map((at) => clusterHistory.leadership(7, at).value.leader),
    [1, null, 3, undefined],
  );
  assert.equal(clusterHistory.leadership(7, 999).at, 300);
});

test("a node has each verdict from the time at which the daemon came to it", () => {
  const clusterHistory = told(
    node(2, "up", 100),
    node(2, "unreachable", 200, { state: "dead", since_ms: 150 }),
    node(2, "dead", 300, { state: "dead", since_ms: 150 }),
  );
  assert.deepEqual(
    [50, 160, 250, 350].map((at) => clusterHistory.verdict(2, at)?.value),
    [undefined, "up", "unreachable", "dead"],
  );
});

test("a repeated status is not a change", () => {
  const clusterHistory = told(led(7, 2, 100), node(1, "up", 110), led(7, 2, 100), node(1, "up", 110));
  assert.deepEqual(clusterHistory.changes, []);
});

test("changes contain the previous leader", () => {
  const clusterHistory = told(led(7, 2, 100), led(7, 3, 200, 2));
  assert.deepEqual(
    clusterHistory.changes.map(({ at, leader, before, lost }) => ({ at, leader, before, lost })),
    [{ at: 200, leader: 3, before: 2, lost: 2 }],
  );
});

test("an election that was reported late is listed at its own time", () => {
  const clusterHistory = told(led(7, 2, 100), { ...led(7, 3, 200, 2), changed_ms: 900 });
  assert.equal(clusterHistory.changes[0].at, 200);
});

test("a forgotten shard keeps its past, and only the last forgotten nodes are kept", () => {
  const clusterHistory = told(
    leaderless(7, 2, 100),
    { ...leaderless(7, 2, 200), state: "forgotten" },
    node(0, "up", 100),
  );
  for (let number = 1; number <= 500; number++)
    clusterHistory.addStatus(node(number, "dead", 200, { state: "forgotten" }));
  assert.deepEqual([clusterHistory.nodes.size, clusterHistory.names.size], [101, 101]);
  assert.equal(clusterHistory.leadership(7, 199).value.leader, null);
  assert.equal(clusterHistory.leadership(7, 200), undefined);
  assert.deepEqual(clusterHistory.stakeSpans.countByColumn("no", 300, 400, 1), [0]);
});

test("each column has the number of shards without writes in its time, with or without a leader", () => {
  const clusterHistory = told(
    led(1, 1, 0),
    led(2, 1, 0),
    leaderless(1, 1, 10),
    { ...led(2, 1, 0), writes: "no", changed_ms: 12 },
    led(1, 2, 15, 1),
    away(2, 1, 38),
  );
  assert.deepEqual(clusterHistory.stakeSpans.countByColumn("no", 0, 40, 4), [0, 2, 1, 1]);
  assert.deepEqual(
    ["no", "unknown"].map((writes) => clusterHistory.stakeSpans.countByColumn(writes, 40, 80, 2)),
    [
      [0, 0],
      [1, 1],
    ],
  );
});

test("a move has four phases, and ends with the last", () => {
  const clusterHistory = new ClusterHistory();
  ["Plan", "SnapshotStart", "SnapshotDone", "Cutover"].forEach((kind, index) =>
    clusterHistory.fold(moved(7, kind), index + 1),
  );
  assert.deepEqual(
    [0, 1, 2, 3, 4].map((at) => clusterHistory.moving(7, at)),
    [undefined, 1, 2, 3, undefined],
  );
});

test("a phase that is reported again does not reopen a move", () => {
  const clusterHistory = new ClusterHistory();
  clusterHistory.fold({ ...moved(7, "Cutover"), ts: 60_000 }, 60_000);
  clusterHistory.fold({ ...moved(7, "SnapshotStart"), ts: 40_000 }, 70_000);
  assert.equal(clusterHistory.moving(7, 70_000), undefined);
});

test("an endless election storm loses no term, and makes the page replace the history", () => {
  const clusterHistory = new ClusterHistory();
  for (let term = 1; term < 30_000; term++)
    clusterHistory.addStatus({
      ...led(7, 1 + (term % 2), term, 2 - (term % 2)),
      term,
      writes: term % 2 ? "no" : "yes",
    });
  assert.ok(clusterHistory.needsReplacing(30_000));
  assert.equal(clusterHistory.leadership(7, 1).value.term, 1);
  assert.equal(clusterHistory.leadership(7, 30_000).value.term, 29_999);
});

test("a later term of the same leader does not change the earlier one", () => {
  const clusterHistory = told({ ...led(7, 1, 100), term: 1 }, { ...led(7, 1, 100), term: 2, changed_ms: 200 });
  assert.deepEqual(
    [150, 250].map((at) => clusterHistory.leadership(7, at).value.term),
    [1, 2],
  );
});

test("an omitted time has the counts of the daemon, and no verdicts of the shards that changed in it", () => {
  const clusterHistory = new ClusterHistory();
  clusterHistory.addAnswer({
    statuses: [led(1, 1, 0), led(2, 1, 0), led(3, 1, 0), node(1, "dead", 110), led(2, 1, 0), led(1, 2, 390, 1)],
    omitted: [
      { index: 3, from_ms: 100, to_ms: 150, write_counts: [[100, 2, 0, 0]] },
      { index: 4, from_ms: 290, to_ms: 390, write_counts: [[290, 1, 0, 0]] },
    ],
  });
  assert.deepEqual(clusterHistory.stakeSpans.countByColumn("no", 0, 500, 5), [0, 2, 2, 1, 0]);
  assert.deepEqual(
    [99, 200, 390].map((at) => clusterHistory.needsReplacing(at)),
    [false, true, false],
  );
  assert.deepEqual(
    [1, 2].map((shard) => clusterHistory.writes(shard, 200).value.writes),
    ["unknown", "yes"],
  );
  assert.deepEqual(
    [1, 2, 3].map((shard) => clusterHistory.leadership(shard, 400)?.value.why),
    ["elected", "elected", undefined],
  );
  assert.deepEqual(clusterHistory.changes, []);
});
