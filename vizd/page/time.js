/**
 * The time that all parts of the page share: live or earlier, paused or playing, the window of the plots, and what is
 * pointed at.
 *
 * All times are the daemon's, in ms since the Unix epoch: a browser's clock may be an hour off.
 */

/** The windows of the plots, in seconds. */
export const WINDOWS_S = [20, 60, 300, 900, 3_600];
export const USUAL_WINDOW_S = 300;
/** Going to a time outside the window moves the window, so that the time is at this share of its width. */
const PAST_SHARE = 0.8;
/** When an incident is shown, this share of the window is before its start. */
const BEFORE_SHARE = 0.2;
/** A larger error of the clock is corrected at once. */
const SET_BEYOND_MS = 250;
/** Of a smaller one, each measurement corrects this share, so that the delays of the network do not shake the plots. */
const CORRECTED_SHARE = 1 / 8;
/** Playback becomes live this near to the present. */
const LIVE_WITHIN_MS = 500;
/** The page's estimate of the daemon's time can be this far behind: a page that polls knows only its whole seconds. */
const CLOCK_ERROR_MS = 2_000;

/** The middle of the part of [from, to] that the longest window holds. */
export function visibleMiddle(from, to) {
  const longestMs = WINDOWS_S.at(-1) * 1_000;
  const visibleEnd = Math.min(to, from + longestMs);
  return (from + visibleEnd) / 2;
}

/**
 * Where the page shows an incident of [from, to] that is over: the `start` of the span in its window, and the instant
 * `at`. That is its middle, because at its start, the daemon did not know of the problem yet. If the buffer begins
 * after that, at `oldest`, it is the middle of the stored rest.
 */
export function incidentView(from, to, oldest) {
  const middle = visibleMiddle(from, to);
  const hasOnlyItsEnd = middle < oldest && oldest <= to;
  return hasOnlyItsEnd ? { start: oldest, at: (oldest + to) / 2 } : { start: from, at: middle };
}

export class Time {
  /** The daemon's time minus `performance.now()`. */
  #offset;
  /** In the past: the end of the window. */
  #end;
  /** The length of the window. */
  seconds = USUAL_WINDOW_S;
  /** The shown time in the past; undefined: the page is live. */
  instant = undefined;
  isPlaying = false;
  /** The time that the pointer is at. */
  hover = undefined;
  /** @type {number} the beginning of the daemon's buffer */
  oldest = undefined;
  /** @type {FileInfo} the file that the page shows instead of a daemon's log. Its end is the present. */
  file = undefined;

  /** Adjust the clock: the daemon's time was `serverMs` at `receivedMs` by `performance.now()`. */
  synchronize(serverMs, receivedMs) {
    const offset = serverMs - receivedMs;
    if (this.#offset === undefined || Math.abs(offset - this.#offset) > SET_BEYOND_MS) this.#offset = offset;
    else this.#offset += (offset - this.#offset) * CORRECTED_SHARE;
  }

  /** Whether `now` is the daemon's time. Until the daemon has told it, it is the browser's. */
  get isKnown() {
    return this.#offset !== undefined || this.file !== undefined;
  }

  /** The daemon's time now. */
  get now() {
    if (this.file) return this.file.to_ms;
    return this.#offset === undefined ? Date.now() : performance.now() + this.#offset;
  }

  get isLive() {
    return this.instant === undefined;
  }

  /** Whether the shown time is after the daemon's time, or after the end of the file. Only a link leads there. */
  get isInFuture() {
    return this.isKnown && this.instant > this.now + CLOCK_ERROR_MS;
  }

  /** The instant that the page shows. */
  get at() {
    return this.instant ?? this.now;
  }

  /** The parameter `at` of a request about the shown time; undefined: now. */
  get atParameter() {
    return this.isLive ? undefined : Math.round(this.instant);
  }

  get widthMs() {
    return this.seconds * 1_000;
  }

  /** [from, to) of plots that are `pixels` wide, in ms. The end is rounded up, so that they move by whole pixels. */
  range(pixels) {
    const msPerPixel = this.widthMs / Math.max(1, pixels);
    const to = this.isLive ? this.now : this.#windowEnd();
    const end = Math.ceil(to / msPerPixel) * msPerPixel;
    // A young daemon shows the time that it has, but at least the shortest window.
    const earliest = Math.min(this.oldest ?? -Infinity, end - WINDOWS_S[0] * 1_000);
    return [Math.max(end - this.widthMs, earliest), end];
  }

  /** Go to an instant and stay there; a time in the future means now. The window moves only if it has to. */
  goTo(at) {
    this.#end ??= this.now;
    this.instant = Math.round(Math.min(at, this.now));
    this.hover = undefined;
  }

  goLive() {
    this.instant = undefined;
    this.#end = undefined;
    this.isPlaying = false;
    this.hover = undefined;
  }

  setWindow(seconds) {
    this.seconds = seconds;
    this.#end = undefined;
  }

  /** Show [from, to] in the smallest window that holds it, with `BEFORE_SHARE` of the window before it. */
  fitWindow(from, to) {
    const fits = (seconds) => seconds * 1_000 * (1 - BEFORE_SHARE) >= to - from;
    this.seconds = WINDOWS_S.find(fits) ?? WINDOWS_S.at(-1);
    this.showStart(from);
  }

  /** In the past, move the window so that `BEFORE_SHARE` of it is before `from`. */
  showStart(from) {
    this.#end = Math.min(this.now, from + this.widthMs * (1 - BEFORE_SHARE));
  }

  play() {
    if (!this.isLive) this.isPlaying = true;
  }

  /** Stop at the shown time, whether it is live or playing. */
  hold() {
    if (this.isLive) this.goTo(this.now);
    this.isPlaying = false;
  }

  /** Advance playback by `ms`, and switch to live at the present. Returns whether the time has changed. */
  advance(ms) {
    if (!this.isPlaying) return false;
    this.instant += ms;
    if (this.instant >= this.now - LIVE_WITHIN_MS) this.goLive();
    return true;
  }

  /** The end of the window in the past. The window is first moved if the shown time is outside it. */
  #windowEnd() {
    const { instant, widthMs } = this;
    if (this.#end === undefined || instant > this.#end || instant < this.#end - widthMs) {
      this.#end = Math.min(Math.max(this.now, instant), instant + widthMs * (1 - PAST_SHARE));
    }
    // A link can have set the window before the page knew that it shows a file, which ends earlier.
    return Math.min(this.#end, Math.max(this.now, instant));
  }
}
