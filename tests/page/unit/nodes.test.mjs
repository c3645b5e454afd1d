import assert from "node:assert/strict";
import { test } from "node:test";

import { lookOf } from "../../../vizd/page/data/model.js";
import { Series } from "../../../vizd/page/data/series.js";
import { WritePressure } from "../../../vizd/page/data/write-pressure.js";
import { USED_SPACE, bandColours } from "../../../vizd/page/nodes/heat-image.js";
import { rowState } from "../../../vizd/page/nodes/rows.js";
import { probeRows, timeUntilFull } from "../../../vizd/page/story/node.js";
import { theme } from "../../../vizd/page/ui/theme.js";
import { stallSpan, timeline } from "./daemon-data.mjs";

const BASE = 1_765_000_000_000;
const STEP_MS = 10_000;

Object.assign(theme, { amber: "amber", heat: ["cold", "hot"] });

/** The colours in the raster of node 1, which has these `values` of a measure. */
function coloursOf(field, values, writePressure = new WritePressure()) {
  const series = new Series();
  const counts = values.map(() => 1);
  series.take(timeline(BASE, STEP_MS, counts, { 1: { [field]: values } }));
  const page = { store: { series, fsyncLimitMs: 100, writePressure } };
  return bandColours([{ id: 1, limit: 0.8 }], page, { field, shareOf: () => 1 });
}

test("the raster shows fsyncs over the limit in amber", () => {
  assert.deepEqual(coloursOf("p99", [101, 100, 101]), ["amber", "hot", "amber"]);
});

test("the raster shows pressure over the limit in amber only around a stall of that node", () => {
  const writePressure = new WritePressure();
  writePressure.take({ spans: [stallSpan(2, BASE)], merged: [stallSpan(1, BASE + 2.5 * STEP_MS)] });
  const colours = coloursOf("pressure", [0.9, 0.9, 0.5, 0.9, 0.9], writePressure);
  assert.deepEqual(colours, ["hot", "amber", "hot", "amber", "hot"]);
});

test("the raster shows the used share of a disk, also in a step without a probe", () => {
  const series = new Series();
  const nodes = [{ node: 1, disk_free_bytes: [90, 10, null], disk_size_bytes: [100, 100, null] }];
  series.take({ ...timeline(BASE, 1_000, [1, 1, 1]), nodes });
  assert.deepEqual(bandColours([{ id: 1 }], { store: { series } }, USED_SPACE), [undefined, "hot", "hot"]);
});

test("the time until a disk is full is rounded to minutes", () => {
  assert.deepEqual([59, 250, NaN].map(timeUntilFull), ["less than a minute", "about 4 min", "no estimate"]);
});

test("the time until a disk is full is left to an incident about its space", () => {
  const node = { id: 4, free: 1e9, lasts: 240 };
  const names = (nodes) =>
    probeRows(node, () => [2e9], [{ cause: "disk-running-out", open: true, nodes, steps: [{ over: false }] }]).map(
      ({ name }) => name,
    );
  assert.deepEqual(names([4]), ["space", "slowest probe"]);
  assert.deepEqual(names([5]), ["space", "time until full", "slowest probe"]);
});

test("under the pointer, a row has the status of that time and its age at that time", () => {
  const nodeWith = (verdict, since) => ({ id: 1, verdict, since, look: lookOf(verdict) });
  const page = { readouts: [nodeWith("dead", BASE)], time: { hover: BASE + 5_000 } };
  const { word, age } = rowState(page, nodeWith("up", BASE + 20_000), BASE + 240_000);
  assert.deepEqual([word, age], ["was dead", "5 s"]);
});

test("a node is idle since its last fsync, but not if it has never had one", () => {
  const series = new Series();
  series.take(timeline(BASE, STEP_MS, [1, 1, 1, 1], { 1: { p99: [0, null, null, null] } }));
  assert.deepEqual(
    [1, 2].map((node) => series.idleMs(node, BASE + 3.5 * STEP_MS)),
    [2 * STEP_MS, NaN],
  );
});

test("the word for a node in old data is not in the present tense", () => {
  const page = { readouts: [], time: {}, isOld: true };
  const wordOf = (verdict, fault) => rowState(page, { id: 1, verdict, fault, look: lookOf(verdict) }, 0).word;
  const words = [wordOf("up"), wordOf("up", { word: "disk hangs", since: 0 }), wordOf("dead"), wordOf("left")];
  assert.deepEqual(words, ["was up", "had a fault", "was dead", "left"]);
});
