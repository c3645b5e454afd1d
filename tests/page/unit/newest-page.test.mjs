import assert from "node:assert/strict";
import { test } from "node:test";

import { newestPage } from "../../../vizd/page/net/newest-page.js";

const BASE = 1_765_000_000_000;
const WINDOW_MS = 50;
const HOUR_MS = 3_600_000;
const LIMIT = 2_000;

/**
 * `/api/history` of an hour before `BASE`: whole windows, the oldest first.
 * @param {(at: number) => number} countAt the number of events in a window
 */
const log = (countAt, asked) => async (from) => {
  asked.push(from);
  const answer = { batches: [], gaps: [], total_events: 0, next_from: null };
  for (let at = Math.ceil(from / WINDOW_MS) * WINDOW_MS; at < BASE; at += WINDOW_MS) {
    const count = countAt(at);
    if (answer.total_events && answer.total_events + count > LIMIT) return { ...answer, next_from: at };
    if (count) answer.batches.push({ at, count });
    answer.total_events += count;
  }
  return answer;
};

/** Checks that the newest events are found, and no window between them is missing. */
async function checkNewest(name, countAt) {
  const asked = [];
  const { batches, total_events: total } = await newestPage(log(countAt, asked), BASE - HOUR_MS, BASE);
  let [expected, at] = [0, BASE];
  while (at > (batches[0]?.at ?? BASE - HOUR_MS)) expected += countAt((at -= WINDOW_MS));
  assert.equal(total, expected, `${name}: an event is missing`);
  assert.ok(total >= 100 || !batches.length || Math.min(...asked) <= BASE - HOUR_MS, `${name}: only ${total} events`);
  assert.ok(asked.length <= 16, `${name}: ${asked.length} requests`);
}

test("the newest events are complete up to the shown time, at any rate", async () => {
  for (const every of [0.01, 1, 10, 100, 10_000, 10_000_000])
    await checkNewest(
      `an event every ${every} ms`,
      (at) => Math.floor((at + WINDOW_MS) / every) - Math.floor(at / every),
    );
});

test("the newest events are found if there were many at one moment and few after it", async () => {
  for (const before of [50, 1_000, 33_000, 290_000, 3_000_000]) {
    for (const burst of [2_500, 6_000])
      await checkNewest(`${burst} events ${before} ms ago`, (at) =>
        at === BASE - before ? burst : at % 10_000 ? 0 : 1,
      );
  }
});
