"""Tests of ``SegmentBoundaries`` in ``vizd.eventlog.segment``."""

import math
from collections.abc import Iterator

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.segment import PIECES_PER_APPEND, Segment, SegmentBoundaries
from vizd.eventlog.window import START, Position

HOUR_MS = 3_600_000


def after(seq: int, end_ms: int | None = None) -> Position:
    """Return the position after the window ``seq``. By default, each window has 50 ms."""
    if end_ms is None:
        end_ms = 50 * seq
    return Position(seq, 10 * seq, end_ms)


class Filled(Segment):
    """A segment that is full or not, as the test requires."""

    def __init__(self, is_full: bool) -> None:
        super().__init__()
        self._is_full = is_full

    def is_full(self, max_bytes: int) -> bool:
        return self._is_full


class Case(SynchronousTestCase):
    """The boundaries of a log whose keyframes have ``pieces`` pieces.

    :ivar started_keyframes: the number of keyframes that were started.
    :ivar made_pieces: the number of pieces that were made.
    """

    pieces = 10

    def setUp(self) -> None:
        self.started_keyframes = 0
        self.made_pieces = 0
        self.boundaries = SegmentBoundaries(self.keyframe, 1_000)

    def keyframe(self) -> Iterator[bytes]:
        self.started_keyframes += 1
        return self.pieces_of(self.started_keyframes)

    def pieces_of(self, number: int) -> Iterator[bytes]:
        for index in range(self.pieces):
            self.made_pieces += 1
            yield b"%d of %d" % (index, number)

    def later_keyframes(self) -> list[Keyframe]:
        """Return the pending keyframes, without the one at the start of the log."""
        return [keyframe for keyframe in self.boundaries.pending_keyframes if keyframe.position.seq]

    def start_first_segment(self) -> None:
        """Start the first segment, so that its boundary is not pending any more."""
        segment = self.boundaries.start_segment(START)
        assert segment is not None and segment.keyframe is not None
        self.assertEqual(segment.keyframe.position, START)


class BoundaryTests(Case):
    """When a boundary is set."""

    pieces = 0

    def boundaries_after(self, *heads: Position, current: Segment | None = None) -> list[int]:
        """Call ``update_at_head`` with each head. Return the seqs of all boundaries after the start."""
        for head in heads:
            self.boundaries.update_at_head(head, current)
        return [keyframe.position.seq for keyframe in self.later_keyframes()]

    def test_there_is_a_boundary_at_the_start(self) -> None:
        self.assertEqual([keyframe.position for keyframe in self.boundaries.pending_keyframes], [START])
        self.assertEqual(self.boundaries_after(START, START), [])

    def test_there_is_a_boundary_every_minute(self) -> None:
        heads = [after(1, 5_000), after(2, 64_999), after(3, 65_000), after(4, 124_999), after(5, 125_100)]
        self.assertEqual(self.boundaries_after(START, *heads), [3, 5])
        self.assertEqual((Segment.MAX_AGE_MS, self.started_keyframes), (60_000, 2))

    def test_a_jump_of_the_clock_causes_one_boundary(self) -> None:
        self.assertEqual(self.boundaries_after(after(1), after(2, HOUR_MS), after(3, HOUR_MS + 50)), [2])

    def test_a_full_segment_causes_a_boundary(self) -> None:
        self.start_first_segment()
        self.assertEqual(self.boundaries_after(after(1), after(2), current=Filled(False)), [])
        self.assertEqual(self.boundaries_after(after(3), current=Filled(True)), [3])

    def test_a_full_segment_causes_one_boundary_until_the_next_segment_begins(self) -> None:
        self.start_first_segment()
        self.assertEqual(self.boundaries_after(after(1), after(2), after(3), current=Filled(True)), [1])
        self.assertIsNotNone(self.boundaries.start_segment(after(1)))
        self.assertEqual(self.boundaries_after(after(4), after(5), current=Filled(True)), [4])

    def test_a_boundary_by_size_delays_the_next_one_by_age(self) -> None:
        self.start_first_segment()
        self.boundaries_after(after(1, 50))
        self.assertEqual(self.boundaries_after(after(2, 30_000), current=Filled(True)), [2])
        self.boundaries.start_segment(after(2))
        self.assertEqual(self.boundaries_after(after(3, 60_050), after(4, 89_999), after(5, 90_000)), [5])

    def test_the_maximum_size_of_a_segment_is_used(self) -> None:
        class FullAtTheMaximum(Segment):
            def is_full(self, max_bytes: int) -> bool:
                return max_bytes == 1_000

        self.start_first_segment()
        self.assertEqual(self.boundaries_after(after(1), current=FullAtTheMaximum()), [1])


