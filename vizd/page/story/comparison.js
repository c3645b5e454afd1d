/**
 * A span of time that was selected in the plots, compared with the time before it.
 */
import { Latest } from "../net/api.js";
import { differences } from "./differences.js";
import { element, part, rebuild, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident-rows.js";
import { endOf } from "../data/incidents.js";
import { formatClock, formatCount, formatDuration } from "../text/numbers.js";
import { panelHeading } from "../ui/panel.js";

const MAX_ROWS = 15;
/** A shorter span has too few measurements. */
const LEAST_MS = 4_000;
const STEPS = 60;

export class Comparison {
  #latest = new Latest();
  #asked;
  #timeline;

  constructor(page) {
    this.page = page;
    this.heading = panelHeading(page);
    this.heading.title.textContent = "Comparison";
    this.changes = part("What was different");
    this.changes.note.textContent = "before → then";
    this.incidents = part("Incidents");
    this.list = this.incidents.body.appendChild(element("ul", "incidents"));
    this.node = element("div", "", [this.heading, this.changes, this.incidents].map((each) => each.node));
    this.node.dataset.part = "comparison";
  }

  draw({ byNode }) {
    const { page } = this;
    const { span } = page.selection;
    const [from, to] = span;
    setText(this.heading.second, `${formatClock(from)} to ${formatClock(to)} (${formatDuration(to - from)}), and the time before it`);
    this.#request(span);
    const name = (node) => byNode.get(node)?.label ?? `node ${node}`;
    const rows = this.#timeline ? differences(this.#timeline, name).slice(0, MAX_ROWS) : undefined;
    const text = (value) => (value < 10 && !Number.isInteger(value) ? value.toFixed(1) : formatCount(Math.round(value)));
    rebuild(this.changes.body, rows ?? "loading", () => {
      if (!rows) return [element("p", "", "Loading.")];
      if (!rows.length) return [element("p", "", "Nothing differs much.")];
      return rows.map((each) => element("p", "change", [element("span", "", each.text), element("span", "value", [`${text(each.before)} → `, element("b", "", `${text(each.now)} ${each.unit}`)])]));
    });
    const incidents = page.store.incidents.newestFirst().filter((each) => each.from_ms < to && (endOf(each) ?? Infinity) > from);
    this.incidents.node.hidden = !incidents.length;
    drawIncidentRows(this.list, incidents, page);
  }

  async #request([from, to]) {
    const key = `${from}-${to}`;
    if (key === this.#asked) return;
    this.#asked = key;
    this.#timeline = undefined;
    const length = Math.max(LEAST_MS, to - from);
    const step = Math.max(1_000, Math.ceil(length / STEPS / 1_000) * 1_000);
    const answer = await this.#latest.ask("api/timeline", { from: Math.max(0, Math.floor(to - 2 * length)), to: Math.ceil(to), step_ms: step });
    if (!answer || key !== this.#asked) return;
    this.#timeline = answer;
    this.page.changed();
  }
}
