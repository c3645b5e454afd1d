import assert from "node:assert/strict";
import { test } from "node:test";

import { MEASURES } from "../../../vizd/page/data/measures.js";
import { historyCommand } from "../../../vizd/page/events/command.js";
import { STOP_WORD, parseTerms, queryOf, withChoice, withKindOf } from "../../../vizd/page/events/filter.js";
import { KINDS, kindsOf } from "../../../vizd/page/events/kinds.js";
import { LIVE_ROWS, LiveRows } from "../../../vizd/page/events/live-rows.js";
import { KEPT_ROWS, LogRows } from "../../../vizd/page/events/log-rows.js";
import { hintOf, statusOf } from "../../../vizd/page/events/notes.js";
import { findRow, placeOfId, rowsOfBatch } from "../../../vizd/page/events/rows.js";
import { textOf } from "../../../vizd/page/events/subject.js";
import { laneName } from "../../../vizd/page/storage/words.js";
import { EVENT_TYPES } from "../../../vizd/page/text/event-texts.js";
import { elected, lsm } from "./daemon-data.mjs";

const NODES = [
  { id: 3, name: "node-3", label: "node 3" },
  { id: 17, name: "node-4", label: "node 4" },
  { id: 5, name: "raft", label: "raft" },
  { id: 4_294_967_295, name: "<b>", label: "_b_" },
];
const query = (text, hasGauges = true) => queryOf(parseTerms(text, NODES), hasGauges);

test("the number of spaces does not matter", () => {
  for (const text of ["shard 2", "node 3 and 4", "-shards 2 to 4", "Write stalls"]) {
    assert.deepEqual(query(` ${text.replaceAll(" ", " \u00a0")} `), query(text));
  }
});

test("a filter has nodes by name, label or number, shards, and exclusions", () => {
  assert.equal(query(" n3, Node 4 <b> 9").nodes, "3,17,4294967295,9");
  assert.equal(query("_b_ -node 3 -0").nodes, "4294967295,not:3,not:0");
  assert.equal(query("s7 shard12, -shard 2").shards, "7,12,not:2");
  assert.equal(parseTerms("nobody", NODES)[0].field, undefined);
});

test("a number continues a list of shards or nodes with its minus", () => {
  const expected = {
    "shard 2 and 4": ["2,4", ""],
    "shards 2, 4, 6": ["2,4,6", ""],
    "shard 2, 4": ["2,4", ""],
    "shard 2, node 3": ["2", "3"],
    "s2 or 4": ["2,4", ""],
    "Shards 0, 5, and 10 on nodes 3 and 4": ["0,5,10", "3,17"],
    "-shard 2 and 4": ["not:2,not:4", ""],
    "-nodes 1 and 2": ["", "not:1,not:2"],
    "shard 2 and node 3": ["2", "3"],
    "shard 2 on 4": ["2", "4"],
    "shard 2 4": ["2", "4"],
    "shard 2, -4": ["2", "not:4"],
    "4, shard 2": ["2", "4"],
    "shard 2, stall, 4": ["2", "4"],
  };
  for (const [text, lists] of Object.entries(expected)) {
    const { shards, nodes } = query(text);
    assert.deepEqual([shards, nodes], lists, text);
  }
  assert.match(hintOf(parseTerms("shard 2 4", NODES)), /^“4” selects a node. For several shards/);
  assert.equal(hintOf(parseTerms("shard 2 and 4", NODES)), "");
  assert.equal(queryOf(parseTerms("s2 and 4", [{ id: 7, name: "s2", label: "s2" }]), true).nodes, "7,4");
});

