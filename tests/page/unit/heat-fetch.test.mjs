import assert from "node:assert/strict";
import { test } from "node:test";

import { joinedHeat } from "../../../vizd/page/storage/heat-join.js";
import { HeatFetch } from "../../../vizd/page/storage/window-fetch.js";

const row = (shard, counts, more) => ({ shard, counts, no_writes: [], at_risk: [], ...more });
const map = (from, covered_ms, shards, more) => ({
  from,
  step_ms: 5_000,
  metric: "fsyncs",
  covered_ms,
  uncounted_nodes: [],
  omitted_shards: 0,
  shards,
  ...more,
});
const EARLIER = map(
  0,
  [5_000, 5_000, 1_000],
  [row(1, [1, 2, 3], { no_writes: [[1_000, 11_000]], at_risk: [[0, 500]] })],
);
const NEWER = map(10_000, [5_000, 2_000], [row(0, [6, 7]), row(1, [4, 5], { no_writes: [[10_000, 12_000]] })]);

test("new steps replace the last one, and old ones leave the map", () => {
  const joined = joinedHeat(EARLIER, NEWER, 6_000);
  assert.deepEqual([joined.from, joined.covered_ms], [5_000, [5_000, 5_000, 2_000]]);
  assert.deepEqual(joined.shards, [row(0, [0, 6, 7]), row(1, [2, 4, 5], { no_writes: [[6_000, 12_000]] })]);
});

test("answers are not joined if the earlier steps may have changed", () => {
  const late = [{ covered_ms: [0, 2_000] }, { covered_ms: [0] }];
  const others = [{ from: 15_000 }, { omitted_shards: 1 }, { uncounted_nodes: [2] }, { truncated: true }];
  for (const change of [...late, ...others]) {
    assert.equal(joinedHeat(EARLIER, { ...NEWER, ...change }, 0), undefined);
  }
});

test("a live page asks for the new steps, and for the whole map after ten steps", async () => {
  const queries = [];
  globalThis.document = { baseURI: "http://127.0.0.1/" };
  globalThis.fetch = async (url) => {
    queries.push(url.search);
    return Response.json(url.searchParams.has("metric") ? NEWER : EARLIER);
  };
  const heat = new HeatFetch({ time: { isLive: true } }, "heat", "api/storage/heat", 5_000);
  for (const to of [11_000, 17_000, 50_000]) {
    heat.answer = await heat.ask({ from: 1_234, to });
    heat.isCurrent = true;
  }
  assert.deepEqual(queries, ["?from=0", "?from=10000&step_ms=5000&metric=fsyncs", "?from=0"]);
});
