import assert from "node:assert/strict";
import { test } from "node:test";

import { headlineOf } from "../../../vizd/page/frame/headline.js";

const OVERLOADED = "The daemon is overloaded: nodes have to wait.";

function warnings(title, isLive) {
  const page = {
    time: { isLive, at: 0 },
    summary: { title, severity: null, nodes: {}, shards: {} },
    degraded: [OVERLOADED],
    incidentsThen: [],
    store: { series: {} },
  };
  return headlineOf(page).second.map(([, text]) => text);
}

test("a problem of the daemon is shown once, and in the past as one of now", () => {
  assert.deepEqual(warnings("Node 1 died.", true), [OVERLOADED]);
  assert.deepEqual(warnings("The daemon is overloaded.", true), []);
  assert.deepEqual(warnings("The daemon is overloaded.", false), [`now: ${OVERLOADED}`]);
});
