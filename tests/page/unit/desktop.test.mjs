import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import { Store } from "../../../vizd/page/data/store.js";
import { Desktop } from "../../../vizd/page/frame/desktop.js";

/** `SEARCH=50` tries 50 times as many seeds. */
const SEEDS = 5 * Number(process.env.SEARCH ?? 1);
const SITUATIONS_PER_SEED = 100;

let page, desktop, notifications, now;

/** A live page without the focus. */
beforeEach(() => {
  notifications = [];
  now = 0;
  performance.now = () => now;
  globalThis.document = { hasFocus: () => false, baseURI: "http://127.0.0.1/prod/" };
  globalThis.Notification = class {
    static permission = "granted";
    constructor(title, options) {
      notifications.push(Object.assign(this, { title, isOpen: true }, options));
    }
    close() {
      this.isOpen = false;
    }
  };
  page = { time: {}, store: new Store() };
  desktop = new Desktop(page);
});

const titles = () => notifications.map(({ title }) => title);
const bodies = () => notifications.map(({ body }) => body);
const isListed = () => notifications.at(-1).isOpen;

function incident(id, severity, title, nodes = []) {
  return { type: "incident", id, severity, title, nodes, open: true, steps: [{ over: false }], impact: {} };
}
const ended = (lasting) => ({ ...lasting, steps: [{ over: true }] });

const WELL = { severity: null, title: "All 5 nodes are up" };
const SLOW = incident("slow", "warning", "fsync is slow on node 2", [2]);
const DEATH = incident("death", "critical", "Node 3 died", [3]);
const SPLIT = incident("split", "critical", "The cluster is partitioned", [2]);
const UNEXPLAINED = { severity: "warning", title: "Node 2 sends no data" };
const STALE = { severity: "critical", title: "State not known", stale: {} };
const NO_WRITES = "Shards take no writes.";

/**
 * After `afterMs`, deliver a summary with the severity and title of `head`, and then the incidents, as the stream does.
 * Nodes without one of the `verdicts` are up.
 */
function receive(head, { incidents = head.id ? [head] : [], verdicts = {}, stopped = 0, afterMs = 60_000 } = {}) {
  now += afterMs;
  for (const node of [1, 2, 3, 4, 5]) {
    page.store.clusterHistory.addStatus({ node, verdict: verdicts[node] ?? "up", changed_ms: now });
  }
  const { severity, title, stale } = head;
  const shards = { total: 2, with_writes: 2 - stopped, without_writes: stopped };
  const rest = stopped ? NO_WRITES : "Rest.";
  const summary = { severity, title, short: title, rest, also: "Also.", shards, stale, at_ms: now };
  for (const message of [summary, ...incidents]) {
    page.store.incidents.receive(message);
    desktop.update();
  }
}

/** Let time pass without a message. */
function wait(ms) {
  now += ms;
  desktop.update();
}

test("each new problem alerts, although it replaces the previous notification", () => {
  receive(SLOW);
  receive(DEATH, { verdicts: { 3: "dead" } });
  assert.deepEqual(titles(), [SLOW.title, DEATH.title]);
  assert.ok(notifications.every(({ renotify }) => renotify));
});

test("a problem that keeps its text alerts when it becomes critical, and when writes stop", () => {
  const critical = { ...SLOW, severity: "critical" };
  receive(SLOW);
  receive(critical);
  assert.equal(notifications.length, 2);
  receive(critical, { stopped: 1 });
  receive(critical, { stopped: 2 });
  assert.equal(notifications.length, 3);
});

test("a new wording makes no notification, not even a silent one", () => {
  receive(SLOW);
  receive({ ...SLOW, title: "fsync is slow on nodes 2 and 4", nodes: [2, 4] });
  assert.deepEqual(titles(), [SLOW.title]);
  assert.ok(isListed());
});

test("a second death alerts, and the return of that node does not", () => {
  const both = { ...DEATH, title: "Nodes 3 and 4 died", nodes: [3, 4] };
  receive(DEATH, { verdicts: { 3: "dead" } });
  receive(both, { verdicts: { 3: "dead", 4: "dead" } });
  receive({ ...both, title: DEATH.title }, { verdicts: { 3: "dead" } });
  assert.deepEqual(titles(), [DEATH.title, both.title]);
});

