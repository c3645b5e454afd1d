"""Tests of ``vizd.stream.requests``."""

import json
import tracemalloc
from typing import Any

import msgpack
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import examples, given
from vizd.stream.requests import (
    FilterMessage,
    HistoryCancelMessage,
    HistoryMessage,
    InvalidMessage,
    PauseMessage,
    PingMessage,
    ResumeMessage,
    parse_message,
)

MAX_TEXT = 400
"""The maximum length of an error, in characters, so that people read it."""


def in_both(fields: Any) -> list[Any]:
    """Parse ``fields`` from JSON and from MessagePack."""
    return [parse_message(json.dumps(fields).encode(), False), parse_message(msgpack.packb(fields), True)]


class WellFormedTests(SynchronousTestCase):
    """All messages of a client, in both encodings."""

    def assert_reads(self, fields: dict[str, Any], right: Any) -> None:
        self.assertEqual(in_both(fields), [right, right])

    def test_a_filter_has_three_lists_and_each_may_be_missing_empty_or_null(self) -> None:
        self.assert_reads(
            {"type": "filter", "nodes": [1, 2], "types": ["Raft"], "shards": [3]}, FilterMessage([1, 2], ["Raft"], [3])
        )
        self.assert_reads({"type": "filter"}, FilterMessage())
        self.assert_reads({"type": "filter", "nodes": [], "types": None}, FilterMessage([], None))

    def test_ids_have_32_bits(self) -> None:
        self.assert_reads({"type": "filter", "nodes": [0, 2**32 - 1]}, FilterMessage([0, 2**32 - 1]))

    def test_a_filter_can_have_ten_thousand_ids(self) -> None:
        ids = list(range(10_000))
        self.assert_reads({"type": "filter", "shards": ids}, FilterMessage(shards=ids))

    def test_the_messages_without_fields(self) -> None:
        for name, right in (
            ("pause", PauseMessage()),
            ("resume", ResumeMessage()),
            ("history_cancel", HistoryCancelMessage()),
            ("ping", PingMessage()),
        ):
            self.assert_reads({"type": name}, right)

    def test_a_resume_may_have_catch_up(self) -> None:
        for value in (True, False, None):
            self.assert_reads({"type": "resume", "catch_up": value}, ResumeMessage(value))

    def test_a_history_has_a_range_and_may_have_a_speed(self) -> None:
        self.assert_reads({"type": "history", "from_ms": 1, "to_ms": 2**64 - 1}, HistoryMessage(1, 2**64 - 1))
        self.assert_reads({"type": "history", "from_ms": 5, "to_ms": 5, "speed": 4}, HistoryMessage(5, 5, 4.0))
        self.assert_reads({"type": "history", "from_ms": 0, "to_ms": 9, "speed": 0.25}, HistoryMessage(0, 9, 0.25))
        self.assert_reads({"type": "history", "from_ms": 0, "to_ms": 9, "speed": None}, HistoryMessage(0, 9))

    def test_whole_milliseconds_may_be_floats_as_some_encoders_write_them(self) -> None:
        [_, message] = in_both({"type": "history", "from_ms": 1765000000000.0, "to_ms": 1765000000001.0})
        self.assertEqual((message.from_ms, message.to_ms), (1765000000000, 1765000000001))
        self.assertIsInstance(message.from_ms, int)

    def test_a_fraction_of_a_millisecond_is_dropped(self) -> None:
        sent = {"type": "history", "from_ms": 1765000000000.5, "to_ms": 1765000000001.9}
        self.assert_reads(sent, HistoryMessage(1765000000000, 1765000000001))

    def test_a_time_with_ten_digits_is_in_seconds(self) -> None:
        sent = {"type": "history", "from_ms": 1765000000, "to_ms": 1765000001.123}
        self.assert_reads(sent, HistoryMessage(1765000000000, 1765000001123))

    def test_a_range_that_only_the_conversion_of_seconds_reverses_is_refused(self) -> None:
        sent = msgpack.packb({"type": "history", "from_ms": 1765000000, "to_ms": 10**10})
        error = self.assertRaises(InvalidMessage, parse_message, sent, True)
        self.assertIn("from_ms 1765000000000 is after to_ms 10000000000", str(error))

    def test_unknown_keys_are_ignored(self) -> None:
        self.assert_reads({"type": "ping", "id": 7, "nodes": "x"}, PingMessage())
        self.assert_reads({"id": {"a": [1]}, "type": "filter", "later": True}, FilterMessage())
        self.assertEqual(parse_message(msgpack.packb({"a": b"\xfe", "type": "ping"}), True), PingMessage())

    def test_a_mistaken_key_with_null_is_the_same_as_none(self) -> None:
        self.assert_reads({"type": "history", "from_ms": 1, "to_ms": 2, "types": None}, HistoryMessage(1, 2))

    def test_messagepack_may_have_any_form_of_the_same_map(self) -> None:
        self.assertEqual(parse_message(b"\xde\x00\x01\xd9\x04type\xda\x00\x04ping", True), PingMessage())

    def test_space_around_json_is_ignored(self) -> None:
        self.assertEqual(parse_message(b' \r\n{ "type" : "ping" }\t', False), PingMessage())


