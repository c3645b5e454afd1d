/** At which time the page shows the cluster for a step, and for a row of the table. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { rowsOfBatch } from "../../../vizd/page/events/rows.js";
import { PastFetch } from "../../../vizd/page/net/past-fetch.js";
import { PageState } from "../../../vizd/page/page-state.js";

globalThis.document = { baseURI: "http://127.0.0.1/" };

/** A page whose daemon has these versions of an incident, each `[since when, ...steps]`. */
function pageWith(...versions) {
  globalThis.fetch = async ({ searchParams }) => {
    const [at_ms, ...steps] = versions.findLast(([since]) => since <= Number(searchParams.get("at"))) ?? [0];
    return Response.json({ summary: { at_ms }, incidents: [{ steps, sides: [] }] });
  };
  const page = new PageState();
  page.time.synchronize(3_600_000, performance.now());
  return page;
}

const step = (at_ms, text, over = false) => ({ at_ms, text, over, subject: { shard: 20 } });

async function assertShownFrom(page, wanted, expected) {
  const at = await new PastFetch(page).timeWith(wanted);
  assert.ok(at >= expected && at <= expected + 100, `${at} for ${expected}`);
}

test("a problem and a recovery are shown as soon as the daemon knew them, however late that was", async () => {
  for (const each of [step(5_000, "Writes began to fail."), step(5_000, "Writes succeed again.", true)]) {
    for (const knownAt of [5_000, 5_064, 5_779, 15_000, 74_000]) {
      await assertShownFrom(pageWith([knownAt, each]), each, knownAt);
    }
  }
});

test("a step about several nodes is shown when it has all of them", async () => {
  const both = step(5_000, "Nodes 2 and 3 disconnected.");
  await assertShownFrom(pageWith([5_500, step(5_000, "Node 2 disconnected.")], [6_100, both]), both, 6_100);
});

test("an outage that got its step when it ended is shown before its end", async () => {
  const outage = step(5_000, "Shard 20 was without a leader.", true);
  const page = pageWith([8_900, outage, step(8_600, "Shard 20 takes writes again.", true)]);
  assert.equal(await new PastFetch(page).timeWith(outage), 8_599);
});

test("the end of a warning is shown when the summary no longer holds it, unless another warning lasts", async () => {
  const end = step(5_000, "The stalls ended.", true);
  const page = pageWith();
  for (const [warnsUntil, expected] of [
    [6_800, 6_800],
    [60_000, 5_000],
  ]) {
    globalThis.fetch = async ({ searchParams }) => {
      const severity = Number(searchParams.get("at")) < warnsUntil ? "warning" : null;
      return Response.json({ summary: { severity }, incidents: [{ open: true, steps: [end] }] });
    };
    await assertShownFrom(page, end, expected);
  }
});

test("a step does not wait for the end of another incident", async () => {
  const end = step(5_000, "The stalls ended.", true);
  const other = { open: true, title: "A clock is wrong.", steps: [step(1_000, "It began to differ.")] };
  const page = pageWith();
  globalThis.fetch = async ({ searchParams }) => {
    const summary = Number(searchParams.get("at")) < 9_000 ? { severity: "warning", title: other.title } : {};
    return Response.json({ summary, incidents: [{ open: true, steps: [end] }, other] });
  };
  await assertShownFrom(page, end, 5_000);
});

test("a step that no answer has is shown at its own time", async () => {
  assert.equal(await new PastFetch(pageWith()).timeWith(step(5_000, "Node 2 left.")), 5_000);
});

test("a row gets the first summary with the verdict of its window, and no later one if it changed nothing", async () => {
  const page = Object.assign(pageWith([4_900], [5_700], [6_500]), { changed() {} });
  page.store.clusterHistory.addStatus({ node: 3, verdict: "dead", changed_ms: 5_050 });
  page.time.goTo(5_010);
  const judgedAt = async (node) => {
    const event = { ts: 5_010, node: 1, event: { type: "Swim", data: { node, kind: "Confirm" } } };
    const [row] = rowsOfBatch({ window_start: 5_000, window_end: 5_050, events: [event] });
    page.events = { row };
    await new PastFetch(page).fetch();
    return page.judgedAt;
  };
  assert.deepEqual([await judgedAt(3), await judgedAt(2), page.time.instant], [5_700, 4_900, 5_010]);
});

test("at a step, an answer from before it is not shown, but other times show a near answer", () => {
  const page = Object.assign(pageWith(), { hasHistory: true });
  const shown = (instant, answerAt) => {
    page.time.goTo(instant);
    page.pastAnswer = { at: answerAt, summary: { at_ms: answerAt } };
    return [page.summary?.at_ms, page.lacksVerdicts];
  };
  page.visit = { step: step(5_000, "Node 2 left."), knownAt: 5_000, isSearching: true };
  assert.deepEqual(shown(5_000, 5_000), [undefined, true]);
  assert.deepEqual(shown(6_000, 5_000), [5_000, false]);
  Object.assign(page.visit, { knownAt: 5_400, isSearching: false });
  assert.deepEqual(shown(5_400, 5_000), [undefined, true]);
  assert.deepEqual(shown(5_400, 5_400), [5_400, false]);
  assert.deepEqual(shown(5_000, 5_000), [5_000, false]);
});

test("steps with the same time have links that are a millisecond apart", () => {
  const steps = [step(5_000, "The disk may soon be full."), step(5_000, "It is running out of space.")];
  const page = pageWith();
  page.store.incidents.byId.set("disk", { id: "disk", steps });
  page.selection.incident = "disk";
  page.time.goTo(5_000);
  assert.equal(page.step, steps[0]);
  page.time.goTo(5_001);
  assert.equal(page.step, steps[1]);
});
