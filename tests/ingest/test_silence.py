"""Tests of ``vizd.ingest.silence``, over gRPC. ``tests/cli/test_silence.py`` has whole daemons."""

from typing import Any

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.grpc.server import PATIENCE_S, ServerTests
from vizd.client.operator_requests import BEGIN_SILENCE_METHOD
from vizd.eventlog.marks import PublisherId, PublisherMark, SilenceRequest
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry, pack_draft
from vizd.eventlog.window import START, WindowDraft
from vizd.eventlog.zstd import decompress
from vizd.ingest.silence import MAX_DURATION_MS
from vizd.wire.vizd_pb2 import BeginSilenceRequest


def request(duration_ms: int = 60_000, **fields: Any) -> bytes:
    return BeginSilenceRequest(duration_ms=duration_ms, **fields).SerializeToString()


class RequestTests(ServerTests):
    def test_an_invalid_request_is_refused_with_its_reason_and_is_not_stored(self) -> None:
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
        self.assertEqual(self.daemon.marks, [])


class RedisEntryTests(SynchronousTestCase):
    def test_a_request_is_read_back_and_is_not_among_the_marks_that_earlier_versions_read(self) -> None:
        marks = [PublisherMark(PublisherId(1, "db-1", 7), 1, 0), SilenceRequest(60_000, (1,), "new disk").to_mark()]
        _, _, packed = pack_draft(WindowDraft(0, 50, [], [], marks)).partition(b"\n")
        draft = EntryDecoder().decode_draft(StoredEntry(START, 0, 50, "here", 1, (), packed))
        self.assertEqual(draft.marks, marks)
        earlier_marks = msgspec.msgpack.decode(decompress(packed))[0]
        self.assertEqual([each["publisher"]["name"] for each in earlier_marks], ["db-1"])
