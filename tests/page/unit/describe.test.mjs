import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { mergedLines } from "../../../vizd/page/data/merged-events.js";
import { cellsOf } from "../../../vizd/page/events/cells.js";
import { describe } from "../../../vizd/page/text/describe.js";
import { asked, compaction, elected, granted, lsm, moved, stall, steppedDown, swim } from "./daemon-data.mjs";

const nameOf = (node) => `node ${node}`;

test("events have a short description", () => {
  const words = (event) => {
    const { type, subject, text, value } = describe(event, nameOf);
    return [type, subject, text, value].filter(Boolean).join(" | ");
  };
  assert.equal(words(asked(7, 19, 5)), "Raft | Shard 7 | node 5 asks for votes | term 19");
  assert.equal(words(elected(11, 22, 1)), "Raft | Shard 11 | node 1 elected | term 22");
  assert.equal(words(steppedDown(7, 17, 2)), "Raft | Shard 7 | node 2 steps down | term 17");
  assert.equal(words(swim(5, "Confirm")), "Swim | Node 5 | confirmed dead");
  assert.equal(words(moved(17, "SnapshotStart")), "Shard | Shard 17 | snapshot started");
  const leads = { ts: 0, node: 2, event: { type: "Watch", data: { node: 2, kind: "Leads" } }, shard: 4 };
  assert.equal(words(leads), "Watch | Node 2, shard 4 | seen as leader");
  assert.equal(words(stall(3, 15)), "Lsm | Node 3 | L0 stall, 15 files");
  assert.equal(words(lsm(3, { kind: "FlushComplete", bytes: 64e6 })), "Lsm | Node 3 | flush done | 64 MB");
  assert.equal(words(compaction(3, 0, { kind: "Progress", pct: 62 })), "Comp | Node 3 | L0→L1 62 %");
  assert.equal(
    words(compaction(1, 2, { kind: "Finish", in_bytes: 212e6, out_bytes: 198e6 })),
    "Comp | Node 1 | L2→L3 done | 212→198 MB",
  );
});

test("every kind of event has a text", () => {
  const values = new URL("../../events/values.json", import.meta.url);
  for (const event of JSON.parse(readFileSync(values, "utf-8"))) {
    const { subject, text, value } = describe(event, nameOf);
    assert.ok(subject && text, JSON.stringify(event));
    assert.doesNotMatch(`${subject} ${text} ${value}`, /undefined|null|NaN|\[object/, JSON.stringify(event));
    const { node, kind, sentence, others } = cellsOf({ event, at: event.ts }, nameOf);
    assert.doesNotMatch(`${node} ${kind} ${sentence} ${others}`, /undefined|null|NaN|\[object/, JSON.stringify(event));
  }
});

test("an unknown kind is shown by its name", () => {
  const newer = { ts: 0, node: 1, event: { type: "Lsm", data: { node: 1, kind: { kind: "Reticulated" } } } };
  assert.equal(describe(newer, nameOf).text, "Reticulated");
  assert.equal(describe({ ts: 0, node: 1, event: { type: "Spline", data: {} } }, nameOf).type, "Spline");
});

const cells = (event) => cellsOf({ event, at: event.ts }, nameOf);

test("a row has the values that its sentence lacks, with their units", () => {
  const flush = cells(lsm(3, { kind: "FlushTriggered", reason: "WalAge", memtable_bytes: 64e6 }));
  assert.deepEqual([flush.sentence, flush.others], ["flush requested: WAL old", [["memtable", "64 MB"]]]);
  const failed = cells(lsm(3, { kind: "DiskProbeFailed", ms: 1_240, error: "EIO", full: false }));
  assert.deepEqual(failed.others.flat(), ["took", "1,240 ms", "full", "no"]);
});

test("the space of a disk has the unit of the view of its node", () => {
  const probe = lsm(3, { kind: "DiskProbe", ms: 2, free_bytes: 55 * 2 ** 30, total_bytes: 100 * 2 ** 30 });
  assert.equal(cells(probe).sentence, "disk probe, 55 GiB of 100 GiB free, 2 ms");
  const unknown = lsm(3, { kind: "DiskProbe", ms: 2, free_bytes: 0, total_bytes: 0 });
  assert.equal(cells(unknown).sentence, "disk probe, space not known, 2 ms");
});

test("a row has the node that filters select it by, and names another publisher", () => {
  const vote = cells(granted(2, 31, 1, 3));
  assert.deepEqual([vote.node, vote.shard, vote.sentence, vote.others], [1, 2, "node 1 votes for node 3, term 31", []]);
  const death = cells({ ...swim(5, "Confirm"), node: 2 });
  assert.deepEqual([death.node, death.kind, death.others], [5, "Swim.Confirm", [["reported by", "node 2"]]]);
  assert.equal(cells({ ...stall(0), node: 4 }).node, 4);
});

test("a leader that reports itself by an unknown number is its publisher", () => {
  const knownName = (node, publisher) => `node ${node === 2 ? node : publisher}`;
  const { node, others } = cellsOf({ event: elected(7, 1, 726_198_927, 2), at: 0 }, knownName);
  assert.deepEqual([node, others], [2, []]);
});

test("a row names a time of the node that is far from its window", () => {
  const timeOf = (ts) => cellsOf({ event: { ...stall(3), ts }, at: 5 }, nameOf).others.at(-1);
  assert.match(timeOf(1_765_000_000_123).join(" "), /^time on the node 2025-12-0\d \d\d:\d\d:40\.123$/);
  assert.equal(timeOf(1e19)[1], "10000000000000000000 ms");
});

const linesOf = (...events) =>
  mergedLines(events, nameOf, (nodes) => nodes.toSorted()).map(({ at, text }) => [at, text]);

test("repeated events are one line with the newest time, unless the repeat is much later", () => {
  const plans = [0, 900, 60_000].map((at) => ({ event: moved(7, "Plan"), at }));
  assert.deepEqual(linesOf(...plans), [
    [900, "move planned"],
    [60_000, "move planned"],
  ]);
});

test("votes for one candidate are one line with the names of the voters", () => {
  const votes = [1, 3].map((voter) => ({ event: granted(2, 31, voter, 2), at: voter }));
  assert.deepEqual(linesOf(...votes), [[3, "nodes 1 and 3 vote for node 2"]]);
});