class PieceTests(Case):
    """Each append makes a few pieces of a keyframe."""

    def test_an_append_makes_at_most_four_pieces(self) -> None:
        self.boundaries.update_at_head(after(1), None)
        self.boundaries.update_at_head(after(2, HOUR_MS), None)
        self.assertEqual(self.made_pieces, 0)
        for expected in (4, 8, 10, 10):
            self.boundaries.update_at_head(after(3, HOUR_MS), None)
            self.assertEqual(self.made_pieces, expected)
        self.assertEqual(PIECES_PER_APPEND, 4)

    def test_there_is_no_new_boundary_while_a_keyframe_is_incomplete(self) -> None:
        self.pieces = 100
        self.boundaries.update_at_head(after(1), None)
        for number in range(2, 200):
            self.boundaries.update_at_head(after(number, HOUR_MS * number), None)
            unfinished = sum(not keyframe.is_made for keyframe in self.later_keyframes())
            self.assertLessEqual(unfinished, 1)
            self.assertLessEqual(self.made_pieces, PIECES_PER_APPEND * (number - 2))
        keyframes = self.later_keyframes()
        # One more append finds that there is no further piece.
        appends_per_keyframe = 100 // PIECES_PER_APPEND + 1
        self.assertEqual(len(keyframes), math.ceil(198 / appends_per_keyframe))
        self.assertEqual(list(keyframes[1].pieces()), [b"%d of 2" % index for index in range(100)])

    def test_a_keyframe_is_completed_after_its_segment_has_begun(self) -> None:
        self.boundaries.update_at_head(after(1), None)
        self.boundaries.update_at_head(after(2, HOUR_MS), None)
        self.assertIsNotNone(self.boundaries.start_segment(after(2)))
        for _ in range(4):
            self.boundaries.update_at_head(after(3, HOUR_MS), None)
        self.assertEqual(self.made_pieces, 10)

    def test_the_size_includes_only_keyframes_without_a_segment(self) -> None:
        self.boundaries.update_at_head(after(1), None)
        self.boundaries.update_at_head(after(2, HOUR_MS), None)
        self.assertEqual(self.boundaries.memory_bytes, 0)
        self.boundaries.update_at_head(after(3, HOUR_MS), None)
        self.assertGreater(self.boundaries.memory_bytes, 4 * 41)
        segment = self.boundaries.start_segment(after(2))
        assert segment is not None
        self.assertEqual(self.boundaries.memory_bytes, 0)
        self.assertGreater(segment.own_bytes, 4 * 41)


class SegmentStartTests(Case):
    """Where segments start, in a log with boundaries after the windows 0, 5 and 9."""

    def setUp(self) -> None:
        super().setUp()
        self.boundaries.update_at_head(after(1), None)
        self.boundaries.update_at_head(after(5, HOUR_MS), None)
        while any(not keyframe.is_made for keyframe in self.later_keyframes()):
            self.boundaries.update_at_head(after(6, HOUR_MS), None)
        self.boundaries.update_at_head(after(9, 2 * HOUR_MS), None)

    def test_a_block_ends_at_the_next_boundary_at_the_latest(self) -> None:
        tails = (START, after(1), after(4), after(5), after(8), after(9), after(30))
        self.assertEqual([self.boundaries.windows_to_next(tail) for tail in tails], [5, 4, 1, 4, 1, None, None])

    def test_segments_start_only_at_boundaries_and_have_their_keyframes(self) -> None:
        pieces_by_seq = {}
        for seq in range(12):
            segment = self.boundaries.start_segment(after(seq))
            if segment:
                assert segment.keyframe is not None
                pieces_by_seq[seq] = list(segment.keyframe.pieces())
        expected = [[b"%d of %d" % (index, number) for index in range(10)] for number in (1, 2)]
        self.assertEqual(pieces_by_seq, {0: [], 5: expected[0], 9: expected[1]})
        self.assertEqual(list(self.boundaries.pending_keyframes), [])

    def test_boundaries_in_trimmed_windows_are_removed(self) -> None:
        self.assertIsNone(self.boundaries.start_segment(after(7)))
        self.assertEqual([keyframe.position.seq for keyframe in self.boundaries.pending_keyframes], [9])
        self.assertIsNotNone(self.boundaries.start_segment(after(9)))
