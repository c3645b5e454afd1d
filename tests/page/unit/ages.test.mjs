import assert from "node:assert/strict";
import { test } from "node:test";

import { ClusterHistory } from "../../../vizd/page/data/cluster-history.js";
import { lookOf } from "../../../vizd/page/data/model.js";
import { roleText } from "../../../vizd/page/story/node.js";
import { leaderChanges, leaderText } from "../../../vizd/page/story/shard.js";
import { away, leaderless, led, node } from "./daemon-data.mjs";

const NOW = 100_000;
const name = (id) => `db-${id}`;
const unseen = (before, at) => ({ ...away(7, before, at), reason: "disconnected" });
const unreported = (at) => ({ ...away(7, null, at), reason: "unreported", term: null });
const returned = (leader, at) => ({ ...led(7, leader, at, leader), reason: "returned" });

function historyOf(statuses) {
  const clusterHistory = new ClusterHistory();
  statuses.forEach((status) => clusterHistory.addStatus(status));
  return clusterHistory;
}

/** The sentence about the leader of shard 7, and the time and the text of each row. */
function shardPanel(...statuses) {
  const clusterHistory = historyOf(statuses);
  const sentence = leaderText(clusterHistory.leadership(7, NOW).value, { at: NOW, name }, clusterHistory);
  return { sentence, rows: leaderChanges(clusterHistory, 7, name).map(({ at, text }) => [at, text]) };
}

/** The verdict and the age of node 1 with these statuses. */
function nodeAge(...statuses) {
  const clusterHistory = historyOf(statuses);
  const { at: since, value } = clusterHistory.verdict(1, NOW);
  const shown = { id: 1, since, look: lookOf(value), leads: 0 };
  return roleText(shown, { shards: [], at: NOW }, clusterHistory).split(",")[0];
}

test("a stop of the daemon is not listed as a disconnect of the leader", () => {
  const reasonFor = (stream) => {
    const away = node(1, "not-reporting", 80_000, { stream });
    return shardPanel(node(1, "up", 0), led(7, 1, 1_000), away, unseen(1, 80_000)).rows.find(
      ([at]) => at === 80_000,
    )[1];
  };
  assert.equal(reasonFor("interrupted"), "leader not known: monitoring was interrupted");
  assert.equal(reasonFor("closed"), "leader not known: db-1 disconnected");
});

test("a leader that has returned after a restart of the daemon was not elected, and has led for longer", () => {
  const later = { ...returned(1, 90_000), changed_ms: 95_000, replicas: [1, 2] };
  const { sentence, rows } = shardPanel(led(7, 1, 1_000), unseen(1, 80_000), returned(1, 90_000), later);
  assert.equal(sentence, "Led by db-1 for at least 10 s, term 1.");
  assert.deepEqual(rows, [
    [1_000, "db-1 elected"],
    [80_000, "leader not known: db-1 disconnected"],
    [90_000, "db-1 seen as leader again"],
  ]);
});

test("an election that a node restates to a daemon without a log has its own time", () => {
  const restated = { ...led(7, 1, 60_000), changed_ms: 90_000 };
  assert.deepEqual(shardPanel(node(1, "up", 90_000), restated), {
    sentence: "Led by db-1 for 40 s, term 1.",
    rows: [[60_000, "db-1 elected"]],
  });
});

test("if the daemon has known the shard before, the time of a restated election is not known", () => {
  const restated = { ...led(7, 1, 90_000), changed_ms: 92_000 };
  const later = { ...restated, changed_ms: 95_000, replicas: [1, 2] };
  const { sentence, rows } = shardPanel(unreported(90_000), node(1, "up", 92_000), restated, later);
  assert.deepEqual(
    [sentence, rows.at(-1)],
    ["Led by db-1 for at least 10 s, term 1.", [92_000, "db-1 seen as leader"]],
  );
});

test("an election of a connected node is exact, also if its event is a little late", () => {
  const late = { ...led(7, 1, 90_000), changed_ms: 90_050 };
  const { sentence, rows } = shardPanel(node(1, "up", 89_000), unreported(90_000), late);
  assert.deepEqual([sentence, rows.at(-1)], ["Led by db-1 for 10 s, term 1.", [90_050, "db-1 elected"]]);
});

