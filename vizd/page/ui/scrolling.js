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

  constructor(/** @type {Page} */ page) {
    this.page = page;
    // On a phone, the height of the header depends on its text.
    const header = byId("header");
    const setHeight = () => document.documentElement.style.setProperty("--drawn-header", `${header.offsetHeight}px`);
    new ResizeObserver(setHeight).observe(header);
    document.addEventListener("keydown", revealTabStop);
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

  /** Drop the place of a view that will have other content when it is shown again. */
  forgetPlace(box) {
    this.#places.delete(box);
  }

  /**
   * Let the page scroll if the window has no room for the nodes and the view in `box`.
   * @param {number} leastHeight the height that they need together
   */
  decide(box, leastHeight) {
    this.#windowSize = `${innerWidth}x${innerHeight}`;
    const place = this.#places.get(box);
    const hasScrolled = place?.scrolls === true && place.windowSize === this.#windowSize;
    // A view that returns to the top of the page has no place to lose, so it is fitted anew.
    const continues = hasScrolled && (box === this.#box || place.pageY > 0);
    const scrolls = continues || alwaysScrolls(this.page.isPhone) || leastHeight > heightInWindow();
    setAttribute(document.documentElement, SCROLLS, scrolls);
  }

  /** Go to the user's place if the view in `box` has returned, or if the scrolling has started. */
  restorePlace(box) {
    const { selection, isPhone } = this.page;
    const story = `${selection.incident}/${selection.hasIncidents}/${selection.span}`;
    // Where the story moves with the page, the old place could hide what the user has just opened in it.
    const hasOpenedStory = story !== this.#story && alwaysScrolls(isPhone);
    const isOtherView = box !== this.#box;
    this.#story = story;
    this.#box = box;
    if (!box || !isPageScrolling() || hasOpenedStory) return;

    const place = this.#places.get(box);
    const hasStarted = place?.scrolls === false;
    if (hasStarted) keepSeenRows(box, place);
    else if (isOtherView && place) returnTo(box, place);
    const isStartedByResize = hasStarted && place.windowSize !== this.#windowSize;
    if (isOtherView || isStartedByResize) revealFocus();
  }
}

/** Scroll the page back to the start of `element`, if that has left the view at the top. */
export function revealStart(element) {
  if (element.getBoundingClientRect().top < uncoveredArea().top) element.scrollIntoView({ block: "start" });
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

function returnTo(box, /** @type {Place} */ { top, pageY }) {
  if (pageY === 0) scrollTo(0, 0);
  // What is above the view may have another height by now.
  else scrollBy(0, contentTop(box) - top);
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
    focused?.scrollIntoView({ block: "nearest" });
  });
}
