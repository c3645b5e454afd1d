import assert from "node:assert/strict";
import { test } from "node:test";

import {
  ShortNames,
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
  const lists = [["node 4"], ["node 4", "node 5", "node 10"], ["east", "node 4"]];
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

/** Each item is a label, or a pair of a label and the name from which the daemon has made it. */
function nodesOf(items) {
  return items.map((item, index) => {
    const [label, name = label] = [item].flat();
    return { id: index + 1, label, name };
  });
}

/** All forms of the first label. */
function formsOf(...labels) {
  const nodes = nodesOf(labels);
  const names = new ShortNames(nodes);
  return Array.from({ length: names.lastStep + 1 }, (_, step) => names.at(nodes[0], step));
}

function fittedTo(room, labels) {
  const nodes = nodesOf(labels);
  const names = new ShortNames(nodes);
  return nodes.map((node) => names.fitted(node, room, width));
}

test("a name loses the words that all nodes share, from its start and then from its end", () => {
  assert.deepEqual(formsOf("norikv-prod-eu-3", "norikv-prod-eu-30"), ["norikv-prod-eu-3", "…prod-eu-3", "…eu-3", "…3"]);
  assert.deepEqual(formsOf("fra1-kv-primary", "ams1-kv-primary"), ["fra1-kv-primary", "fra1-kv…", "fra1…"]);
  assert.deepEqual(formsOf("kv.a_db", "kv.b_db"), ["kv.a_db", "…a_db", "…a…"]);
});

test("a name keeps a word that another node lacks, and at least one word", () => {
  assert.deepEqual(formsOf("kv-east-1", "kv-east-2", "kv-west-1"), ["kv-east-1", "…east-1"]);
  assert.deepEqual(formsOf("db-1", "db-1-1"), ["db-1", "…1"]);
  assert.deepEqual(formsOf("db", "db-2"), ["db"]);
});

test("a node without a name does not keep the others from losing words", () => {
  assert.deepEqual(formsOf("kv-1", "kv-2", "node 7"), ["kv-1", "…1"]);
  assert.deepEqual(formsOf("node 7", "kv-1", "kv-2"), ["node 7", "node 7"]);
  assert.deepEqual(formsOf("kv-1", "node 7"), ["kv-1"]);
  assert.deepEqual(formsOf("node 7", "node 8"), ["node 7", "7"]);
});

test("a name that the daemon has cut gets no second ellipsis", () => {
  const shared = ["payments-nor…v-cluster-1", "payments-nor…v-cluster-2"];
  assert.deepEqual(formsOf(...shared), [shared[0], "nor…v-cluster-1", "…cluster-1", "…1"]);
  assert.deepEqual(formsOf("kv-fra…ry-1", "kv-ams…ry-2"), ["kv-fra…ry-1", "fra…ry-1"]);
});

test("names share the words that the daemon has cut at different places", () => {
  const nine = ["norikv-produ…u-central-9", "norikv-production-eu-central-9.norikv.svc"];
  const ten = ["norikv-produ…-central-10#2", "norikv-production-eu-central-10"];
  assert.deepEqual(formsOf(nine, ten), [nine[0], nine[0], "…eu-central-9", "…central-9", "…9"]);
  assert.equal(formsOf(ten, nine).at(-1), "…10#2");
});

test("a node without a name never looks like the end of a name", () => {
  assert.deepEqual(fittedTo(3, ["kv-2", "kv-3", "node 2"]), ["…2", "…3", "n2"]);
});

test("a name that runs from right to left stays isolated", () => {
  assert.equal(formsOf("\u2068שרת-1\u2069", "\u2068שרת-2\u2069")[1], "\u2068…1\u2069");
});

test("a fitted name loses only as many words as necessary", () => {
  const labels = ["norikv-prod-9", "norikv-prod-10"];
  assert.deepEqual(fittedTo(13, labels), ["norikv-prod-9", "…prod-10"]);
  assert.deepEqual(fittedTo(7, labels), ["…prod-9", "…10"]);
});

test("a name that is still too long is cut so that it matches no other, or else gets its number", () => {
  assert.deepEqual(fittedTo(5, ["kv-north-1", "kv-north-2", "kv-south-1"]), ["no…-1", "no…-2", "so…-1"]);
  assert.deepEqual(fittedTo(7, ["use1a-primary", "use1b-primary", "use1a-standby"]), ["us…ry#1", "use1b…y", "use…dby"]);
});

test("at each width, fitted names fit and differ", () => {
  const zones = ["use1a", "use1b", "euw1a"];
  const clusters = [
    zones.flatMap((zone) => ["primary", "standby"].map((role) => `norikv-${zone}-${role}`)),
    zones.flatMap((zone) => [1, 2, 11].map((number) => `${zone}-norikv-prod-${number}`)),
    [...zones.map((zone) => `payments-${zone}…v-cluster`), "payments", "node 5"],
  ];
  for (const labels of clusters) {
    for (let room = 2; room <= 24; room++) {
      const fitted = fittedTo(room, labels);
      assert.equal(new Set(fitted).size, labels.length, String(fitted));
      assert.ok(
        fitted.every((name) => width(name) <= room && name.split("…").length <= 2),
        String(fitted),
      );
    }
  }
});
