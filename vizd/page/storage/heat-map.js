/** All shards over time as one heat map, with their times without writes in red. Lengths are CSS pixels. */
import { Memo, clamp, sortedBy } from "../data/lists.js";
import { STAKE_WORDS } from "../data/stake.js";
import { formatClock, zone } from "../text/clocks.js";
import { formatRate, formatShards } from "../text/numbers.js";
import { add, onClick, setHidden, setText } from "../ui/dom.js";
import { LEAST_SPAN, NO_DATA_HATCH, fill, hatch, paintStake } from "../ui/draw.js";
import { notAvailable } from "../ui/manual.js";
import { WaitButtons } from "../ui/wait-buttons.js";
import { theme } from "../ui/theme.js";
import { PERIOD_MS, heatBands, hottestAt, labelsOf, shadedRuns, stoppedRuns } from "./heat.js";
import { LABEL, Picture, boxOf, plotOf } from "./picture.js";
import { HeatFetch } from "./window-fetch.js";
import { cellText, hottestText, rateText, stoppedText } from "./words.js";

const MOST_BAND = 36;
/** The height of the map where the page scrolls, and its least height elsewhere. */
const PHONE_HEIGHT = 360;
const LEAST_HEIGHT = 120;
/** The height of the heading, the axis, two lines of text and the margins. */
const AROUND = 124;

export class HeatMap {
  /** `[className, text]` of each mark that the map has now. */
  legend = [];
  #rows = new Memo();
  #hottestMemo = new Memo();
  /** How many shards stopped, what a row shows, and what the map leaves out. */
  #remarks = "";

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.heat = new HeatFetch(page, "heat", "api/storage/heat", PERIOD_MS);
    this.root = add(box, "div.over-time", undefined, { "data-part": "heat", tabindex: -1 });
    this.picture = new Picture(page, this.root, "Shards over time");
    this.sentence = add(this.root, "p.text");
    this.link = onClick(add(this.sentence, "button.more"), () => page.toggleShard(this.#hottest().shard));
    this.rest = add(this.sentence, "span");
    this.note = add(this.root, "p");
    this.waitButtons = WaitButtons.forAll(page, add(this.root, "p.wait"), () => this.heat.longWaits);
    this.watchedNote = add(this.root, "p", notAvailable("Operations and fsyncs of shards"));
  }

  draw(/** @type {Model} */ model) {
    this.heat.update({});
    const { answer, note } = this.heat;
    const plot = plotOf(this.page);
    const height = plot.isPhone ? PHONE_HEIGHT : Math.max(LEAST_HEIGHT, plot.shardsHeight - AROUND);
    const rows = this.#rows.get([answer, height, zone.isUtc], () => (answer ? this.#build(answer, height, model) : []));
    this.picture.draw(plot, rows);
    setText(this.note, answer ? `${this.#remarks} ${note}` : note);
    this.waitButtons.draw(this.heat.longWaits);
    setHidden(this.watchedNote, !model.nodes.some((node) => node.isWatched));
    const hottest = this.heat.isCurrent && this.#hottest();
    setHidden(this.sentence, !hottest);
    if (!hottest) return;
    setText(this.link, `Shard ${hottest.shard}`);
    setText(this.rest, hottestText(hottest, answer.metric));
  }

  #hottest() {
    const { answer } = this.heat;
    const { at } = this.page.time;
    return this.#hottestMemo.get([answer, Math.floor(at / PERIOD_MS)], () => hottestAt(answer, at));
  }

  /** Return the rows, and update the legend and the remarks. */
  #build(answer, room, /** @type {Model} */ { name }) {
    const { metric, omitted_shards: omitted, uncounted_nodes: uncounted } = answer;
    const { bands, perBand, hotRate, top, unknown } = heatBands(answer, Math.floor(room / LEAST_SPAN));
    const height = clamp(Math.floor(room / bands.length), LEAST_SPAN, MOST_BAND);
    const labels = labelsOf(bands, Math.ceil(LABEL / height), hotRate);
    const stakes = new Set(bands.flatMap((band) => band.stops.map((stop) => stop.stake)));
    this.legend = [...stakes].map((stake) => [stake === "no" ? "none" : stake, STAKE_WORDS[stake]]);
    if (unknown.length) this.legend.push(["unknown", "events missing or late"]);
    if (top) this.legend.push(["shades", `0 to ${rateText(top, metric)}`]);
    this.#remarks = [
      stoppedText(bands),
      perBand > 1 && `Each row shows the busiest of ${perBand} shards, and is red if one of them stopped.`,
      omitted && `Left out: ${formatShards(omitted)}.`,
      uncounted.length && `Not counted: ${uncounted.map(name).join(", ")}.`,
    ]
      .filter(Boolean)
      .join(" ");
    return bands.map((band, index) => ({
      ...(labels.has(index) && wordsOf(band, labels.get(index), perBand)),
      key: band.first,
      height,
      items: sortedBy([...band.cells, ...band.stops], (item) => item.from),
      paint: bandPainter(band, top, unknown),
      describe: (cell) => cellText(cell, metric),
    }));
  }
}

/** The words beside a band. They are about its `notable` stop or cell, if it has one. */
function wordsOf(band, notable, perBand) {
  const named = notable ?? (perBand === 1 ? band.peak : undefined);
  const label = `Shard ${named?.shard ?? band.first}`;
  if (named?.stake) return { label, named, style: "red", value: `at ${formatClock(named.from)}` };
  return { label, named, style: notable && "title", value: named?.rate ? `max ${formatRate(named.rate)}` : "" };
}

/** Return the function that paints a band. It is called each time the map moves, so the runs are found here. */
function bandPainter({ cells, stops }, top, unknown) {
  const shaded = shadedRuns(cells, top);
  const stopped = [...stoppedRuns(stops, "risk"), ...stoppedRuns(stops, "no")];
  return (context, /** @type {Plot} */ area) => {
    const height = area.height > 2 * LEAST_SPAN ? area.height - 1 : area.height;
    for (const run of shaded) {
      const [left, width] = boxOf(area, run, 0);
      fill(context, theme.heat[run.shade], left, area.y, width, height);
    }
    for (const run of unknown) {
      const [left, width] = boxOf(area, run, 0);
      hatch(context, left, area.y, width, height, theme.line2, NO_DATA_HATCH);
    }
    for (const run of stopped) {
      const [left, width] = boxOf(area, run);
      paintStake(context, run.stake, left, area.y, width, height);
    }
  };
}