WRONG_MAPS: list[tuple[Any, str, str]] = [
    ({}, "unknown_type", "type is missing"),
    ({"type": None}, "unknown_type", "type is missing"),
    ({"type": 1}, "unknown_type", "type is missing"),
    ({"type": ["ping"]}, "unknown_type", "type is missing"),
    ({"type": {"ping": 1}}, "unknown_type", "type is missing"),
    ({"type": ""}, "unknown_type", "''"),
    ({"type": "Ping"}, "unknown_type", "'Ping'"),
    ({"type": "x" * 100_000}, "unknown_type", "'xxx"),
    ({"Type": "ping"}, "unknown_type", "type is missing"),
    ({"type": "filter", "node": [1]}, "invalid", "'node' is unknown here: use nodes"),
    ({"type": "filter", "kinds": ["Raft.VoteReq"]}, "invalid", "'kinds' is unknown here: use types"),
    ({"type": "filter", "filter": {"nodes": [1]}}, "invalid", "the known names are nodes, types, shards, state"),
    ({"type": "filter", "event_types": ["Raft"]}, "invalid", "'event_types' is unknown here: use types"),
    ({"type": "filter", "data": {"nodes": [1]}}, "invalid", "'data' is unknown here: put its fields beside type"),
    ({"type": "history", "payload": {"from_ms": 1, "to_ms": 2}}, "invalid", "'payload' is unknown here"),
    ({"type": "history", "from": 1, "to": 2}, "invalid", "'from' is unknown here: use from_ms"),
    ({"type": "history", "from_ms": 1, "to_ms": 2, "types": ["Raft"]}, "invalid", "first send a filter message"),
    ({"type": "filter", "nodes": 1}, "invalid", "nodes"),
    ({"type": "filter", "nodes": "1,2"}, "invalid", "nodes"),
    ({"type": "filter", "nodes": {"1": 2}}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [1, -1]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [2**32]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [2**64 - 1]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [1.5]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": ["not:x"]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": ["1"]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [True]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [None]}, "invalid", "nodes"),
    ({"type": "filter", "nodes": [[1]]}, "invalid", "nodes"),
    ({"type": "filter", "shards": [-1]}, "invalid", "shards"),
    ({"type": "filter", "types": "Raft"}, "invalid", "types"),
    ({"type": "filter", "types": [1]}, "invalid", "types"),
    ({"type": "filter", "types": [["Raft"]]}, "invalid", "types"),
    ({"type": "resume", "catch_up": "yes"}, "invalid", "catch_up"),
    ({"type": "resume", "catch_up": 1}, "invalid", "catch_up"),
    ({"type": "history"}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": 1}, "invalid", "to_ms"),
    ({"type": "history", "from_ms": None, "to_ms": 1}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": "1", "to_ms": 2}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": True, "to_ms": 2}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": -0.5, "to_ms": 2}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": -1, "to_ms": 2}, "invalid", "from_ms"),
    ({"type": "history", "from_ms": 1, "to_ms": 1e30}, "invalid", "to_ms"),
    ({"type": "history", "from_ms": 3, "to_ms": 2}, "invalid", "from_ms 3 is after to_ms 2"),
    ({"type": "history", "from_ms": 1, "to_ms": 2, "speed": 0}, "invalid", "speed"),
    ({"type": "history", "from_ms": 1, "to_ms": 2, "speed": -1}, "invalid", "speed"),
    ({"type": "history", "from_ms": 1, "to_ms": 2, "speed": "4"}, "invalid", "speed"),
    ({"type": "history", "from_ms": 1, "to_ms": 2, "speed": [4]}, "invalid", "speed"),
]

