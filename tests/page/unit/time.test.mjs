import assert from "node:assert/strict";
import { test } from "node:test";

import { HOUR_MS } from "../../../vizd/page/text/numbers.js";
import { Time, incidentView } from "../../../vizd/page/time.js";

// The time stands still in this process.
Object.defineProperty(performance, "now", { value: () => 1_234 });

test("going to a time moves the window only if the time is outside of it", () => {
  const time = new Time();
  time.synchronize(1_000_000_000, performance.now());
  const [from, to] = time.range(800);
  time.goTo(from + 10_000);
  assert.equal(time.range(800)[1], to);
  time.goTo(from - 600_000);
  const [begin, end] = time.range(800);
  assert.ok(Math.abs((time.instant - begin) / (end - begin) - 0.8) < 0.01);
});

test("while the past is played, the page becomes live when it reaches the present", () => {
  const time = new Time();
  time.synchronize(1_000_000_000, performance.now());
  time.goTo(time.now - 600_000);
  time.play();
  assert.ok(time.advance(1_000));
  assert.ok(!time.isLive);
  time.advance(600_000);
  assert.ok(time.isLive);
});

test("an incident is shown in the smallest window that holds it, with a fifth before it", () => {
  const time = new Time();
  time.synchronize(1_000_000_000, performance.now());
  for (const [lasted, seconds] of [
    [9_000, 20],
    [40_000, 60],
    [50_000, 300],
    [3_000_000, 3_600],
  ]) {
    const begin = time.now - 7_200_000;
    time.fitWindow(begin, begin + lasted);
    time.goTo(begin);
    assert.equal(time.seconds, seconds);
    assert.ok(Math.abs(time.range(800)[0] - (begin - seconds * 200)) < seconds * 10);
  }
});

test("an incident is shown at its middle while the buffer has that time", () => {
  for (const oldest of [undefined, 0, 2_000, 5_000]) {
    assert.deepEqual(incidentView(1_000, 9_000, oldest), { start: 1_000, at: 5_000 });
  }
});

test("an incident of which the buffer has only the end is shown at the middle of that", () => {
  assert.deepEqual(incidentView(1_000, 9_000, 7_000), { start: 7_000, at: 8_000 });
  assert.deepEqual(incidentView(0, 74 * HOUR_MS, 70 * HOUR_MS), { start: 70 * HOUR_MS, at: 72 * HOUR_MS });
});

test("an incident that ended before the buffer keeps its own time", () => {
  assert.deepEqual(incidentView(1_000, 9_000, 10_000), { start: 1_000, at: 5_000 });
});

test("the daemon's clock is used, even if the browser's is wrong", () => {
  const time = new Time();
  time.synchronize(5_000, performance.now());
  assert.equal(time.now, 5_000);
  time.goTo(9_999_999);
  assert.ok(time.instant <= time.now);
});
