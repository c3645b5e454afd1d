"""Tests of ``vizd.events.decode``."""

import json
import struct
from pathlib import Path
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.protobuf import event_of, kind_named
from tests.support.events.strategies import NEWER, REJECTED, UNKNOWN, Sent, bad, field, good, varint, with_unknown
from tests.support.search import examples, given
from tools.samples import sample
from vizd.events.catalogue import KINDS, OWNER_SHARD
from vizd.events.decode import Decoded, Decoder, Rejection
from vizd.events.facet import Facet, Facets
from vizd.events.fsync_templates import FsyncTemplates
from vizd.events.proto_kinds import kind_of
from vizd.wire.vizd_pb2 import Events, LsmEvt, VizEvent

NOW_MS = 1_764_547_999_999
REASON = "lsm.flush_triggered.reason"


def decode(*events: VizEvent, node: int = 7) -> Decoded:
    return Decoder(node, Facets()).decode(events, NOW_MS)


def strict_json(fragment: bytes) -> Any:
    """Parse a fragment and refuse NaN and Infinity, which Python accepts although they are not JSON."""

    def refuse(constant: str) -> None:
        raise ValueError(f"{constant} is not valid JSON")

    return json.loads(fragment.decode(), parse_constant=refuse)


class DecodeTests(TestCase):
    def fragment(self, event: VizEvent, node: int = 7) -> bytes:
        decoded = decode(event, node=node)
        self.assertEqual((decoded.rejections, decoded.unknown), ([], 0))
        [fragment] = decoded.fragments
        return fragment

    def facet(self, node: int = 7, **event: Any) -> Facet:
        decoded = decode(VizEvent(**event), node=node)
        self.assertEqual((decoded.rejections, decoded.unknown), ([], 0))
        [facet] = decoded.facets
        return facet