WRONG_JSON = [
    b"", b" ", b"x", b"{", b"}", b'{"type":"ping"', b'{"type":"ping"}}', b'{"type":"ping"} {"type":"ping"}',
    b"{'type':'ping'}", b"{type:1}", b'{"type":"ping",}', b"[" * 50_000, b'{"a":' * 50_000, b"\xff\xfe",
    b'{"type":"\xff"}', b'{"type":"\\ud800"}', b"\x00", b"NaN", b'{"type":"history","from_ms":NaN,"to_ms":1}',
    b"\xef\xbb\xbf" + b'{"type":"ping"}', b'{"type":"ping"}\x00', b"\x81\xa4type\xa4ping",
]  # fmt: skip

WRONG_MESSAGEPACK = [
    b"", b"\xc1", b"\x81", b"\x81\xa4type", b"\x81\xa4type\xa4pin", b"\x81\xa4type\xa4ping\x00", b"\x91" * 50_000,
    b"\x81\xa1a" * 50_000, b"\xdf\xff\xff\xff\xff", b"\xdd\xff\xff\xff\xff", b"\xdb\xff\xff\xff\xff",
    b"\xc6\xff\xff\xff\xff",
    b"\xc9\xff\xff\xff\xff\x01", b"\xd6\xff\x00\x00\x00\x00", b"\xd7\xff" + b"\xff" * 8, b"\xc7\x03\xff\x00\x00\x00",
    b"\x81\x01\x02", b"\x81\x90\x01", b"\x81\xc0\x01", b"\x81\xa1\xff\x01", b"\x81\xa4type\xa2\xff\xfe",
    b'{"type":"ping"}', msgpack.packb({1: 2, "type": "ping"}), msgpack.packb({b"type": b"ping"}),
]  # fmt: skip


class MalformedTests(SynchronousTestCase):
    """An invalid message has a short error and no other effect."""

    def refusal(self, payload: bytes, is_binary: bool) -> InvalidMessage:
        with self.assertRaises(InvalidMessage) as raised:
            parse_message(payload, is_binary)
        self.assertLessEqual(len(str(raised.exception)), MAX_TEXT)
        str(raised.exception).encode()
        return raised.exception

    def test_the_error_names_the_invalid_key_of_a_map(self) -> None:
        for fields, code, named in WRONG_MAPS:
            for payload, is_binary in ((json.dumps(fields).encode(), False), (msgpack.packb(fields), True)):
                why = self.refusal(payload, is_binary)
                self.assertEqual((why.code, named in str(why)), (code, True), f"{str(fields)[:80]}: {why}")

    def test_the_error_for_an_unknown_type_lists_all_types(self) -> None:
        why = self.refusal(b'{"type":"subscribe"}', False)
        self.assertEqual(
            str(why),
            "unknown type 'subscribe': use one of filter, pause, resume, history, history_cancel, ping",
        )

    def test_the_error_for_an_id_in_quotes_asks_for_a_number(self) -> None:
        for name in ("nodes", "shards"):
            why = self.refusal(json.dumps({"type": "filter", name: ["not:2", "1"]}).encode(), False)
            remedy = 'use a number without quotes, such as 3, or "not:3" to leave it out'
            self.assertEqual((why.code, str(why)), ("invalid", f"filter: {name}[1] is the string '1': {remedy}"))

    def test_the_error_for_json_in_a_binary_frame_asks_for_a_text_frame(self) -> None:
        for payload in (b'{"type":"pause"}', b'\n {"type": "pause"}'):
            why = self.refusal(payload, True)
            text = "not MessagePack: this binary frame starts like JSON: send JSON in a text frame"
            self.assertEqual((why.code, str(why)), ("malformed", text))

    def test_other_values_than_maps_are_refused(self) -> None:
        for value in (None, True, 1, 1.5, "ping", [], ["ping"], [{"type": "ping"}]):
            for payload, is_binary in ((json.dumps(value).encode(), False), (msgpack.packb(value), True)):
                why = self.refusal(payload, is_binary)
                self.assertEqual((why.code, "a message is a map" in str(why)), ("malformed", True), str(why))

    def test_invalid_json_is_refused(self) -> None:
        for payload in WRONG_JSON:
            self.assertEqual(self.refusal(payload, False).code, "malformed", payload[:40])

    def test_invalid_messagepack_is_refused(self) -> None:
        for payload in WRONG_MESSAGEPACK:
            self.assertIn(self.refusal(payload, True).code, ("malformed", "unknown_type"), payload[:40])

    def test_no_memory_is_allocated_for_items_that_are_only_announced(self) -> None:
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        self.assertEqual(self.refusal(b"\xdc\x80\x00" * 20_000, True).code, "malformed")
        self.assertLess(tracemalloc.get_traced_memory()[1], 5_000_000)

    def test_numbers_that_only_messagepack_has_are_refused(self) -> None:
        for value in (float("nan"), float("inf"), float("-inf"), b"1", msgpack.Timestamp(1)):
            for fields in ({"from_ms": value, "to_ms": 9}, {"from_ms": 0, "to_ms": 9, "speed": value}):
                self.assertEqual(self.refusal(msgpack.packb({"type": "history"} | fields), True).code, "invalid")

    def test_numbers_that_are_too_large_are_refused(self) -> None:
        for digits in (b"1" * 25, b"1" * 400, b"9" * 5_000, b"-" + b"9" * 5_000, b"1" * 60_000, b"1e999", b"1.5e308"):
            for text in (b'"from_ms":0,"to_ms":%s', b'"from_ms":%s,"to_ms":1'):
                self.refusal(b'{"type":"history",' + text % digits + b"}", False)
            self.refusal(b'{"type":"filter","nodes":[%s]}' % digits, False)

    def test_deep_nesting_in_a_key_that_is_ignored_does_no_harm(self) -> None:
        for depth in (100, 900, 1_100, 20_000):
            for payload, is_binary in (
                (b'{"type":"ping","x":' + b"[" * depth + b"]" * depth + b"}", False),
                (b"\x82\xa4type\xa4ping\xa1x" + b"\x91" * depth + b"\xc0", True),
            ):
                try:
                    self.assertEqual(parse_message(payload, is_binary), PingMessage())
                except InvalidMessage as why:
                    self.assertEqual(why.code, "malformed")

    def assert_harmless(self, payload: bytes, is_binary: bool) -> None:
        try:
            parse_message(payload, is_binary)
        except InvalidMessage as why:
            self.assertLessEqual(len(str(why)), MAX_TEXT)
            str(why).encode()

    @examples(75)
    @given(st.binary(max_size=200), st.booleans())
    def test_random_bytes_do_no_harm(self, payload: bytes, is_binary: bool) -> None:
        self.assert_harmless(payload, is_binary)

    @examples(75)
    @given(st.deferred(lambda: MESSAGES))
    def test_random_values_under_the_right_keys_do_no_harm(self, fields: dict[Any, Any]) -> None:
        self.assert_harmless(msgpack.packb(fields), True)
        try:
            text = json.dumps(fields)
        except TypeError:
            return  # JSON has no bytes, and only texts as keys.
        self.assert_harmless(text.encode("utf-8", "surrogatepass"), False)

    @examples(50)
    @given(st.deferred(lambda: MESSAGES), st.integers(0, 400), st.integers(0, 255))
    def test_a_flipped_byte_does_no_harm(self, fields: dict[Any, Any], at: int, byte: int) -> None:
        packed = bytearray(msgpack.packb(fields))
        packed[at % len(packed)] = byte
        self.assert_harmless(bytes(packed), True)


