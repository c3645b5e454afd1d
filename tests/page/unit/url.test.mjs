import assert from "node:assert/strict";
import { test } from "node:test";

import { readUrl, writeUrl } from "../../../vizd/page/url.js";

test("a URL restores the same page", () => {
  const state = {
    at: 1_765_000_000_000,
    stepAt: 1_764_999_993_000,
    seconds: 900,
    incident: "node-dead.node-2.77",
    node: 4_294_967_295,
    secondNode: 3,
    shard: 7,
    span: [5, 9],
    hasEvents: true,
    hasGauges: true,
    eventId: "1765000000000-1x2y3z",
    text: "N3 s7",
    isUtc: true,
    measure: "latency",
    shardView: "heat",
    isHourly: true,
    isWall: true,
    hasIncidents: true,
  };
  assert.deepEqual(readUrl(writeUrl(state)), state);
  assert.equal(writeUrl({ seconds: 300 }), "");
  assert.equal(writeUrl({ seconds: 20 }), "?window=20s");
  assert.deepEqual(readUrl("?at=x&window=7&node=-1&incident=a/b&compare=9-5"), readUrl(""));
  assert.equal(readUrl("?wall").isWall, true);
  for (const at of ["1765000000123.9", "1765000000.123"]) assert.equal(readUrl(`?at=${at}`).at, 1_765_000_000_123);
});

test("the types of a link become a part of the filter, with their gauges", () => {
  const { text, hasGauges } = readUrl("?events=true&types=wal,shard&filter=3");
  assert.deepEqual([text, hasGauges], ["wal,shard, 3", true]);
});
