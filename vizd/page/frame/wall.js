/**
 * The page on a screen on the wall (`?wall`): the summary, the nodes and the bars of the shards, large enough to read
 * from afar. It always shows the present, or the end of a file.
 */
import { Memo, clamp } from "../data/lists.js";
import { lookWithFault, worstFirst } from "../data/model.js";
import { barName, barStyles, barsOf } from "../data/shard-table.js";
import { formatClock, formatDate, zoneName } from "../text/clocks.js";
import { writesText } from "../text/counts.js";
import { atBeginning } from "../text/names.js";
import { formatCount } from "../text/numbers.js";
import { acknowledgementText } from "../text/on-call.js";
import {
  add,
  byId,
  element,
  setAttribute,
  setAttributes,
  setPieces,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { measurer, shortNamesOf } from "../ui/fitted-names.js";
import { capitalized, headlineOf, healthTexts, requestsText, silenceTexts, withoutStop } from "./headline.js";

/** More nodes leave no room for the headline: only those with a problem are shown then. */
const MAX_NODES = 6;
const MAX_NAMED_SHARDS = 5;
/** A second sentence with more characters gets smaller type, so that the title can stay large. */
const LONG_REST = 70;
/** The type of the headline shrinks in these steps. The least size is that of a page's text on a wall of 1920 px. */
const SCALE_STEP_PERCENT = 5;
const LEAST_SCALE_PERCENT = 20;
/** On a scaled display, rounding can make a text that fills its box seem slightly larger than the box. */
const ROUNDING_PX = 0.1;
const NOT_KNOWN = "not known";
/** More tiles need several rows. */
const MAX_IN_ONE_ROW = 5;
const COLUMNS_OF_SEVERAL_ROWS = 3;
/** The name of a node with a problem shrinks to this share of its size, and then takes two lines if the tile has room. */
const LEAST_NAME_SCALE = 0.6;
/** Two lines hold less than twice as much as one, because they break between words. */
const TWO_LINES = 1.7;
const WIDE_SPACE = "\u2003";

export class Wall {
  #headlineSize = new Memo();
  #notesSize = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    const wall = byId("wall");
    this.symbol = element("span");
    this.sentences = element("span", [element("span.time"), element("b"), element("span.rest")]);
    this.headline = add(wall, "h1", [this.symbol, this.sentences]);
    this.tiles = add(wall, "ul.tiles");
    this.shardsNote = element("span");
    add(wall, "p.label", [element("b.text", "Shards"), this.shardsNote]);
    this.bars = add(wall, "ul.bars");
    this.notes = element("span");
    this.clock = element("p.text");
    add(wall, "footer", [element("p", [this.notes]), this.clock]);
  }

  draw(/** @type {Model} */ model) {
    const headline = headlineOf(this.page);
    this.#drawHeadline(headline);
    const tileNames = this.#drawNodes(model.nodes);
    this.#drawShardsNote(model.shards);
    const barNames = this.#drawBars(model);
    this.#drawFooter(headline.outage);
    // These two come last, because they get the room that the other parts leave.
    drawNames([...tileNames, ...barNames], model);
    this.#fitHeadline(headline);
  }

  #fitHeadline({ at, first, rest, affectsUsers }) {
    const { headline, sentences } = this;
    const box = headline.getBoundingClientRect();
    const inputs = [at, first, rest, affectsUsers, this.page.isPast, box.width, box.height];
    this.#headlineSize.get(inputs, () => fitText(sentences, headline));
  }

  #drawHeadline({ symbol, at, first, rest, affectsUsers }) {
    setPieces(this.symbol, ["glyph", symbol]);
    setTexts(this.sentences, at, first, rest);
    setAttributes(this.headline, {
      "data-past": this.page.isPast,
      "data-noticed": affectsUsers,
      "data-long": rest.length > LONG_REST,
    });
  }

  /** Draw the tiles without their names, and return the cells for `drawNames`. */
  #drawNodes(nodes) {
    const { isStale } = this.page;
    const shown = nodesWithTiles(nodes);
    const hasSeveralRows = shown.length > MAX_IN_ONE_ROW;
    const columns = hasSeveralRows ? COLUMNS_OF_SEVERAL_ROWS : Math.max(1, shown.length);
    this.tiles.style.setProperty("--columns", columns);
    setAttribute(this.tiles, "data-many", hasSeveralRows);
    showEach(this.tiles, shown, createTile, (tile, node) => {
      const status = tile.lastChild;
      const look = lookWithFault(node);
      if (isStale) {
        // From afar, nobody would notice that a status is old. The tile that counts the rest has no word.
        setPieces(status, look.word && NOT_KNOWN);
        setAttributes(tile, { "data-colour": "", "data-down": false });
        return;
      }
      const hasProblem = look.severity || look.colour;
      setPieces(status, hasProblem && ["glyph", look.glyph], look.word);
      setAttributes(tile, { "data-colour": look.colour ?? "", "data-down": Boolean(look.colour) && !look.sendsData });
      status.style.setProperty("--letters", look.word.length);
    });
    return shown.map((node, index) => {
      const leastScale = node.look.severity || node.fault ? LEAST_NAME_SCALE : 1;
      return { cell: this.tiles.children[index].firstChild, node, leastScale, mayWrap: !hasSeveralRows };
    });
  }

  #drawShardsNote(shards) {
    const { summary, isStale } = this.page;
    if (isStale) {
      // Without the bars, there is room for the whole reason.
      setPieces(this.shardsNote, requestsText(this.page) || NOT_KNOWN);
      return;
    }
    const pieces = [];
    const withProblem = shards.filter((shard) => shard.problem);
    if (withProblem.length) pieces.push(["amber", `With a problem: ${shardList(withProblem)}${WIDE_SPACE}`]);
    if (summary) pieces.push(writesText(summary));
    setPieces(this.shardsNote, ...pieces);
  }

  /** Draw the bars without their names, and return the cells for `drawNames`. */
  #drawBars(/** @type {Model} */ model) {
    const bars = this.page.isStale ? [] : barsOf(model, MAX_NODES);
    showEach(this.bars, bars, createBar, (row, bar) => {
      const [, track, count] = row.children;
      setStyles(track.firstChild, barStyles(bar.count, model.shards.length));
      setText(count, formatCount(bar.count));
      setAttribute(row, "data-bar", bar.key);
    });
    const nodeOf = (bar) => bar.node ?? { title: barName(bar) };
    return bars.map((bar, index) => ({ cell: this.bars.children[index].firstChild, node: nodeOf(bar) }));
  }

  #drawFooter(outage) {
    const { summary, isDisconnected, scene, time } = this.page;
    const responses = [...acknowledgementTexts(this.page), ...silenceTexts(this.page)].map((text) => `${text}.`);
    const notes = [...scene.sourceNotes.sentences, ...responses, outage, summary?.also].filter(Boolean).join(" ");
    // The headline of a stale daemon says what is wrong with it.
    const reasons = summary && !summary.stale && !time.file ? healthTexts(this.page) : [];
    if (this.page.isBlocked) reasons.push("no WebSocket works: this page polls every 2 s");
    const warnings = reasons.map((reason) => ["amber", `${capitalized(withoutStop(reason))}. `]);
    // In an old summary, "5 s ago" is no longer true, and a silence may have ended.
    const pieces = isDisconnected ? [] : [...warnings, notes];
    setPieces(this.notes, ...pieces);
    setText(this.clock, clusterAndTime(this.page));
    const box = this.notes.parentNode;
    const inputs = [this.notes.textContent, box.clientWidth, box.clientHeight];
    this.#notesSize.get(inputs, () => fitText(this.notes, box));
  }
}

