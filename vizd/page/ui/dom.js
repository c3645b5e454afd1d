/** Helpers that change the document. Text from the daemon is always set as text: nothing here parses HTML. */

const SVG = "http://www.w3.org/2000/svg";
/** For what repeats the text beside it. */
export const DECORATION = { "aria-hidden": true };
const USUAL_ATTRIBUTES = { button: { type: "button" }, canvas: DECORATION };

export const byId = (id) => document.getElementById(id);

/**
 * An element with text or children, and attributes. `name` is its tag and its classes, such as `span.text`.
 * @returns {any} the class of its tag
 */
export function element(name, content = undefined, attributes = {}) {
  const [tag, ...classes] = name.split(".");
  const made = document.createElement(tag);
  if (classes.some(Boolean)) made.className = classes.join(" ").trim();
  setAttributes(made, { ...USUAL_ATTRIBUTES[tag], ...attributes });
  if (Array.isArray(content)) made.append(...content.filter(Boolean));
  else if (content !== undefined) made.textContent = content;
  return made;
}

/** Empty elements, by their names with spaces between them. */
export const elements = (names) => names.split(" ").map((name) => element(name));

/** Append a new `element` to `parent`, and return it. */
export const add = (parent, name, content, attributes) => parent.appendChild(element(name, content, attributes));

/** Call `act` at each click on `node`, unless the click ends a selection of its text. Returns `node`. */
export function onClick(node, act) {
  const isSelecting = ({ target }) => {
    const selection = getSelection();
    return !target.closest("button") && !selection.isCollapsed && node.contains(selection.focusNode);
  };
  node.addEventListener("click", (event) => isSelecting(event) || act(event));
  return node;
}

/** Change only the characters that differ. This avoids a new layout, and what the user has selected stays selected. */
export function setText(node, text) {
  const old = node.textContent;
  if (old === text) return;
  const data = node.childNodes.length === 1 ? node.firstChild : node;
  if (!(data instanceof Text) || !text) return void (node.textContent = text);
  const shorter = Math.min(old.length, text.length);
  let [begin, end] = [0, 0];
  while (begin < shorter && old[begin] === text[begin]) begin++;
  while (begin + end < shorter && old.at(-1 - end) === text.at(-1 - end)) end++;
  data.replaceData(begin, old.length - begin - end, text.slice(begin, text.length - end));
}

/** True sets an empty attribute, and false removes it. ARIA attributes are set to "true" or "false". */
export function setAttribute(node, name, value) {
  if (name.startsWith("aria-") && typeof value === "boolean") value = String(value);
  if (value === undefined || value === false) {
    if (node.hasAttribute(name)) node.removeAttribute(name);
  } else if (node.getAttribute(name) !== String(value)) node.setAttribute(name, value === true ? "" : String(value));
}

export function setAttributes(node, attributes) {
  for (const name in attributes) setAttribute(node, name, attributes[name]);
}

export function setHidden(node, isHidden) {
  if (node.hidden !== isHidden) node.hidden = isHidden;
}

/** Numbers are pixels. */
export function setStyles(node, styles) {
  for (const [name, value] of Object.entries(styles)) {
    const text = typeof value === "number" ? `${value}px` : value;
    if (node.style[name] !== text) node.style[name] = text;
  }
}

/** Set the texts of the first children of `node`. */
export const setTexts = (node, ...texts) => texts.forEach((text, index) => setText(node.children[index], text));

/** One of the symbols of index.html, as a small picture; decoration beside a word. */
function glyph(name) {
  const picture = document.createElementNS(SVG, "svg");
  setAttributes(picture, { class: `glyph ${name}`, viewBox: "0 0 12 12", ...DECORATION });
  picture.appendChild(document.createElementNS(SVG, "use")).setAttribute("href", `#g-${name}`);
  return picture;
}

/**
 * Show `pieces` in `node`, unless it shows them already. A piece is a text, or a pair `[what, text]`. `what` is `b`,
 * `kbd`, `button`, `glyph` (the text is the name of a symbol), a class, or empty.
 */
export function setPieces(node, ...pieces) {
  const pairs = pieces.filter(Boolean).map((each) => (Array.isArray(each) ? each : ["", each]));
  const shape = pairs.map(([what, text]) => (what === "glyph" ? [text] : what));
  rebuild(node, shape, () => pairs.map(([what, text]) => piece(what, text)));
  pairs.forEach(([what, text], index) => what === "glyph" || setText(node.childNodes[index], text));
}

function piece(what, text) {
  if (what === "glyph") return glyph(text);
  return what ? element(["b", "kbd", "button"].includes(what) ? what : `span.${what}`, text) : text;
}

/** Show what `build` returns in `node`, unless `key` is the same as the last time. */
export function rebuild(node, key, build) {
  const text = JSON.stringify(key);
  if (node.builtFrom === text) return;
  node.builtFrom = text;
  node.replaceChildren(...build());
}

/** A part of the story, at the end of `parent`: a heading with a note at its right end, and a body. */
export function part(parent, title, noteText = "") {
  const [heading, note, body] = [element("h2", title), element("span.note", noteText), element("div.body")];
  const node = element("section.part", [element("div.heading", [heading, note]), body]);
  parent?.append(node);
  return { node, heading, note, body };
}

/** The heading of what opens in the place of the story. `second` is the line below the title. */
export function panelHeading(parent, page) {
  const [title, second] = elements("h2 p");
  const close = onClick(element("button.button", ["Close", element("kbd", "Esc")]), () => page.close());
  add(parent, "div.panel-heading", [element("div.heading", [title, close]), second]);
  return { title, second };
}

/** The items that the children of an element show. */
const shownItems = new WeakMap();

/**
 * Give `parent` one child for each of `items`, and call `show(child, item, index)`. `make` creates a missing child. It is
 * the name of an element followed by those of its children, or a function whose argument returns the child's current item.
 */
export function showEach(parent, items, make, show) {
  shownItems.set(parent, items);
  while (parent.children.length > items.length) parent.lastElementChild.remove();
  for (let index = parent.children.length; index < items.length; index++) {
    parent.append(typeof make === "string" ? nested(make) : make(() => shownItems.get(parent)[index]));
  }
  items.forEach((item, index) => show(parent.children[index], item, index));
}

/** The first of `elements(names)`, with the others as its children. */
export function nested(names) {
  const [first, ...children] = elements(names);
  first.append(...children);
  return first;
}

/** Labels along an axis: `{x, text, className}`. */
export function setLabels(axis, labels) {
  showEach(axis, labels, "span", (span, { x, text, className }) => {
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

/** Returns whether it has worked. Scripts have a clipboard only on pages with TLS or of this machine. */
export async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const field = add(document.body, "textarea.unseen", text);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    return isCopied;
  }
}
