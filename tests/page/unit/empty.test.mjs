import assert from "node:assert/strict";
import { test } from "node:test";

import { countGrpcRefusals, grpcAddress } from "../../../vizd/page/frame/empty.js";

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

test("refused HTTP requests do not count as refusals of the gRPC port", () => {
  assert.equal(countGrpcRefusals({ UNAUTHENTICATED: 12, not_found: 1, grpc_token: 2, grpc_name: 3 }), 5);
  assert.equal(countGrpcRefusals({}), 0);
});