test("the time of an election is not known if the leader's own connection has made the previous status", () => {
  const restated = { ...led(7, 1, 90_000), changed_ms: 90_050 };
  const { sentence, rows } = shardPanel(node(1, "up", 90_000), unreported(90_000), restated);
  assert.deepEqual(
    [sentence, rows.at(-1)],
    ["Led by db-1 for at least 10 s, term 1.", [90_050, "db-1 seen as leader"]],
  );
});

test("the time without a leader is a lower bound only if it continues after a time without data", () => {
  const first = [led(7, 1, 1_000), unseen(1, 48_000), leaderless(7, 1, 50_000)];
  assert.equal(shardPanel(...first).sentence, "No leader for 50 s. Term 1.");
  const continued = [...first, unseen(1, 80_000), leaderless(7, 1, 90_000)];
  assert.equal(shardPanel(...continued).sentence, "No leader for at least 10 s. Term 1.");
});

test("an election during a stop of the daemon is listed at its own time", () => {
  const late = { ...led(7, 2, 60_000, 1), changed_ms: 90_000, term: 2 };
  const { sentence, rows } = shardPanel(led(7, 1, 1_000), unseen(1, 20_000), node(2, "up", 90_000), late);
  assert.deepEqual([sentence, rows.at(-1)], ["Led by db-2 for 40 s, term 2.", [60_000, "db-2 elected"]]);
});

test("an election that would not come after the previous line stays at the time of its status", () => {
  const restarted = { ...away(7, 1, 20_000), changed_ms: 85_000 };
  for (const electedAt of [60_000, 85_000]) {
    const late = { ...led(7, 2, electedAt, 1), changed_ms: 90_000, term: 2 };
    const { rows } = shardPanel(led(7, 1, 1_000), restarted, node(2, "up", 90_000), late);
    assert.deepEqual(rows.slice(1), [
      [85_000, "leader not known: db-1 restarted"],
      [90_000, "db-2 seen as leader"],
    ]);
  }
});

test("several late elections keep their own times if these are in order", () => {
  const first = { ...led(7, 2, 60_000, 1), changed_ms: 90_000, term: 2 };
  const second = { ...led(7, 3, 70_000, 2), changed_ms: 91_000, term: 3 };
  assert.deepEqual(shardPanel(led(7, 1, 1_000), first, second).rows.slice(1), [
    [60_000, "db-2 elected"],
    [70_000, "db-3 elected"],
  ]);
});

test("the time without a leader ends at the time of a late election", () => {
  const late = { ...led(7, 2, 53_000, 1), changed_ms: 90_000, term: 2 };
  const { rows } = shardPanel(led(7, 1, 1_000), leaderless(7, 1, 50_000), late);
  assert.deepEqual(rows.at(-1), [53_000, "db-2 elected, after 3.0 s"]);
});

test("the age of a node's verdict is a lower bound if the daemon has not seen its start", () => {
  const talking = (verdict, at) => node(1, verdict, at, { stream: "talking" });
  const interrupted = (verdict, at) => node(1, verdict, at, { stream: "interrupted" });
  const stop = [talking("up", 1_000), interrupted("not-reporting", 40_000)];
  assert.equal(nodeAge(talking("up", 90_000)), "up for at least 10 s");
  assert.equal(nodeAge(...stop, talking("up", 90_000)), "up for at least 10 s");
  assert.equal(nodeAge(...stop, interrupted("unreachable", 90_000)), "unreachable for at least 10 s");
  assert.equal(nodeAge(...stop, talking("partitioned", 85_000), talking("up", 90_000)), "up for at least 10 s");
  const cutOff = node(1, "not-reporting", 80_000, { stream: "silent" });
  assert.equal(nodeAge(talking("up", 1_000), cutOff, talking("up", 90_000)), "up for at least 10 s");
  const dead = node(1, "dead", 80_000, { stream: "closed" });
  assert.equal(nodeAge(...stop, talking("up", 45_000), dead), "dead for 20 s");
  assert.equal(nodeAge(talking("up", 1_000), dead, talking("up", 90_000)), "up for 10 s");
});
