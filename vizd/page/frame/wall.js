/**
 * The page on a screen on the wall (`?wall`): the summary, each node and each shard, large enough to read from afar.
 */
import { severityOf, worstFirst } from "../data/model.js";
import { shardState } from "../shards/label.js";
import { formatClock, formatCount, formatDate, zoneName } from "../text/numbers.js";
import {
  add,
  byId,
  element,
  elements,
  nested,
  setAttribute,
  setPieces,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";

/** More nodes or shards leave no room for the headline: only those with a problem are shown then. */
const [MAX_NODES, MAX_SHARDS] = [6, 24];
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
    this.cells = add(wall, "ul.shards");
    this.footer = add(wall, "footer", elements("span span.text"));
  }

  draw(/** @type {Model} */ { nodes, shards }) {
    const { scene, summary, time } = this.page;
    if (!this.headline) this.#build();
    const { symbol, first, rest } = scene.header.text();
    setPieces(this.headline.children[0], ["glyph", symbol]);
    setTexts(this.headline.children[1], first, rest ?? "");
    const wanted = nodes.length > MAX_NODES ? worstFirst(nodes.filter((each) => severityOf(each) > 2)) : nodes;
    const more = { title: `and ${formatCount(wanted.length - MAX_NODES + 1)} more`, look: { word: "" } };
    const shown = wanted.length > MAX_NODES ? [...wanted.slice(0, MAX_NODES - 1), more] : wanted;
    this.tiles.style.setProperty("--columns", shown.length > ONE_ROW ? COLUMNS_OF_ROWS : Math.max(1, shown.length));
    setAttribute(this.tiles, "data-many", shown.length > ONE_ROW);
    showEach(this.tiles, shown, "li b span", (tile, { title, look }) => {
      setTexts(tile, title);
      setPieces(tile.children[1], look.severity && ["glyph", look.glyph], look.word);
      setAttribute(tile, "data-colour", look.colour ?? "");
    });
    const { total, with_writes: working } = summary?.shards ?? {};
    setText(this.note, total ? `${formatCount(working)} of ${formatCount(total)} take writes` : "");
    const problems = ["no", "unknown"].flatMap((writes) => shards.filter((each) => each.writes === writes));
    showEach(this.cells, shards.length > MAX_SHARDS ? problems.slice(0, MAX_SHARDS) : shards, "li", (cell, shard) => {
      setText(cell, String(shard.id));
      setAttribute(cell, "class", shardState(shard));
    });
    const file = time.file ? `File of ${formatDate(time.at)} ` : "";
    setTexts(
      this.footer,
      summary?.also ?? "",
      time.isKnown ? `${file}${formatClock(time.at)} ${zoneName(time.at)}` : "",
    );
  }
}