class Fragments(DecodeTests):
    """The exact JSON that a dashboard receives."""

    def values(self) -> list[str]:
        lines = Path(__file__).with_name("values.json").read_text(encoding="utf-8").splitlines()
        return [line.removesuffix(",") for line in lines[1:-1]]

    def test_each_event_of_the_file_has_exactly_this_json(self) -> None:
        for line in self.values():
            parsed = json.loads(line, parse_constant=self.fail)
            if "null" in line:
                parsed = json.loads(line.replace("null", "NaN"))
            self.assertEqual(self.fragment(event_of(parsed)).decode(), line)

    def test_the_file_has_an_event_of_each_kind(self) -> None:
        events = [json.loads(line)["event"] for line in self.values()]
        seen = {kind_named(event["type"], event["data"].get("kind")) for event in events}
        self.assertEqual(seen, set(KINDS))

    def test_the_publishing_node_can_differ_from_the_node_that_the_event_is_about(self) -> None:
        parsed = strict_json(self.fragment(VizEvent(ts_ms=1, swim={"node": 3, "kind": 1}), node=2**32 - 1))
        self.assertEqual((parsed["node"], parsed["event"]["data"]["node"]), (2**32 - 1, 3))

    def test_an_event_without_ts_has_the_time_of_the_daemon(self) -> None:
        self.assertEqual(strict_json(self.fragment(VizEvent(raft={"step_down": {}})))["ts"], NOW_MS)

    def test_any_other_ts_is_not_changed(self) -> None:
        for ts in (1, NOW_MS - 10**9, 2**53 + 1, 2**64 - 1):
            parsed = self.fragment(VizEvent(ts_ms=ts, raft={"step_down": {}}))
            self.assertTrue(parsed.startswith(b'{"ts":%d,' % ts), parsed)

    def test_the_owner_shard_of_an_engine_event_is_the_last_key(self) -> None:
        for kind in KINDS:
            if kind.type.shard != OWNER_SHARD:
                continue
            event = event_of(sample(kind))
            event.ClearField("owner_shard")
            without = self.fragment(event)
            for shard in (0, 3, 2**32 - 1):
                event.owner_shard = shard
                self.assertEqual(self.fragment(event), without[:-1] + b',"shard":%d}' % shard)

    def test_the_owner_shard_of_any_other_event_is_ignored(self) -> None:
        for kind in KINDS:
            if kind.type.shard != OWNER_SHARD:
                event = event_of(sample(kind))
                without = self.fragment(event)
                event.owner_shard = 9
                self.assertEqual(self.fragment(event), without)

    def test_fields_that_were_never_set_are_zero(self) -> None:
        self.assertEqual(
            self.fragment(VizEvent(ts_ms=1, slot_heat={})),
            b'{"ts":1,"node":7,"event":{"type":"SlotHeat","data":{"node":0,"level":0,"slot":0,"heat":0.0,"k":0}}}',
        )

    def test_numbers_of_64_bits_are_written_in_full(self) -> None:
        parsed = strict_json(self.fragment(VizEvent(wal={"seg": 2**64 - 1, "segment_roll": {"bytes": 2**53 + 1}})))
        self.assertEqual(parsed["event"]["data"]["seg"], 2**64 - 1)
        self.assertEqual(parsed["event"]["data"]["kind"]["bytes"], 2**53 + 1)

    def test_nan_and_the_infinities_are_null(self) -> None:
        for value in (float("nan"), float("inf"), float("-inf")):
            pressure = self.fragment(VizEvent(lsm={"write_pressure_update": {"ratio": value, "threshold": value}}))
            kind = strict_json(pressure)["event"]["data"]["kind"]
            self.assertEqual((kind["ratio"], kind["threshold"]), (None, None))
            reward = self.fragment(VizEvent(compaction={"bandit_reward": {"reward": value, "heat_score": value}}))
            kind = strict_json(reward)["event"]["data"]["kind"]
            self.assertEqual((kind["reward"], kind["heat_score"]), (None, None))

    def test_zero_keeps_its_sign(self) -> None:
        text = self.fragment(VizEvent(compaction={"bandit_reward": {"reward": -0.0, "heat_score": -0.0}}))
        self.assertIn(b'"reward":-0.0,"bytes_written":0,"heat_score":-0.0', text)

    def test_an_f32_is_short_and_an_f64_is_not(self) -> None:
        nine_tenths = struct.unpack("<f", struct.pack("<f", 0.9))[0]
        text = self.fragment(VizEvent(compaction={"bandit_reward": {"reward": nine_tenths, "heat_score": nine_tenths}}))
        self.assertIn(b'"reward":0.8999999761581421,"bytes_written":0,"heat_score":0.9}', text)

    def test_strings_are_escaped_only_where_json_requires_it(self) -> None:
        escaped = {
            'say "so"': b'"say \\"so\\""',
            "back\\slash": b'"back\\\\slash"',
            "\x00\x01\x1f": b'"\\u0000\\u0001\\u001f"',
            "\b\f\n\r\t": b'"\\b\\f\\n\\r\\t"',
            "\x7f\u2028\u2029": '"\x7f\u2028\u2029"'.encode(),
            "</script>": b'"</script>"',
            "100 % %s %(a)s": b'"100 % %s %(a)s"',
            "Größe 🐢 \U0010ffff": '"Größe 🐢 \U0010ffff"'.encode(),
            "": b'""',
        }
        for name, text in escaped.items():
            self.assertIn(b'"name":' + text + b",", self.fragment(VizEvent(cache={"name": name})))

    def test_a_string_of_256_bytes_fits(self) -> None:
        for name in ("x" * 256, "ü" * 128, "🐢" * 64, "\x01" * 256):
            self.assertEqual(strict_json(self.fragment(VizEvent(cache={"name": name})))["event"]["data"]["name"], name)

    def test_255_fits_in_8_bits(self) -> None:
        for event in (
            VizEvent(compaction={"level": 255, "progress": {"pct": 255}}),
            VizEvent(lsm={"guard_adjustment": {"level": 255}}),
            VizEvent(slot_heat={"level": 255, "k": 255}),
        ):
            self.assertIn(b":255", self.fragment(event))

    def test_a_percentage_above_100_is_accepted(self) -> None:
        self.assertIn(b'"pct":101}', self.fragment(VizEvent(compaction={"progress": {"pct": 101}})))