_LEAVES = (
    st.none()
    | st.booleans()
    | st.integers(-(2**63), 2**64 - 1)
    | st.floats()
    | st.text(max_size=20)
    | st.binary(max_size=20)
)
_VALUES = st.recursive(
    _LEAVES, lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4)
)
_IDS = st.lists(st.integers(-2, 2**32 + 1), max_size=5)
MESSAGES = st.fixed_dictionaries(
    {"type": st.sampled_from(["filter", "pause", "resume", "history", "history_cancel", "ping"]) | _VALUES},
    optional={
        "nodes": _IDS | _VALUES,
        "types": st.lists(st.text(max_size=8), max_size=3) | _VALUES,
        "shards": _IDS | _VALUES,
        "catch_up": st.booleans() | _VALUES,
        "from_ms": st.integers(0, 2**64 - 1) | _VALUES,
        "to_ms": st.integers(0, 2**64 - 1) | _VALUES,
        "speed": st.floats() | _VALUES,
        "anything": _VALUES,
    },
)


class MsgpackrTests(SynchronousTestCase):
    def test_undefined_of_msgpackr_counts_as_absent(self) -> None:
        undefined = msgpack.ExtType(0, b"\0")
        payload = msgpack.packb({"type": "filter", "types": ["Raft"], "nodes": undefined, "state": undefined})
        self.assertEqual(parse_message(payload, is_binary=True), FilterMessage(types=["Raft"]))

    def test_the_error_for_a_record_of_msgpackr_names_its_option(self) -> None:
        with self.assertRaisesRegex(InvalidMessage, "useRecords: false"):
            parse_message(b"\xd4r@\x91\xa4type\xa4ping", is_binary=True)
