"""Tests of ``vizd.eventlog.keyframe``."""

from collections.abc import Iterator

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.window import START, Position

POSITION = Position(7, 70, 350)


class KeyframeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.taken_count = 0
        self.all_pieces = [b"piece %d " % number * 100 for number in range(10)]
        self.keyframe = Keyframe(POSITION, self.source())

    def source(self) -> Iterator[bytes]:
        for piece in self.all_pieces:
            self.taken_count += 1
            yield piece

    def test_no_piece_is_made_before_it_is_requested(self) -> None:
        self.assertEqual((self.taken_count, self.keyframe.memory_bytes, self.keyframe.position), (0, 0, POSITION))

    def test_the_requested_number_of_pieces_is_made(self) -> None:
        self.assertTrue(self.keyframe.make_pieces(4))
        self.assertEqual(self.taken_count, 4)
        self.assertTrue(self.keyframe.make_pieces(6))
        self.assertFalse(self.keyframe.make_pieces(1), "there is no more")
        self.assertFalse(self.keyframe.make_pieces(100))
        self.assertEqual((self.taken_count, list(self.keyframe.pieces())), (10, self.all_pieces))

    def test_an_incomplete_keyframe_yields_all_pieces(self) -> None:
        for made_count in range(11):
            self.taken_count = 0
            self.keyframe = Keyframe(POSITION, self.source())
            self.keyframe.make_pieces(made_count)
            self.assertEqual(list(self.keyframe.pieces()), self.all_pieces)
            self.assertEqual((self.taken_count, list(self.keyframe.pieces())), (10, self.all_pieces))

    def test_a_piece_is_made_when_it_is_needed(self) -> None:
        self.keyframe.make_pieces(2)
        pieces = self.keyframe.pieces()
        self.assertEqual([next(pieces) for _ in range(2)], self.all_pieces[:2])
        self.assertEqual(self.taken_count, 2)
        self.assertEqual((next(pieces), self.taken_count), (self.all_pieces[2], 3))

    def test_several_readers_and_the_log_can_make_pieces(self) -> None:
        slow = self.keyframe.pieces()
        fast = self.keyframe.pieces()
        slow_pieces = [next(slow)]
        self.assertEqual([next(fast) for _ in range(5)], self.all_pieces[:5])
        self.keyframe.make_pieces(2)
        slow_pieces += [next(slow) for _ in range(8)]
        self.assertEqual([*fast], self.all_pieces[5:])
        self.assertEqual((slow_pieces + list(slow), self.taken_count), (self.all_pieces, 10))

    def test_its_size_is_that_of_the_compressed_pieces(self) -> None:
        self.keyframe.make_pieces(5)
        half_bytes = self.keyframe.memory_bytes
        self.assertGreater(half_bytes, 5 * 41)
        self.assertLess(half_bytes, 5 * 200)
        list(self.keyframe.pieces())
        self.assertAlmostEqual(self.keyframe.memory_bytes, 2 * half_bytes, delta=20)

    def test_the_beginning_of_a_log_has_no_pieces(self) -> None:
        self.assertEqual((BEGINNING.position, list(BEGINNING.pieces()), BEGINNING.memory_bytes), (START, [], 0))
