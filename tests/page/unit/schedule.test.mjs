import assert from "node:assert/strict";
import { test } from "node:test";

import { Schedule } from "../../../vizd/page/net/schedule.js";

const HOUR_MS = 3_600_000;

/** Whether `schedule` starts the request now, if it has this interval. */
function isStarted(schedule, everyMs) {
  let hasStarted = false;
  schedule.runIfDue("incidents", everyMs, () => (hasStarted = true));
  return hasStarted;
}

test("a request waits for its interval, but not for a longer one that it had before", async () => {
  const schedule = new Schedule();
  await schedule.run("incidents", 2 * HOUR_MS, () => {});
  assert.equal(isStarted(schedule, 2 * HOUR_MS), false);
  assert.equal(isStarted(schedule, 3 * HOUR_MS), false);
  assert.equal(isStarted(schedule, HOUR_MS), true);
  await new Promise(setImmediate);
  assert.equal(isStarted(schedule, HOUR_MS), false);
});

test("if the interval of a running request becomes shorter, the next one starts only after its end", async () => {
  const schedule = new Schedule();
  let answer;
  const running = schedule.run("incidents", 2 * HOUR_MS, () => new Promise((resolve) => (answer = resolve)));
  assert.equal(isStarted(schedule, HOUR_MS), false);
  answer();
  await running;
  assert.equal(isStarted(schedule, HOUR_MS), true);
});
