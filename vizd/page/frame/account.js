/** The line that says who is signed in, with the buttons to sign in and out. */
import { token } from "../net/token.js";
import { byId, onClick, setHidden, setText } from "../ui/dom.js";

export class Account {
  /** Whether the user has just signed in. The button for that disappears, and takes the focus with it. */
  needsFocus = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    onClick(byId("sign-in"), () => page.liveStream.prompt.open());
    onClick(byId("sign-out"), () => {
      token.signOut();
      // This also removes the data that the token has given access to.
      location.reload();
    });
  }

  draw() {
    const { operator, isArchive, isRefused } = this.page;
    const hasToken = Boolean(token.get());
    const canSignIn = Boolean(operator.has_operators) && operator.name === null && !isArchive;
    setHidden(byId("account"), isRefused || !(hasToken || canSignIn));
    setText(byId("who"), hasToken ? whoText(operator) : "");
    setHidden(byId("sign-in"), !canSignIn);
    setHidden(byId("sign-out"), !hasToken);
    if (this.needsFocus && operator.name !== undefined) this.#restoreFocus();
  }

  #restoreFocus() {
    this.needsFocus = false;
    const isShown = (control) => control?.getClientRects().length > 0;
    if (document.activeElement !== document.body && isShown(document.activeElement)) return;
    const selectors = ["#action[open] [type=submit]", "#acknowledge", "#story-body"];
    const controls = selectors.map((each) => /** @type {HTMLElement} */ (document.querySelector(each)));
    controls.find(isShown)?.focus({ preventScroll: true });
  }
}

function whoText({ name = undefined, isRefused = false }) {
  if (isRefused) return "Your token was refused.";
  return name === undefined ? "" : `Signed in as ${name ?? "a viewer"}.`;
}
