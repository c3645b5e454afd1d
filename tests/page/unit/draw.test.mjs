import assert from "node:assert/strict";
import { test } from "node:test";

import { ticks } from "../../../vizd/page/ui/draw.js";

const MINUTE_MS = 60_000;

test("an axis of any length has about the wanted number of ticks", () => {
  for (const minutes of [1, 60, 180, 240, 1_440, 10_080]) {
    const { length } = ticks(1, minutes * MINUTE_MS, 6);
    assert.ok(length >= 3 && length <= 6, `${length} ticks in ${minutes} min`);
  }
});
