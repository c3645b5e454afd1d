import assert from "node:assert/strict";
import { test } from "node:test";

import { DEFAULT_TYPES } from "../../../vizd/page/data/event-filter.js";
import { readUrl, writeUrl } from "../../../vizd/page/url.js";

test("a URL restores the same page", () => {
  const state = {
    at: 1_765_000_000_000,
    seconds: 900,
    incident: "node-dead.node-2.77",
    node: 4_294_967_295,
    secondNode: 3,
    shard: 7,
    span: [5, 9],
    hasEvents: true,
    types: ["raft", "wal"],
    text: "N3 s7",
    isUtc: true,
    measure: "latency",
    shardView: "heat",
    isHourly: true,
    isWall: true,
    hasIncidents: true,
  };
  assert.deepEqual(readUrl(writeUrl(state)), state);
  assert.equal(writeUrl({ seconds: 300, types: DEFAULT_TYPES }), "");
  assert.equal(writeUrl({ seconds: 20, types: DEFAULT_TYPES }), "?window=20s");
  assert.deepEqual(readUrl("?at=x&window=7&node=-1&incident=a/b&compare=9-5"), readUrl(""));
  assert.equal(readUrl("?wall").isWall, true);
});
