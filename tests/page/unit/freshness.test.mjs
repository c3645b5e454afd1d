import assert from "node:assert/strict";
import { test } from "node:test";

import { Freshness } from "../../../vizd/page/net/freshness.js";

const BLOCKED = { isBlocked: true, isStale: true };
const CURRENT = { isBlocked: false, isStale: false };

for (const [tookMs, allowedMs] of [
  [0, 5_000],
  [3_000, 8_000],
  [60_000, 10_000],
]) {
  test(`a page that polls has no data ${allowedMs} ms after a poll that took ${tookMs} ms`, () => {
    const freshness = new Freshness(0);
    freshness.polled(-tookMs, 0);
    assert.equal(freshness.lacksSummary(BLOCKED, allowedMs - 1), false);
    assert.equal(freshness.lacksSummary(BLOCKED, allowedMs), true);
  });
}

test("after an interruption, a new stream is not enough", () => {
  const freshness = new Freshness(0);
  freshness.interrupted(1_000);
  assert.equal(freshness.lacksSummary(CURRENT, 9_000), true);
  freshness.caughtUp();
  assert.equal(freshness.lacksSummary(CURRENT, 9_000), false);
});

test("the statuses are out of date while their requests keep failing, but not after one failure", () => {
  const freshness = new Freshness(0);
  freshness.statusesFailed("HTTP 502", 10_000);
  assert.equal(freshness.lacksStatuses, false);
  freshness.statusesFailed("HTTP 502", 13_000);
  assert.equal(freshness.lacksStatuses, true);
  freshness.statusesReceived(14_000, 14_100);
  freshness.statusesFailed("HTTP 502", 20_000);
  assert.equal(freshness.lacksStatuses, false);
});

test("only a request from after a summary has the statuses that it counts", () => {
  const freshness = new Freshness(0);
  freshness.summaryIsAhead(2_000);
  freshness.statusesReceived(1_000, 8_000);
  assert.equal(freshness.lacksStatuses, true);
  freshness.statusesReceived(8_000, 9_000);
  assert.equal(freshness.lacksStatuses, false);
});

test("a new stream keeps the page live only after polls that have replaced the stream", () => {
  for (const wasBlocked of [false, true]) {
    const freshness = new Freshness(0);
    freshness.polled(1_900, 2_000, wasBlocked);
    freshness.interrupted(1_000);
    assert.equal(freshness.lacksSummary({ isStale: false, isBlocked: false }, 3_000), !wasBlocked);
  }
});