class InvalidEvents(DecodeTests):
    def test_a_rejection_names_the_path_of_the_invalid_field_in_the_proto(self) -> None:
        for what, (event, path) in REJECTED.items():
            decoded = decode(event)
            self.assertEqual((decoded.facets, decoded.fragments, decoded.unknown), ([], [], 0), what)
            [rejection] = decoded.rejections
            self.assertEqual((rejection.index, rejection.field), (0, path), what)

    def test_each_expected_path_exists_in_the_proto(self) -> None:
        for what, (_event, path) in REJECTED.items():
            message = VizEvent.DESCRIPTOR
            *outer, last = path.split(".")
            for name in outer:
                message = message.fields_by_name[name].message_type
            self.assertIn(last, {*message.fields_by_name, *message.oneofs_by_name}, what)

    def test_a_rejection_has_a_reason(self) -> None:
        cases = {
            "compaction.level": "256 does not fit in 8 bits: 0 to 255",
            "cache.name": "257 bytes long: at most 256",
            "name of 129 letters of two bytes": "258 bytes long: at most 256",
            "nothing set": "not set: one event is needed",
            "wal.kind": "not set: one kind is needed",
            "swim.kind": "unspecified: a kind is needed",
            REASON: "FLUSH_REASON_UNSPECIFIED: a reason is needed",
        }
        for what, reason in cases.items():
            self.assertEqual(decode(REJECTED[what][0]).rejections[0].reason, reason)

    def test_events_of_a_newer_node_are_counted_as_unknown(self) -> None:
        for what, event in UNKNOWN.items():
            decoded = decode(event)
            self.assertEqual((decoded.fragments, decoded.rejections, decoded.unknown), ([], [], 1), what)

    def test_an_additional_field_in_a_known_kind_is_ignored(self) -> None:
        known = VizEvent(ts_ms=1, wal={"node": 1, "seg": 2, "fsync": {"ms": 4}})
        self.assertEqual(self.fragment(with_unknown(known)), self.fragment(known))
        self.assertEqual(self.fragment(with_unknown(known, "wal")), self.fragment(known))

    def test_an_unset_enum_is_invalid_even_if_there_is_an_unknown_field(self) -> None:
        decoded = decode(with_unknown(VizEvent(swim={"node": 1}), "swim"))
        self.assertEqual([each.field for each in decoded.rejections], ["swim.kind"])

    def test_a_rejection_has_the_index_in_the_message_and_valid_events_are_kept(self) -> None:
        fine = VizEvent(ts_ms=1, wal={"fsync": {"ms": 1}})
        wrong = REJECTED["compaction.progress.pct"][0]
        decoded = decode(UNKNOWN["an arm"], fine, wrong, UNKNOWN[REASON], wrong, fine)
        self.assertEqual([each.index for each in decoded.rejections], [2, 4])
        self.assertEqual(decoded.rejections[0], Rejection(2, "compaction.progress.pct", decoded.rejections[0].reason))
        self.assertEqual(decoded.unknown, 2)
        self.assertEqual(decoded.fragments, [self.fragment(fine)] * 2)

    def test_an_event_with_two_errors_is_rejected_once(self) -> None:
        self.assertEqual(len(decode(VizEvent(slot_heat={"level": 300, "k": 300})).rejections), 1)

    def test_a_message_without_events_is_empty(self) -> None:
        self.assertEqual(decode(), Decoded([], [], [], 0))


