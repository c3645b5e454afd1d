/** Links to the pages of the manual that the daemon serves. */
import { element } from "./dom.js";

/**
 * A link with this text, which opens a page of the manual in a new tab.
 * @param {"runbook" | "connecting-a-node"} name
 */
export const manualLink = (text, name) => element("a", text, { href: manualAddress(name), target: "_blank" });

export const manualAddress = (name) => `static/manual/${name}.html`;

/** A sentence and a link, as children for an element. They say that a watcher cannot see `what`, a plural. */
export const notAvailable = (what) => [
  `${what} are not available for watched nodes. `,
  manualLink("Add the Rust publisher", "connecting-a-node"),
];
