import assert from "node:assert/strict";
import { test } from "node:test";

import { keyOf } from "../../../vizd/page/keys.js";

test("keys work in other layouts and with Caps Lock, and shortcuts of the browser stay its own", () => {
  for (const [event, name] of [
    [{ key: "[", code: "Digit5", altKey: true }, "["],
    [{ key: "[", code: "Digit8", altKey: true, ctrlKey: true }, "["],
    [{ key: "у", code: "KeyE" }, "e"],
    [{ key: "х", code: "BracketLeft" }, "["],
    [{ key: "E", code: "KeyE" }, "e"],
    [{ key: "e", code: "KeyD" }, "e"],
    [{ key: "End", code: "End" }, "End"],
    [{ key: "c", code: "KeyC", ctrlKey: true }, undefined],
    [{ key: "[", code: "BracketLeft", metaKey: true }, undefined],
    [{ key: "ArrowLeft", code: "ArrowLeft", altKey: true }, undefined],
  ])
    assert.equal(keyOf(event), name, JSON.stringify(event));
});
