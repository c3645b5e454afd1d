/**
 * The page on a screen on the wall (`?wall`): the summary, each node and each shard, large enough to read from afar.
 */
import { severityOf } from "../data/model.js";
import { shardState } from "../shards/label.js";
import { formatClock, formatCount, zoneName } from "../text/numbers.js";
import { byId, element, pool, rebuild, setAttribute, setPieces, setText } from "../ui/dom.js";

/** More nodes or shards leave no room for the headline: only those with a problem are shown then. */
const [MAX_NODES, MAX_SHARDS] = [6, 24];
/** In several rows, name and status share a line, which needs wider tiles. */
const [ONE_ROW, COLUMNS_OF_ROWS] = [5, 3];

export class Wall {
  constructor(page) {
    this.page = page;
  }

  #build() {
    this.headline = element("h1", "", [element("span"), element("span", "", [element("b"), element("span", "rest")])]);
    this.tiles = element("ul", "tiles");
    this.note = element("span");
    this.cells = element("ul", "shards");
    this.last = element("span");
    this.clock = element("span", "text");
    byId("wall").append(this.headline, this.tiles, element("p", "label", [element("b", "text", "Shards"), this.note]), this.cells, element("footer", "", [this.last, this.clock]));
  }

  draw({ nodes, shards }) {
    const { page } = this;
    if (!this.headline) this.#build();
    const { symbol, first, rest } = page.scene.header.text();
    const [picture, sentences] = this.headline.children;
    setPieces(picture, [["glyph", symbol]]);
    setText(sentences.children[0], first);
    setText(sentences.children[1], rest ?? "");
    const wanted = nodes.length > MAX_NODES ? nodes.filter((each) => severityOf(each) > 2).sort((one, other) => severityOf(other) - severityOf(one)) : nodes;
    const shownNodes = wanted.length > MAX_NODES ? [...wanted.slice(0, MAX_NODES - 1), { title: `and ${formatCount(wanted.length - MAX_NODES + 1)} more`, look: { word: "" } }] : wanted;
    const tiles = pool(this.tiles, shownNodes.length, () => element("li", "", [element("b"), element("span")]));
    this.tiles.style.setProperty("--columns", String(shownNodes.length > ONE_ROW ? COLUMNS_OF_ROWS : Math.max(1, shownNodes.length)));
    setAttribute(this.tiles, "data-many", shownNodes.length > ONE_ROW);
    shownNodes.forEach((node, index) => {
      const { glyph, word, colour, severity } = node.look;
      setText(tiles[index].children[0], node.title);
      setPieces(tiles[index].children[1], [...(severity ? [["glyph", glyph]] : []), ["", word]]);
      setAttribute(tiles[index], "data-colour", colour ?? "");
    });
    const counts = page.summary?.shards;
    setText(this.note, counts?.total ? `${formatCount(counts.with_writes)} of ${formatCount(counts.total)} take writes` : "");
    const shownShards = shards.length > MAX_SHARDS ? ["no", "unknown"].flatMap((writes) => shards.filter((each) => each.writes === writes)).slice(0, MAX_SHARDS) : shards;
    const cells = shownShards.map((each) => [shardState(each), String(each.id)]);
    rebuild(this.cells, cells, () => cells.map(([state, id]) => element("li", state, id)));
    setText(this.last, page.summary?.also ?? "");
    setText(this.clock, page.time.isKnown ? `${formatClock(page.time.at)} ${zoneName(page.time.at)}` : "");
  }
}