class FacetsOfEvents(DecodeTests):
    def test_an_engine_event_matches_its_node_and_owner_shard(self) -> None:
        for arm in ({"wal": {"node": 3, "fsync": {}}}, {"compaction": {"node": 3, "start": {}}}):
            facet = self.facet(owner_shard=0, **arm)
            self.assertEqual((facet.nodes, facet.shard), ((3,), 0))
        for arm in ({"lsm": {"node": 3, "l0_stall": {}}}, {"slot_heat": {"node": 3}}):
            facet = self.facet(**arm)
            self.assertEqual((facet.nodes, facet.shard), ((3,), None))

    def test_an_engine_event_about_node_0_matches_its_publisher(self) -> None:
        for arm in ({"wal": {"fsync": {}}}, {"slot_heat": {}}):
            self.assertEqual(self.facet(node=7, **arm).nodes, (7,))
        self.assertEqual(self.facet(node=0, wal={"fsync": {}}).nodes, (0,))

    def test_a_vote_matches_the_voter(self) -> None:
        for kind in ("vote_req", "vote_granted"):
            facet = self.facet(raft={"shard": 5, kind: {"from_node": 3}})
            self.assertEqual((facet.nodes, facet.shard), ((3,), 5))

    def test_an_election_matches_the_leader_and_the_publisher(self) -> None:
        facet = self.facet(node=7, raft={"shard": 5, "leader_elected": {"node": 3}})
        self.assertEqual((facet.nodes, facet.shard), ((3, 7), 5))

    def test_an_election_that_the_leader_reports_has_one_node_only(self) -> None:
        self.assertEqual(self.facet(node=7, raft={"leader_elected": {"node": 7}}).nodes, (7,))

    def test_an_event_that_names_no_node_matches_its_publisher(self) -> None:
        step_down = self.facet(node=7, raft={"shard": 5, "step_down": {}})
        self.assertEqual((step_down.nodes, step_down.shard), ((7,), 5))
        move = self.facet(node=7, shard={"shard": 6, "kind": 1})
        self.assertEqual((move.nodes, move.shard), ((7,), 6))
        cache = self.facet(node=7, cache={"name": "a"}, owner_shard=6)
        self.assertEqual((cache.nodes, cache.shard), ((7,), None))

    def test_a_swim_event_matches_only_the_node_that_it_is_about(self) -> None:
        facet = self.facet(node=7, swim={"node": 3, "kind": 2}, owner_shard=6)
        self.assertEqual((facet.nodes, facet.shard), ((3,), None))

    def test_events_with_the_same_properties_share_a_facet(self) -> None:
        events = [VizEvent(wal={"node": node, "seg": seg, "fsync": {}}) for node in (1, 2) for seg in (1, 2)]
        first, second, third, fourth = decode(*events).facets
        self.assertIs(first, second)
        self.assertIs(third, fourth)
        self.assertIsNot(first, third)


class AnyEvents(TestCase):
    @examples(75)
    @given(st.lists(st.one_of(good(node=7), bad), max_size=12))
    def test_each_event_is_either_valid_rejected_or_unknown(self, sent: list[Sent]) -> None:
        decoded = decode(*[each.event for each in sent])
        taken = [each for each in sent if each.said]
        self.assertEqual(len(decoded.facets), len(decoded.fragments))
        self.assertEqual(len(decoded.fragments) + len(decoded.rejections) + decoded.unknown, len(sent))
        self.assertEqual([facet.kind for facet in decoded.facets], [each.kind for each in taken])
        self.assertEqual(
            [(each.index, each.field) for each in decoded.rejections],
            [(index, each.path) for index, each in enumerate(sent) if each.path],
        )

    @examples(75)
    @given(st.lists(good(node=7), min_size=1, max_size=4))
    def test_the_json_of_a_valid_event_has_the_values_that_were_sent(self, sent: list[Sent]) -> None:
        for fragment, each in zip(decode(*[each.event for each in sent]).fragments, sent, strict=True):
            parsed = strict_json(fragment)
            self.assertEqual(exactly(as_f32(each, parsed)), exactly(each.said))

    @given(st.one_of(good(), bad))
    def test_kind_of_returns_the_kind_or_none(self, sent: Sent) -> None:
        rejected_for_its_kind = sent.path is not None and (sent.path == "event" or sent.path.endswith("kind"))
        unknown_kind = sent.said is None and sent.path is None and sent.event != UNKNOWN[REASON]
        if rejected_for_its_kind or unknown_kind:
            self.assertIsNone(kind_of(sent.event))
        elif sent.kind is not None:
            self.assertIs(kind_of(sent.event), sent.kind)
        else:
            self.assertIsNotNone(kind_of(sent.event))


