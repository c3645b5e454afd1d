"""Tests of ``vizd.eventlog.segment``."""

from collections.abc import Iterator

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.segment import PIECES_PER_APPEND, Segment, SegmentBoundaries
from vizd.eventlog.window import START, Position

HOUR_MS = 3_600_000


def behind(seq: int, end_ms: int | None = None) -> Position:
    return Position(seq, 10 * seq, 50 * seq if end_ms is None else end_ms)


class Filled(Segment):
    """A segment that is full or not, as the test requires."""

    def __init__(self, is_full: bool) -> None:
        super().__init__()
        self._is_full = is_full

    def is_full(self, max_bytes: int) -> bool:
        return self._is_full


class Case(SynchronousTestCase):
    """The boundaries of a log whose keyframes have ``pieces`` pieces.

    :ivar asked: the number of keyframes that were begun.
    :ivar taken: the number of pieces that were made.
    """

    pieces = 10

    def setUp(self) -> None:
        self.asked = self.taken = 0
        self.borders = SegmentBoundaries(self.keyframe, 1_000)

    def keyframe(self) -> Iterator[bytes]:
        self.asked += 1
        return self.made(self.asked)

    def made(self, number: int) -> Iterator[bytes]:
        for each in range(self.pieces):
            self.taken += 1
            yield b"%d of %d" % (each, number)

    def begin_first(self) -> None:
        """Begin the first segment of the log."""
        segment = self.borders.start_segment(START)
        assert segment is not None and segment.keyframe is not None
        self.assertEqual(segment.keyframe.position, START)


class DrawTests(Case):
    """When a boundary is set."""

    pieces = 0

    def drawn(self, *heads: Position, current: Segment | None = None) -> list[int]:
        """Call ``update_at_head`` with each head. Return the seqs of all boundaries after the start."""
        for head in heads:
            self.borders.update_at_head(head, current)
        return [keyframe.position.seq for keyframe in self.borders.pending_keyframes if keyframe.position.seq]

    def test_there_is_a_boundary_at_the_start(self) -> None:
        self.assertEqual([keyframe.position for keyframe in self.borders.pending_keyframes], [START])
        self.assertEqual(self.drawn(START, START), [])

    def test_there_is_a_boundary_every_minute(self) -> None:
        heads = [behind(1, 5_000), behind(2, 64_999), behind(3, 65_000), behind(4, 124_999), behind(5, 125_100)]
        self.assertEqual(self.drawn(START, *heads), [3, 5])
        self.assertEqual((Segment.MAX_AGE_MS, self.asked), (60_000, 2))

    def test_a_jump_of_the_clock_causes_one_boundary(self) -> None:
        self.assertEqual(self.drawn(behind(1), behind(2, HOUR_MS), behind(3, HOUR_MS + 50)), [2])

    def test_a_full_segment_causes_a_boundary(self) -> None:
        self.begin_first()
        self.assertEqual(self.drawn(behind(1), behind(2), current=Filled(False)), [])
        self.assertEqual(self.drawn(behind(3), current=Filled(True)), [3])

    def test_a_full_segment_causes_one_boundary_until_the_next_segment_begins(self) -> None:
        self.begin_first()
        self.assertEqual(self.drawn(behind(1), behind(2), behind(3), current=Filled(True)), [1])
        self.assertIsNotNone(self.borders.start_segment(behind(1)))
        self.assertEqual(self.drawn(behind(4), behind(5), current=Filled(True)), [4])

    def test_a_boundary_by_size_delays_the_next_one_by_age(self) -> None:
        self.begin_first()
        self.drawn(behind(1, 50))
        self.assertEqual(self.drawn(behind(2, 30_000), current=Filled(True)), [2])
        self.borders.start_segment(behind(2))
        self.assertEqual(self.drawn(behind(3, 60_050), behind(4, 89_999), behind(5, 90_000)), [5])

    def test_the_maximum_size_of_a_segment_is_used(self) -> None:
        class Asked(Segment):
            def is_full(self, max_bytes: int) -> bool:
                return max_bytes == 1_000

        self.begin_first()
        self.assertEqual(self.drawn(behind(1), current=Asked()), [1])


