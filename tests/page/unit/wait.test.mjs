import assert from "node:assert/strict";
import { test } from "node:test";

import { get } from "../../../vizd/page/net/api.js";
import { Latest } from "../../../vizd/page/net/requests.js";

/** Let each request hang, except those for the health. `sentAtS` gets the second in which each one is sent. */
function hangRequests(context) {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  let nowS = 0;
  const proxy = { isDaemonAlive: true, sentAtS: [] };
  proxy.pass = async (seconds) => {
    for (let second = 0; second < seconds; second++) {
      await new Promise(setImmediate);
      nowS += 1;
      context.mock.timers.tick(1_000);
    }
    await new Promise(setImmediate);
  };
  globalThis.document = { baseURI: "http://127.0.0.1/" };
  globalThis.fetch = (url, { signal }) =>
    new Promise((resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
      // A proxy answers in place of the dead daemon.
      if (url.pathname === "/health") resolve({ json: () => ({ status: proxy.isDaemonAlive ? "ok" : 503 }) });
      else proxy.sentAtS.push(nowS);
    });
  return proxy;
}

function ask(path, parameters) {
  const request = new Latest("lanes");
  request.ask(path, parameters);
  return request;
}

test("a request for the past waits while the daemon is alive, and no longer", async (context) => {
  const proxy = hangRequests(context);
  const [past, present] = [ask("api/state", { at: 1 }), ask("api/state")];
  await proxy.pass(60);
  assert.deepEqual([past.isWaiting, present.canRetry], [true, true]);
  proxy.isDaemonAlive = false;
  await proxy.pass(15);
  assert.deepEqual([past.canRetry, past.source.longWait], [true, undefined]);
});

test("a request that the user could not cancel fails after 15 s", async (context) => {
  const proxy = hangRequests(context);
  const refused = assert.rejects(get("api/state", { at: 1 }), /no data has arrived for 15 s/);
  await proxy.pass(15);
  await refused;
});

test("a request that may be in a queue is long and repeated once after 15 s, and fails after 10 minutes", async (context) => {
  const proxy = hangRequests(context);
  const request = ask("api/state", { at: 1 });
  await proxy.pass(14);
  assert.equal(request.source.longWait, undefined);
  await proxy.pass(1);
  assert.ok(request.source.longWait);
  await proxy.pass(605);
  assert.deepEqual([proxy.sentAtS, request.canRetry], [[0, 15], true]);
});

test("another request for the past is repeated ever more rarely", async (context) => {
  const proxy = hangRequests(context);
  const request = ask("api/incidents", { at: 1 });
  await proxy.pass(200);
  assert.deepEqual(proxy.sentAtS, [0, 15, 45, 105, 165]);
  assert.ok(request.source.longWait);
});

test("the user can repeat a request only every 15 s", async (context) => {
  const proxy = hangRequests(context);
  const { source } = ask("api/state", { at: 1 });
  for (let second = 0; second < 40; second++) {
    source.longWait?.repeat();
    await proxy.pass(1);
  }
  // The first repeat is the automatic one.
  assert.deepEqual(proxy.sentAtS, [0, 15, 15, 30]);
});

test("a cancelled request is not sent again, and ends when a newer one replaces it", async (context) => {
  const proxy = hangRequests(context);
  const request = new Latest("lanes");
  const first = request.ask("api/incidents", { at: 1 });
  await proxy.pass(20);
  request.source.longWait.cancel();
  await proxy.pass(700);
  assert.deepEqual([proxy.sentAtS, request.failureText], [[0, 15], "Not loaded: cancelled"]);
  request.ask("api/incidents", { at: 2 });
  assert.equal(await first, undefined);
  assert.deepEqual([proxy.sentAtS.length, request.source.longWait], [3, undefined]);
});
