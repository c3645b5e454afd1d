/**
 * The dialog in which an operator confirms an action, and learns its result. Its fields are made once, when it opens,
 * so new data neither closes it nor resets them. Its texts follow the subject of the action.
 */
import { ApiError, act } from "../net/api.js";
import { token } from "../net/token.js";
import { byId, element, onClick, setAttribute, setHidden, setText } from "../ui/dom.js";
import { notice } from "../ui/notice.js";

/** The daemon's limit for active and planned silences. */
const MAX_SILENCES = 20;
/** After a tap has confirmed a change, the next one counts only after this time. A double tap or key is faster. */
const READING_MS = 1_000;
/** Matches the last clause of an error if it names a path of the API, or an option of the daemon. */
const TECHNICAL_ADVICE = /[:;][^:;]*(\/api\/| --\w).*$/;

export class ActionForm {
  #dialog = /** @type {HTMLDialogElement} */ (byId("action"));
  /** @type {Action} */
  #action;
  #isSending = false;
  /** @type {{text: string, isOver: () => boolean, isConflict: boolean}} why the last try has failed */
  #failure;
  /** What the action depended on when the form opened, or when a tap last confirmed a change. */
  #seen;
  /** The change that a tap has confirmed. */
  #confirmed = "";
  #isReading = false;
  /** The parts of the open form. */
  #title;
  #stopped;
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

  /** The id of the incident for which the form was opened; undefined if it is closed, or about none. */
  get incidentId() {
    return this.#dialog.open ? this.#action.incidentId : undefined;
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
    this.#failure = undefined;
    this.#seen = action.look?.();
    this.#confirmed = "";
    this.page.fetches.onCall.refreshSilences();
    this.#title = element("h2", "", { id: "action-title", tabindex: -1 });
    this.#stopped = element("p.red", "", { id: "action-stopped" });
    this.#effect = element("p.text", "", { id: "action-effect" });
    this.#submit = element("button.button", action.verb, { type: "submit", "aria-describedby": "action-effect" });
    // A double tap must not both confirm a change and send the action.
    onClick(this.#submit, (event) => event.detail > 1 && event.preventDefault());
    this.#cancel = onClick(element("button.button", "Close"), () => this.#dialog.close());
    this.#signIn = onClick(element("button.button", "Sign in"), () => this.page.liveStream.prompt.open());
    this.#status = element("p.amber", "", { role: "alert" });
    const form = element("form", [
      this.#title,
      this.#stopped,
      this.page.isPast && element("p", "The page shows the past, but this applies to the present."),
      ...action.fields,
      this.#effect,
      element("p.dialog-buttons", [this.#submit, this.#signIn, this.#cancel]),
      this.#status,
    ]);
    form.oninput = () => this.draw();
    // Nor must a key that is held down.
    form.onkeydown = (event) => void (event.repeat && event.key === "Enter" && event.preventDefault());
    form.onsubmit = (event) => {
      event.preventDefault();
      this.#send();
    };
    return form;
  }

  draw() {
    const { page } = this;
    if (!this.#action) return;
    if (this.#failure?.isOver()) this.#failure = { ...this.#failure, text: "Not done yet. Try again." };
    // The tap that the daemon has refused was the first one.
    if (this.#failure?.isConflict && this.#change) this.#confirmChange();
    let status = this.#failure?.text ?? "";
    if (this.#change) status += ` Changed since this form opened: ${this.#change}`;
    else if (this.#confirmed) status += ` Not done, because of a change: ${this.#confirmed} Tap again to go on.`;
    status = this.#gone ?? status;
    if (page.isStale) status += " Nothing can be sent until the page has current data.";
    setText(this.#status, this.#isSending ? "Waiting for the daemon." : status.trim());
    setText(this.#title, this.#action.title());
    setText(this.#stopped, this.#action.stopped?.() ?? "");
    setText(this.#effect, this.#action.effect());
    // A button that is `disabled` would lose the focus.
    setAttribute(this.#submit, "aria-disabled", !this.#canSend);
    this.#cancel.disabled = this.#isSending;
    setHidden(this.#signIn, page.operator.name !== null);
  }

  /** What has changed, and no tap has confirmed yet. Without current data, that is not known. */
  get #change() {
    return (!this.page.isStale && this.#action.changeSince?.(this.#seen)) || "";
  }

  /** A sentence if the subject of the action is gone. Without current data, that is not known either. */
  get #gone() {
    return this.page.isOutOfDate ? undefined : this.#action.gone?.();
  }

  #confirmChange() {
    this.#isReading = true;
    setTimeout(() => {
      this.#isReading = false;
      this.draw();
    }, READING_MS);
    this.#confirmed = this.#change;
    this.#seen = this.#action.look();
    this.#failure = undefined;
  }

  /** A function that says whether the cause of an error is gone. */
  #watchCause(/** @type {ApiError} */ error) {
    const { page } = this;
    const [sentToken, silences, failedAt] = [token.get(), page.fetches.onCall.silences, performance.now()];
    const sentBody = JSON.stringify(this.#action.request());
    if (error.isWrongToken || error.code === "not_operator") return () => token.get() !== sentToken;
    if (error.code === "parameter") return () => JSON.stringify(this.#action.request()) !== sentBody;
    if (error.code === "too_many_silences") {
      return () => page.fetches.onCall.silences !== silences && page.silences.length < MAX_SILENCES;
    }
    const isHealthy = () => !page.isStale && !page.degraded.length;
    if (error.code === "not_stored")
      return () => isHealthy() && performance.now() - failedAt > error.retryAfterS * 1_000;
    // An action that is not confirmed may still take effect.
    return () => false;
  }

  get #canSend() {
    const isBlocked = this.#isSending || this.#isReading || this.page.isStale || this.#gone;
    return !isBlocked && this.#action.request() !== undefined;
  }

  async #send() {
    if (!this.#canSend) return;
    if (this.#change) {
      this.#confirmChange();
      this.draw();
      // On a phone, it can be below the edge of the form.
      this.#status.scrollIntoView({ block: "nearest" });
      return;
    }
    this.#confirmed = "";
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
      this.#failure = {
        text: failureText(error),
        isOver: this.#watchCause(error),
        // What is not found may have been replaced.
        isConflict: ["conflict", "not_found"].includes(error.code),
      };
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
  // The daemon's reason can be a guess: after it was frozen, it blames its disk. The header shows a lasting reason.
  if (error.code === "not_stored") return "Not done: the daemon can’t store it at the moment.";
  const isRefused = error.isRefusal || error.status === 429;
  if (isRefused) return `Not done: ${error.message.replace(TECHNICAL_ADVICE, "")}.`;
  const reason = error.code === "unconfirmed" ? "the daemon has not stored it in time" : error.message;
  return `Not confirmed: ${reason}. The action may still take effect.`;
}
