import assert from "node:assert/strict";
import { test } from "node:test";

import { Latest } from "../../../vizd/page/net/requests.js";

test("an error of the page itself is not taken for a failed request", async () => {
  await assert.rejects(new Latest().ask("api/stats", null), TypeError);
});
