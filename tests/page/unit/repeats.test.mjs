import assert from "node:assert/strict";
import { test } from "node:test";

import { Repeats } from "../../../vizd/page/net/repeats.js";

const batch = (end, more) => ({
  type: "batch",
  data: { window_start: end - 50, window_end: end, events: [] },
  ...more,
});

test("windows that were shown provisionally are not shown again, and later windows are", () => {
  const repeats = new Repeats();
  assert.equal(repeats.has(batch(100)), false);
  for (const provisional of [batch(150, { provisional: true }), batch(200, { provisional: true })]) {
    repeats.note(provisional);
    assert.equal(repeats.has(provisional), false);
  }
  assert.equal(repeats.has(batch(150)), true);
  assert.equal(repeats.has(batch(200)), true);
  assert.equal(repeats.has(batch(250)), false);
});

test("a state is always shown, and so are messages that are not batches", () => {
  const repeats = new Repeats();
  repeats.note(batch(200, { provisional: true }));
  assert.equal(repeats.has(batch(150, { snapshot: true })), false);
  assert.equal(repeats.has({ type: "pong", timestamp_ms: 1 }), false);
});