def as_f32(sent: Sent, parsed: dict[str, Any]) -> dict[str, Any]:
    """Convert the f32 values in ``parsed`` from their shortest decimal to the exact f32."""
    assert sent.kind is not None
    data = parsed["event"]["data"]
    for fields, where in ((sent.kind.type.fields, data), (sent.kind.fields, data.get("kind", data))):
        for each in fields:
            if each.value_type == "f32" and where[each.name] is not None:
                [where[each.name]] = struct.unpack("<f", struct.pack("<f", where[each.name]))
    return parsed


def exactly(parsed: Any) -> str:
    """Return a text that differs for 1 and 1.0, for 0.0 and -0.0, and for another order of keys."""
    return repr(parsed)


def number(tag: int, values: list[int]) -> st.SearchStrategy[bytes]:
    """Return a strategy for a serialized field with one of these numbers."""
    return st.sampled_from([varint(tag << 3) + varint(value) for value in values])


def shuffled(*fields: st.SearchStrategy[bytes]) -> st.SearchStrategy[bytes]:
    """Return a strategy for a message with these fields in any order; some are repeated, and unknown ones are added."""
    extra = st.just([]) | st.lists(st.one_of(*fields, number(NEWER, [0, 1, 2])), max_size=2)
    return (
        st.builds(lambda each, more: [*each, *more], st.tuples(*fields), extra).flatmap(st.permutations).map(b"".join)
    )


FSYNCS = shuffled(
    number(1, [NOW_MS, NOW_MS + 1, 0, 5, 2**35, 2**42 - 1, 2**42]),
    number(2, [0, 1]) | st.just(b""),
    shuffled(number(1, [0, 7]), shuffled(number(1, [0, 1, 2, 127, 128])).map(lambda it: field(4, it))).map(
        lambda it: field(3, it)
    ),
)
"""Serialized fsyncs with few different values."""


def values_of(decoded: Decoded) -> tuple[object, ...]:
    return [facet.to_row() for facet in decoded.facets], decoded.fragments, decoded.rejections, decoded.unknown


