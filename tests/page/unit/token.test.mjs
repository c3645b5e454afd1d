import assert from "node:assert/strict";
import { test } from "node:test";

import { daemonPath } from "../../../vizd/page/net/page-path.js";
import { token } from "../../../vizd/page/net/token.js";

function visit(path) {
  globalThis.document = { baseURI: `http://127.0.0.1${path}` };
}

test("the pages of an archive have the path of their daemon", () => {
  for (const page of ["", "?wall", "archive/node-dead.node-3.17/", "archive/node-dead.node-3.17/begin/?at=1"]) {
    visit(`/prod/${page}`);
    assert.equal(daemonPath(), "/prod/");
  }
});

test("each daemon of a host has its own token", () => {
  const items = new Map([["norikv-viz-token /prod/", "of-prod"]]);
  globalThis.sessionStorage = { getItem: (key) => items.get(key) ?? null };
  visit("/prod/");
  assert.equal(token.get(), "of-prod");
  visit("/test/");
  assert.equal(token.get(), "");
});
