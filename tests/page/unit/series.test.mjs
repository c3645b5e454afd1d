import assert from "node:assert/strict";
import { test } from "node:test";

import { Series } from "../../../vizd/page/data/series.js";
import { timeline } from "./daemon-data.mjs";

const BASE = 1_765_000_000_000;

test("values of an answer can be read by step, and missing values are NaN", () => {
  const series = new Series();
  series.take(timeline(BASE, 1_000, [10, null, 30], { 3: { p99: [4, null, 6] } }));
  const step = BASE / 1_000;
  assert.deepEqual(
    [0, 1, 2, 3].map((by) => series.value(3, "p99", step + by)),
    [4, NaN, 6, NaN],
  );
  assert.deepEqual(
    [0, 1, 2].map((by) => series.count(step + by)),
    [10, NaN, 30],
  );
  assert.equal(series.value(9, "p99", step), NaN);
});

test("a later answer replaces the newest steps, and nothing else changes", () => {
  const series = new Series();
  series.take(timeline(BASE, 1_000, [1, 2, 3]));
  series.take(timeline(BASE + 2_000, 1_000, [30, 4]));
  assert.deepEqual(
    [0, 1, 2, 3].map((by) => series.count(BASE / 1_000 + by)),
    [1, 2, 30, 4],
  );
  assert.deepEqual(series.range, [BASE, BASE + 4_000]);
});

test("an answer with another step or a distant time replaces all values", () => {
  const series = new Series();
  series.take(timeline(BASE, 1_000, [1, 2, 3]));
  series.take(timeline(BASE + 50_000, 1_000, [5]));
  assert.deepEqual(series.range, [BASE + 50_000, BASE + 51_000]);
  series.take(timeline(BASE, 5_000, [7]));
  assert.equal(series.stepMs, 5_000);
  assert.equal(series.count(BASE / 5_000), 7);
});

test("values that leave the ring are removed, and not read as newer ones", () => {
  const series = new Series();
  for (let second = 0; second < 1_200; second += 10)
    series.take(timeline(BASE + second * 1_000, 1_000, Array(10).fill(second)));
  const step = BASE / 1_000;
  assert.equal(series.count(step + 1_195), 1_190);
  assert.equal(series.count(step + 100), NaN);
  assert.ok(series.range[1] - series.range[0] <= 512_000);
});

test("the last value is valid for a limited time, and then unknown", () => {
  const series = new Series();
  series.take(timeline(BASE, 1_000, Array(60).fill(1), { 1: { pressure: [0.5, ...Array(59).fill(null)] } }));
  assert.equal(series.lastValue(1, "pressure", BASE + 10_000), 0.5);
  assert.equal(series.lastValue(1, "pressure", BASE + 40_000), NaN);
});

test("an empty answer changes nothing, and an empty series has no values", () => {
  const series = new Series();
  series.take(timeline(null, 1_000, []));
  assert.equal(series.newest(BASE), -1);
  assert.equal(series.lastValue(1, "p99", BASE), NaN);
  assert.deepEqual(series.values(1, "p99", 0, BASE), []);
});

test("older steps that do not fit into the ring do not replace newer ones", () => {
  const series = new Series();
  series.take(timeline(BASE + 300_000, 1_000, Array(300).fill(2)));
  series.take(timeline(BASE, 1_000, Array(300).fill(1)));
  assert.deepEqual(
    [0, 299, 300, 599].map((by) => series.count(BASE / 1_000 + by)),
    [NaN, 1, 2, 2],
  );
});
