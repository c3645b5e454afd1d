import assert from "node:assert/strict";
import { test } from "node:test";

import { ClusterHistory } from "../../../vizd/page/data/cluster-history.js";
import { endOf, filtered, isFine, lasts, neighbour, stepBeside, worstOf } from "../../../vizd/page/data/incidents.js";
import { Incidents } from "../../../vizd/page/data/known-incidents.js";
import { partitionLine, sidesOf } from "../../../vizd/page/data/partition.js";
import { blocksOf, patchesOf, targetText, targetsOf } from "../../../vizd/page/frame/incident-blocks.js";
import { changeText, groupChanges } from "../../../vizd/page/story/other-changes.js";

const step = (at_ms, over = true) => ({ at_ms, text: "It happened.", subject: {}, over });
const incident = (id, from_ms, more = {}) => ({
  id,
  severity: "critical",
  title: `${id}.`,
  open: false,
  from_ms,
  to_ms: from_ms + 10,
  steps: [step(from_ms)],
  sides: [],
  part_of: null,
  impact: { may_have_lost_data: false },
  ...more,
});
const open = (id, from_ms, more = {}) =>
  incident(id, from_ms, { open: true, to_ms: null, steps: [step(from_ms, false)], ...more });

test("the worst incident that lasts is that of the summary, else the most severe one, then the newest one", () => {
  const [warning, older, newer, ended] = [
    open("w", 9, { severity: "warning" }),
    open("a", 5),
    open("b", 6),
    incident("e", 8),
  ];
  assert.equal(worstOf([warning, older, newer, ended]), newer);
  assert.equal(worstOf([warning, older, newer, ended], older.title), older);
  assert.equal(worstOf([warning, ended]), warning);
  assert.equal(worstOf([ended]), undefined);
});

test("an open incident without unfinished steps does not last: the daemon keeps it open for a while", () => {
  const calm = open("a", 5, { steps: [step(5), step(9)] });
  assert.equal(lasts(calm), false);
  assert.equal(endOf(calm), 9);
  assert.equal(endOf(open("a", 5)), undefined);
});

test("a newer version replaces an incident, and one that is part of another is removed", async () => {
  const incidents = new Incidents();
  await incidents.load(Promise.resolve({ summary: {}, incidents: [open("a", 5), open("b", 6)] }), () => true);
  incidents.update(incident("a", 5));
  incidents.update(open("b", 6, { part_of: "a" }));
  assert.deepEqual(
    incidents.newestFirst().map((each) => [each.id, each.open]),
    [["a", false]],
  );
});

test("an answer does not undo the updates that came while it was requested", async () => {
  const incidents = new Incidents();
  incidents.update(open("missed", 1));
  const loaded = incidents.load(
    Promise.resolve({ summary: {}, incidents: [incident("missed", 1), open("ended", 5), open("merged", 6)] }),
    () => true,
  );
  for (const each of [incident("ended", 5), open("merged", 6, { part_of: "ended" }), open("new", 7)])
    incidents.update(each);
  await loaded;
  assert.deepEqual(
    incidents.newestFirst().map((each) => [each.id, each.open]),
    [
      ["new", true],
      ["ended", false],
      ["missed", false],
    ],
  );
});

test("the summary and the open incidents of an answer are used if there is none yet, or no stream", async () => {
  const incidents = new Incidents();
  for (const [title, isStreaming, shown] of [
    ["a", true, "a"],
    ["b", true, "a"],
    ["c", false, "c"],
  ]) {
    const answer = { summary: { title }, incidents: [open("one", 1, { title })] };
    await incidents.load(Promise.resolve(answer), () => isStreaming);
    assert.deepEqual([incidents.summary.title, incidents.get("one").title], [shown, shown]);
  }
});

const summaryAt = (at_ms) => ({ type: "summary", at_ms });

test("the stream does not replace an answer of a later instant, and its incidents follow when it has caught up", async () => {
  const incidents = new Incidents();
  const shown = () => [incidents.summary.at_ms, incidents.get("one").title];
  const answer = { summary: summaryAt(5), incidents: [open("one", 1, { title: "answered" })] };
  await incidents.load(Promise.resolve(answer), () => true);
  for (const at of [null, 4]) {
    incidents.receive(summaryAt(at));
    incidents.receive(open("one", 1, { type: "incident", title: "streamed" }));
    assert.deepEqual(shown(), [5, "answered"]);
  }
  incidents.receive(summaryAt(6));
  assert.deepEqual(shown(), [6, "streamed"]);
  incidents.receive(summaryAt(2)); // Another daemon, with another clock.
  assert.equal(incidents.summary.at_ms, 2);
});

