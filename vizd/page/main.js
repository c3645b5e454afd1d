/** The entry point of the page. */
import { listenToKeys } from "./keys.js";
import { Page } from "./page.js";
import { ignoreStrayTaps } from "./ui/double-tap.js";

const page = new Page();
listenToKeys(page);
ignoreStrayTaps();
page.liveStream.start();
