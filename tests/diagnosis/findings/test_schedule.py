"""Tests of ``vizd.diagnosis.findings.schedule``."""

from dataclasses import dataclass

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.diagnosis.findings.schedule import MAX_OUTDATED, Schedule

ITEM_COUNT = 5
ADDITIONS = st.lists(st.tuples(st.integers(0, ITEM_COUNT - 1), st.integers(0, 50)), max_size=40)
"""Calls of ``add_item``, each with the index of an item and a time."""


@dataclass(eq=False)
class Item:
    """The least that a ``Schedule`` needs of an item. Items are compared by identity."""

    due_ms: int | None = None
    turn: int = 0


def new_schedule() -> Schedule[Item]:
    """Return a schedule whose owner has nothing to do before an item changes."""
    return Schedule(before_change=lambda item: None)


class ScheduleTests(SynchronousTestCase):
    @given(ADDITIONS, st.integers(0, 60))
    def test_items_are_due_once_at_their_earliest_time_in_order(
        self, additions: list[tuple[int, int]], now_ms: int
    ) -> None:
        schedule = new_schedule()
        items = [Item() for _ in range(ITEM_COUNT)]
        earliest_ms: dict[Item, int] = {}
        for index, at_ms in additions:
            item = items[index]
            schedule.add_item(item, at_ms, ITEM_COUNT)
            earliest_ms[item] = min(at_ms, earliest_ms.get(item, at_ms))

        due = list(schedule.pop_due(now_ms))

        self.assertCountEqual(due, [item for item, at_ms in earliest_ms.items() if at_ms <= now_ms])
        times_ms = [earliest_ms[item] for item in due]
        self.assertEqual(times_ms, sorted(times_ms))
        self.assertEqual(list(schedule.pop_due(now_ms)), [])
        for item in items:
            expected_ms = None if item in due else earliest_ms.get(item)
            self.assertEqual(item.due_ms, expected_ms)

    def test_cancelled_items_are_skipped_and_removed(self) -> None:
        schedule = new_schedule()
        kept = Item()
        schedule.add_item(kept, at_ms=7, item_count=1)
        for _ in range(10 * MAX_OUTDATED):
            cancelled = Item()
            schedule.add_item(cancelled, at_ms=600_000, item_count=1)
            cancelled.due_ms = None
        # Beside the outdated entries, the heap has room for two entries of each item.
        self.assertLessEqual(len(schedule), MAX_OUTDATED + 2)
        self.assertEqual(list(schedule.pop_due(10**9)), [kept])

    def test_an_item_that_is_rescheduled_during_the_iteration_is_yielded_again(self) -> None:
        schedule = new_schedule()
        schedule.add_item(Item(), at_ms=1, item_count=1)
        yield_count = 0
        for item in schedule.pop_due(10):
            yield_count += 1
            if yield_count < 3:
                schedule.add_item(item, at_ms=yield_count, item_count=1)
        self.assertEqual(yield_count, 3)

    def test_the_owner_sees_a_due_item_before_its_time_is_cleared(self) -> None:
        seen_ms: list[int | None] = []
        schedule = Schedule[Item](before_change=lambda item: seen_ms.append(item.due_ms))
        schedule.add_item(Item(), at_ms=7, item_count=1)
        self.assertEqual(seen_ms, [])
        [item] = schedule.pop_due(10)
        self.assertEqual((seen_ms, item.due_ms), ([7], None))