test("an incident of a stream that was behind is not opened again after it has ended", async () => {
  const incidents = new Incidents();
  const load = (at, only) =>
    incidents.load(Promise.resolve({ summary: summaryAt(at), incidents: [only] }), () => false);
  await load(5, open("one", 1));
  incidents.receive(summaryAt(4));
  incidents.receive(open("one", 1, { type: "incident" }));
  await load(9, incident("one", 1));
  incidents.receive(summaryAt(9));
  assert.equal(incidents.get("one").open, false);
});

test("answers are used while the stream is behind, but not if it has sent a summary since the request", async () => {
  const incidents = new Incidents();
  const load = (at, isStreaming) =>
    incidents.load(Promise.resolve({ summary: summaryAt(at), incidents: [] }), () => isStreaming);
  await load(5, true);
  incidents.receive(summaryAt(1));
  await load(2, true);
  assert.equal(incidents.summary.at_ms, 2);
  const loaded = load(3, false);
  incidents.receive(summaryAt(4));
  await loaded;
  assert.equal(incidents.summary.at_ms, 4);
});

test("the next and previous incidents are the nearest ones", () => {
  const all = [incident("a", 1), incident("b", 5), incident("c", 9)];
  assert.equal(neighbour(all, 5, -1, "b").id, "a");
  assert.equal(neighbour(all, 5, 1, "b").id, "c");
  assert.equal(neighbour(all, 9, 1, "c"), undefined);
});

const blocks = (...incidents) => blocksOf(incidents, (at) => at, 1_000, 1_000);

test("a block is as long as its incident, and at least 4 px", () => {
  const all = blocks(
    incident("gone", -50),
    incident("a", 5, { to_ms: 6 }),
    incident("b", 9, { to_ms: 200 }),
    open("c", 999),
  );
  assert.deepEqual(
    all.map(({ x, end }) => [x, end]),
    [
      [5, 9],
      [9, 200],
      [996, 1_000],
    ],
  );
});

test("blocks that are near each other share a button, which always says that writes may be lost", () => {
  const lost = incident("lost", 100, { impact: { may_have_lost_data: true } });
  const near = [101, 102, 103, 104, 105].map((at) => incident("near", at));
  const [first, second] = targetsOf(blocks(lost, ...near, incident("far", 500)), 1_000);
  assert.match(targetText(first), /^(.{6}near.\n){3}.{6}lost. Writes may be lost.\nand 2 more$/);
  assert.match(targetText(second), /^.{6}far.$/);
});

const outage = (id, from_ms, to_ms) => incident(id, from_ms, { to_ms, impact: { shards: 1 } });
const patchText = ({ incident: { id }, x, end, isStrip }) => `${id} ${x}-${end}${isStrip ? " strip" : ""}`;

test("an open warning is only a strip where it overlaps an outage, whichever began first", () => {
  const all = blocks(outage("before", 100, 300), open("warning", 200), outage("after", 500, 600));
  assert.deepEqual(patchesOf(all).map(patchText), [
    "before 100-300",
    "warning 200-300 strip",
    "warning 300-500",
    "warning 600-1000",
    "after 500-600",
    "warning 500-600 strip",
  ]);
});

test("a selected warning that has ended is only a strip on an outage", () => {
  const all = blocks(outage("outage", 100, 600), incident("chosen", 200, { to_ms: 300 }));
  assert.deepEqual(patchesOf(all, "chosen").map(patchText), ["outage 100-600", "chosen 200-300 strip"]);
});

test("the step beside another one can have the same time", () => {
  const steps = [step(1), step(5), step(5), step(9)];
  const indexBeside = (current, at, sign) => steps.indexOf(stepBeside(steps, current, at, sign));
  assert.deepEqual(
    [indexBeside(steps[1], 5, 1), indexBeside(steps[2], 5, -1), indexBeside(steps[3], 9, 1)],
    [2, 1, -1],
  );
  assert.deepEqual([indexBeside(undefined, 3, 1), indexBeside(undefined, 7, -1)], [1, 2]);
});

test("of the warnings that began before an outage, only the newest one has a strip", () => {
  const all = blocks(open("first", 100), open("second", 200), open("third", 300), outage("outage", 500, 600));
  assert.deepEqual(patchesOf(all).map(patchText), [
    "first 100-200",
    "second 200-300",
    "third 300-500",
    "third 600-1000",
    "outage 500-600",
    "third 500-600 strip",
  ]);
});

test("other blocks cover each other in the order of their starts, but grey ones are at the bottom", () => {
  const all = blocks(incident("chosen", 10, { to_ms: 300 }), open("warning", 200), incident("grey", 250));
  assert.deepEqual(patchesOf(all, "chosen").map(patchText), ["grey 250-260", "chosen 10-300", "warning 200-1000"]);
  assert.deepEqual(patchesOf(all, "grey").map(patchText), ["chosen 10-300", "warning 200-1000", "grey 250-260"]);
});

