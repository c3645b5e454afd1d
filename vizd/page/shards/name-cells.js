/** The cells of the table of shards that name nodes, fitted to the widths of their columns. Lengths are CSS pixels. */
import { sum } from "../data/lists.js";
import { COLUMNS } from "../data/shard-table.js";
import { atBeginning, shortLabel } from "../text/names.js";
import { formatCount } from "../text/numbers.js";
import { setPieces } from "../ui/dom.js";
import { fittedNames, measurer, setWholeText } from "../ui/fitted-names.js";

/** These repeat what `styles/cluster.css` and `styles/narrow.css` set. */
const plainWidth = measurer({ fontSize: "12px", fontWeight: "400" });
const boldWidth = measurer({ fontSize: "12px", fontWeight: "600" });
const PHONE_BAR_NAME = 124;

const SEPARATOR = ", ";

export class NameCells {
  /** By column, the room for text. It is a new object after each change. */
  widths = { leader: Infinity, replicas: Infinity, stalls: Infinity };

  /** @param {HTMLElement} headings the row with a cell for each of `COLUMNS` */
  constructor(/** @type {Page} */ page, headings) {
    this.page = page;
    // Reading the widths while drawing would make the browser compute the layout again.
    const observer = new ResizeObserver((entries) => {
      for (const { target, contentRect } of entries) {
        const column = COLUMNS[[...headings.children].indexOf(target)];
        // A table that is hidden has no width.
        if (contentRect.width) this.widths = { ...this.widths, [column]: contentRect.width };
      }
      page.invalidate();
    });
    for (const column in this.widths) observer.observe(headings.children[COLUMNS.indexOf(column)]);
  }

  drawLeader(cell, { leader }, /** @type {Model} */ { name }, /** @type {ShortNames} */ names, { isBold }) {
    let whole = leader === null ? "none" : "?";
    let text = whole;
    if (typeof leader === "number") {
      whole = name(leader);
      text = names.fitted({ id: leader, label: whole }, this.widths.leader, isBold ? boldWidth : plainWidth);
    }
    setPieces(cell, [isBold ? "b" : "", text]);
    setWholeText(cell, whole);
  }

  /** Replicas lose only shared words, because a few letters of each would look alike. The styles cut a longer row. */
  drawReplicas(cell, { replicas }, /** @type {Model} */ model, /** @type {ShortNames} */ names) {
    const nodes = model.nodes.filter(({ id }) => replicas.includes(id));
    const textsAt = (step) => {
      const texts = nodes.map((node) => names.at(node, step));
      // Beside shortened names, `2` would look like `…2`.
      return this.page.sizes.isPhone && step === 0 ? texts.map(shortLabel) : texts;
    };
    const room = this.widths.replicas - (nodes.length - 1) * plainWidth(SEPARATOR);
    const step = names.firstStep((each) => sum(textsAt(each).map(plainWidth)) <= room) ?? names.lastStep;
    const texts = textsAt(step);
    // The styles must not give a name a second ellipsis. The first name is always shown, so it drops its own.
    const isFirstCut = texts.length > 0 && plainWidth(texts[0]) > this.widths.replicas;
    if (isFirstCut) texts[0] = texts[0].replace(/^…/, "");
    const pieces = texts.flatMap((text, index) => {
      // A further one is shown whole or not at all. A label that only the daemon has cut is too long for that: without
      // its start, different rows would look alike.
      const isUnbroken = index > 0 && text.includes("…") && text !== nodes[index].label;
      const classes = [!nodes[index].look.sendsData && "away", isUnbroken && "unbroken"];
      return [index > 0 && SEPARATOR, [classes.filter(Boolean).join("."), text]];
    });
    setPieces(cell, ...pieces);
    setWholeText(cell, textsAt(0).join(SEPARATOR));
  }

  drawStalls(cell, { stalls, stalled }, /** @type {Model} */ { name }, /** @type {ShortNames} */ names) {
    const count = formatCount(stalls);
    if (!stalls) {
      setPieces(cell, count);
      setWholeText(cell, count);
      return;
    }
    let whole = `${stalled.length} nodes`;
    let text = whole;
    if (stalled.length < 2) {
      const room = this.widths.stalls - boldWidth(count) - plainWidth(" on ");
      whole = name(stalled[0]);
      text = names.fitted({ id: stalled[0], label: whole }, room, plainWidth);
    }
    setPieces(cell, ["amber", count], ` on ${text}`);
    setWholeText(cell, `${count} on ${whole}`);
  }
}

/** The name at the bar of a node. It is in the gutter, which a phone does not have. */
export function barTitle(/** @type {Page} */ page, node, /** @type {ShortNames} */ names) {
  if (page.sizes.isPhone) return atBeginning(names.fitted(node, PHONE_BAR_NAME, plainWidth));
  return fittedNames(page).get(node.id);
}
