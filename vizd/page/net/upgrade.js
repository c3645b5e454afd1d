/** Loads the page again when the daemon serves another version of it. A wall would otherwise keep its old one. */
import { urlOf } from "./api.js";
import { SILENCE_MS } from "./wait.js";

const FILES = ["static/main.min.js", "static/main.min.css"];
const FILE_TYPES = /javascript|css/;
const FORM_CHECK_MS = 2_000;

/** The ETags of `FILES` at the first call, which stand for the version that is running. */
let loadedVersion;
let timer;

/** Reload if the files have changed since the first call. The URL has the view, so the new page shows the same. */
export async function reloadIfUpgraded() {
  const tags = await Promise.all(FILES.map(tagOf));
  if (!tags.every(Boolean)) return;
  const servedVersion = tags.join();
  loadedVersion ??= servedVersion;
  if (servedVersion !== loadedVersion) reloadWithoutForm();
}

/** What the user has typed into a form is not in the URL, so the reload waits until that is closed. */
function reloadWithoutForm() {
  clearTimeout(timer);
  if (document.querySelector("dialog[open] form")) timer = setTimeout(reloadWithoutForm, FORM_CHECK_MS);
  else location.reload();
}

/** The ETag of a file, which is a hash of its content; nothing if the daemon does not answer. */
async function tagOf(path) {
  try {
    const signal = AbortSignal.timeout(SILENCE_MS);
    const response = await fetch(urlOf(path, ""), { method: "HEAD", signal, cache: "no-store" });
    // The sign-in page of a proxy can have an ETag too. A reload would show that page, and never return from it.
    const type = response.headers.get("Content-Type");
    const isAnotherFile = type !== null && !FILE_TYPES.test(type);
    return response.ok && !isAnotherFile ? response.headers.get("ETag") : undefined;
  } catch {
    return undefined;
  }
}
