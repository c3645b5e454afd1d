/** Asks the user for a token if the daemon requires one. */
import { token } from "../net/token.js";
import { byId, element } from "../ui/dom.js";

/** The daemon has no tokens with other characters. Some of those, such as `=`, would make `new WebSocket` throw. */
const VALID_TOKEN = /^[A-Za-z0-9_-]+$/;

/** Show the prompt, unless it is shown already. `onEntered` is called when there is a new token to try. */
export function askForToken(onEntered) {
  const dialog = /** @type {HTMLDialogElement} */ (byId("token"));
  if (dialog.open) return;
  const field = element("input", undefined, { type: "password", "aria-label": "Token", autocomplete: "off" });
  const wrong = element("p.amber");
  if (token.get()) wrong.textContent = "That token was refused.";
  const form = element("form", [
    element("h2", "This daemon asks for a token.", { id: "token-title" }),
    element("p", "It is kept in this tab only."),
    field,
    wrong,
    element("button.button", "Open", { type: "submit" }),
  ]);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const text = field.value.trim();
    if (!VALID_TOKEN.test(text)) {
      wrong.textContent = "A token is made of letters, digits, - and _.";
      return;
    }
    token.set(text);
    closePrompt();
    onEntered();
  });
  dialog.replaceChildren(form);
  // Esc must not close it: without a token, the page has nothing to show.
  dialog.oncancel = (event) => event.preventDefault();
  // Chromium closes it anyway if the user has not clicked or typed since the last Esc.
  dialog.onclose = () => dialog.showModal();
  dialog.showModal();
  field.focus();
}

export function closePrompt() {
  const dialog = /** @type {HTMLDialogElement} */ (byId("token"));
  dialog.onclose = null;
  dialog.close();
}
