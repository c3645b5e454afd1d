import assert from "node:assert/strict";
import { test } from "node:test";

import { ClusterHistory } from "../../../vizd/page/data/cluster-history.js";
import { barsOf, tableRows } from "../../../vizd/page/data/shard-table.js";
import { colourOf, stopsWrites } from "../../../vizd/page/data/stake.js";
import { shardLabel, shardState, writesKeys, writesText } from "../../../vizd/page/shards/label.js";
import { nodesText, shortWritesPieces, writesText as countsText } from "../../../vizd/page/text/counts.js";

const summary = (severity, shards) => ({
  severity,
  shards: { total: 12, with_writes: 0, without_writes: 0, ...shards },
});
const shard = (id, isAtRisk, reason) => ({ id, writes: "unknown", isAtRisk, reason, detail: "Why.", replicas: [] });
const [UNSEEN, AT_RISK] = [shard(0, false, "leader-unseen"), shard(1, true, "not-open")];

test("shards at risk are counted apart from those that are not known, and no count is 0", () => {
  assert.equal(countsText(summary("critical", { at_risk: 12 })), "all 12 shards probably take no writes");
  const mixed = summary("critical", { with_writes: 6, at_risk: 5 });
  assert.equal(countsText(mixed), "6 of 12 shards take writes, 5 probably take no writes, 1 is not known");
  assert.deepEqual(shortWritesPieces(mixed).filter(Array.isArray), [
    ["red", "5 probably"],
    ["text", "1 not known"],
  ]);
  assert.equal(nodesText({ nodes: { up: 0, total: 3 } }), "no node is known to be up");
});

test("red is for users who are affected or probably are, whatever the severity", () => {
  assert.equal(stopsWrites(summary("warning", { at_risk: 1 })), true);
  assert.equal(stopsWrites(summary("critical", { with_writes: 6 })), false);
  assert.equal(colourOf({ severity: "critical", impact: { shards: 0, unknown_shards: 2 } }), "red");
  assert.equal(colourOf({ severity: "critical", impact: { shards: 0 } }), "amber");
});

test("a shard at risk has its own style, key, sentence and bar, and is first in the table", () => {
  const model = { shards: [UNSEEN, AT_RISK], nodes: [] };
  assert.deepEqual([shardState(UNSEEN), shardState(AT_RISK)], ["unknown", "risk"]);
  assert.deepEqual(writesKeys([AT_RISK]), [["risk", "probably no writes"]]);
  assert.equal(writesText(AT_RISK), "It probably takes no writes. Why.");
  assert.deepEqual(barsOf(model, 6), [
    { key: "risk", count: 1 },
    { key: "unknown", count: 1 },
  ]);
  assert.equal(tableRows(model, new Map(), { column: "writes", text: "" })[0].id, AT_RISK.id);
});

test("the history has the time at risk apart from the time that is not known", () => {
  const history = new ClusterHistory();
  const status = { shard: 1, state: "unknown", writes: "unknown", writes_reason: "leader-unseen", replicas: [] };
  history.addStatus({ ...status, changed_ms: 0 });
  history.addStatus({ ...status, at_risk: true, changed_ms: 1_500 });
  assert.deepEqual(history.stakeSpans.countByColumn("unknown", 0, 3_000, 3), [1, 1, 0]);
  assert.deepEqual(history.stakeSpans.countByColumn("risk", 0, 3_000, 3), [0, 1, 1]);
});

test("each sentence in the label of a shard has one full stop", () => {
  const byNode = new Map([[3, { verdict: "dead" }]]);
  const shard = {
    id: 7,
    leader: 1,
    writes: "yes",
    replicas: [1, 2, 3],
    detail: "",
    problem: "Shard 7 flaps.",
    lacksSpare: true,
  };
  assert.equal(
    shardLabel(shard, { byNode }),
    "Shard 7, led by node 1. No spare replica is seen to work. Shard 7 flaps.",
  );
  assert.equal(
    shardLabel({ ...shard, writes: "no", lacksSpare: false }, { byNode }),
    "Shard 7, led by node 1. It takes no writes. Shard 7 flaps.",
  );
});
