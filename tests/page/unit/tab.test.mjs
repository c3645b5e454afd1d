import assert from "node:assert/strict";
import { test } from "node:test";

import { Tab } from "../../../vizd/page/frame/tab.js";

/** Show these summaries in a tab without the focus, and return its notifications. */
function notificationsOf(...summaries) {
  const notifications = [];
  globalThis.document = { hasFocus: () => false, querySelector: () => ({ setAttribute() {} }) };
  globalThis.Notification = class {
    static permission = "granted";
    constructor(title, options) {
      notifications.push(Object.assign(this, { title, isOpen: true }, options));
    }
    close() {
      this.isOpen = false;
    }
  };
  const page = { time: { isLive: true } };
  const tab = new Tab(page);
  for (const summary of summaries) {
    page.summary = summary;
    tab.draw();
  }
  return notifications;
}

function problem(severity, short, withoutWrites = 0) {
  const shards = { total: 2, with_writes: 2 - withoutWrites, without_writes: withoutWrites };
  return { severity, short, rest: `${severity}, ${withoutWrites}`, shards };
}

test("each new problem alerts, although it replaces the previous notification", () => {
  const slow = problem("warning", "fsync is slow on node 2");
  const notifications = notificationsOf(slow, slow, problem("critical", "Node 3 died"));
  const alerts = notifications.map(({ title, renotify }) => [title, renotify]);
  assert.deepEqual(alerts, [
    ["fsync is slow on node 2", true],
    ["Node 3 died", true],
  ]);
});

test("a problem that keeps its text alerts when it is worse than ever before", () => {
  const loop = (severity, withoutWrites) => problem(severity, "Node 3 is in a restart loop", withoutWrites);
  const flapping = [loop("warning"), loop("critical"), loop("warning"), loop("critical")];
  const notifications = notificationsOf(...flapping, loop("critical", 1), loop("critical", 2));
  const bodies = notifications.map(({ body }) => body);
  assert.deepEqual(bodies, ["warning, 0", "critical, 0", "critical, 1"]);
});

test("a click on a notification brings the tab to the front, and closes the notification", () => {
  const [notification] = notificationsOf(problem("critical", "Node 3 died"));
  let hasFocus = false;
  globalThis.window = { focus: () => (hasFocus = true) };
  notification.onclick();
  assert.deepEqual({ hasFocus, isOpen: notification.isOpen }, { hasFocus: true, isOpen: false });
});
