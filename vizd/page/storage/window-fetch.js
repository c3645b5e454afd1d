/** Keeps the data of a picture current for the window of the plots. */
import { clamp } from "../data/lists.js";
import { rangeParameters } from "../net/api.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatClock } from "../text/clocks.js";
import { fsyncColumns } from "./fsyncs.js";
import { canExtend, joinedHeat, lastStepOf } from "./heat-join.js";

/** While live, the data is requested this often in the time of a window, but at least every `MOST_EVERY_MS`. */
const REQUESTS_PER_WINDOW = 120;
const MOST_EVERY_MS = 15_000;
/** After this many steps, a live heat map is requested whole, so that the daemon chooses its step and metric anew. */
const STEPS_PER_WHOLE_MAP = 10;

export class WindowFetch {
  /** The newest answer about the present subject. It stays while another window loads, so that nothing flickers. */
  answer;
  /** Whether the answer is about the present window. */
  isCurrent = false;
  #subject;
  #key;
  #latest;
  #refresh;

  /** @param {string} name a key of `SOURCES` */
  constructor(/** @type {Page} */ page, name, path, leastEveryMs) {
    this.#latest = new Latest(name);
    this.#refresh = new Refresh(0, this.#latest);
    this.page = page;
    this.path = path;
    this.leastEveryMs = leastEveryMs;
  }

  /** What the picture lacks, as a sentence; empty if it lacks nothing. */
  get note() {
    const { answer } = this;
    const { source, error } = this.#latest;
    // The error of the source stays while the request is repeated.
    if (error || source.error || source.isOverdue)
      return `${answer ? "Out of date" : "Not loaded"}: ${error?.message ?? source.reason}.`;
    const isContinued = answer && this.page.time.isPlaying;
    if (!this.isCurrent && !isContinued) return "Loading.";
    return answer.truncated ? `Data before ${formatClock(answer.complete_from_ms)} is missing.` : "";
  }

  /** The wait of its request in a list, if the user can repeat or cancel it; else an empty list. */
  get longWaits() {
    const { longWait } = this.#latest.source;
    return longWait ? [longWait] : [];
  }

  /** Request the window with these `parameters` if that is due. Playback within a window needs no request. */
  update(parameters) {
    const { time, plotWidth } = this.page;
    if (!time.isKnown) return;
    const [from, to] = time.range(plotWidth);
    const isLive = time.isLive && !time.file;
    const subject = JSON.stringify(parameters);
    const key = [subject, time.seconds, isLive || to].join();
    if (key !== this.#key) this.isCurrent = false;
    const hasFailed = this.#latest.error || this.#latest.source.isOverdue;
    if (subject !== this.#subject || (hasFailed && !this.isCurrent)) this.answer = undefined;
    this.#subject = subject;
    this.#key = key;
    this.#refresh.everyMs = clamp((to - from) / REQUESTS_PER_WINDOW, this.leastEveryMs, MOST_EVERY_MS);
    const request = async () => {
      const answer = await this.ask({ ...parameters, ...rangeParameters(Math.max(0, from), to) });
      if (answer) Object.assign(this, { answer, isCurrent: true });
      this.page.changed();
    };
    this.#refresh.runIfDue(request, key, { isLive });
  }

  ask(query) {
    return this.#latest.ask(this.path, query);
  }
}

/** Adds `columns` to the answers about fsyncs. Those of a shard are read from the log, so only new steps are asked. */
export class FsyncFetch extends WindowFetch {
  async ask(query) {
    const { from, steps, step_ms: stepMs, columns = [] } = this.isCurrent ? this.answer : {};
    // The last step was not over.
    const newSteps = steps ? { from: Math.max(query.from, from + (steps - 1) * stepMs), step_ms: stepMs } : {};
    const answer = await super.ask({ ...query, ...newSteps });
    return answer && { ...answer, columns: fsyncColumns(answer, columns, query.from) };
  }
}

/** While live, asks only for the new steps of the heat map. All pages ask alike, so the daemon shares its answers. */
export class HeatFetch extends WindowFetch {
  /** The `to` of the last request for the whole window. */
  #wholeAt = 0;

  async ask(query) {
    const { time } = this.page;
    if (!time.isLive || time.file) return super.ask(query);
    const { answer, leastEveryMs: periodMs } = this;
    const roundOf = (at) => Math.floor(at / (STEPS_PER_WHOLE_MAP * answer.step_ms));
    if (this.isCurrent && canExtend(answer) && roundOf(query.to) === roundOf(this.#wholeAt)) {
      const newer = await super.ask({ from: lastStepOf(answer), step_ms: answer.step_ms, metric: answer.metric });
      if (!newer) return undefined;
      const joined = joinedHeat(answer, newer, query.from);
      if (joined) return joined;
    }
    const whole = await super.ask({ from: query.from - (query.from % periodMs) });
    if (whole) this.#wholeAt = query.to;
    return whole;
  }
}