/** Set the `--scale` of `box` to the largest type with which nothing of its `content` is cut. */
function fitText(content, box) {
  const { height, right } = box.getBoundingClientRect();
  for (let percent = 100; percent >= LEAST_SCALE_PERCENT; percent -= SCALE_STEP_PERCENT) {
    box.style.setProperty("--scale", percent / 100);
    const text = content.getBoundingClientRect();
    // A single word can be too wide.
    if (text.height <= height + ROUNDING_PX && text.right <= right + ROUNDING_PX) break;
  }
}

/** Show each `node` in its `cell`, shortened to the width of that cell. What is no node has only a `title`. */
function drawNames(cells, /** @type {Model} */ model) {
  const names = shortNamesOf(model);
  // Read all widths first: each change would make the browser compute the layout again.
  const fitted = cells.map(({ cell, node, leastScale = 1, mayWrap = false }) => {
    if (node.id === undefined) return { text: node.title, scale: 1, wraps: false };
    const measurePlain = measurer(getComputedStyle(cell));
    const measure = (text) => measurePlain(atBeginning(text));
    const { width } = cell.getBoundingClientRect();
    // The pixel is for rounding.
    const neededScale = width / (measure(node.label) + 1);
    const scale = clamp(neededScale, leastScale, 1);
    const wraps = mayWrap && leastScale < 1 && neededScale < leastScale;
    const room = ((wraps ? TWO_LINES : 1) * width) / scale;
    return { text: atBeginning(names.fitted(node, room, measure)), scale, wraps };
  });
  cells.forEach(({ cell }, index) => {
    const { text, scale, wraps } = fitted[index];
    // In a tile, the type shrinks within the cell, whose own type is measured.
    const name = cell.firstElementChild ?? cell;
    setText(name, text);
    if (name !== cell) setStyles(name, { fontSize: `${scale}em`, whiteSpace: wraps ? "normal" : "nowrap" });
  });
}