test("a range means the list of its numbers", () => {
  const lists = {
    "shards 2, 3, 4": ["shards 2-4", "shard 2 - 4", "s2-s4", "shards 2–4", "shards 2..4", "Shards 4 to 2", "s2, 3-4"],
    "nodes 2, 3, 4": ["nodes 2-4", "nodes 2 to 4", "n2-4", "node 2, 3 through 4"],
    "2, 3, 4": ["2-4"],
    "-shards 2, 3, 4": ["-shards 2-4", "-shard 2 and 3-4"],
    "stall, shards 1, 2, 7, nodes 3, 4": ["stalls of shards 1-2 and 7 on nodes 3 to 4."],
  };
  for (const [list, ranges] of Object.entries(lists)) {
    for (const range of ranges) assert.deepEqual(query(range), query(list), range);
  }
  assert.deepEqual([query("shard 2 -4").shards, query("shard 2 -4").nodes], ["2", "not:4"]);
  assert.equal(queryOf(parseTerms("1-3", [{ id: 7, name: "1-3", label: "1-3" }]), true).nodes, "7");
  assert.equal(withChoice("s2 1-3", { field: "types", value: "Wal" }, NODES), "1-3, s2, Wal");
  assert.match(hintOf(parseTerms("term 1-3", NODES)), /^“1-3” selects nodes/);
});

test("a range that is too wide or has three numbers is refused", () => {
  assert.equal(query("shards 0-255").shards.split(",").length, 256);
  const [status] = statusOf({ page: {}, terms: parseTerms("shards 0-4000000000", NODES) });
  assert.equal(status, "“shards 0-4000000000” is too wide. A range can have at most 256 numbers.");
  assert.equal(parseTerms("shards 2-4-6", NODES).at(-1).field, undefined);
});

test("a final full stop is ignored, unless it belongs to a name", () => {
  for (const text of [
    "stall on node 2",
    "shard 2",
    "shards 2, 4",
    "Lsm.L0Stall",
    "node-3",
    "-node 3",
    "Write stalls",
  ]) {
    assert.deepEqual(query(`${text}.`), query(text), text);
  }
  assert.equal(queryOf(parseTerms("db.eu.", [{ id: 7, name: "db.eu.", label: "db.eu." }]), true).nodes, "7");
});

test("the number of a node that the page writes continues no list", () => {
  assert.equal(withChoice("shard 2 and 4", { field: "nodes", value: 5 }, NODES), "5, shard 2, shards 4");
  assert.equal(withChoice("s2 9", { field: "types", value: "Wal" }, NODES), "9, s2, Wal");
  assert.equal(textOf("nodes", [3, 5], NODES), "5, node 3");
});

test("a filter has types and kinds in any case, or a part of their names", () => {
  assert.equal(query("wal -WAL.fsync heat").types, "Wal,SlotHeat,-Wal.Fsync");
  assert.equal(query("votes L0Stall").types, "Raft.VoteReq,Raft.VoteGranted,Lsm.L0Stall");
});

test("the words of each kind's name and fixed text find it, alone and together", () => {
  for (const kind of KINDS) {
    const fixed = [...kind.text, ...(kind.value ?? [])].filter((part) => typeof part === "string").join(" ");
    const name = kind.name.replace(/\.?(?=[A-Z])/g, " ");
    const words = `${name} ${fixed}`.match(/[a-z]\w*/gi).filter((word) => !STOP_WORD.test(word));
    for (const text of [name, `${name} ${fixed}`, ...words, ...words.map((word) => word.slice(0, 3))]) {
      const message = `“${text}” for ${kind.name}`;
      assert.ok(
        parseTerms(text, NODES).every((term) => term.field === "types"),
        message,
      );
      const types = query(text).types.split(",");
      assert.ok(types.flatMap(kindsOf).includes(kind), message);
    }
  }
});

