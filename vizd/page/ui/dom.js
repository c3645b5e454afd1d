/** Helpers that change the document. Text from the daemon is always set as text: nothing here parses HTML. */

const SVG = "http://www.w3.org/2000/svg";
/** The attributes of an element that only repeats the text beside it. Screen readers skip it. */
export const DECORATION = { "aria-hidden": true };
/** By tag, the attributes that `element` sets unless it is given others. */
const USUAL_ATTRIBUTES = { button: { type: "button" }, canvas: DECORATION };

export const byId = (id) => document.getElementById(id);

/**
 * An element with text or children, and attributes. `name` is its tag and its classes, such as `span.text`.
 * @param content a text, or an array of children in which falsy ones are left out
 * @returns {any} its type depends on the tag
 */
export function element(name, content = undefined, attributes = {}) {
  const [tag, ...classes] = name.split(".");
  const node = document.createElement(tag);
  if (classes.some(Boolean)) node.className = classes.join(" ").trim();
  setAttributes(node, { ...USUAL_ATTRIBUTES[tag], ...attributes });
  if (Array.isArray(content)) node.append(...content.filter(Boolean));
  else if (content !== undefined) node.textContent = content;
  return node;
}

/** Append a new `element` to `parent`, and return it. */
export const add = (parent, name, content, attributes) => parent.appendChild(element(name, content, attributes));

/** Call `act` at each click on `node`, unless the click ends a selection of its text. Returns `node`. */
export function onClick(node, act) {
  node.addEventListener("click", (event) => {
    const selection = getSelection();
    const hasSelectedText = !selection.isCollapsed && node.contains(selection.focusNode);
    if (event.target.closest("button") || !hasSelectedText) act(event);
  });
  return node;
}

/** Change only the characters that differ. This avoids a new layout, and what the user has selected stays selected. */
export function setText(node, text) {
  const old = node.textContent;
  if (old === text) return;
  // `node` can be an element with one text, or a text itself.
  const textNode = node.childNodes.length === 1 ? node.firstChild : node;
  if (!(textNode instanceof Text) || !text) {
    node.textContent = text;
    return;
  }
  const shorter = Math.min(old.length, text.length);
  let prefix = 0;
  while (prefix < shorter && old[prefix] === text[prefix]) prefix++;
  let suffix = 0;
  while (prefix + suffix < shorter && old.at(-1 - suffix) === text.at(-1 - suffix)) suffix++;
  textNode.replaceData(prefix, old.length - prefix - suffix, text.slice(prefix, text.length - suffix));
}

/** True sets an empty attribute; false and undefined remove it. ARIA attributes are set to "true" or "false". */
export function setAttribute(node, name, value) {
  if (name.startsWith("aria-") && typeof value === "boolean") value = String(value);
  if (value === undefined || value === false) {
    if (node.hasAttribute(name)) node.removeAttribute(name);
  } else {
    const text = value === true ? "" : String(value);
    if (node.getAttribute(name) !== text) node.setAttribute(name, text);
  }
}

export function setAttributes(node, attributes) {
  for (const name in attributes) setAttribute(node, name, attributes[name]);
}

export function setHidden(node, isHidden) {
  if (node.hidden !== isHidden) node.hidden = isHidden;
}

/** Set the styles that differ. A number means pixels. */
export function setStyles(node, styles) {
  for (const [name, value] of Object.entries(styles)) {
    const text = typeof value === "number" ? `${value}px` : value;
    if (node.style[name] !== text) node.style[name] = text;
  }
}

/** Set the texts of the first children of `node`. */
export const setTexts = (node, ...texts) => texts.forEach((text, index) => setText(node.children[index], text));

/** One of the symbols of index.html, as a small picture; decoration beside a word. */
export function glyph(name) {
  const picture = document.createElementNS(SVG, "svg");
  setAttributes(picture, { class: `glyph ${name}`, viewBox: "0 0 12 12", ...DECORATION });
  picture.appendChild(document.createElementNS(SVG, "use")).setAttribute("href", `#g-${name}`);
  return picture;
}

/**
 * Show a line of text with styles in `node`, and change only what differs. A piece is a text, or a pair `[style,
 * text]`. Pieces that are falsy are left out, so that a caller can write `isNew && ["b", "new"]`.
 *
 * A style is a class, one of `STYLE_TAGS`, `#ID` for a link within the page, or empty.
 * With the style `glyph`, the text is the name of a symbol.
 */
