/** The entry point of the page. */
import { listenToKeys } from "./keys.js";
import { Page } from "./page.js";

const page = new Page();
listenToKeys(page);
page.liveStream.start();
