import assert from "node:assert/strict";
import { test } from "node:test";

import { piecesOf } from "../../../vizd/page/story/notified.js";
import { zone } from "../../../vizd/page/text/clocks.js";

zone.isUtc = true;

function textOf(...items) {
  const usual = { kind: "page", receiver: "Pager", result: "sent", reason: null };
  const notifications = items.map((item, index) => ({ ...usual, at_ms: index * 1_000, title: `T${index}`, ...item }));
  const texts = piecesOf({ notifications }).map(([, text]) => text);
  return texts.join("").trim();
}

test("a later page that arrives does not hide one that has failed", () => {
  const failed = "A page has not reached Pager (first tried at 00:00:01): “T1”";
  assert.equal(textOf({}, { result: "failed" }, {}), `Paged Pager at 00:00:00 and 00:00:02. ${failed}`);
});

test("a page that only some recipients have got does not count as sent", () => {
  const text = textOf({ reason: "not all recipients have got it" });
  assert.equal(text, "A page reached only some recipients of Pager, at 00:00:00: “T0”");
});

test("many pages are counted", () => {
  assert.equal(textOf({}, {}, {}), "Paged Pager 3 times from 00:00:00 to 00:00:02.");
  const text = textOf(...Array(5).fill({ result: "failed" }));
  assert.match(text, /^[^“]*“T2” .* Earlier ones that failed or came late: 2\.$/);
});
