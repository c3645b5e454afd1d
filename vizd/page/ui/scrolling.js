/**
 * Whether the page scrolls, and the user's place in each view. Data can start the scrolling, but only another view or
 * window size ends it. `styles/scrolling.css` keeps the header and the time line in view. Lengths are CSS pixels.
 */
import { byId, setAttribute } from "./dom.js";
import { SCROLLS, alwaysScrolls, heightInWindow, isPageScrolling } from "./layout.js";

/** When the scrolling starts, this much of a view stays above the time line: the table's headings and three rows. */
const LEAST_SEEN = 100;
/** A high element with the focus, such as a heat map, is in view if this much of it is. */
const LEAST_FOCUS = 24;

/**
 * @typedef {object} Place
 * @property {number} top where the content of the view starts in the window
 * @property {number} pageY how far the page is scrolled
 * @property {number} boxY how far the view's own box is scrolled
 * @property {boolean} hasFocus whether the keyboard's focus is in that box
 * @property {boolean} scrolls whether the page scrolls
 * @property {string} windowSize the size for which that was decided
 */

/** Each full frame calls `savePlace` first, `decide` after the nodes and shards, and `restorePlace` last. */
export class Scrolling {
  /** The places by the box that has the content of a view. */
  #places = /** @type {Map<HTMLElement, Place>} */ (new Map());
  /** These are of the last frame. Without a view of the shards, there is no box. */
  #box;
  #windowSize;
  #story;
  #panel;
  #choice;
  /** What the user has clicked since the last frame. */
  #clicked;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    // On a phone, the height of the header depends on its text.
    const header = byId("header");
    const setHeight = () => document.documentElement.style.setProperty("--drawn-header", `${header.offsetHeight}px`);
    new ResizeObserver(setHeight).observe(header);
    document.addEventListener("keydown", revealTabStop);
    byId("cluster").addEventListener("click", ({ target }) => (this.#clicked = target));
  }

  savePlace() {
    const box = this.#box;
    if (!box) return;
    this.#places.set(box, {
      top: contentTop(box),
      pageY: scrollY,
      boxY: box.scrollTop,
      hasFocus: box.querySelector(":focus-visible") !== null,
      scrolls: isPageScrolling(),
      windowSize: this.#windowSize,
    });
  }

  /** Let the view in `box` be shown next as if for the first time. */
  forgetPlace(box) {
    this.#places.delete(box);
  }

  /**
   * Let the page scroll if the window has no room for the nodes and the view in `box`.
   * @param {number} leastHeight the height that they need together
   */
  decide(box, leastHeight) {
    const { shardView, hasLanes, selection, isPhone } = this.page;
    const choice = `${shardView}/${hasLanes}/${selection.hasEvents}`;
    // If data or a window size replaces the view, as the grid by the table, the user has not asked for an old place.
    if (box !== this.#box && choice === this.#choice) this.forgetPlace(box);
    this.#choice = choice;

    this.#windowSize = `${innerWidth}x${innerHeight}`;
    const place = this.#places.get(box);
    const hasScrolled = place?.scrolls === true && place.windowSize === this.#windowSize;
    // A view that returns to the top of the page has no place to lose, so it is fitted anew.
    const continues = hasScrolled && (box === this.#box || place.pageY > 0);
    const scrolls = continues || alwaysScrolls(isPhone) || leastHeight > heightInWindow();
    setAttribute(document.documentElement, SCROLLS, scrolls);
  }

  /** Go to the user's place if the view in `box` has returned, or if the scrolling has started. */
  restorePlace(box) {
    const { selection, isPhone } = this.page;
    const story = `${selection.incident}/${selection.hasIncidents}/${selection.span}`;
    const isOtherStory = story !== this.#story;
    // Where the story moves with the page, the old place could hide what the user has just opened in it.
    const hasOpenedStory = isOtherStory && alwaysScrolls(isPhone);
    // Back from the table of events, which has no box, restores an earlier story together with its place.
    const isFromEvents = !this.#box;
    // An incident or a comparison is also shown in the plots, which the old place could hide.
    const needsPlots = isOtherStory && !selection.hasIncidents && !isFromEvents;
    const isOtherView = box !== this.#box;
    const clicked = this.#clicked;
    this.#clicked = undefined;
    this.#story = story;
    this.#box = box;
    if (this.#revealPanel()) return;
    if (!box || !isPageScrolling() || hasOpenedStory) return;

    const place = this.#places.get(box);
    const hasStarted = place?.scrolls === false;
    if (hasStarted) keepSeenRows(box, place);
    else if (isOtherView && place && !needsPlots) returnTo(box, place, clicked);
    const isStartedByResize = hasStarted && place.windowSize !== this.#windowSize;
    if (isOtherView || isStartedByResize) revealFocus();
  }

  /** On a phone, the story is below the plots. Scroll to what the user has opened in it, and return whether there is any. */
  #revealPanel() {
    const { selection, hasPanel, isPhone } = this.page;
    const { node, secondNode, shard, span, hasIncidents, hasEvents } = selection;
    const panel = String([node, secondNode, shard, span, hasIncidents]);
    // A link starts at the headline.
    const isOpened = hasPanel && !hasEvents && panel !== (this.#panel ?? panel);
    this.#panel = panel;
    if (isOpened && isPhone) byId("story-body").scrollIntoView();
    return isOpened && isPhone;
  }
}

/** Scroll the page back to the start of `element`, if that has left the view at the top. */
export function revealStart(element) {
  if (element.getBoundingClientRect().top < uncoveredArea().top) element.scrollIntoView({ block: "start" });
}

/** Scroll the page on to `element`, if its end is below the view. `block` is that of `scrollIntoView`. */
export function revealRest(element, block) {
  if (element.getBoundingClientRect().bottom > uncoveredArea().bottom) element.scrollIntoView({ block });
}

const contentTop = (box) => box.getBoundingClientRect().top - box.scrollTop;

/** The part of the window that neither the header nor the time line covers. */
function uncoveredArea() {
  const { scrollPaddingTop, scrollPaddingBottom } = getComputedStyle(document.documentElement);
  return { top: Number.parseFloat(scrollPaddingTop), bottom: innerHeight - Number.parseFloat(scrollPaddingBottom) };
}

/** The page now scrolls in place of `box`. */
function keepSeenRows(box, /** @type {Place} */ { top, boxY, hasFocus }) {
  // A user who has not moved into the view also watches the nodes, which must not leave the window.
  if (boxY === 0 && !hasFocus) return;
  // If the window has become lower, the rows can't stay where they were.
  const lowestTop = byId("timeline").getBoundingClientRect().top - LEAST_SEEN - boxY;
  scrollBy(0, contentTop(box) - Math.min(top, lowestTop));
}

/** Scroll to a place, unless that would hide the view or the node that the user has `clicked`. */
function returnTo(box, /** @type {Place} */ { top, pageY }, clicked) {
  // What is above the view may have another height by now.
  const distance = pageY === 0 ? -scrollY : contentTop(box) - top;
  const hidesChosenView = clicked?.closest("#shard-views") && distance < 0;
  const hidesNode =
    clicked?.closest("#nodes") && clicked.getBoundingClientRect().bottom - distance < uncoveredArea().top;
  if (!hidesChosenView && !hidesNode) scrollBy(0, distance);
}

function revealFocus() {
  const focused = byId("cluster").querySelector(":focus-visible");
  if (!focused) return;
  const { top, bottom, height } = focused.getBoundingClientRect();
  const area = uncoveredArea();
  const seenHeight = Math.min(bottom, area.bottom) - Math.max(top, area.top);
  if (seenHeight < Math.min(height, LEAST_FOCUS)) focused.scrollIntoView({ block: "nearest" });
}

/** After Tab, Firefox does not scroll to an element that is partly covered. */
function revealTabStop({ key, altKey, ctrlKey, metaKey }) {
  const movesFocus = key === "Tab" && !altKey && !ctrlKey && !metaKey;
  if (!movesFocus || !isPageScrolling()) return;
  requestAnimationFrame(() => {
    const focused = document.querySelector(":is(#cluster, #story) :focus");
    const { top, bottom } = uncoveredArea();
    if (focused && focused.clientHeight <= bottom - top) focused.scrollIntoView({ block: "nearest" });
  });
}