export function setPieces(node, ...pieces) {
  const pairs = pieces.filter(Boolean).map(withStyle);
  rebuild(node, pairs.map(shapeOf), () => pairs.map(createPiece));
  pairs.forEach(([style, text], index) => {
    if (style !== "glyph") setText(node.childNodes[index], text);
  });
}

const STYLE_TAGS = ["b", "kbd", "button"];

const withStyle = (piece) => (Array.isArray(piece) ? piece : ["", piece]);

/** The part of a piece whose change needs a new element: its style, or the name of its glyph. */
const shapeOf = ([style, text]) => (style === "glyph" ? [text] : style);

function createPiece([style, text]) {
  if (!style) return text;
  if (style === "glyph") return glyph(text);
  if (style.startsWith("#")) return element("a", text, { href: style });
  if (STYLE_TAGS.includes(style)) return element(style, text);
  return element(`span.${style}`, text);
}

/** By element, the key from which `rebuild` has last made its children, as JSON. */
const builtKeys = new WeakMap();

/** Show what `build` returns in `node`, unless `key` is the same as the last time. */
export function rebuild(node, key, build) {
  const text = JSON.stringify(key);
  if (builtKeys.get(node) === text) return;
  builtKeys.set(node, text);
  node.replaceChildren(...build());
}

/** A section with a heading, a note at the right of that, and a body. It is appended to `parent` if there is one. */
export function part(parent, title, noteText = "") {
  const heading = element("h2", title);
  const note = element("span.note", noteText);
  const body = element("div.body");
  const root = element("section.part", [element("div.heading", [heading, note]), body]);
  parent?.append(root);
  return { root, heading, note, body };
}

/**
 * Append the heading of a panel that the user can close, such as a node. `second` is the line below the title.
 * If the panel `hasEvents`, a button opens them.
 */
export function panelHeading(parent, page, { hasEvents = false } = {}) {
  const title = element("h2");
  const second = element("p");
  const events = hasEvents && onClick(element("button.button.to-events", "Its events"), () => page.openEvents());
  const close = onClick(element("button.button", ["Close", element("kbd", "Esc")]), () => page.close());
  add(parent, "div.panel-heading", [element("div.heading", [title, events, close]), second]);
  return { title, second };
}

/** The items that the children of an element show. */
const shownItems = new WeakMap();

/**
 * Give `parent` one child for each of `items`, and call `show(child, item, index)`.
 *
 * Children are reused for other items. `create(currentItem)` returns a missing child; its listeners call
 * `currentItem()` to learn which item it shows by then.
 */
export function showEach(parent, items, create, show) {
  shownItems.set(parent, items);
  while (parent.children.length > items.length) parent.lastElementChild.remove();
  for (let index = parent.children.length; index < items.length; index++) {
    const currentItem = () => shownItems.get(parent)[index];
    parent.append(create(currentItem));
  }
  items.forEach((item, index) => show(parent.children[index], item, index));
}

export const createSpan = () => element("span");

/** A row of the story with a name at the left, and a bold value at the right. */
export const createValueRow = () => element("p.change", [element("span"), element("b.value")]);

/** A row of a list of events: time, text and value. */
export const createEventRow = () => element("li", [element("time"), element("span.text"), element("span")]);

/** Show `labels` along an axis. Each is `{x, text, className}`. */
export function setLabels(axis, labels) {
  showEach(axis, labels, createSpan, (span, { x, text, className }) => {
    setText(span, text);
    setAttribute(span, "class", className);
    setStyles(span, { left: x });
  });
}

/** The state of an element with the role `slider`. */
export function setSlider(node, now, max, text) {
  setAttributes(node, { "aria-valuenow": Math.max(0, now), "aria-valuemax": max, "aria-valuetext": text });
}

/** The terms and descriptions of a `dl`, from pairs. */
export const definitions = (pairs) => pairs.flatMap(([term, text]) => [element("dt", [term]), element("dd", text)]);

/** Put `text` on the clipboard, and return whether that has worked. */
export async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // `navigator.clipboard` exists only on pages with TLS, or of this machine.
    const field = add(document.body, "textarea.unseen", text);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    return isCopied;
  }
}