class TemplateTests(TestCase):
    """``decode_message`` returns the same as ``decode``."""

    def check(self, templates: FsyncTemplates, node: int, events: list[bytes], first: int = 0) -> None:
        serialized = b"".join(field(3, each) for each in events)
        expected = decode(*Events.FromString(serialized).events[first:], node=node)
        found = Decoder(node, Facets(), templates).decode_message(Events.FromString(serialized), first, NOW_MS)
        self.assertEqual(values_of(found), values_of(expected))

    @examples(40)
    @given(st.lists(FSYNCS | (good() | bad).map(lambda sent: sent.event.SerializeToString()), max_size=8))
    def test_any_order_of_fields_and_repeated_and_unknown_ones(self, events: list[bytes]) -> None:
        templates = FsyncTemplates()
        for node in (7, 8):
            for first in (1, 0, 0, 2):  # The later messages find the templates of the earlier ones.
                self.check(templates, node, events, first)

    def test_all_events_that_differ_from_a_template_only_in_their_first_bytes_or_last_byte(self) -> None:
        unknown = [b"", *(varint(NEWER << 3) + varint(value) for value in (0, 1)), field(NEWER, b"\x22\x02\x08\x01")]
        events = [
            ts + field(3, b"\x08\x07" + field(4, b"\x08" + varint(ms) + in_fsync) + in_wal) + in_event
            for ts in (b"\x08" + varint(NOW_MS), b"\x08" + varint(2**35), b"\x08\x05\x10" + varint(2**21), b"")
            for ms in (0, 1, 12, 127, 128, 256)
            for each in unknown
            for in_fsync, in_wal, in_event in ((each, b"", b""), (b"", each, b""), (b"", b"", each))
        ]
        templates = FsyncTemplates()
        for each in events:
            self.check(templates, 7, [each])
        self.assertEqual(len(templates.by_node[7]), 2, "one for 0 ms, and one for 1 to 127 ms")
        self.check(templates, 7, events)

    def test_write_pressures_with_any_ratio_and_with_unknown_fields_that_look_like_their_end(self) -> None:
        def f32(tag: int, value: float) -> bytes:
            return varint(tag << 3 | 5) + struct.pack("<f", value)

        tag = LsmEvt.WRITE_PRESSURE_UPDATE_FIELD_NUMBER
        unknown = [b"", field(NEWER, f32(1, 0.25) + f32(3, 0.5)), field(NEWER, f32(1, 0.75) + f32(3, 0.5))]
        events = [
            ts + field(5, field(tag, f32(1, ratio) + high + f32(3, threshold) + in_kind) + in_lsm) + in_event
            for ts in (b"\x08" + varint(NOW_MS), b"\x08\x05\x10" + varint(2**21), b"")
            for ratio in (0.25, 0.1, 0.0, -0.0, 1e-40, float("nan"), float("inf"))
            for high in (b"", b"\x10\x01")
            for threshold in (0.5, 0.9, 0.0)
            for each in unknown
            for in_kind, in_lsm, in_event in ((each, b"", b""), (b"", each, b""), (b"", b"", each))
        ]
        templates = FsyncTemplates()
        for each in events:
            self.check(templates, 7, [each])
        self.assertEqual(len(templates.by_node[7]), 2, "one for each threshold except 0")
        self.check(templates, 7, events)

    def test_templates_are_made_at_the_start_and_then_rarely_while_events_do_not_repeat(self) -> None:
        templates = FsyncTemplates()
        decoder = Decoder(7, Facets(), templates)
        decoder.MAX_CREDIT = 10
        decoder.PLAIN_EVENTS = 60
        decoder.TRIAL_CREDIT = 4
        made = []
        for seg in range(70):
            message = Events(events=[VizEvent(ts_ms=NOW_MS, wal={"seg": seg, "fsync": {}})] * 2)
            message.events[1].wal.node = 7
            self.assertEqual(decoder.decode_message(message, 0, 1).fragments, decode(*message.events).fragments)
            made.append(len(templates.by_node[7]))
        self.assertEqual((made[5], made[35], made[37], made[67]), (12, 12, 16, 16))

    def test_skipped_events_count_neither_as_found_templates_nor_as_decoded_without_them(self) -> None:
        templates = FsyncTemplates()
        decoder = Decoder(7, Facets(), templates)
        decoder.MAX_CREDIT = 2
        decoder.PLAIN_EVENTS = 3
        counts = []
        for seg in range(7):
            message = Events(events=[VizEvent(ts_ms=NOW_MS, wal={"seg": seg, "fsync": {}})] * 10)
            decoder.decode_message(message, 9, NOW_MS)
            counts.append(len(templates.by_node[7]))
        self.assertEqual(counts, [1, 2, 3, 3, 3, 3, 4])

    def test_the_number_of_templates_is_limited(self) -> None:
        templates = FsyncTemplates()
        templates.MAX_KEPT = 3
        for seg in range(10):
            self.check(templates, 7, [VizEvent(ts_ms=NOW_MS, wal={"seg": seg, "fsync": {}}).SerializeToString()] * 2)
            self.assertIn(len(templates.by_node[7]), (1, 2, 3))
