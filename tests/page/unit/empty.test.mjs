import assert from "node:assert/strict";
import { test } from "node:test";

import { grpcAddress } from "../../../vizd/page/frame/empty.js";

test("nodes are offered an address on which the daemon listens", () => {
  for (const [interfaces, address, isLocal] of [
    [["127.0.0.1", "::1"], "127.0.0.1:9091", true],
    [["127.0.0.2"], "127.0.0.2:9091", true],
    [["::1"], "[::1]:9091", true],
    [["10.0.0.5"], "10.0.0.5:9091", false],
    [["fd00::5"], "[fd00::5]:9091", false],
    [["0.0.0.0"], "vizd.example:9091", false],
    [["::"], "vizd.example:9091", false],
  ])
    assert.deepEqual(grpcAddress({ interfaces, port: 9091 }, "vizd.example"), { address, isLocal });
});