test("neighbouring words select the kinds that have them all; a comma, or no common kind, means or", () => {
  const expected = {
    election: "Raft.VoteReq,Raft.VoteGranted,Raft.LeaderElected",
    "L0 stall": "Lsm.L0Stall",
    "-L0 stall": "-Lsm.L0Stall",
    "stall, L0": "Lsm.L0Stall,Lsm.L0AdmissionStart,Lsm.L0AdmissionComplete",
    "dead stall": "Swim.Confirm,Lsm.L0Stall",
    "compaction done flush done": "Compaction.Finish,Lsm.FlushComplete",
    "-fsync Wal": "Wal,-Wal.Fsync",
    sync: "Wal.Fsync",
  };
  for (const [text, types] of Object.entries(expected)) assert.equal(query(text).types, types, text);
  assert.equal(query("writes 5").nodes, "5");
});

test("articles, prepositions and conjunctions select nothing and narrow nothing", () => {
  const sameAs = {
    "elections of shard 10": "elections shard 10",
    "A stall on node 3": "stall node 3",
    "the votes for shard 1": "votes shard 1",
    "elected as leader": "Raft.LeaderElected",
    "L0 in s4": "L0 s4",
    "write stall: within s4": "Lsm.L0Stall s4",
    "elections over s4": "elections s4",
    "watched at": "watched",
    "votes and elections": "votes, elections",
    "stall or L0": "stall, L0",
    "-the stalls": "-stalls",
    "of for and": "",
  };
  for (const [text, plain] of Object.entries(sameAs)) assert.deepEqual(query(text), query(plain), text);
  assert.equal(parseTerms("without Wal", NODES)[0].field, undefined);
});

test("such a word counts within a quote from a row, and as the name of a node", () => {
  assert.equal(query("seen as leader").types, "Watch.Leads");
  for (const text of ["not ended after 5 s", "after 5 s"]) assert.deepEqual(query(text), query("Lsm.WritesOverdue"));
  const terms = parseTerms("stall on a", [{ id: 7, name: "a", label: "a" }]);
  assert.deepEqual(queryOf(terms, true), { types: "Lsm.L0Stall", nodes: "7", shards: "" });
});

test("the titles of lanes, types and plots find their events", () => {
  const expected = [
    [laneName({ kind: "fsync" }), "Wal.Fsync"],
    [laneName({ kind: "flush" }), "Lsm.FlushTriggered,Lsm.FlushStart,Lsm.FlushComplete"],
    [laneName({ kind: "compaction", level: 0 }), "Compaction"],
    [laneName({ kind: "compaction", level: 2 }), "Compaction"],
    [laneName({ kind: "stall" }), "Lsm.L0Stall"],
    [laneName({ kind: "roll" }), "Wal.SegmentRoll"],
    [laneName({ kind: "election" }), "Raft.LeaderElected"],
    ...Object.entries(EVENT_TYPES).map(([type, { title }]) => [title, type]),
    [MEASURES.p99.title, "Wal.Fsync"],
    [MEASURES.pressure.title, "Lsm.WritePressureUpdate"],
    [MEASURES.free.title, "Lsm.DiskProbe"],
    [MEASURES.engineWrites.title, "Lsm.Operations"],
    [MEASURES.engineReads.title, "Lsm.Operations"],
    [MEASURES.latency.title, "Requests"],
  ];
  for (const [title, types] of expected) {
    assert.deepEqual(query(`${title} on node 3`), { types, nodes: "3", shards: "" }, title);
    assert.equal(query(`-${title}`).types, `-${types.replaceAll(",", ",-")}`, title);
  }
  assert.equal(hintOf(parseTerms("Compactions L2", NODES)), "All levels match. The table does not search values.");
});

test("a minus covers the next words only if they are in the order of a row", () => {
  assert.equal(query("-compaction done").types, "-Compaction.Finish");
  assert.equal(query("-L0 stalls").types, "-Lsm.L0Stall");
  assert.equal(query("-asks for votes").types, "-Raft.VoteReq");
  for (const text of ["-start flush", "-stall L0", "-granted votes", "-Lsm.FlushStart flush"]) {
    assert.deepEqual(query(text), query(text.replace(" ", ", ")), text);
  }
});

