/**
 * Helpers that change the document. Text from the daemon is always set as text: nothing here parses HTML.
 */

const SVG = "http://www.w3.org/2000/svg";

export const byId = (id) => document.getElementById(id);

/** An element with a class, text or children, and attributes. */
export function element(tag, className = "", content = undefined, attributes = {}) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  if (Array.isArray(content)) made.append(...content.filter((each) => each !== undefined && each !== ""));
  else if (content !== undefined) made.textContent = content;
  return made;
}

/** Set the text only if it differs, to avoid a new layout. */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** True sets an empty attribute, and false removes it. ARIA attributes are set to "true" or "false". */
export function setAttribute(node, name, value) {
  if (name.startsWith("aria-") && typeof value === "boolean") value = String(value);
  if (value === undefined || value === false) {
    if (node.hasAttribute(name)) node.removeAttribute(name);
  } else if (node.getAttribute(name) !== String(value)) node.setAttribute(name, value === true ? "" : String(value));
}

export function setHidden(node, isHidden) {
  if (node.hidden !== isHidden) node.hidden = isHidden;
}

export function setStyle(node, name, value) {
  if (node.style[name] !== value) node.style[name] = value;
}

/** One of the symbols of index.html, as a small picture; decoration beside a word. */
export function glyph(name) {
  const picture = document.createElementNS(SVG, "svg");
  picture.setAttribute("class", `glyph ${name}`);
  picture.setAttribute("viewBox", "0 0 12 12");
  picture.setAttribute("aria-hidden", "true");
  const use = document.createElementNS(SVG, "use");
  use.setAttribute("href", `#g-${name}`);
  picture.append(use);
  return picture;
}

/** Elements that a piece of text can be, by the first item of its pair. */
const TAGS = { b: "b", kbd: "kbd", button: "button" };

/**
 * Show `pieces` in `node`, unless it shows them already: [what, text] pairs. `what` is `b`, `kbd`, `button`, `glyph` (the
 * text is the name of a symbol), another class, or empty.
 */
export function setPieces(node, pieces) {
  const key = JSON.stringify(pieces);
  if (node.shownPieces === key) return;
  node.shownPieces = key;
  node.replaceChildren(...pieces.map(([what, text]) => (what === "glyph" ? glyph(text) : what in TAGS ? element(TAGS[what], "", text) : what ? element("span", what, text) : document.createTextNode(text))));
}

/** Show what `build` returns in `node`, unless `key` is the same as the last time. */
export function rebuild(node, key, build) {
  const text = JSON.stringify(key);
  if (node.builtFrom === text) return;
  node.builtFrom = text;
  node.replaceChildren(...build());
}

/** A part of the story: a heading with a note at its right end, and a body. */
export function part(title, className = "") {
  const note = element("span", "note");
  const heading = element("h2", "", title);
  const body = element("div", "body");
  const node = element("section", `part ${className}`.trim(), [element("div", "heading", [heading, note]), body]);
  return { node, heading, note, body };
}

/** Make `parent` have as many children as `count`, made by `make`. Returns them. */
export function pool(parent, count, make) {
  while (parent.children.length > count) parent.lastElementChild.remove();
  while (parent.children.length < count) parent.append(make(parent.children.length));
  return parent.children;
}

/** Labels along an axis: `{x, text, className}`. */
export function setLabels(axis, labels) {
  const spans = pool(axis, labels.length, () => element("span"));
  labels.forEach(({ x, text, className = "" }, index) => {
    setText(spans[index], text);
    if (spans[index].className !== className) spans[index].className = className;
    setStyle(spans[index], "left", `${x}px`);
  });
}

// The heading of what opens in the place of the story: a title, and a button that closes it.

/** `{node, title, second}`: `second` is the line below the title. */
export function panelHeading(page) {
  const title = element("h2");
  const second = element("p");
  const close = element("button", "button", ["Close", element("kbd", "", "Esc")], { type: "button" });
  close.addEventListener("click", () => page.close());
  return { node: element("div", "panel-heading", [element("div", "heading", [title, close]), second]), title, second };
}

// Copies text. Browsers have a clipboard for scripts only on pages with TLS or of this machine.

/** Returns whether it has worked. */
export async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const field = Object.assign(document.createElement("textarea"), { value: text, className: "unseen" });
    document.body.append(field);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    return isCopied;
  }
}
