/**
 * The page on a screen on the wall (`?wall`): the summary, the nodes and the bars of the shards, large enough to read from
 * afar. It is always live.
 */
import { lookWithFault, worstFirst } from "../data/model.js";
import { barName, barStyles, barsOf } from "../data/shard-table.js";
import { writesText } from "../text/counts.js";
import { formatClock, formatCount, formatDate, zoneName } from "../text/numbers.js";
import {
  add,
  byId,
  element,
  elements,
  nested,
  setAttribute,
  setAttributes,
  setPieces,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";

/** More nodes leave no room for the headline: only those with a problem are shown then. */
const MAX_NODES = 6;
const MAX_NAMED_SHARDS = 5;
/** A longer second sentence gets smaller type. Its end, which is about writes, would be cut otherwise. */
const LONG_REST = 70;
const NOT_KNOWN = "not known";
/** In several rows, name and status share a line, which needs wider tiles. */
const [ONE_ROW, COLUMNS_OF_ROWS] = [5, 3];

export class Wall {
  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  #build() {
    const wall = byId("wall");
    this.headline = add(wall, "h1", [element("span"), nested("span b span.rest")]);
    this.tiles = add(wall, "ul.tiles");
    this.note = add(add(wall, "p.label", [element("b.text", "Shards")]), "span");
    this.bars = add(wall, "ul.bars");
    this.footer = add(wall, "footer", elements("span span.text"));
  }

  draw(/** @type {Model} */ model) {
    const { nodes, shards } = model;
    const { scene, stats, summary, time, isStale } = this.page;
    if (!this.headline) this.#build();
    const { symbol, first, rest, isNoticed, outage } = scene.header.text();
    setPieces(this.headline.children[0], ["glyph", symbol]);
    setTexts(this.headline.children[1], first, rest);
    setAttributes(this.headline, { "data-noticed": isNoticed, "data-long": rest.length > LONG_REST });
    const wanted =
      nodes.length > MAX_NODES ? worstFirst(nodes.filter((each) => each.look.severity || each.fault)) : nodes;
    const more = { title: `and ${formatCount(wanted.length - MAX_NODES + 1)} more`, look: { word: "" } };
    const shown = wanted.length > MAX_NODES ? [...wanted.slice(0, MAX_NODES - 1), more] : wanted;
    this.tiles.style.setProperty("--columns", shown.length > ONE_ROW ? COLUMNS_OF_ROWS : Math.max(1, shown.length));
    setAttribute(this.tiles, "data-many", shown.length > ONE_ROW);
    showEach(this.tiles, shown, "li b span", (tile, node) => {
      const look = lookWithFault(node);
      setTexts(tile, node.title);
      // From afar, nobody would read that a word is old.
      if (isStale) setPieces(tile.children[1], look.word && NOT_KNOWN);
      else setPieces(tile.children[1], (look.severity || look.colour) && ["glyph", look.glyph], look.word);
      setAttribute(tile, "data-colour", (!isStale && look.colour) || "");
      setAttribute(tile, "data-down", !isStale && Boolean(look.colour) && !look.sendsData);
    });
    const marked = shards.filter((each) => each.problem).map((each) => each.id);
    const named = `${marked.slice(0, MAX_NAMED_SHARDS).join(", ")}${marked.length > MAX_NAMED_SHARDS ? ", …" : ""}`;
    const writes = summary && writesText(summary);
    if (isStale) setPieces(this.note, NOT_KNOWN);
    else setPieces(this.note, named && ["amber", `With a problem: ${named}\u2003`], writes);
    const make = () => element("li", [element("span.name"), nested("span.track i"), element("span.text")]);
    showEach(this.bars, isStale ? [] : barsOf(model, MAX_NODES), make, (row, bar) => {
      const { key, count, node } = bar;
      const [name, track, number] = row.children;
      setText(name, node?.title ?? barName(bar));
      setStyles(track.firstChild, barStyles(count, shards.length));
      setText(number, formatCount(count));
      setAttribute(row, "data-bar", key);
    });
    const file = time.file ? `File of ${formatDate(time.at)} ` : "";
    const silences = scene.header.silenceTexts().map((each) => `${each}.`);
    setTexts(
      this.footer,
      [...silences, outage, summary?.also ?? ""].join(" "),
      time.isKnown ? `${stats?.cluster_name ?? ""}\u2003${file}${formatClock(time.at)} ${zoneName(time.at)}` : "",
    );
  }
}
