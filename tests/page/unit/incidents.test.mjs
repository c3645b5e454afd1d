import assert from "node:assert/strict";
import { test } from "node:test";

import {
  Incidents,
  cutLine,
  endOf,
  isFine,
  lasts,
  neighbour,
  sidesOf,
  worstOf,
} from "../../../vizd/page/data/incidents.js";
import { arrangeBlocks } from "../../../vizd/page/frame/timeline.js";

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

test("the summary of an answer is used if there is none yet, or no stream", async () => {
  const incidents = new Incidents();
  for (const [title, isStreaming, shown] of [
    ["a", true, "a"],
    ["b", true, "a"],
    ["c", false, "c"],
  ]) {
    await incidents.load(Promise.resolve({ summary: { title }, incidents: [] }), () => isStreaming);
    assert.equal(incidents.summary.title, shown);
  }
});

test("the next and previous incidents are the nearest ones", () => {
  const all = [incident("a", 1), incident("b", 5), incident("c", 9)];
  assert.equal(neighbour(all, 5, -1, "b").id, "a");
  assert.equal(neighbour(all, 5, 1, "b").id, "c");
  assert.equal(neighbour(all, 9, 1, "c"), undefined);
});

const plot = { scale: (at) => at, width: 1_000, measure: (text) => text.length * 7, isShort: false };

test("blocks that would overlap become one", () => {
  const blocks = arrangeBlocks([incident("one", 100), incident("two", 110), incident("three", 500)], plot);
  assert.deepEqual(
    blocks.map((each) => each.text),
    ["2 incidents", "three"],
  );
  assert.ok(blocks.every((each, index) => !index || each.x > blocks[index - 1].x + blocks[index - 1].width));
});

test("a block says first that writes may be lost, also if it has other incidents", () => {
  const [block] = arrangeBlocks(
    [incident("one", 100), incident("two", 110, { impact: { may_have_lost_data: true } })],
    plot,
  );
  assert.deepEqual([block.text, block.title], ["Writes may be lost. 2 incidents", "one. two. Writes may be lost."]);
});

test("a cluster looks healthy only if all nodes are up and all shards take writes", () => {
  const summary = (up, working) => ({
    severity: null,
    nodes: { total: 3, up },
    shards: { total: 4, led: 4, with_writes: working, without_writes: 0 },
  });
  assert.deepEqual([summary(3, 4), summary(3, 3), summary(2, 4)].map(isFine), [true, false, false]);
});

test("many incidents in any order never overlap, and stay in the plot", () => {
  const blocks = arrangeBlocks(
    Array.from({ length: 60 }, (_, index) => incident(`i${index}`, (index * 379) % 1_000)),
    plot,
  );
  blocks.forEach((each, index) =>
    assert.ok(
      each.x >= 0 && each.x + each.width <= 1_000 && (!index || each.x > blocks[index - 1].x + blocks[index - 1].width),
    ),
  );
});

test("an open incident at the present stands left of its begin", () => {
  const [block] = arrangeBlocks([open("now", 990, { severity: "warning" })], plot);
  assert.deepEqual([block.state, block.isRight, block.x + block.width], ["warning", true, 1_000]);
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
    cutLine(
      sides,
      [1, 2, 3].map((id) => ({ id })),
    ),
    2,
  );
  assert.equal(
    cutLine(
      sides,
      [1, 3, 2].map((id) => ({ id })),
    ),
    undefined,
  );
  assert.equal(sidesOf({ incident: cut, incidentsThen: [] }).size, 0);
});