class PieceTests(Case):
    """Each append makes a few pieces of a keyframe."""

    def test_an_append_makes_at_most_four_pieces(self) -> None:
        self.borders.update_at_head(behind(1), None)
        self.borders.update_at_head(behind(2, HOUR_MS), None)
        self.assertEqual(self.taken, 0)
        for right in (4, 8, 10, 10):
            self.borders.update_at_head(behind(3, HOUR_MS), None)
            self.assertEqual(self.taken, right)
        self.assertEqual(PIECES_PER_APPEND, 4)

    def test_there_is_no_new_boundary_while_a_keyframe_is_incomplete(self) -> None:
        self.pieces = 100
        self.borders.update_at_head(behind(1), None)
        for number in range(2, 200):
            self.borders.update_at_head(behind(number, HOUR_MS * number), None)
            unfinished = sum(not each.is_made for each in self.borders.pending_keyframes if each.position.seq)
            self.assertLessEqual(unfinished, 1)
            self.assertLessEqual(self.taken, PIECES_PER_APPEND * (number - 2))
        drawn = [each for each in self.borders.pending_keyframes if each.position.seq]
        self.assertEqual(len(drawn), -(-198 // (100 // PIECES_PER_APPEND + 1)))
        self.assertEqual(list(drawn[1].pieces()), [b"%d of 2" % each for each in range(100)])

    def test_a_keyframe_is_completed_after_its_segment_has_begun(self) -> None:
        self.borders.update_at_head(behind(1), None)
        self.borders.update_at_head(behind(2, HOUR_MS), None)
        self.assertIsNotNone(self.borders.start_segment(behind(2)))
        for _ in range(4):
            self.borders.update_at_head(behind(3, HOUR_MS), None)
        self.assertEqual(self.taken, 10)

    def test_the_size_includes_only_keyframes_without_a_segment(self) -> None:
        self.borders.update_at_head(behind(1), None)
        self.borders.update_at_head(behind(2, HOUR_MS), None)
        self.assertEqual(self.borders.memory_bytes, 0)
        self.borders.update_at_head(behind(3, HOUR_MS), None)
        self.assertGreater(self.borders.memory_bytes, 4 * 41)
        segment = self.borders.start_segment(behind(2))
        assert segment is not None
        self.assertEqual(self.borders.memory_bytes, 0)
        self.assertGreater(segment.own_bytes, 4 * 41)


class BeginTests(Case):
    """Where segments begin."""

    def setUp(self) -> None:
        super().setUp()
        self.borders.update_at_head(behind(1), None)
        self.borders.update_at_head(behind(5, HOUR_MS), None)
        while any(not each.is_made for each in self.borders.pending_keyframes if each.position.seq):
            self.borders.update_at_head(behind(6, HOUR_MS), None)
        self.borders.update_at_head(behind(9, 2 * HOUR_MS), None)

    def test_a_block_ends_at_the_next_boundary_at_the_latest(self) -> None:
        tails = (START, behind(1), behind(4), behind(5), behind(8), behind(9), behind(30))
        self.assertEqual([self.borders.windows_to_next(tail) for tail in tails], [5, 4, 1, 4, 1, None, None])

    def test_segments_begin_only_at_boundaries_and_have_their_keyframes(self) -> None:
        begun = {}
        for seq in range(12):
            segment = self.borders.start_segment(behind(seq) if seq else START)
            if segment:
                assert segment.keyframe is not None
                begun[seq] = list(segment.keyframe.pieces())
        whole = [[b"%d of %d" % (each, number) for each in range(10)] for number in (1, 2)]
        self.assertEqual(begun, {0: [], 5: whole[0], 9: whole[1]})
        self.assertEqual(list(self.borders.pending_keyframes), [])

    def test_boundaries_in_trimmed_windows_are_removed(self) -> None:
        self.assertIsNone(self.borders.start_segment(behind(7)))
        self.assertEqual([keyframe.position.seq for keyframe in self.borders.pending_keyframes], [9])
        self.assertIsNotNone(self.borders.start_segment(behind(9)))
