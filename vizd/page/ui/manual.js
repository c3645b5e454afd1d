/** Links to the pages of the manual that the daemon serves. */
import { element } from "./dom.js";

/** @param {"runbook" | "connecting-a-node"} name */
export const manualLink = (text, name) => element("a", text, { href: manualAddress(name), target: "_blank" });

export const manualAddress = (name) => `static/manual/${name}.html`;

/** The pieces of a sentence about what a watcher cannot see. */
export const notAvailable = (what) => [
  `${what} are not available for watched nodes. `,
  manualLink("Add the Rust publisher", "connecting-a-node"),
];
