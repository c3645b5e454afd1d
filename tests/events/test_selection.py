"""Tests of ``vizd.events.selection``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.events.selection import MAX_ID, TYPES_ITEMS, IdSelection, KindSelection


class KindSelectionTests(SynchronousTestCase):
    def test_the_error_for_an_unknown_name_gives_the_nearest_right_one(self) -> None:
        for wrong, right in (
            ("L0Stall", "Lsm.L0Stall"),
            ("-fsync", "-Wal.Fsync"),
            ("not:Wal", "-Wal"),
            ("Wal.L0Stall", "Lsm.L0Stall"),
            ("lsm.l0_stall", "Lsm.L0Stall"),
            ("Waal", "Wal"),
            ("election", "Raft.LeaderElected"),
            ("dead", "Swim.Confirm"),
            ("-votes", "-Raft.VoteReq,-Raft.VoteGranted"),
        ):
            error = self.assertRaises(ValueError, KindSelection.parse, [wrong])
            self.assertIn(f"use {right} if you mean that", str(error))

    def test_an_error_repeats_only_the_start_of_a_long_name(self) -> None:
        error = self.assertRaises(ValueError, KindSelection.parse, ["x" * 60_000])
        self.assertLess(len(str(error)), 300)

    @given(st.lists(st.sampled_from(TYPES_ITEMS)))
    def test_its_names_give_the_same_selection(self, items: list[str]) -> None:
        selection = KindSelection.parse(items)
        self.assertEqual(KindSelection.parse(selection.names()), selection)


class IdSelectionTests(SynchronousTestCase):
    def test_ids_are_numbers_or_texts_and_may_be_exclusions(self) -> None:
        selection = IdSelection.parse([0, "02", str(MAX_ID), "not:0"])
        self.assertEqual((selection.included, selection.excluded), ({0, 2, MAX_ID}, {0}))

    def test_the_error_names_an_invalid_id(self) -> None:
        wrong = ("x", "-1", "1.0", "1;2", "\u0661", "²", "0x1", "1e3", "+1", str(MAX_ID + 1), "9" * 5_000)
        for text in (*wrong, "000000000004294967296", "0" * 5_000 + "1" * 11):
            error = self.assertRaises(ValueError, IdSelection.parse, [1, text, 2])
            self.assertTrue(str(error).startswith(f"{text[:40]!r} is not"), str(error))

    @given(st.text())
    def test_any_text_is_an_id_or_an_error(self, text: str) -> None:
        try:
            selection = IdSelection.parse([text])
        except ValueError as why:
            self.assertIn("is not an id", str(why))
        else:
            [number] = selection.included | selection.excluded
            self.assertTrue(0 <= number <= MAX_ID)
