"""Tests of ``vizd.eventlog.segment``, and of the plain windows of a log."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import draft
from vizd.eventlog.base_log import PLAIN_SHARE, PLAIN_WINDOWS
from vizd.eventlog.block import Block
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Window, WindowDraft

MAX_BYTES = 16 << 20
"""The minimum of ``--buffer-mb``."""


def block(segment: Segment, events: int = 1_000, kinds: int = 1) -> Block:
    """Return a block of one window, with ``events`` events of each of ``kinds`` kinds."""
    drafts = [draft(0, events, kind=kind) for kind in range(kinds)]
    facets = [facet for part in drafts for facet in part.facets]
    fragments = [fragment for part in drafts for fragment in part.fragments]
    window = Window(1, 0, "here", WindowDraft(0, 50, facets, fragments, ()), 0)
    return Block.from_windows(START, [window], segment.table)


class SegmentTests(SynchronousTestCase):
    def test_its_blocks_are_in_order_and_share_its_table(self) -> None:
        segment = Segment()
        blocks = [block(segment, kinds=kinds) for kinds in (1, 3, 2)]
        for added in blocks:
            segment.add_block(added)
        self.assertEqual(segment.blocks, blocks)
        self.assertEqual(len(segment.table.facets), 3)

    def test_its_size_includes_blocks_table_and_keyframe(self) -> None:
        keyframe = Keyframe(START, [b"x" * 1_000, b"y" * 1_000])
        segment = Segment(keyframe)
        self.assertEqual((segment.memory_bytes, segment.own_bytes), (0, 0))
        first = block(segment, kinds=3)
        segment.add_block(first)
        self.assertEqual(segment.own_bytes, segment.table.memory_bytes)
        self.assertGreater(segment.own_bytes, 3 * 100)
        keyframe.make_pieces(2)
        self.assertEqual(segment.own_bytes, segment.table.memory_bytes + keyframe.memory_bytes)
        self.assertEqual(segment.memory_bytes, first.memory_bytes + segment.own_bytes)

    def test_an_empty_segment_is_not_full(self) -> None:
        self.assertFalse(Segment().is_full(1))

    def test_without_a_keyframe_and_a_table_a_size_is_assumed_for_them(self) -> None:
        stored = block(Segment())
        segment = Segment()
        segment.ASSUMED_OWN_BYTES = stored.memory_bytes
        for _ in range(Segment.MIN_BLOCKS_RATIO):
            self.assertFalse(segment.is_full(1 << 40))
            segment.add_block(stored)
        self.assertTrue(segment.is_full(1 << 40))

    def test_it_is_full_at_the_maximum_size(self) -> None:
        segment = Segment(Keyframe(START, []))
        segment.MIN_BLOCKS_RATIO = 10**9
        segment.add_block(block(segment))
        self.assertTrue(segment.is_full(segment.memory_bytes))
        self.assertFalse(segment.is_full(segment.memory_bytes + 1))

    def test_it_is_full_when_its_blocks_are_much_larger_than_the_rest(self) -> None:
        keyframe = Keyframe(START, [bytes(range(256)) * 40])
        keyframe.make_pieces(1)
        segment = Segment(keyframe)
        while not segment.is_full(1 << 40):
            before_bytes = segment.memory_bytes - segment.own_bytes
            segment.add_block(block(segment))
        blocks_bytes = segment.memory_bytes - segment.own_bytes
        self.assertLess(before_bytes, Segment.MIN_BLOCKS_RATIO * segment.own_bytes)
        self.assertGreaterEqual(blocks_bytes, Segment.MIN_BLOCKS_RATIO * segment.own_bytes)


class PlainWindowTests(SynchronousTestCase):
    """The newest windows of a log are plain, and use a limited share of its size."""

    def plain(self, log: MemoryLog) -> list[Window]:
        windows = []
        position = log.tail
        while (window := log.window_after(position)) is not None:
            windows.append(window)
            position = window.position
        return windows

    def test_their_share_is_limited_for_windows_of_any_size(self) -> None:
        for events in (200, 2_000, 10_000):
            log = MemoryLog("here", 3_600_000, MAX_BYTES)
            for number in range(120):
                log.append(draft(50 * number, events))
                windows = self.plain(log)
                taken_bytes = sum(window.memory_bytes for window in windows)
                self.assertLessEqual(taken_bytes, MAX_BYTES // PLAIN_SHARE + windows[-1].memory_bytes)
                self.assertLessEqual(log.memory_bytes, MAX_BYTES)

    def test_a_large_log_has_as_many_as_live_readers_need(self) -> None:
        log = MemoryLog("here", 3_600_000, MAX_BYTES)
        for number in range(200):
            log.append(draft(50 * number, 200))
        self.assertGreaterEqual(len(self.plain(log)), PLAIN_WINDOWS)

    def test_in_a_small_log_the_newest_window_is_plain(self) -> None:
        log = MemoryLog("here", 3_600_000, 1 << 20)
        for number in range(60):
            log.append(draft(50 * number, 10_000))
            self.assertGreaterEqual(len(self.plain(log)), 1)
        self.assertLess(len(self.plain(log)), PLAIN_WINDOWS)
