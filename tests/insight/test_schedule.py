"""Tests of ``vizd.insight.cases``."""

from dataclasses import dataclass

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.insight.cases import Schedule


@dataclass(eq=False)
class Thing:
    due_ms: int | None = None
    turn: int = 0


class ScheduleTests(SynchronousTestCase):
    @given(st.lists(st.tuples(st.integers(0, 4), st.integers(0, 50)), max_size=40), st.integers(0, 60))
    def test_items_are_due_once_at_their_earliest_time_in_order(self, puts: list[tuple[int, int]], now_ms: int) -> None:
        agenda, things = Schedule[Thing](), [Thing() for _ in range(5)]
        earliest: dict[int, int] = {}
        for number, at_ms in puts:
            agenda.add_item(things[number], at_ms, len(things))
            earliest[number] = min(at_ms, earliest.get(number, at_ms))
        due = [things.index(each) for each in agenda.pop_due(now_ms)]
        self.assertEqual(sorted(due), sorted(number for number, at_ms in earliest.items() if at_ms <= now_ms))
        self.assertEqual([earliest[number] for number in due], sorted(earliest[number] for number in due))
        self.assertEqual(list(agenda.pop_due(now_ms)), [])
        self.assertEqual(
            [each.due_ms for each in things],
            [None if number in due else earliest.get(number) for number in range(5)],
        )

    def test_cancelled_items_are_skipped_and_removed(self) -> None:
        agenda = Schedule[Thing]()
        kept = Thing()
        agenda.add_item(kept, 7, 1)
        for _ in range(10_000):
            thing = Thing()
            agenda.add_item(thing, 600_000, 1)
            thing.due_ms = None
        self.assertLess(len(agenda), 1_100)
        self.assertEqual(list(agenda.pop_due(10**9)), [kept])

    def test_an_item_that_is_rescheduled_during_the_iteration_is_yielded_again(self) -> None:
        agenda, thing = Schedule[Thing](), Thing()
        agenda.add_item(thing, 1, 1)
        taken = 0
        for each in agenda.pop_due(10):
            taken += 1
            if taken < 3:
                agenda.add_item(each, taken, 1)
        self.assertEqual(taken, 3)
