import assert from "node:assert/strict";
import { test } from "node:test";

import { LogReader } from "../../../vizd/page/events/log-reader.js";
import { ApiError, answered, dropAnswers, get } from "../../../vizd/page/net/api.js";
import { BlockDetector } from "../../../vizd/page/net/block-detector.js";
import { Schedule } from "../../../vizd/page/net/schedule.js";
import { reloadIfUpgraded } from "../../../vizd/page/net/upgrade.js";

globalThis.document = { baseURI: "http://127.0.0.1/", querySelector: () => null };

const html = (status) => new Response("<h1>Sign in</h1>", { status, headers: { "Content-Type": "text/html" } });
const file = (type, tag) => new Response(null, { headers: { "Content-Type": type, ETag: tag } });
const getStatuses = () => get("api/cluster");

/** Let the browser's `fetch` answer each request with `response`. */
function answerWith(response) {
  globalThis.fetch = async () => response.clone();
}

/** Whether a schedule without an interval repeats a request that gets `response`. */
async function isRepeatedAfter(response) {
  answerWith(response);
  const schedule = new Schedule();
  await schedule.run("statuses", 0, getStatuses);
  let isRepeated = false;
  schedule.runIfDue("statuses", 0, () => (isRepeated = true));
  return isRepeated;
}

const ANSWERS_OF_PROXIES = {
  ...Object.fromEntries([200, 400, 401, 403, 404, 410, 429, 502, 503].map((status) => [status, html(status)])),
  "204 without a body": new Response(null, { status: 204 }),
  "200 in JSON": Response.json({ status: "ok", message: "sign in" }),
  "200 with null": Response.json(null),
  "404 with null": Response.json(null, { status: 404 }),
  "404 with an error text": Response.json({ error: "Not Found" }, { status: 404 }),
  "404 with an error object": Response.json({ error: { code: 404, message: "no route" } }, { status: 404 }),
  "404 with the daemon's code": Response.json({ error: { code: "not_found", message: "no route" } }, { status: 404 }),
};

for (const [name, response] of Object.entries(ANSWERS_OF_PROXIES)) {
  test(`a proxy's ${name} is a temporary error, and no answer of the daemon`, async () => {
    const before = { ...answered };
    answerWith(response);
    await assert.rejects(getStatuses(), (error) => error instanceof ApiError && error.isTemporary);
    assert.deepEqual(answered, before);
    assert.equal(await isRepeatedAfter(response), true);
  });
}

test("after the daemon's own 404, a request is repeated at its interval", async () => {
  const error = { code: "not_found", message: "there is no incident 'x' in the archive" };
  assert.equal(await isRepeatedAfter(Response.json({ error }, { status: 404 })), true);
});

test("a slow answer counts from its end, with the daemon's time then", async (context) => {
  const sentAt = new Date(1_765_000_000_000);
  let now = 1_000;
  context.mock.method(performance, "now", () => now);
  const pull = (output) => {
    now += 5_000;
    output.enqueue(new TextEncoder().encode('{"statuses":[]}'));
    output.close();
  };
  const body = new ReadableStream({ pull }, { highWaterMark: 0 });
  globalThis.fetch = async () => new Response(body, { headers: { Date: sentAt.toUTCString() } });
  await getStatuses();
  assert.deepEqual(answered, { at: 6_000, serverMs: sentAt.getTime() + 5_000 });
});

test("an answer that was under way at the start of a new log is dropped, and requested again at once", async () => {
  answerWith(Response.json({ statuses: [] }));
  const schedule = new Schedule();
  let isApplied = false;
  const running = schedule.run("statuses", 10_000, async () => (isApplied = Boolean(await getStatuses())));
  dropAnswers();
  await running;
  let isRepeated = false;
  schedule.runIfDue("statuses", 10_000, () => (isRepeated = true));
  assert.deepEqual([isApplied, isRepeated], [false, true]);
});

test("WebSockets count as blocked until one works, also while the daemon is down", async () => {
  const detector = new BlockDetector();
  answerWith(Response.json({ statuses: [] }));
  for (let sockets = 0; sockets < 3; sockets++) {
    await getStatuses();
    detector.socketFailed();
  }
  detector.socketFailed();
  assert.equal(detector.isBlocked, true);
  detector.socketOpened();
  assert.equal(detector.isBlocked, true);
  detector.socketWorks();
  assert.equal(detector.isBlocked, false);
});

test("a silent socket counts as blocked only if the daemon keeps answering, and not as both return", async (context) => {
  let now = performance.now();
  context.mock.method(performance, "now", () => now);
  const detector = new BlockDetector();
  answerWith(Response.json({ statuses: [] }));
  const isBlockedAfter = async (ms, isAnswered) => {
    now += ms;
    if (isAnswered) await getStatuses();
    detector.socketIsSilent();
    return detector.isBlocked;
  };
  assert.equal(await isBlockedAfter(0, true), false);
  assert.equal(await isBlockedAfter(60_000, false), false);
  assert.equal(await isBlockedAfter(1_000, true), false);
  assert.equal(await isBlockedAfter(5_000, false), false);
  assert.equal(await isBlockedAfter(1_000, true), true);
});

test("the table of events shows a proxy's refusal, and reads the log again", async (context) => {
  const page = { time: {} };
  const nextFrame = () => new Promise((resolve) => (page.invalidate = resolve));
  const reader = new LogReader(page, {}, { at: 0 });
  context.after(() => reader.close());
  answerWith(html(403));
  reader.readAround();
  await nextFrame();
  assert.deepEqual([reader.request.failureText, reader.request.canRetry], ["Not loaded: HTTP 403", true]);
  await nextFrame();
  answerWith(Response.json({ batches: [], gaps: [], next_to: null }));
  reader.readAround();
  assert.equal(reader.request.isWaiting, true);
});

test("the page reloads for another version of its files, but not for a sign-in page in their place", async () => {
  let reloads = 0;
  globalThis.location = { reload: () => reloads++ };
  answerWith(file("text/javascript", "first"));
  await reloadIfUpgraded();
  answerWith(file("text/html", "sign-in"));
  await reloadIfUpgraded();
  assert.equal(reloads, 0);
  answerWith(file("text/javascript", "second"));
  await reloadIfUpgraded();
  assert.equal(reloads, 1);
});
