/** Random moves in the table of events, while answers are late. `SEARCH=50` tries 50 times as many seeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { clamp } from "../../../vizd/page/data/lists.js";
import { TableState } from "../../../vizd/page/events/table-state.js";
import { PageState } from "../../../vizd/page/page-state.js";
import { readUrl } from "../../../vizd/page/url.js";
import { FROM_MS, SlowDaemon, kindOf } from "./slow-daemon.mjs";

// A module reads the location when it is imported.
globalThis.location = { pathname: "/" };
const { PageUrl } = await import("../../../vizd/page/page-url.js");

const SEEDS = 3 * Number(process.env.SEARCH ?? 1);
const MOVES_PER_SEED = 100;
/** More rows than the table keeps. */
const WINDOWS = 800;
const NAMES = new Map([1, 2, 3].map((id) => [id, { label: `node ${id}` }]));
/** By the text of a filter, which events it selects. */
const FILTERS = {
  "": () => true,
  "node 1": (event) => event.node === 1,
  "election n2": (event) => event.node === 2 && kindOf(event) === "Raft.LeaderElected",
  "L0 stall": (event) => kindOf(event) === "Lsm.L0Stall",
  "-Raft": (event) => event.event.type !== "Raft",
  dead: () => false,
};

/** The parts of the page that the table needs, without a document. */
class UndrawnPage extends PageState {
  url = new PageUrl(this);
  events = new TableState(this);
  needsFrame = true;

  goTo(at) {
    this.time.goTo(at);
  }

  invalidate() {
    this.needsFrame = true;
  }

  changed() {
    this.invalidate();
  }
}

/** A browser tab with its history. */
class Tab {
  daemon = new SlowDaemon(WINDOWS);
  entries = ["?events=true"];
  /** By the id of each row that was shown, the time of its event. The document reuses the element of an id. */
  shown = new Map();

  constructor(seed) {
    this.seed = seed;
    globalThis.history = {
      pushState: (_state, _title, url) => this.entries.push(url),
      replaceState: (_state, _title, url) => this.entries.splice(-1, 1, url),
    };
    this.load();
  }

  /** A random whole number below `count`. */
  below(count) {
    this.seed = (this.seed * 48_271) % 2_147_483_647;
    return this.seed % count;
  }

  pick(items) {
    return items[this.below(items.length)];
  }

  load() {
    this.page = new UndrawnPage();
    this.page.nodeLabels.update(NAMES);
    this.showEntry();
  }

  showEntry() {
    location.search = this.entries.at(-1);
    this.page.time.goLive();
    this.page.url.restore();
  }

  unload() {
    this.page.url.updateNow();
    this.page.events.stop();
  }

  /** Do something with a row near the place, if there is one. The page must then have its time. */
  withRow(distance, act) {
    const { stretch, place } = this.page.events;
    const { rows } = stretch;
    if (!rows.length) return;
    const index = place.arrival ? rows.indexOf(place.arrival.row) : rows.length;
    const row = rows[clamp(index + this.below(2 * distance) - distance, 0, rows.length - 1)];
    act(row);
    assert.equal(this.page.time.instant, row.at);
  }

  frame() {
    const { page, shown } = this;
    page.time.synchronize(this.daemon.now + 1_500, performance.now());
    page.needsFrame = false;
    page.events.update();
    for (const { id, event } of page.events.stretch.rows) {
      assert.equal(shown.get(id) ?? event.ts, event.ts, `${id} stands for two events`);
      shown.set(id, event.ts);
    }
  }

  /** Deliver the messages of the stream, or one of the answers that wait. */
  async deliverSome() {
    const { answers } = this.daemon;
    if (answers.length && this.below(3)) answers.splice(this.below(answers.length), 1)[0]();
    else this.daemon.deliverMessages();
    await setImmediate();
    if (this.page.needsFrame) this.frame();
  }

  async deliverAll() {
    const { daemon, page } = this;
    const isOnItsWay = () =>
      daemon.answers.length || daemon.stream.messages.length || page.events.source.request.isWaiting;
    while (isOnItsWay() || page.needsFrame) await this.deliverSome();
  }
}

const MOVES = {
  filter(tab) {
    tab.page.events.setFilter({ text: tab.pick(Object.keys(FILTERS)), hasGauges: tab.pick([false, true]) });
  },
  scroll: (tab) => tab.withRow(400, (row) => tab.page.events.stopAt(row)),
  open: (tab) => tab.withRow(10, (row) => tab.page.events.toggleRow(row)),
  context: (tab) => tab.withRow(10, (row) => tab.page.events.showInContext(row)),
  timeLine: (tab) => tab.page.goTo(FROM_MS + tab.below(tab.daemon.now - FROM_MS)),
  live: (tab) => tab.page.time.goLive(),
  back(tab) {
    if (tab.entries.length === 1) return;
    tab.entries.pop();
    tab.showEntry();
  },
  reload(tab) {
    const { instant } = tab.page.time;
    tab.unload();
    tab.load();
    assert.equal(tab.page.time.instant, instant);
  },
};

/** The rows are a stretch of the filtered log, and the table, the page and the URL are at `instant`. */
function check({ page, daemon, entries }, instant) {
  const { filter, stretch, place } = page.events;
  const passes = (event) => FILTERS[filter.text](event) && (filter.hasGauges || kindOf(event) !== "Wal.Fsync");
  const events = daemon.batches.flatMap((batch) => batch.events);
  const log = events.filter(passes).map((event) => event.ts);
  const shown = stretch.rows.map((row) => row.event.ts);
  const first = log.indexOf(shown[0]);
  assert.deepEqual(shown, log.slice(first, first + shown.length));
  page.url.updateNow();
  assert.deepEqual([page.time.instant, readUrl(entries.at(-1)).at], [instant, instant]);
  if (!page.time.isLive) assert.equal(place.arrival.row?.at, log.find((at) => at >= instant) ?? log.at(-1));
  else if (!daemon.stream.messages.length) assert.equal(shown.at(-1), log.at(-1));
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`after each random move, the rows are a stretch of the filtered log at the page's time: seed ${seed}`, async (context) => {
    const tab = new Tab(seed);
    context.after(() => {
      tab.unload();
      for (const deliver of tab.daemon.answers) deliver();
    });
    tab.frame();
    for (let count = 0; count < MOVES_PER_SEED; count++) {
      // Filters are frequent, because some faults need two in a row.
      const name = tab.below(3) ? tab.pick(Object.keys(MOVES)) : "filter";
      const entries = tab.entries.length;
      MOVES[name](tab);
      const { instant, isLive } = tab.page.time;
      tab.frame();
      if (isLive) tab.daemon.addWindow();
      // Half of the moves come before the last one is answered.
      const waits = tab.pick([false, true]);
      await (waits ? tab.deliverAll() : tab.deliverSome());
      if (waits) assert.equal(tab.page.events.isLoading, false);
      if (!tab.page.events.isLoading) check(tab, instant);
      assert.ok(name === "context" || tab.entries.length <= entries, `${name} has added an entry`);
    }
  });
}
