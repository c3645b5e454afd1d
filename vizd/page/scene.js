/**
 * Decides when the page is drawn, and draws its parts in order. A user action is drawn with the next frame, and new
 * data a few times a second. Between them, the passing time redraws only the plots. The lanes and the heat map follow
 * one frame later, because they and the rest of the page together take longer than a frame.
 */
import { OnCall } from "./actions/on-call.js";
import { modelAt, nodesAt } from "./data/model.js";
import { EventTable } from "./events/table.js";
import { Account } from "./frame/account.js";
import { expireNote } from "./frame/archive.js";
import { Controls } from "./frame/controls.js";
import { Desktop } from "./frame/desktop.js";
import { Empty } from "./frame/empty.js";
import { Header } from "./frame/header.js";
import { Present } from "./frame/present.js";
import { SourceNotes } from "./frame/source-notes.js";
import { Tab } from "./frame/tab.js";
import { Timeline } from "./frame/timeline.js";
import { Wall } from "./frame/wall.js";
import { unansweredSources } from "./net/sources.js";
import { Nodes } from "./nodes/nodes.js";
import { Shards } from "./shards/shards.js";
import { Share } from "./story/share.js";
import { Story } from "./story/story.js";
import { byId, setAttribute, setAttributes, setHidden } from "./ui/dom.js";
import { measure } from "./ui/layout.js";
import { fitPaperToWindow } from "./ui/print.js";
import { Scrolling } from "./ui/scrolling.js";
import { readTheme, watchTheme } from "./ui/theme.js";

/** New data is drawn at this interval; user actions are drawn immediately. */
const DATA_EVERY_MS = 200;
/** How often it is checked whether the passing time needs a frame. */
const TICK_MS = 100;
/** The longest step of playback, so that a tab that was hidden continues where it was. */
const MAX_STEP_MS = 1_000;

export class Scene {
  /** The pending animation frame, and the timer that will request one. */
  #frame;
  #timer;
  /** The pending animation frame of the lanes or the heat map, and the model that they will show. */
  #pictureFrame;
  #model;
  #drawnAt = -Infinity;
  /** Where the plots and the clock were at the last tick. */
  #pixel;
  #second;
  /** Whether more has changed since the last frame than that the plots have moved. */
  #needsFullFrame = true;
  /** Most pages never show these views, so each is made when it is first drawn. */
  #wall;
  #empty;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.tab = new Tab(page);
    this.desktop = new Desktop(page);
    this.sourceNotes = new SourceNotes(page);
    this.header = new Header(page);
    this.present = new Present(page);
    this.nodes = new Nodes(page);
    this.shards = new Shards(page);
    this.story = new Story(page);
    this.table = new EventTable(page);
    this.share = new Share(page);
    this.onCall = new OnCall(page);
    this.account = new Account(page);
    this.timeline = new Timeline(page);
    this.controls = new Controls(page);
    this.scrolling = new Scrolling(page);
    watchTheme(() => this.invalidate());
    const resized = new ResizeObserver(() => this.invalidate());
    for (const id of ["wall", "cluster", "shards", "story-body", "events"]) resized.observe(byId(id));
    fitPaperToWindow();
    setInterval(() => this.#tick(), TICK_MS);
    // A desktop notification also goes out of date while no data arrives.
    setInterval(() => this.desktop.update(), 1_000);
    // The clock of a file stands still, and causes no frames that would show a failure or repeat a request.
    setInterval(() => page.time.file && unansweredSources().length && this.changed(), 1_000);
  }

  /** Draw with the next frame: the user waits for it. */
  invalidate() {
    this.#needsFullFrame = true;
    this.#requestFrame();
  }

