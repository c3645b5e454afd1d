"""Tests of ``vizd.eventlog.disk.rows``."""

import msgspec
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import mark
from tests.support.eventlog.state_machine import EVENTS
from tests.support.search import given
from vizd.eventlog.block import Block, FacetTable, PackedEvents
from vizd.eventlog.disk import rows
from vizd.eventlog.disk.rows import (
    Damaged,
    Row,
    add_checksum,
    check_and_decode,
    decode_block,
    decode_header,
    encode_row,
    to_plain_window,
)
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.stream.filter import Filter

BEFORE = Position(41, 1_000, 7_000)
DRAFTS = st.lists(EVENTS, min_size=1, max_size=8)


def block(drafts: list[list]) -> Block:
    """Return a block of windows with these events."""
    windows: list[Window] = []
    position = BEFORE
    for number, facets in enumerate(drafts):
        fragments = [b'{"ts":%d,"is":%d}' % (number, place) for place in range(len(facets))]
        draft = WindowDraft(8_000 + 50 * number, 50, facets, fragments, [mark(number + 1, len(facets))])
        windows.append(Window(position.seq + 1, draft.opened_ms, f"origin {number % 2}", draft, position.total_events))
        position = windows[-1].position
    return Block.from_windows(BEFORE, windows, FacetTable(), 9_999)


def decoded(row: Row, column: str = "whole") -> Block:
    """Return the block of ``row``."""
    header = decode_header(row.seq, row.head)
    return decode_block(header, row.rest, getattr(row, column), column)


class RowTests(SynchronousTestCase):
    def test_a_header_does_not_list_many_shards_and_passes_all_filters_for_them(self) -> None:
        many = block([[Facet(KINDS[0], (1,), shard) for shard in range(1_000)]])
        row = encode_row(many)
        self.assertLess(len(row.head), 200)
        # The second header lists all shards, as earlier versions did.
        self.patch(rows, "_MAX_SHARDS", 1_000)
        for head in (row.head, encode_row(many).head):
            summary = decode_header(row.seq, head).everything
            self.assertLess(len(summary.shards), 10)
            self.assertTrue(Filter.of(shards=[999]).may_match(summary))
            self.assertFalse(Filter.of(nodes=[2], shards=[999]).may_match(summary))

    @given(DRAFTS)
    def test_a_decoded_block_is_equal_to_the_original_one(self, drafts: list) -> None:
        before = block(drafts)
        row = encode_row(before)
        after = decoded(row)
        self.assertEqual(row.seq, 42)
        for name in (
            "before",
            "after",
            "latest_before_ms",
            "latest_ms",
            "origins",
            "starts",
            "ends",
            "counts_by_type",
        ):
            self.assertEqual(getattr(before, name), getattr(after, name), name)
        for summary in ("everything", "common"):
            for name in ("types", "nodes", "shards"):
                self.assertEqual(getattr(getattr(before, summary), name), getattr(getattr(after, summary), name))
        self.assertEqual(before.marks(), after.marks())
        self.assertEqual(row.rare is None, before.everything.types == before.common.types)
        self.check_same_events(before.events, after.events, len(drafts))
        if before.rare is not None:
            self.check_same_events(before.rare, decoded(row, "rare").events, len(drafts))

    def check_same_events(self, expected: PackedEvents, actual: PackedEvents, windows: int) -> None:
        for index in range(windows):
            self.assertEqual(expected.unpack().events_text(index), actual.unpack().events_text(index))
            self.assertEqual(expected.unpack().facet_indexes(index), actual.unpack().facet_indexes(index))

    @given(EVENTS)
    def test_a_decoded_window_is_equal_to_the_original_one(self, facets: list) -> None:
        written = block([facets])
        window = to_plain_window(decoded(encode_row(written)))
        self.assertEqual((window.position, window.start_ms), (written.after, 8_000))
        self.assertEqual([str(facet.kind) for facet in window.facets], [str(facet.kind) for facet in facets])
        self.assertEqual(len(window.fragments), len(facets))
        self.assertEqual(list(window.marks), written.marks()[0])

    def test_headers_share_equal_summaries(self) -> None:
        first = decoded(encode_row(block([[]])))
        second = decoded(encode_row(block([[]])))
        self.assertIs(first.everything, second.everything)


class ChecksumTests(SynchronousTestCase):
    @given(st.binary(max_size=100), st.data())
    def test_any_changed_byte_is_detected(self, body: bytes, data: st.DataObject) -> None:
        stored = bytearray(add_checksum(body, 7, "whole"))
        self.assertEqual(check_and_decode(bytes(stored), 7, "whole", bytes), body)
        stored[data.draw(st.integers(0, len(stored) - 1))] ^= data.draw(st.integers(1, 255))
        with self.assertRaises(Damaged) as raised:
            check_and_decode(bytes(stored), 7, "whole", bytes)
        self.assertIn("row 7, whole", str(raised.exception))

    def test_data_that_cannot_be_decoded_is_damaged_although_its_checksum_is_right(self) -> None:
        with self.assertRaisesRegex(Damaged, "row 7, head: "):
            check_and_decode(add_checksum(b"\xc1", 7, "head"), 7, "head", msgspec.msgpack.decode)

    def test_data_of_another_row_or_column_and_missing_data_are_detected(self) -> None:
        stored = add_checksum(b"something", 7, "whole")
        for wrong in (
            (stored, 8, "whole"),
            (stored, 7, "rare"),
            (None, 7, "whole"),
            (b"", 7, "whole"),
            (3, 7, "whole"),
        ):
            with self.assertRaises(Damaged):
                check_and_decode(*wrong, bytes)
