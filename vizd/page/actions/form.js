/**
 * The dialog in which an operator confirms an action, and learns its result. Its content is made once, when it opens,
 * so new data neither closes nor moves it.
 */
import { ApiError, act } from "../net/api.js";
import { byId, element, onClick, setAttribute, setHidden, setText } from "../ui/dom.js";
import { notice } from "../ui/notice.js";

export class ActionForm {
  #dialog = /** @type {HTMLDialogElement} */ (byId("action"));
  /** @type {Action} */
  #action;
  #isSending = false;
  /** Why the last try has failed. */
  #failure = "";
  /** The parts of the open form. */
  #effect;
  #submit;
  #cancel;
  #signIn;
  #status;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    // The result would have no place. The wait is limited, as for each request.
    this.#dialog.addEventListener("cancel", (event) => this.#isSending && event.preventDefault());
  }

  open(/** @type {Action} */ action) {
    const { page } = this;
    // Chromium lets a second Esc close the form anyway. It then returns, until its request has ended.
    if (!this.#isSending) this.#dialog.replaceChildren(this.#createForm(action));
    this.draw();
    this.#dialog.showModal();
    // The keyboard of a phone would cover the buttons, so the title gets the focus.
    if (!page.isPhone) /** @type {HTMLElement} */ (this.#dialog.querySelector("[type=text]"))?.focus();
  }

  #createForm(/** @type {Action} */ action) {
    this.#action = action;
    this.#failure = "";
    this.#effect = element("p.text", "", { id: "action-effect" });
    this.#submit = element("button.button", action.verb, { type: "submit", "aria-describedby": "action-effect" });
    this.#cancel = onClick(element("button.button", "Close"), () => this.#dialog.close());
    this.#signIn = onClick(element("button.button", "Sign in"), () => this.page.liveStream.prompt.open());
    this.#status = element("p.amber", "", { role: "alert" });
    const form = element("form", [
      element("h2", action.title, { id: "action-title", tabindex: -1 }),
      this.page.isPast && element("p", "The page shows the past, but this applies to the present."),
      ...action.fields,
      this.#effect,
      element("p.dialog-buttons", [this.#submit, this.#signIn, this.#cancel]),
      this.#status,
    ]);
    form.oninput = () => this.draw();
    form.onsubmit = (event) => {
      event.preventDefault();
      this.#send();
    };
    return form;
  }

  draw() {
    const { page } = this;
    if (!this.#action) return;
    let status = this.#failure;
    if (page.isStale) status += " Nothing can be sent until the page has current data.";
    setText(this.#status, this.#isSending ? "Waiting for the daemon." : status.trim());
    setText(this.#effect, this.#action.effect());
    // A button that is `disabled` would lose the focus.
    setAttribute(this.#submit, "aria-disabled", !this.#canSend);
    this.#cancel.disabled = this.#isSending;
    setHidden(this.#signIn, Boolean(page.operator.name));
  }

  get #canSend() {
    return !this.#isSending && !this.page.isStale && this.#action.request() !== undefined;
  }

  async #send() {
    if (!this.#canSend) return;
    const { page } = this;
    const { fetches } = page;
    this.#isSending = true;
    this.draw();
    try {
      const answer = await act(this.#action.request());
      this.#dialog.close();
      // The button that has opened the form disappears, and would take the focus with it.
      if (this.#action.isUndo) byId("story-body").focus({ preventScroll: true });
      notice(this.#action.result(answer));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#failure = failureText(error);
      if (!this.#dialog.open) this.#dialog.showModal();
      // The token may be revoked, or a viewer's by now.
      if (error.isRefusal || error.isWrongToken) fetches.makeAllDue();
    } finally {
      this.#isSending = false;
    }
    fetches.onCall.refreshSilences();
    page.invalidate();
  }
}

/** Only a refusal proves that nothing was stored. A proxy's 502 or 504 does not, nor does a lost connection. */
export function failureText(/** @type {ApiError} */ error) {
  if (error.isWrongToken) return "Not done: your token was refused. Sign in, and try again.";
  const isRefused = error.isRefusal || error.status === 429 || error.code === "not_stored";
  if (isRefused) return `Not done: ${error.message}.`;
  const reason = error.code === "unconfirmed" ? "the daemon has not stored it in time" : error.message;
  return `Not confirmed: ${reason}. The action may still take effect.`;
}
