import assert from "node:assert/strict";
import { test } from "node:test";

import { failureText } from "../../../vizd/page/actions/form.js";
import { ApiError } from "../../../vizd/page/net/api.js";
import { silenceText } from "../../../vizd/page/text/on-call.js";

test("a silence of a daemon without operators names no owner", () => {
  const silence = { about: "node 1", by: null, from_ms: 0, until_ms: 60_000, reason: "new disk" };
  assert.match(silenceText(silence, 0), /^Notifications about node 1 are silenced until [\d:]+ \S+ \(new disk\)$/);
});

test("an error names no path of the API", () => {
  const error = new ApiError(404, "there is no incident 'a' in the log: use an id from /api/incidents", "not_found");
  assert.equal(failureText(error), "Not done: there is no incident 'a' in the log.");
});

test("an action that was not stored blames no disk", () => {
  const error = new ApiError(503, "the log stores nothing at the moment: the disk is slow", "not_stored");
  assert.equal(failureText(error), "Not done: the daemon can’t store it at the moment.");
});

test("only a refusal says that an action is not done", () => {
  const outcome = (status, code) => failureText(new ApiError(status, "why", code)).split(":")[0];
  assert.deepEqual([outcome(409, "conflict"), outcome(429), outcome(503, "not_stored")], Array(3).fill("Not done"));
  assert.deepEqual([outcome(0), outcome(504), outcome(503, "unconfirmed")], Array(3).fill("Not confirmed"));
});
