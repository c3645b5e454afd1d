import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { LogReader } from "../../../vizd/page/events/log-reader.js";
import { TableState } from "../../../vizd/page/events/table-state.js";
import { PastFetch } from "../../../vizd/page/net/past-fetch.js";
import { Latest } from "../../../vizd/page/net/requests.js";
import { StorageFetch } from "../../../vizd/page/net/storage-fetch.js";
import { PageState } from "../../../vizd/page/page-state.js";

const BASE = 1_765_000_000_000;

/** The state of a live page with a buffer of one minute. It has no scene to draw. */
function livePage() {
  const page = Object.assign(new PageState(), { oldestAt: BASE - 60_000, changed() {}, invalidate() {} });
  page.time.synchronize(BASE, performance.now());
  return page;
}

/** Replace the browser's `fetch`. The returned list gets a function for each request, which answers it. */
function holdRequests() {
  const requests = [];
  globalThis.document = { baseURI: "http://127.0.0.1/" };
  globalThis.fetch = () => new Promise((resolve) => requests.push((body, init) => resolve(Response.json(body, init))));
  return requests;
}

test("an error of the page itself is not taken for a failed request", async () => {
  await assert.rejects(new Latest().ask("api/stats", null), TypeError);
});

test("a late answer about the present storage is not shown for a time before the buffer", async () => {
  const requests = holdRequests();
  const page = livePage();
  const storages = new StorageFetch(page);
  page.selection = { node: 1 };
  storages.runIfDue();
  page.time.goTo(page.oldestAt - 1);
  storages.runIfDue();
  requests[0]({ events: [] });
  await setImmediate();
  assert.equal(page.store.storages.size, 0);
});

test("after a failed request for a past storage, that of another time is not shown", async () => {
  const requests = holdRequests();
  const page = livePage();
  const storages = new StorageFetch(page);
  page.selection = { node: 1 };
  storages.runIfDue();
  requests[0]({ events: [] });
  await setImmediate();
  assert.ok(page.store.storages.get(1).isComplete);
  page.time.goTo(BASE - 30_000);
  storages.runIfDue();
  requests[1]({ error: { code: "parameter", message: "at: invalid" } }, { status: 400 });
  await setImmediate();
  assert.equal(page.store.storages.size, 0);
  assert.match(storages.whyMissing(1), /^Not loaded/);
});

test("the table of events does not replace a request that still waits", (context) => {
  const requests = holdRequests();
  const reader = new LogReader(livePage(), { types: "Raft", nodes: "", shards: "" }, { at: BASE - 30_000 });
  context.after(() => {
    reader.close();
    for (const answer of requests) answer({ batches: [], gaps: [], next_from: null, next_to: null });
  });
  reader.readAround();
  reader.readAround();
  assert.equal(requests.length, 1);
});

test("a failed request does not leave the reachability of another time, and is repeated", async () => {
  const sides = [[1], [2, 3]];
  let status = 200;
  globalThis.document = { baseURI: "http://127.0.0.1/" };
  globalThis.fetch = async (url) => {
    if (String(url).includes("api/incidents")) return Response.json({ incidents: [{ sides }] });
    return Response.json({ sides }, { status });
  };
  const page = livePage();
  page.events = new TableState(page);
  const past = new PastFetch(page);
  page.time.goTo(BASE - 50_000);
  await past.fetch();
  assert.deepEqual(page.reachability, { sides });
  status = 503;
  page.time.goTo(BASE - 20_000);
  await past.fetch();
  assert.deepEqual([page.reachability, past.canRetry], [undefined, true]);
});