  #requestFrame() {
    this.#frame ??= requestAnimationFrame((now) => this.#draw(now));
  }

  /** Draw new data soon, together with other data that arrives until then. */
  changed() {
    this.invalidateIn(DATA_EVERY_MS);
    // A hidden tab gets no frames, but its title must change.
    if (document.hidden) this.tab.draw();
    this.desktop.update();
  }

  /** Draw everything, but no sooner than `ms` after the last frame. */
  invalidateIn(ms) {
    this.#needsFullFrame = true;
    this.#drawIn(ms);
  }

  /** Request a frame `ms` after the last one, unless one is on its way. */
  #drawIn(ms) {
    if (this.#frame !== undefined || this.#timer !== undefined) return;
    const waitMs = Math.max(0, this.#drawnAt + ms - performance.now());
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#requestFrame();
    }, waitMs);
  }

  /** Time passes: draw when a plot has moved by a pixel, or the clock by a second. */
  #tick() {
    const { time, plotWidth } = this.page;
    const msPerPixel = time.widthMs / plotWidth;
    const pixel = time.isLive ? Math.floor(time.now / msPerPixel) : undefined;
    const second = Math.floor(time.now / 1_000);
    if (second !== this.#second || time.isPlaying) this.invalidateIn(TICK_MS);
    else if (pixel !== this.#pixel) this.#drawIn(TICK_MS);
    this.#pixel = pixel;
    this.#second = second;
  }

  #draw(now) {
    const { page } = this;
    const isFullFrame = this.#needsFullFrame;
    this.#frame = undefined;
    this.#needsFullFrame = false;
    if (page.time.isPlaying) {
      page.advance(Math.min(MAX_STEP_MS, now - this.#drawnAt));
      this.invalidate();
    }
    this.#drawnAt = now;
    page.nodeLabels.update(page.store.clusterHistory.names);
    if (isFullFrame && !this.table.isHeld) page.events.update();
    const model = this.#updateModel();
    this.#model = model;
    if (isFullFrame) this.#drawAll(model);
    if (page.isWall || page.isEmpty || page.selection.hasEvents) return;
    if (!isFullFrame) this.nodes.draw(model);
    if (page.sizes.hasPicture) this.#pictureFrame ??= requestAnimationFrame(() => this.#drawPicture());
  }

  #drawPicture() {
    this.#pictureFrame = undefined;
    this.shards.drawPicture(this.#model);
  }

  /** Return the cluster at the shown time. Also update the values of the nodes at the pointer. */
  #updateModel() {
    const { page } = this;
    const { time, oldestAt } = page;
    time.oldest = oldestAt;
    const at = time.isLive ? page.knownUntil() : time.at;
    const model = modelAt(page, at, {
      incidents: page.incidentsThen,
      judgedAt: page.summary?.at_ms ?? undefined,
      isLive: time.isLive,
    });
    // Live plots move on under a pointer that rests.
    if (time.hover !== undefined) time.hover = page.timeAtPointer();
    page.readouts = time.hover === undefined ? [] : this.#nodesAtPointer();
    return model;
  }

  #nodesAtPointer() {
    const { page } = this;
    const at = page.time.hover;
    const { incidents, pending } = page.fetches.pointer.incidentsAt(at);
    const isPending = ({ id, verdict }) => verdict === "up" && pending.includes(id);
    return nodesAt(page, at, at, incidents).map((node) => ({ ...node, isPending: isPending(node) }));
  }

  #drawAll(/** @type {Model} */ model) {
    const { page } = this;
    this.scrolling.savePlace();
    this.sourceNotes.update();
    this.#drawMode();
    this.tab.draw();
    if (page.isWall) {
      this.#wall ??= new Wall(page);
      this.#wall.draw(model);
      return;
    }
    // Reading a size after a change makes the browser compute the layout again. So sizes are read here, before the
    // changes, and in the last steps: the choice whether the page scrolls, the story and the table of events.
    page.sizes = measure(page.isPhone, model.nodes, model.shards.length, {
      picture: this.shards.pictureOf(model),
      isTableChosen: page.shardView === "table",
    });
    this.header.draw();
    this.present.draw();
    setHidden(byId("empty"), !page.isEmpty);
    document.documentElement.style.setProperty("--gutter", `${page.sizes.x}px`);
    const showsCluster = !page.isEmpty && !page.selection.hasEvents;
    if (page.isEmpty) {
      this.#empty ??= new Empty();
      this.#empty.draw(page.stats);
    }
    if (showsCluster) {
      this.nodes.draw(model);
      this.shards.draw(model);
    }
    expireNote(page);
    this.share.draw();
    this.onCall.draw();
    this.account.draw();
    this.timeline.draw();
    this.controls.draw();
    const viewBox = showsCluster ? this.shards.viewBox : undefined;
    const mustFit = showsCluster && !page.isPhone;
    const leastHeight = mustFit ? this.shards.leastClusterHeight(model) : 0;
    // The next lanes may be those of another node or shard.
    if (!page.hasLanes) this.scrolling.forgetPlace(this.shards.views.lanes?.root);
    this.scrolling.decide(viewBox, leastHeight);
    this.story.draw(model);
    this.table.draw(model);
    this.scrolling.restorePlace(viewBox);
  }

  /** Write the state of the page into attributes, which styles and tests read, and show the page or the wall. */
  #drawMode() {
    const { awaitsFile, isPast, isStale, isEmpty, isWall, selection } = this.page;
    setAttribute(document.documentElement, "data-mode", modeOf(this.page));
    setAttribute(document.documentElement, "data-awaits-file", awaitsFile);
    setAttribute(document.documentElement, "data-warns", isStale || this.sourceNotes.sentences.length > 0);
    if (isStale !== document.documentElement.hasAttribute("data-stale")) {
      document.documentElement.toggleAttribute("data-stale", isStale);
      // A stale page has other colours.
      readTheme();
    }
    setAttributes(byId("page"), { "data-past": isPast, "data-empty": isEmpty, "data-events": selection.hasEvents });
    // This note is for a browser that has not loaded the script.
    setHidden(byId("missing"), true);
    setHidden(byId("page"), isWall);
    setHidden(byId("wall"), !isWall);
  }
}

function modeOf(/** @type {Page} */ page) {
  if (page.isRefused) return "refused";
  if (!page.time.isLive) return "past";
  if (page.isStale) return "stale";
  return page.isEmpty ? "empty" : "live";
}
