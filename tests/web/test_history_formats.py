"""Tests of ``vizd.web.history_formats``."""

import json

import msgpack
from twisted.trial.unittest import TestCase
from zope.interface.verify import verifyObject

from vizd.eventlog.window import Gap
from vizd.stream.frames import SelectedEvents
from vizd.web.history_formats import FORMATS, IFormat, select_format

EVENTS = [b'{"ts":1,"node":2}', b'{"ts":18446744073709551615,"node":3}']
PARTS = [
    SelectedEvents(1, 100, 150, 0, EVENTS, (2,) + (0,) * 9, 40),
    SelectedEvents(2, 150, 200, 0, EVENTS[:1], (0,) * 7 + (1, 0, 0), 20),
]
GAP = Gap(None, 100, 3, 7, "trimmed")
TOTALS = {"total_events": 3, "next_from": None}


def said(media_type: bytes, *, with_gap: bool = True) -> bytes:
    form = FORMATS[media_type]()
    parts = [form.format_start()]
    if with_gap:
        parts.append(form.format_gap(GAP))
    return b"".join([*parts, *(piece for part in PARTS for piece in form.format_batch(part)), form.format_end(TOTALS)])


class FormatTests(TestCase):
    def test_each_format_implements_the_interface(self) -> None:
        for each in FORMATS.values():
            self.assertTrue(verifyObject(IFormat, each()))

    def test_json_is_one_object(self) -> None:
        value = json.loads(said(b"application/json"))
        self.assertEqual(list(value), ["batches", "gaps", "total_events", "next_from"])
        self.assertEqual([each["window_start"] for each in value["batches"]], [100, 150])
        self.assertEqual(value["batches"][0]["events"][1], {"ts": 2**64 - 1, "node": 3})
        self.assertEqual(value["batches"][0]["summary"]["wal_count"], 2)
        gap = {"from_ms": None, "to_ms": 100, "windows": 3, "events": 7, "reason": "trimmed"}
        self.assertEqual((value["gaps"], value["total_events"], value["next_from"]), ([gap], 3, None))

    def test_json_without_batches_is_valid(self) -> None:
        form = FORMATS[b"application/json"]()
        self.assertEqual(
            json.loads(form.format_start() + form.format_end(TOTALS)), {"batches": [], "gaps": [], **TOTALS}
        )

    def test_ndjson_has_a_line_for_each_item_and_for_the_totals(self) -> None:
        text = said(b"application/x-ndjson")
        self.assertTrue(text.endswith(b"\n"))
        lines = [json.loads(line) for line in text.splitlines()]
        value = json.loads(said(b"application/json"))
        self.assertEqual(lines, [{"gap": value["gaps"][0]}, *value["batches"], TOTALS])

    def test_messagepack_has_the_same_maps_as_ndjson(self) -> None:
        unpacker = msgpack.Unpacker()
        unpacker.feed(said(b"application/msgpack"))
        self.assertEqual(list(unpacker), [json.loads(line) for line in said(b"application/x-ndjson").splitlines()])


class FormatForTests(TestCase):
    def test_the_accept_header_selects_the_format_and_json_is_the_default(self) -> None:
        for accept, media_type in (
            ([], b"application/json"),
            ([b"*/*"], b"application/json"),
            ([b"text/html"], b"application/json"),
            ([b"application/x-ndjson"], b"application/x-ndjson"),
            ([b"Application/MsgPack"], b"application/msgpack"),
            ([b"text/html, application/msgpack;q=0.5, application/x-ndjson;q=0.9"], b"application/x-ndjson"),
            ([b"text/html", b"application/x-ndjson"], b"application/x-ndjson"),
            ([b"application/x-ndjson;q=0"], b"application/json"),
            ([b"application/x-ndjson;q=much"], b"application/json"),
            ([b"application/json, application/msgpack"], b"application/json"),
        ):
            self.assertEqual(select_format(accept).content_type, media_type, accept)
