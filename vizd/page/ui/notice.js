/** The line that reports the result of what the user has done. */
import { byId, setText } from "./dom.js";

const NOTICE_MS = 5_000;
let timer;

/** Show `text` for some seconds or, if it `stays`, until the next one. */
export function notice(text, { stays = false } = {}) {
  setText(byId("notice"), text);
  clearTimeout(timer);
  if (!stays) timer = setTimeout(() => setText(byId("notice"), ""), NOTICE_MS);
}
