/** The title and icon of the browser tab. They also change in the background, where browsers do not draw the page. */
import { isFine } from "../data/incidents.js";
import { stopsWrites } from "../data/stake.js";
import { formatMinute } from "../text/clocks.js";

/** The start of the title, by severity. */
const MARKS = { critical: "✖ ", warning: "▲ " };
/** Shapes and colours that can be read at 16 pixels on light and dark tabs. */
const ICONS = {
  outage: '<path d="m8 0 8 8-8 8-8-8z" fill="#d62b3c"/><path d="M8 4v5m0 1.5V12" stroke="#fff" stroke-width="2"/>',
  critical: '<path d="M0 0h16v16H0z" fill="#e08a00"/><path d="m4 4 8 8m0-8-8 8" stroke="#fff" stroke-width="2.4"/>',
  warning: '<path d="M8 0l8 16H0z" fill="#e08a00"/><path d="M8 6v5m0 1.5V14" stroke="#fff" stroke-width="2"/>',
  fine: '<circle cx="8" cy="8" r="7" fill="none" stroke="#8a95a2" stroke-width="2"/><path d="m5 8 2 2 4-4" fill="none" stroke="#8a95a2" stroke-width="2"/>',
  nodata:
    '<path d="M1 1h14v14H1z" fill="none" stroke="#8a95a2" stroke-width="2"/><path d="M1 10l9-9M6 15l9-9" stroke="#8a95a2" stroke-width="2"/>',
};

export class Tab {
  /** The name of the current icon. */
  #icon;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  draw() {
    const { page } = this;
    const { time, summary, criticalNow } = page;
    const isOld = (page.isDisconnected && time.isLive) || page.isRefused;
    const hasData = summary !== undefined && !isOld && !page.unrecorded;
    const state = hasData ? titlePrefix(time, summary) + summary.short : "No data";
    const ofPresent = criticalNow ? `${MARKS.critical}Now: ${criticalNow.short} · ` : "";
    const title = `${ofPresent}${state} - ${page.stats?.cluster_name ?? "NoriKV"}`;
    if (document.title !== title) document.title = title;
    const icon = hasData ? iconOf(summary) : "nodata";
    this.#drawIcon(criticalNow ? iconOf(criticalNow) : icon);
  }

  #drawIcon(name) {
    if (name === this.#icon) return;
    this.#icon = name;
    const picture = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${ICONS[name] ?? ICONS.warning}</svg>`;
    document.querySelector("link[rel=icon]").setAttribute("href", `data:image/svg+xml,${encodeURIComponent(picture)}`);
  }
}

function titlePrefix(time, { severity }) {
  if (time.file) return `File: ${formatMinute(time.at)} `;
  if (!time.isLive) return `${formatMinute(time.at)} `;
  return MARKS[severity] ?? "";
}

function iconOf(summary) {
  if (stopsWrites(summary)) return "outage";
  if (summary.severity) return summary.severity;
  return isFine(summary) ? "fine" : "nodata";
}
