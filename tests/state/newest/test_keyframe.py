"""Tests of ``vizd.state.newest.keyframe``: a restored projection is equal to the original."""

from collections.abc import Sequence
from itertools import islice

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import fsyncs, window, window_event
from tests.support.folds.state_model import MAX_AGE_MS, Model, SmallProjection, holds, nodes, view_contents
from tests.support.folds.strategies import RAFT, Step, WindowWriter, steps
from tests.support.search import given
from vizd.events.catalogue import KINDS
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection


def restored(keyframe: Sequence[bytes], max_keys: int = 10**6, max_bytes: int = 1 << 30) -> Projection:
    """Restore a projection from all pieces of a keyframe."""
    projection = SmallProjection(MAX_AGE_MS, max_keys, max_bytes)
    restored_pieces = sum(1 for _ in restore_projection(projection, iter(keyframe)))
    assert restored_pieces == len(keyframe) - 1, "the last piece has no content"
    return projection


class RestoredKeyframes(TestCase):
    """A restored projection that folds the later windows has the same state as the original."""

    def check(self, given_steps: list[Step], at: int, max_keys: int = 10**6) -> None:
        """Make a keyframe after ``at`` windows, restore it, and compare the states after each later window."""
        windows = list(WindowWriter().windows(given_steps))
        at = min(at, len(windows))
        model = Model(MAX_AGE_MS, max_keys)
        original = SmallProjection(MAX_AGE_MS, max_keys)
        for next_window in windows[:at]:
            model.fold(next_window)
            original.fold(next_window)
        view = original.view()
        pieces = encode_view(view)
        keyframe = [next(pieces)]
        for next_window in windows[at:]:  # The pieces are made while windows are folded.
            original.fold(next_window)
            keyframe += islice(pieces, 1)
        keyframe += pieces
        projection = restored(keyframe, max_keys)
        self.assertEqual(view_contents(projection.view()), view_contents(view))
        for next_window in windows[at:]:
            projection.fold(next_window)
            model.fold(next_window)
            self.assertEqual(holds(projection.view()), model.fragments())
            self.assertEqual(nodes(projection.view()), model.nodes)
            self.assertEqual(projection.truncated, model.truncated)
        self.assertEqual(view_contents(projection.view()), view_contents(original.view()))

    @given(steps(), st.integers(0, 12))
    def test_any_log(self, given_steps: list[Step], at: int) -> None:
        self.check(given_steps, at)

    @given(steps(RAFT, max_size=20), st.integers(0, 20))
    def test_terms_and_incarnations(self, given_steps: list[Step], at: int) -> None:
        self.check(given_steps, at)

    @given(steps(max_size=20), st.integers(0, 20), st.integers(0, 6))
    def test_a_bounded_number_of_keys(self, given_steps: list[Step], at: int, max_keys: int) -> None:
        self.check(given_steps, at, max_keys)

    @given(steps(), st.integers(0, 20))
    def test_a_projection_with_smaller_bounds_keeps_the_newest_entries(
        self, given_steps: list[Step], max_keys: int
    ) -> None:
        original = SmallProjection(MAX_AGE_MS)
        for next_window in WindowWriter().windows(given_steps):
            original.fold(next_window)
        held = holds(original.view())
        projection = restored(list(encode_view(original.view())), max_keys)
        self.assertEqual(holds(projection.view()), held[:max_keys])
        self.assertEqual(projection.truncated, len(held) > max_keys)
        self.assertEqual(len(restored(list(encode_view(original.view())), max_bytes=0)), 0)

    def test_the_term_of_a_shard_is_restored_only_with_its_event(self) -> None:
        original = Projection(MAX_AGE_MS)
        elections = [window_event("Raft.LeaderElected", shard=shard, term=9) for shard in (1, 2)]
        original.fold(window(elections))
        projection = restored(list(encode_view(original.view())), max_keys=1)
        lower = window_event("Raft.LeaderElected", shard=1, term=3)
        projection.fold(window([lower], opened_ms=2_000, seq=2))
        self.assertEqual(holds(projection.view()), [lower[1]])

    def test_the_restored_projection_can_have_another_chunk_size(self) -> None:
        original = Projection(MAX_AGE_MS)
        original.fold(window([event for node in range(700) for event in fsyncs(1, node)]))
        keyframe = list(encode_view(original.view()))
        self.assertEqual(view_contents(restored(keyframe).view()), view_contents(original.view()))

    def test_an_empty_projection(self) -> None:
        keyframe = list(encode_view(Projection(MAX_AGE_MS).view()))
        self.assertEqual(restored(keyframe).view().position, Projection(MAX_AGE_MS).view().position)


class DamagedKeyframes(TestCase):
    """A keyframe that can't be restored raises an error that says why."""

    def setUp(self) -> None:
        projection = SmallProjection(MAX_AGE_MS)
        names = [str(kind) for kind in KINDS if kind.key]
        projection.fold(window([window_event(name) for name in names]))
        self.keyframe = list(encode_view(projection.view()))

    def refused(self, keyframe: Sequence[bytes], why: str) -> None:
        with self.assertRaisesRegex(ValueError, why):
            restored(keyframe)

    def test_a_changed_byte_is_detected(self) -> None:
        for index, piece in enumerate(self.keyframe):
            for at in range(len(piece)):
                damaged = piece[:at] + bytes([piece[at] ^ 0x10]) + piece[at + 1 :]
                self.refused([*self.keyframe[:index], damaged], f"keyframe, piece {index}: ")

    def test_an_incomplete_piece_is_detected(self) -> None:
        for length in range(len(self.keyframe[1])):
            self.refused([self.keyframe[0], self.keyframe[1][:length]], "keyframe, piece 1: ")

    def test_a_missing_or_moved_piece_is_detected(self) -> None:
        for index in range(len(self.keyframe)):
            without = self.keyframe[:index] + self.keyframe[index + 1 :]
            self.refused(without, "keyframe: the last piece is missing|it has the index")
            if index < len(without):
                self.refused([*without, self.keyframe[index]], "it has the index|the last piece is missing")
        self.refused([], "the last piece is missing")

    def test_an_additional_piece_is_detected(self) -> None:
        self.refused([*self.keyframe, self.keyframe[-1]], "it follows the last piece")

    def test_another_version_is_refused(self) -> None:
        self.refused(
            [b"\2" + self.keyframe[0][1:]], "keyframe, piece 0: it has version 2, but only version 1 can be read"
        )

    def test_only_a_new_projection_can_be_restored(self) -> None:
        projection = Projection(MAX_AGE_MS)
        projection.fold(window([]))
        with self.assertRaisesRegex(ValueError, "needs a new projection, but this one is at window 1"):
            next(restore_projection(projection, self.keyframe))