test("a word in the text of a gauge shows it only with Gauges, or if it finds nothing else", () => {
  assert.match(query("leader", false).types, /,-Requests$/);
  assert.match(query("term", false).types, /,-Watch\.Position$/);
  assert.doesNotMatch(query("leader", true).types, /-/);
  assert.equal(query("commit", false).types, "Watch.Position");
  assert.doesNotMatch(query("write", false).types, /-Lsm\.WritePressureUpdate/);
});

test("a hint says that a number after a word is a node, and that not is no minus", () => {
  const hint = (text) => hintOf(parseTerms(text, NODES));
  assert.equal(hint("term 3"), "“3” selects a node. The table does not search values.");
  assert.match(hint("Not Wal"), /A minus leaves something out/);
  for (const text of ["3", "term node 3", "not leader", "after 5"]) assert.equal(hint(text), "", text);
});

test("a filter for a shard names the kind of a clicked row that has none", () => {
  const filter = withKindOf(lsm(3, { kind: "DiskProbe" }), { text: "s7, Lsm", hasGauges: false }, NODES);
  assert.deepEqual(filter, { text: "s7, Lsm, Lsm.DiskProbe", hasGauges: false });
});

test("gauges are left out, unless a term names nothing else", () => {
  assert.match(query("", false).types, /^-Wal\.Fsync,.*,-Cache,/);
  assert.equal(query("Wal", false).types, "Wal,-Wal.Fsync");
  assert.equal(query("Wal.Fsync Cache", false).types, "Wal.Fsync,Cache");
});

test("only one shard leaves out the kinds that have none", () => {
  assert.match(query("s7").types, /-Lsm\.DiskProbe,.*-Swim,/);
  assert.equal(query("-s7").types, "");
});

test("only this replaces the other choices of its field, and not this is added to them", () => {
  const choose = (text, field, value, isExcluded) => withChoice(text, { field, value, isExcluded }, NODES);
  assert.equal(choose("n3 s7", "nodes", 17), "s7, node 4");
  assert.equal(choose("n3 n4", "nodes", 17, true), "n3, -node 4");
  assert.equal(choose("-Wal -Lsm", "types", "Wal.Fsync"), "-Lsm, Wal.Fsync");
  assert.equal(choose("n3 -n4 s7", "nodes", undefined), "s7");
  assert.equal(query(choose("", "nodes", 5)).nodes, "5");
});

/** A window that starts at `start`, with an election in each of `shards`. */
function batch(start, ...shards) {
  const events = shards.map((shard) => ({ ...elected(shard, 1, 1), ts: start }));
  return { window_start: start, window_end: start + 50, events };
}
const answer = (batches, gaps = []) => ({ batches, gaps, next_from: null, next_to: null, log_from_ms: 0 });
const shardsOf = ({ rows }) => rows.map((row) => row.event?.event.data.shard ?? `gap of ${row.gap.events}`);

test("the id of a row does not depend on the filter, tells equal events apart, and stays as links have it", () => {
  const all = rowsOfBatch(batch(1_000, 1, 2, 2));
  const [, second] = rowsOfBatch(batch(1_000, 2, 2));
  assert.equal(findRow(all, placeOfId(second.id)), all[2]);
  const event = { ts: 1, node: 1, event: { type: "Swim", data: { node: 1, kind: "Alive" } } };
  assert.equal(rowsOfBatch({ ...batch(1_000), events: [event] })[0].id, "1000-auecmm");
});

test("the answer and the stream give each event once, in any order", () => {
  const merged = { ...batch(1_000), window_end: 1_100, events: [...batch(1_000, 2).events, ...batch(1_050, 3).events] };
  const messages = [{ data: batch(950, 1) }, { data: merged }];
  for (const before of [0, 1, 2]) {
    const live = new LiveRows();
    for (const message of messages.slice(0, before)) live.receive(message);
    live.setAnswer(answer([batch(950, 1), batch(1_000, 2)]));
    for (const message of messages.slice(before)) live.receive(message);
    assert.deepEqual(shardsOf(live), [1, 2, 3]);
  }
});

