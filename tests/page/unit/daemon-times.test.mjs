import assert from "node:assert/strict";
import { test } from "node:test";

import { inPageZone } from "../../../vizd/page/text/daemon-times.js";

process.env.TZ = "Europe/Berlin";
const WINTER = Date.parse("2026-01-31T23:59:00Z");
const SUMMER = Date.parse("2026-07-31T12:00:00Z");

test("a time without a date has the summer time of the nearest step", () => {
  const text = "Look around 00:00:10 and 12:00:00 UTC.";
  assert.equal(inPageZone(text, [WINTER]), "Look around 01:00:10 and 13:00:00 CET.");
  assert.equal(inPageZone(text, [WINTER, SUMMER]), "Look around 01:00:10 CET and 14:00:00 CEST.");
});

test("dates and the times of commands change too", () => {
  const range = "from 2026-01-30 23:30:00 to 2026-02-02 08:00:00 UTC";
  assert.equal(inPageZone(range, []), "from 2026-01-31 00:30:00 to 2026-02-02 09:00:00 CET");
  assert.equal(inPageZone("history --to 2026-01-31T23:30:00Z", []), "history --to 2026-02-01T00:30:00+01:00");
});

test("a name that looks like a time stays", () => {
  const text = "Start db-10:00:00 and 11:00:00 or 99:99:99 UTC.";
  assert.equal(inPageZone(text, [WINTER]), text);
});
