/** The form for a token. It opens if the daemon requires one, or if a viewer wants to sign in as an operator. */
import { ApiError, identify } from "../net/api.js";
import { daemonPath } from "../net/page-path.js";
import { token } from "../net/token.js";
import { byId, element, onClick, setHidden, setText } from "../ui/dom.js";

/** The daemon has no tokens with other characters. Some of those, such as `=`, would make `new WebSocket` throw. */
const VALID_TOKEN = /^[A-Za-z0-9_-]+$/;
const REFUSED = "That token was refused.";
const KEPT_IS_REFUSED = "The daemon does not accept the token that this page has kept. It may have been changed.";

export class Prompt {
  #dialog = /** @type {HTMLDialogElement} */ (byId("token"));
  /** The parts of the open form. */
  #title;
  #field;
  #remember;
  #problem;
  #cancel;
  /** The token that was entered last. The answers about earlier ones are void. */
  #entered;

  /** @param {() => void} onAccepted is called when the page has a token that the daemon has accepted */
  constructor(onAccepted) {
    this.onAccepted = onAccepted;
    const dialog = this.#dialog;
    // Esc must not close it while the page has nothing to show.
    dialog.addEventListener("cancel", (event) => token.isRefused && event.preventDefault());
    dialog.onclose = () => {
      // Chromium closes it anyway if the user has not clicked or typed since the last Esc.
      if (token.isRefused && !dialog.open) dialog.showModal();
      // A password manager offers to save the token when its form disappears.
      if (!dialog.open) dialog.replaceChildren();
    };
  }

  /** Show the form. If it is shown already, its text stays. */
  open() {
    if (!this.#dialog.open) {
      this.#entered = undefined;
      this.#dialog.replaceChildren(this.#createForm());
      this.#dialog.showModal();
    }
    setText(this.#title, token.isRefused ? "This daemon asks for a token." : "Sign in with an operator’s token.");
    setHidden(this.#cancel, token.isRefused);
    if (!token.isRefused || !token.get()) return;
    setText(this.#problem, this.#entered === token.get() ? REFUSED : KEPT_IS_REFUSED);
  }

  /** The daemon has accepted the page's token, perhaps at a later try. */
  accept() {
    // It is remembered only now, because a wrong token would lock out the other tabs.
    if (this.#entered === token.get()) token.set(this.#entered, this.#remember.checked);
    this.close();
    this.onAccepted();
  }

  close() {
    this.#dialog.close();
  }

  #createForm() {
    const input = (type, attributes) => element("input", undefined, { type, ...attributes });
    this.#title = element("h2", "", { id: "token-title" });
    this.#field = input("password", { name: "token", autocomplete: "current-password" });
    this.#remember = input("checkbox");
    this.#problem = element("p.amber", "", { role: "alert" });
    this.#cancel = onClick(element("button.button", "Cancel"), () => this.close());
    // By this name, a password manager tells apart the daemons of one host.
    const name = input("text", { autocomplete: "username", value: location.host + daemonPath(), hidden: true });
    const form = element("form", [
      this.#title,
      element("label.field", ["Token", this.#field]),
      name,
      element("label", [this.#remember, "Remember on this device"]),
      element("p.dialog-buttons", [element("button.button", "Sign in", { type: "submit" }), this.#cancel]),
      this.#problem,
    ]);
    this.#field.oninput = () => setText(this.#problem, "");
    form.onsubmit = (event) => {
      event.preventDefault();
      this.#try(this.#field.value.trim());
    };
    return form;
  }

  async #try(text) {
    if (!VALID_TOKEN.test(text)) {
      setText(this.#problem, "A token is made of letters, digits, - and _.");
      return;
    }
    this.#entered = text;
    // A page without a valid token tries this one again later. Any other page keeps the token that works.
    if (token.isRefused) token.set(text);
    const problem = await this.#problemOf(text);
    if (text !== this.#entered || !this.#dialog.open) return;
    setText(this.#problem, problem);
    if (problem) return;
    token.set(text);
    this.accept();
  }

  /** Ask the daemon about a token. Returns why it is of no use, or an empty string. */
  async #problemOf(text) {
    try {
      const { name } = await identify(text);
      return name || token.isRefused ? "" : "That token is a viewer’s, and can only read.";
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (!error.isWrongToken) return `Not signed in: ${error.message}.`;
      if (this.#field.value.trim() === text) this.#field.value = "";
      if (error.status !== 429) return REFUSED;
      return `${REFUSED} This address has sent too many wrong ones: wait ${error.retryAfterS} s before the next.`;
    }
  }
}
