import assert from "node:assert/strict";
import { test } from "node:test";

import {
  MOST_COLOURED,
  atBeginning,
  compareNatural,
  cutDistinct,
  cutMiddle,
  listText,
  nodeColour,
  visible,
} from "../../../vizd/page/text/names.js";

const width = (text) => [...text].length;

test("names are in natural order", () => {
  const names = ["node-10", "node-2", "Node-3", "node-1", "node-02", "2", "10"];
  assert.deepEqual(names.sort(compareNatural), ["2", "10", "node-1", "node-02", "node-2", "Node-3", "node-10"]);
});

test("numbers of any length are compared as numbers", () => {
  assert.ok(compareNatural("n-99999999999999999999", "n-100000000000000000000") < 0);
});

test("names that differ only in leading zeros have a fixed order", () => {
  assert.equal(compareNatural("node-1", "node-01"), -compareNatural("node-01", "node-1"));
  assert.notEqual(compareNatural("node-1", "node-01"), 0);
  assert.equal(compareNatural("node-1", "node-1"), 0);
});

test("only the word node gets a capital letter", () => {
  assert.deepEqual(["node 2", "frankfurt-b", "nodes"].map(atBeginning), ["Node 2", "frankfurt-b", "nodes"]);
});

test("a list has the word node once, unless a node has a name of its own", () => {
  const lists = [["node 4"], ["node 10", "node 5", "node 4"], ["node 4", "east"]];
  assert.deepEqual(lists.map(listText), ["node 4", "nodes 4, 5 and 10", "east and node 4"]);
});

test("labels that would be equal when they are cut lose their common beginning", () => {
  assert.deepEqual(cutDistinct(["eu-west-a-norikv-1", "eu-west-b-norikv-1", "frankfurt-main"], 9, width), [
    "…a-n…kv-1",
    "…b-n…kv-1",
    "fran…main",
  ]);
});

test("a label with which the similar ones begin keeps its own beginning", () => {
  assert.deepEqual(cutDistinct(["eu-west-1-1", "eu-west-1-1-1"], 7, width), ["eu-…1-1", "…-1"]);
});

test("control characters and bidirectional marks are removed from names", () => {
  assert.equal(visible(" a\u202Eb\nc\u0000\u2066 "), "abc");
  assert.equal(visible("a\u061Cb\u200E\u200F"), "ab");
});

test("a name that fits is not cut", () => assert.equal(cutMiddle("node-1", 6, width), "node-1"));

test("a name is cut in the middle, and keeps its end", () => {
  assert.equal(cutMiddle("norikv-frankfurt-3", 9, width), "nori…rt-3");
  assert.equal(cutMiddle("norikv-frankfurt-3", 8, width), "nor…rt-3");
});

test("a cut name is as wide as it can be, and never wider", () => {
  for (let wide = 1; wide < 18; wide++) assert.equal(width(cutMiddle("norikv-frankfurt-3", wide, width)), wide);
});

test("if nothing fits, only an ellipsis is shown", () => {
  assert.equal(cutMiddle("node-1", 0, width), "…");
  assert.equal(cutMiddle("", 0, width), "");
});

test("no character is cut in two", () => assert.equal(cutMiddle("😀😁😂😃😄", 3, width), "😀…😄"));

test("the first six nodes have a colour each, and the next six the same colours", () => {
  assert.deepEqual(
    [0, 5, 6, 11].map((index) => nodeColour(index, MOST_COLOURED)),
    [0, 5, 0, 5],
  );
});

test("with more than twelve nodes, none has a colour", () => assert.equal(nodeColour(0, 13), undefined));