test("a partitioned node is not away", () => {
  receive(SLOW);
  receive(SLOW, { verdicts: { 2: "partitioned" } });
  assert.equal(notifications.length, 1);
});

test("the alert for a node of a lesser incident also names the other incidents", () => {
  receive(DEATH, { incidents: [DEATH, SLOW] });
  receive(DEATH, { verdicts: { 2: "not-reporting" } });
  assert.deepEqual(bodies(), ["Rest.", "Rest. Also."]);
});

test("a problem that returns alerts only if it was over for 10 s", () => {
  receive(SLOW);
  receive(WELL, { incidents: [ended(SLOW)] });
  receive(SLOW, { afterMs: 9_999 });
  assert.equal(notifications.length, 1);
  receive(WELL, { incidents: [ended(SLOW)] });
  receive(SLOW, { afterMs: 10_000 });
  assert.equal(notifications.length, 2);
});

test("an incident and the summary that announced it alert once, and the next incident alerts again", () => {
  const verdicts = { 3: "not-reporting" };
  receive({ severity: "warning", title: "Node 3 sends no data" }, { verdicts });
  receive(incident("away", "warning", "Node 3 disconnected", [3]), { verdicts });
  receive(SLOW, { verdicts });
  assert.deepEqual(titles(), ["Node 3 sends no data", SLOW.title]);
});

test("a summary does not announce a node that goes away later", () => {
  receive(SLOW, { incidents: [] });
  receive(incident("away", "warning", "Node 3 disconnected", [3]), { verdicts: { 3: "not-reporting" } });
  assert.deepEqual(titles(), [SLOW.title, "Node 3 disconnected"]);
});

test("the end of the worse of two incidents closes its notification after 10 s, and does not alert", () => {
  receive(SLOW);
  receive(DEATH);
  receive(SLOW, { incidents: [ended(DEATH)] });
  wait(9_999);
  assert.ok(isListed());
  wait(1);
  assert.deepEqual(titles(), [SLOW.title, DEATH.title]);
  assert.ok(!isListed());
});

test("a notification about stopped writes is closed when writes have been back for 10 s", () => {
  receive(SLOW, { stopped: 1 });
  receive(SLOW);
  wait(9_999);
  assert.ok(isListed());
  wait(1);
  assert.deepEqual(titles(), [SLOW.title]);
  assert.ok(!isListed());
});

test("an outage that pauses for less than 10 s keeps its notification", () => {
  receive(DEATH, { stopped: 1 });
  receive(WELL, { incidents: [ended(DEATH)] });
  receive(DEATH, { stopped: 1, afterMs: 9_999 });
  wait(60_000);
  assert.deepEqual(titles(), [DEATH.title]);
  assert.ok(isListed());
});

test("if writes are back and a node stays dead, that alerts once, after 10 s", () => {
  receive(DEATH, { stopped: 1 });
  receive(DEATH);
  wait(9_999);
  assert.equal(notifications.length, 1);
  wait(1);
  wait(60_000);
  assert.deepEqual(bodies(), [NO_WRITES, "Rest."]);
  assert.ok(isListed());
});

test("writes that stop again alert if other news has replaced their notification", () => {
  receive(DEATH, { stopped: 1 });
  receive(DEATH, { verdicts: { 3: "dead" } });
  receive(DEATH, { verdicts: { 3: "dead" }, stopped: 1, afterMs: 1_000 });
  assert.deepEqual(bodies(), [NO_WRITES, "Rest.", NO_WRITES]);
});

test("a dismissed notification does not return while its outage lasts", () => {
  receive(DEATH, { stopped: 1 });
  notifications[0].close();
  wait(60_000);
  receive(DEATH, { stopped: 2 });
  assert.equal(notifications.length, 1);
});

test("a stale daemon alerts during a problem, and a critical one alerts again 10 s after it stores again", () => {
  receive(DEATH);
  receive(STALE);
  receive(DEATH);
  wait(9_999);
  assert.deepEqual(titles(), [DEATH.title, STALE.title]);
  wait(1);
  assert.deepEqual(titles(), [DEATH.title, STALE.title, DEATH.title]);
});

test("a possible loss of data in another incident does not hide that writes have stopped", () => {
  const loss = { ...ended(SLOW), impact: { may_have_lost_data: true } };
  receive(DEATH, { stopped: 1 });
  receive(DEATH, { stopped: 1, incidents: [loss] });
  assert.deepEqual(bodies(), [NO_WRITES, `Writes may be lost. ${DEATH.title} ${NO_WRITES}`]);
});

