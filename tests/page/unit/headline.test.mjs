import assert from "node:assert/strict";
import { test } from "node:test";

import { headlineOf } from "../../../vizd/page/frame/headline.js";

const OVERLOADED = "The daemon is overloaded: nodes have to wait.";

function warnings(title, isLive, { rest = "", reason = OVERLOADED } = {}) {
  const page = {
    time: { isLive, at: 0 },
    summary: { title, rest, severity: null, nodes: {}, shards: {} },
    degraded: [reason],
    incidentsThen: [],
    silences: [],
    store: { series: {} },
  };
  return headlineOf(page).second.map(([, text]) => text);
}

test("a problem of the daemon is shown once, and in the past as one of now", () => {
  assert.deepEqual(warnings("Node 1 died.", true), [OVERLOADED]);
  assert.deepEqual(warnings("The daemon is overloaded.", true), []);
  assert.deepEqual(warnings("The daemon is overloaded.", false), [`now: ${OVERLOADED}`]);
});

test("refused tokens are shown once", () => {
  const reason = "the daemon has refused at least 5 connection attempts: compare the tokens";
  const rest = "The daemon has refused at least 5 connection attempts.";
  assert.deepEqual(warnings("No node sends data.", true, { rest, reason }), []);
  assert.deepEqual(warnings("No node has sent data yet.", true, { reason }), [reason]);
});

test("the last summary of a daemon that has stopped is left out if it only says that no node is connected", () => {
  const restAfter = (title, severity) => {
    const summary = { title, severity, nodes: { up: 0, total: 3 }, shards: {} };
    return headlineOf({ time: { isLive: true, now: 9_000 }, isDisconnected: true, receivedAt: 0, summary }).rest;
  };
  assert.equal(restAfter("No node sends data.", null), "");
  assert.equal(restAfter("Node 1 died.", "critical"), "Before that: Node 1 died.");
});