test("a streamed election follows the votes of the same millisecond, and a step down precedes them", () => {
  const raft = (kind) => ({ ts: 1_010, node: 1, event: { type: "Raft", data: { shard: 1, term: 2, kind } } });
  const [win, vote] = [raft({ kind: "LeaderElected", node: 1 }), raft({ kind: "VoteGranted", from: 2 })];
  const stepDown = raft({ kind: "StepDown" });
  const live = new LiveRows();
  live.receive({ data: { ...batch(1_000), events: [stepDown, win, vote] } });
  assert.deepEqual(
    live.rows.map((row) => row.event),
    [stepDown, vote, win],
  );
});

test("the headline's word for a death finds its confirmations", () => {
  assert.deepEqual(query("node 3 died"), { types: "Swim.Confirm", nodes: "3", shards: "" });
});

test("the live rows are bounded, and incomplete while events between them are left out", () => {
  const live = new LiveRows();
  live.receive({ data: batch(0, 0), sent: 1, of: 2 });
  assert.deepEqual([live.rows.length, live.isIncomplete], [1, true]);
  for (let shard = 1; shard <= 400; shard++) live.receive({ data: batch(shard * 50, shard), sent: 1, of: 1 });
  assert.deepEqual([live.rows.length, live.isIncomplete], [LIVE_ROWS, false]);
});

test("rows far from the shown one are dropped as whole windows, and requested again from there", () => {
  const log = new LogRows(0);
  log.addOlder(answer([]));
  log.addNewer(answer(Array.from({ length: 2_000 }, (_, index) => batch(index * 50, 1, 2, 3))));
  log.keepAround(3_001);
  assert.ok(log.rows.length <= 2 * KEPT_ROWS + 6 && log.rows.length % 3 === 0);
  assert.deepEqual([log.olderTo, log.newerFrom, log.isAtEnd], [log.rows[0].start, log.rows.at(-1).end, false]);
});

test("a gap that both directions report is one row, and the start of the log is none", () => {
  const gap = (reason, from_ms, to_ms, events) => ({ reason, from_ms, to_ms, events });
  const log = new LogRows(500);
  log.addOlder(answer([batch(100, 1)], [gap("trimmed", 0, 100, null), gap("corrupt", 150, 500, 3)]));
  log.addNewer(answer([batch(900, 2)], [gap("corrupt", 500, 900, 4)]));
  assert.deepEqual(shardsOf(log), [1, "gap of 7", 2]);
});

test("the time before a restart of the log is a gap between the rows", () => {
  const log = new LogRows(0);
  log.addNewer(answer([batch(100, 1)]));
  log.addNewer(answer([batch(900, 2)], [{ reason: "restart", from_ms: 150, to_ms: 800, events: null }]));
  assert.deepEqual(shardsOf(log), [1, "gap of null", 2]);
});

test("the time before the first start of the log is no gap", () => {
  const log = new LogRows(10);
  log.addNewer(answer([batch(100, 1)], [{ reason: "restart", from_ms: 10, to_ms: 100, events: null }]));
  assert.deepEqual(shardsOf(log), [1]);
});

test("the end of a range that is not final is no gap, and is requested again", () => {
  const log = new LogRows(900);
  log.addOlder(answer([batch(100, 1)], [{ reason: "pending", from_ms: 500, to_ms: 900, events: null }]));
  assert.deepEqual([shardsOf(log), log.newerFrom], [[1], 500]);
});

test("the command of a live view follows, and has no password", () => {
  const options = { pageUrl: "https://me:secret@example.org/a&b/?events=true", follows: true };
  assert.equal(
    historyCommand(query("-Wal n3"), rowsOfBatch(batch(1_000, 1)), options),
    "vizctl history --url 'https://example.org/a&b' --from 1970-01-01T00:00:01.000Z --follow --types=-Wal --nodes=3",
  );
});
