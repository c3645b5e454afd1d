import assert from "node:assert/strict";
import { test } from "node:test";

import { absentSince, faultsOf } from "../../../vizd/page/data/faults.js";
import { dayText, formatShare, markOf } from "../../../vizd/page/text/availability.js";

const step = (at_ms, subject, over = false) => ({ at_ms, subject, over, text: "Text." });
const incident = (cause, findings, ...steps) => ({ open: true, cause, findings, steps });

test("the fault of a node begins with its first step that is not over", () => {
  const steps = [step(1, { node: 2 }, true), step(5, { nodes: [2, 3] }), step(9, { node: 2 })];
  const findings = ["fsync-stopped/node-2/7", "fsync-slow/node-3/8", "write-pressure/node-3/9"];
  const faults = faultsOf([incident("fsync-stopped", findings, ...steps)]);
  assert.deepEqual(faults.get(2), { since: 5, text: "Text.", word: "no fsyncs", isShared: true });
  assert.equal(faults.get(3).word, undefined);
});

test("a node that has recovered has no fault while the other nodes of its step still have theirs", () => {
  const steps = [step(1, { nodes: [2, 3] }), step(5, { node: 2 }, true)];
  assert.deepEqual([...faultsOf([incident("node-dead", [], ...steps)]).keys()], [3]);
});

test("an absence has the time of its step, but not that of an earlier fault", () => {
  assert.deepEqual([absentSince({ since: 25_000 }, 30_000), absentSince({ since: 1_000 }, 30_000)], [25_000, 30_000]);
});

test("a day has the mark of its worst time, and is never good without evidence", () => {
  const days = [
    { no_writes_ms: 1, at_risk_ms: 9 },
    { at_risk_ms: 1, with_writes_ms: 9 },
    { not_known_ms: 9 },
    { not_known_ms: 60_000, with_writes_ms: 9 },
    { not_known_ms: 9, with_writes_ms: 9 },
  ];
  assert.deepEqual(days.map(markOf), ["no", "risk", "unknown", "partly", "yes"]);
  assert.equal(dayText({ with_writes_ms: 5_000, at_risk_ms: 1 }), "With writes 5 s. Probably no writes < 1 s.");
  assert.deepEqual([0.999999, 0.29, 1].map(formatShare), ["99.99 %", "29 %", "100 %"]);
});
