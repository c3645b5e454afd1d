/**
 * The colours that canvases draw with: the custom properties of tokens.css, read again when the system's setting or
 * the page's state changes them.
 */

const NAMES = [
  "bg",
  "raise",
  "line",
  "line2",
  "text",
  "faint",
  "mark",
  "base",
  "fill",
  "hatch",
  "amber",
  "red",
  "red-wash",
  "lead",
];

/**
 * A colour for each of `NAMES`; the lists of colours `heat`, from cold to hot, and `node`; the `font`; and a `version`,
 * which increases with each reading, so that cached pictures are painted again.
 * @type {Record<string, any>}
 */
export const theme = { heat: [], node: [], version: 0 };

/** Fill `theme` from the current styles. */
export function readTheme() {
  const style = getComputedStyle(document.documentElement);
  const read = (name) => style.getPropertyValue(`--${name}`).trim();
  for (const name of NAMES) theme[name] = read(name);
  theme.heat = [0, 1, 2, 3, 4, 5].map((index) => read(`heat${index}`));
  theme.node = [1, 2, 3, 4, 5, 6].map((index) => read(`node${index}`));
  theme.font = getComputedStyle(document.body).fontFamily;
  theme.version += 1;
}

/** Read the theme now, and whenever the system goes from dark to light or back. Then also call `changed`. */
export function watchTheme(changed) {
  readTheme();
  matchMedia("(prefers-color-scheme: light)").addEventListener("change", () => {
    readTheme();
    changed();
  });
}
