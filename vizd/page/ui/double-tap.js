/** If the first tap of a double tap opens or closes a dialog, the second one would hit what is at its place by then. */

/** Two taps are a double tap if they are this near, in time and in CSS pixels. */
const WITHIN_MS = 500;
const WITHIN_PX = 30;

const countDialogs = () => document.querySelectorAll("dialog[open]").length;

/** Ignore such a second tap or click, in all parts of the page. */
export function ignoreStrayTaps() {
  /** Where and when the first tap began, and the number of dialogs then. */
  let first;
  let isRepeated = false;
  const note = ({ x, y, timeStamp }) => {
    isRepeated = timeStamp - first?.timeStamp < WITHIN_MS && Math.hypot(x - first.x, y - first.y) < WITHIN_PX;
    if (!isRepeated) first = { x, y, timeStamp, dialogs: countDialogs() };
  };
  const ignore = (event) => {
    const isByKey = event.type === "click" && !event.detail;
    if (isByKey || !isRepeated || first.dialogs === countDialogs()) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener("pointerdown", note, true);
  // The time line reacts to the first of these, and the focus to the second.
  for (const name of ["pointerdown", "mousedown", "click"]) addEventListener(name, ignore, true);
}