/** A sentence without a full stop for each acknowledgement. That of another incident than the headline's names it. */
function acknowledgementTexts(/** @type {Page} */ { incidentsThen, summary, time }) {
  const acknowledged = incidentsThen.filter((incident) => incident.acknowledgement);
  const ofHeadline = acknowledged.filter(({ title }) => title === summary?.title);
  const others = acknowledged.filter((incident) => !ofHeadline.includes(incident));
  const textOf = ({ acknowledgement }) => acknowledgementText(acknowledgement, time.now);
  return [...ofHeadline.map(textOf), ...others.map((incident) => `Also: ${incident.title} ${textOf(incident)}`)];
}

function createTile() {
  return element("li", [element("b", [element("i")]), element("span")]);
}

function createBar() {
  const track = element("span.track", [element("i")]);
  return element("li", [element("span.name"), track, element("span.text")]);
}

/** Return all nodes, or else those with a problem. If these are too many, too, the last tile counts the rest. */
function nodesWithTiles(nodes) {
  if (nodes.length <= MAX_NODES) return nodes;
  const withProblem = worstFirst(nodes.filter((node) => node.look.severity || node.fault));
  if (withProblem.length <= MAX_NODES) return withProblem;
  const named = withProblem.slice(0, MAX_NODES - 1);
  const rest = { title: `and ${formatCount(withProblem.length - named.length)} more`, look: { word: "" } };
  return [...named, rest];
}

/** `3, 7, 12`, or the first few numbers and an ellipsis. */
function shardList(shards) {
  const items = shards.slice(0, MAX_NAMED_SHARDS).map((shard) => shard.id);
  if (shards.length > MAX_NAMED_SHARDS) items.push("…");
  return items.join(", ");
}

function clusterAndTime(/** @type {Page} */ { stats, time, originText }) {
  if (!time.isKnown) return "";
  const file = time.file ? `File of ${formatDate(time.at)} ` : "";
  const clock = `${file}${formatClock(time.at)} ${zoneName(time.at)}`;
  return [originText, stats?.cluster_name, clock].filter(Boolean).join(WIDE_SPACE);
}
