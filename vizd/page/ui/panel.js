/**
 * The heading of what opens in the place of the story: a title, and a button that closes it.
 */
import { element } from "./dom.js";

/** `{node, title, second}`: `second` is the line below the title. */
export function panelHeading(page) {
  const title = element("h2");
  const second = element("p");
  const close = element("button", "button", ["Close", element("kbd", "", "Esc")], { type: "button" });
  close.addEventListener("click", () => page.close());
  return { node: element("div", "panel-heading", [element("div", "heading", [title, close]), second]), title, second };
}
