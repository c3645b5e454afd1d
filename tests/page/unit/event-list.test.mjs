import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { parseFilter } from "../../../vizd/page/data/event-filter.js";
import { EventList } from "../../../vizd/page/data/event-list.js";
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
  }
});

test("an unknown kind is shown by its name", () => {
  const newer = { ts: 0, node: 1, event: { type: "Lsm", data: { node: 1, kind: { kind: "Reticulated" } } } };
  assert.equal(describe(newer, nameOf).text, "Reticulated");
  assert.equal(describe({ ts: 0, node: 1, event: { type: "Spline", data: {} } }, nameOf).type, "Spline");
});

test("repeated events of one key are one row with a count and the newest time", () => {
  const list = new EventList(nameOf);
  for (let at = 0; at < 1_204; at++) list.add(stall(3, 15), at);
  list.add(swim(2, "Suspect"), 600);
  assert.deepEqual(
    list.shown(Infinity, 9).map(({ at, count, text }) => [at, count, text]),
    [
      [1_203, 1_204, "L0 stall, 15 files"],
      [600, 1, "suspect"],
    ],
  );
});

test("an event that is repeated much later has its own row", () => {
  const list = new EventList(nameOf);
  list.add(stall(3), 0);
  list.add(stall(3), 60_000);
  assert.equal(list.shown(Infinity, 9).length, 2);
});

test("votes for one candidate are one row with the names of the voters", () => {
  const list = new EventList(nameOf);
  list.add(granted(2, 31, 1, 2), 0);
  list.add(granted(2, 31, 3, 2), 1);
  assert.deepEqual(
    list.shown(Infinity, 9).map((each) => each.text),
    ["nodes 1 and 3 vote for node 2"],
  );
});

test("the list is bounded, and shows the events up to a time", () => {
  const list = new EventList(nameOf);
  for (let at = 0; at < 1_000; at++) list.add(elected(at, 1, 1), at);
  assert.ok(list.rows.length <= 300);
  assert.equal(list.shown(900, 1)[0].at, 900);
});

test("a filter contains nodes by name, label or number, and shards", () => {
  const nodes = [
    { id: 3, name: "node-3", label: "node 3" },
    { id: 4_294_967_295, name: "<b>", label: "_b_" },
  ];
  assert.deepEqual(parseFilter(" n3, s7 shard12 ", nodes), { nodes: [3], shards: [7, 12], unknown: [] });
  assert.deepEqual(parseFilter("<b> 4294967295", nodes).nodes, [4_294_967_295, 4_294_967_295]);
  assert.deepEqual(parseFilter("Node 3 _b_", nodes), { nodes: [3, 4_294_967_295], shards: [], unknown: [] });
  assert.deepEqual(parseFilter("shard 2, node 4294967295", nodes), {
    nodes: [4_294_967_295],
    shards: [2],
    unknown: [],
  });
  assert.deepEqual(parseFilter("nobody", nodes), { nodes: [], shards: [], unknown: ["nobody"] });
});

test("the answer and the stream give each event and gap once, in any order and whatever the clocks of the nodes", () => {
  const [ahead, behind] = [
    { ...elected(1, 1, 1), ts: 10_200 },
    { ...elected(2, 1, 1), ts: 9_900 },
  ];
  const gap = { type: "gap", reason: "corrupt", from_ms: 9_000, to_ms: 9_500, events: 5 };
  const answer = { batches: [{ window_start: 10_000, window_end: 10_050, events: [ahead] }], gaps: [gap] };
  const messages = [gap, { data: { window_start: 10_000, window_end: 10_150, events: [ahead, behind] } }];
  for (const before of [0, 1, 2]) {
    const list = new EventList(nameOf);
    for (const message of messages.slice(0, before)) list.receive(message);
    list.replace(answer, true);
    for (const message of messages.slice(before)) list.receive(message);
    assert.deepEqual(
      list.rows.map((row) => [row.subject ?? row.text, row.count]),
      [
        ["Shard 1", 1],
        ["Shard 2", 1],
        ["5 events were left out.", 1],
      ],
    );
  }
});

/** A batch with an election in `shard`, whose window ends at `at`. */
const electionAt = (at, shard) => ({
  window_start: at - 50,
  window_end: at,
  events: [{ ...elected(shard, 1, 1), ts: at }],
});

test("the rows about omitted events count towards the limit of the list", () => {
  const list = new EventList(nameOf);
  for (let shard = 1; shard <= 400; shard++) list.receive({ data: electionAt(shard * 100, shard), sent: 1, of: 2 });
  assert.equal(list.rows.length, 300);
});

test("gaps of an answer are one row only if no event is between them", () => {
  const gap = (to_ms, events) => ({ reason: "corrupt", from_ms: to_ms - 100, to_ms, events });
  const list = new EventList(nameOf);
  list.replace({ batches: [electionAt(2_000, 1)], gaps: [gap(1_000, 2), gap(3_000, 3), gap(4_000, 4)] }, false);
  assert.deepEqual(
    list.rows.map((row) => row.subject ?? row.text),
    ["7 events were left out.", "Shard 1", "2 events were left out."],
  );
});
