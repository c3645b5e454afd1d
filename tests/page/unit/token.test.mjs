import assert from "node:assert/strict";
import { test } from "node:test";

import { daemonPath } from "../../../vizd/page/net/page-path.js";
import { token } from "../../../vizd/page/net/token.js";

function visit(path, type = "navigate") {
  globalThis.document = { baseURI: `http://127.0.0.1${path}` };
  performance.getEntriesByType = () => [{ type }];
}

test("the pages of an archive have the path of their daemon", () => {
  for (const page of ["", "?wall", "archive/node-dead.node-3.17/", "archive/node-dead.node-3.17/begin/?at=1"]) {
    visit(`/prod/${page}`);
    assert.equal(daemonPath(), "/prod/");
  }
});

test("only a page that reloads after an upgrade takes the token of version 1.5.12", () => {
  const items = new Map([["norikv-viz-token", "of-prod"]]);
  globalThis.sessionStorage = { getItem: (key) => items.get(key) ?? null, setItem: items.set.bind(items) };
  for (const [path, type, expected] of [
    ["/prod/", "reload", "of-prod"],
    ["/test/", "navigate", ""],
    ["/test/", "reload", ""],
    ["/prod/", "navigate", "of-prod"],
  ]) {
    visit(path, type);
    assert.equal(token.get(), expected, `${type} ${path}`);
  }
});