test("the list of incidents is filtered by severity, node and the words of all sentences", () => {
  const all = [incident("Disk", 1, { severity: "warning", nodes: [0] }), incident("Death", 2, { nodes: [2] })];
  const found = (filter) => filtered(all, { text: "", ...filter }).map((each) => each.id);
  const filters = [{}, { severity: "critical" }, { node: 0 }, { text: "happened disk" }, { node: 2, text: "disk" }];
  assert.deepEqual(filters.map(found), [["Disk", "Death"], ["Death"], ["Disk"], ["Disk"], []]);
});

test("the archive is requested again when the log has lost an incident", async () => {
  const incidents = new Incidents();
  const load = (...all) => incidents.load(Promise.resolve({ incidents: all }), () => false);
  await load(incident("a", 1));
  incidents.wantedArchived = { from: 0 };
  incidents.setArchived({ from: 0 }, { incidents: [] });
  await load(incident("a", 1), incident("b", 2));
  assert.equal(incidents.needsArchived, false);
  await load(incident("b", 2));
  assert.equal(incidents.needsArchived, true);
});

test("new leaders, moves and nodes that connect again are sentences, and a first leader is no change", () => {
  const history = new ClusterHistory();
  const led = (shard, leader, last_leader, changed_ms) =>
    history.addStatus({ shard, state: "led", leader, last_leader, changed_ms });
  history.addStatus({ shard: 1, state: "none", changed_ms: 0 });
  for (const shard of [1, 2, 3]) led(shard, 1, null, 10);
  for (const shard of [1, 2]) led(shard, 2, 1, 5_000 + shard);
  led(3, 2, 1, 9_000);
  for (const [stream, changed_ms] of [
    ["talking", 0],
    ["closed", 9_000],
    ["closed", 9_500],
    ["talking", 11_000],
  ])
    history.addStatus({ node: 3, stream, changed_ms });
  for (const kind of ["Plan", "Cutover"])
    history.fold({ ts: 1, event: { type: "Shard", data: { shard: 2, kind } } }, 12_000);
  assert.deepEqual(
    groupChanges(history.changes.toReversed()).map((each) => changeText(each, (node) => `node ${node}`)),
    [
      "Node 2 took over 2 shards.",
      "Node 2 took over shard 3 from node 1.",
      "Node 3 connected again after 2 s.",
      "Shard 2 was moved.",
    ],
  );
});

test("a cluster looks healthy only if all nodes are up and all shards take writes", () => {
  const summary = (up, working) => ({
    severity: null,
    nodes: { total: 3, up },
    shards: { total: 4, led: 4, with_writes: working, without_writes: 0 },
  });
  assert.deepEqual([summary(3, 4), summary(3, 3), summary(2, 4)].map(isFine), [true, false, false]);
});

test("the buttons of many incidents in any order never overlap, are 24 px wide, and stay in the plot", () => {
  const many = Array.from({ length: 40 }, (_, index) => incident(`i${index}`, (index * index * 379) % 1_000));
  const targets = targetsOf(blocks(...many, open("now", 999)), 1_000);
  assert.equal(targets.flatMap((each) => each.blocks).length, 41);
  targets.forEach(({ x, end }, index) =>
    assert.ok(x >= (targets[index - 1]?.end ?? 0) && end >= x + 24 && end <= 1_000),
  );
});

test("the sides of a partition have names, and a line if they stand together", () => {
  const cut = open("c", 5, { sides: [[1, 2], [3]] });
  const sides = sidesOf({ incident: cut, incidentsThen: [cut] });
  assert.deepEqual(
    [...sides],
    [
      [1, "A"],
      [2, "A"],
      [3, "B"],
    ],
  );
  assert.equal(
    partitionLine(
      sides,
      [1, 2, 3].map((id) => ({ id })),
    ),
    2,
  );
  assert.equal(
    partitionLine(
      sides,
      [1, 3, 2].map((id) => ({ id })),
    ),
    undefined,
  );
  assert.equal(sidesOf({ incident: cut, incidentsThen: [] }).size, 0);
});

test("of too many incidents, the oldest one that has ended is dropped", async () => {
  const incidents = new Incidents();
  const answer = { summary: {}, incidents: [open("lasting", 1), incident("newer", 3), incident("older", 2)] };
  await incidents.load(Promise.resolve(answer), () => true);
  for (let index = 0; index < 998; index++) incidents.update(incident(`streamed-${index}`, 10 + index));
  assert.deepEqual(
    ["lasting", "newer", "older"].filter((id) => incidents.get(id)),
    ["lasting", "newer"],
  );
});
