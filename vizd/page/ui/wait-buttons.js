/** The buttons with which the user repeats or cancels requests that have waited long. */
import { add, onClick, setHidden } from "./dom.js";

export class WaitButtons {
  /**
   * Buttons that act on all long waits of a part.
   * @param {() => import("../net/wait.js").Wait[]} longWaits
   */
  static forAll(/** @type {Page} */ page, root, longWaits) {
    const forEachWait = (act) => () => {
      longWaits().forEach(act);
      page.invalidate();
    };
    return new WaitButtons(root, {
      repeat: forEachWait((wait) => wait.repeat()),
      cancel: forEachWait((wait) => wait.cancel()),
    });
  }

  /** @param {{repeat: () => void, cancel: () => void}} on */
  constructor(root, on) {
    this.root = root;
    onClick(add(root, "button.button.repeat", "Try again"), on.repeat);
    this.cancel = onClick(add(root, "button.button.cancel", "Cancel"), on.cancel);
  }

  /** @param {import("../net/wait.js").Wait[]} waits those that are long */
  draw(waits) {
    const areCancelled = waits.every((wait) => wait.isCancelled);
    setHidden(this.root, !waits.length);
    setHidden(this.cancel, areCancelled);
  }
}
