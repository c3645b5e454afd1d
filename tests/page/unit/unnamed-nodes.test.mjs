import assert from "node:assert/strict";
import { test } from "node:test";

import { lookOf } from "../../../vizd/page/data/model.js";
import { unnamedNodesByState } from "../../../vizd/page/story/unnamed-nodes.js";

/** `counts` has the number of nodes with each verdict. All but the last `outside` ones belong to the incident. */
function statesOf(counts, { outside = 0, omitted = {} } = {}) {
  const verdicts = counts.flatMap(([verdict, count]) => Array(count).fill(verdict));
  const nodes = verdicts.map((verdict, id) => ({ id, label: `db-${id}`, verdict, look: lookOf(verdict) }));
  const incident = { nodes: nodes.slice(0, nodes.length - outside).map((node) => node.id), omitted };
  return unnamedNodesByState(incident, { nodes });
}

test("more than eight nodes that are not up are listed by their state, the worst first", () => {
  const states = statesOf([
    ["not-reporting", 7],
    ["up", 1],
    ["dead", 2],
  ]);
  assert.deepEqual(
    states.map(({ state }) => state),
    ["2 dead", "7 no data"],
  );
  assert.deepEqual(states[0], { state: "2 dead", labels: ["db-8", "db-9"], more: "", isAmber: true });
});

test("nodes without a verdict, and those of another incident, do not count", () => {
  assert.deepEqual(
    statesOf(
      [
        [undefined, 3],
        ["dead", 9],
      ],
      { outside: 1 },
    ),
    [],
  );
});

test("a long list counts its rest, and says if the incident lacks nodes", () => {
  const [{ state, labels, more }] = statesOf([["dead", 1_000]], { omitted: { nodes: 5 } });
  assert.deepEqual([state, labels.length, more], ["at least 1,000 dead", 100, " and 900 more"]);
});