test("a possible loss of data alerts once, also after the problem, but not for a closed incident", () => {
  const loss = { ...ended(DEATH), impact: { may_have_lost_data: true } };
  receive(WELL, { incidents: [{ ...loss, id: "old", open: false }, loss] });
  receive(WELL);
  assert.deepEqual(titles(), [DEATH.title]);
  assert.equal(notifications[0].body, "Writes may be lost.");
});

test("a silence has no effect", () => {
  const silences = [{ nodes: [] }];
  page.store.incidents.receive({ severity: "warning", short: SLOW.title, shards: {}, silences });
  desktop.update();
  assert.deepEqual(titles(), [SLOW.title]);
});

test("a page that has the focus or shows the past does not alert, also not afterwards", () => {
  document.hasFocus = () => true;
  receive(SLOW);
  document.hasFocus = () => false;
  page.isPast = true;
  receive(DEATH);
  page.isPast = false;
  receive(DEATH);
  assert.deepEqual(titles(), []);
});

test("news closes the previous notification if the page has the focus", () => {
  receive(SLOW);
  document.hasFocus = () => true;
  receive(DEATH, { incidents: [SLOW, DEATH] });
  assert.ok(!isListed());
});

test("news closes the previous notification if the page is paused", () => {
  receive(SLOW);
  page.isPast = true;
  receive(DEATH, { incidents: [SLOW, DEATH] });
  assert.ok(!isListed());
});

test("the notifications of two daemons of one host do not replace each other", () => {
  receive(SLOW);
  document.baseURI = "http://127.0.0.1/test/";
  new Desktop(page).update();
  assert.notEqual(notifications[0].tag, notifications[1].tag);
});

test("a click on a notification brings the tab to the front, and closes the notification", () => {
  receive(DEATH);
  let hasFocus = false;
  globalThis.window = { focus: () => (hasFocus = true) };
  notifications[0].onclick();
  assert.deepEqual({ hasFocus, isOpen: isListed() }, { hasFocus: true, isOpen: false });
});

/** A function that picks one of its items at random. */
function picker(seed) {
  return (items) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return items[seed % items.length];
  };
}

/** Deliver a random situation. Any incident may last, have ended, or may have lost data. Return what it needs. */
function receiveAtRandom(pick) {
  const head = pick([WELL, STALE, UNEXPLAINED, SLOW, DEATH, SPLIT]);
  const stopped = head === WELL || head === STALE ? 0 : pick([0, 1]);
  const incidents = [SLOW, DEATH, SPLIT].map((each) => {
    const version = each === head ? each : pick([each, ended(each)]);
    return { ...version, impact: { may_have_lost_data: pick([false, false, false, false, true]) } };
  });
  const verdicts = { 2: pick(["up", "not-reporting"]), 3: pick(["up", "dead"]) };
  receive(head, { incidents, verdicts, stopped, afterMs: pick([1, 500]) });
  return { isStopped: stopped > 0, isCritical: head.severity === "critical" };
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`stopped writes and critical summaries always have a notification: seed ${seed}`, () => {
    const pick = picker(seed);
    let stoppedAt = -Infinity;
    for (let step = 0; step < SITUATIONS_PER_SEED; step++) {
      const { isStopped, isCritical } = receiveAtRandom(pick);
      const countBefore = notifications.length;
      const seconds = pick([1, 1, 3, 9, 10, 11, 25]);
      for (let second = 0; second < seconds; second++) {
        const where = `situation ${step}, second ${second}`;
        const listed = notifications.length && isListed() ? notifications.at(-1) : undefined;
        const namesOutage = Boolean(listed?.body.includes(NO_WRITES));
        if (isCritical) assert.ok(listed, where);
        if (isStopped) assert.ok(namesOutage, where);
        wait(1_000);
        if (isStopped) stoppedAt = now;
        // The rule runs once a second, and it notices the end of an outage with the next message.
        if (namesOutage) assert.ok(now - stoppedAt <= 13_000, `${where}: the notification is out of date`);
      }
      assert.ok(notifications.length - countBefore <= 1, `situation ${step} alerts again and again`);
    }
  });
}
