/**
 * The paper of a print. The plots are drawn for the window, and not again for a print, so the paper must hold the
 * window. Sizes are CSS pixels.
 */

/** The width of A4. A print has the story beside the plots, also if it is made from a phone's narrow window. */
const LEAST_WIDTH = 794;
/** The story can't scroll on paper, so its steps need this room, even if a part of the sheet stays empty. */
const LEAST_HEIGHT = 1_600;
/** The browser prints its header, which has the date, only if there is a margin for it. */
const MARGIN = 40;

/** Before each print, set the size of the paper from that of the window. */
export function fitPaperToWindow() {
  const paper = new CSSStyleSheet();
  document.adoptedStyleSheets = [paper];
  window.addEventListener("beforeprint", () => {
    const width = Math.max(innerWidth, LEAST_WIDTH);
    const height = Math.max(innerHeight, LEAST_HEIGHT);
    const sheetRule = `@page { size: ${width + 2 * MARGIN}px ${height + 2 * MARGIN}px; margin: ${MARGIN}px }`;
    // In Firefox, the page's own height of `100dvh` does not follow the size of the sheet.
    const fillRule = `@media print { #page { min-height: ${height}px } }`;
    paper.replaceSync(`${sheetRule} ${fillRule}`);
  });
}
