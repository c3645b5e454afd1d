"""Tests of ``vizd.ingest.operator_calls``, over gRPC. ``tests/cli/test_silence.py`` has whole daemons."""

from typing import Any

from tests.support.grpc.server import PATIENCE_S, ServerTests
from vizd.actions.checks import MAX_DURATION_MS
from vizd.client.operator_requests import BEGIN_SILENCE_METHOD, FORGET_METHOD
from vizd.wire.vizd_pb2 import BeginSilenceRequest


def request(duration_ms: int = 60_000, **fields: Any) -> bytes:
    return BeginSilenceRequest(duration_ms=duration_ms, **fields).SerializeToString()


class RequestTests(ServerTests):
    def test_an_invalid_silence_is_refused_with_its_reason(self) -> None:
        call = self.channel().unary_unary(BEGIN_SILENCE_METHOD)
        for raw, code, part in (
            (b"\xff", "INVALID_ARGUMENT", "not a BeginSilenceRequest"),
            (request(0), "INVALID_ARGUMENT", "from 1 s to 7 days"),
            (request(MAX_DURATION_MS + 1), "INVALID_ARGUMENT", "from 1 s to 7 days"),
            (request(nodes=["1"] * 65), "INVALID_ARGUMENT", "at most 64"),
            (request(reason="x" * 201), "INVALID_ARGUMENT", "at most 200"),
            (request(reason="a\x1b[2J"), "INVALID_ARGUMENT", "control character '\\x1b'"),
            (request(nodes=["db-9"]), "NOT_FOUND", "'db-9' is not a member"),
        ):
            answer = call.future(raw, PATIENCE_S)
            self.assertEqual(answer.code().name, code)
            self.assertIn(part, answer.details())

    def test_an_invalid_removal_and_an_unknown_node_are_refused(self) -> None:
        call = self.channel().unary_unary(FORGET_METHOD)
        for raw, code in ((b"\xff", "INVALID_ARGUMENT"), (b"\x0a\x012", "NOT_FOUND")):
            self.assertEqual(call.future(raw, PATIENCE_S).code().name, code)
