"""Tests of ``Scheduler`` in ``vizd.sim.model.context``."""

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.search import given
from vizd.sim.model.context import Scheduler


def run(scheduler: Scheduler) -> None:
    while scheduler.next_due_ms() is not None:
        scheduler.run_next_call()


class SchedulerTests(TestCase):
    @given(delays_ms=st.lists(st.integers(0, 50)))
    def test_calls_are_made_in_the_order_of_due_time_and_then_of_scheduling(self, delays_ms: list[int]) -> None:
        scheduler = Scheduler(1_000)
        calls: list[tuple[int, int]] = []
        for number, delay_ms in enumerate(delays_ms):
            scheduler.after(delay_ms, lambda number=number: calls.append((scheduler.now_ms, number)))
        run(scheduler)
        self.assertEqual(calls, sorted((1_000 + delay_ms, number) for number, delay_ms in enumerate(delays_ms)))

    def test_a_call_can_schedule_another(self) -> None:
        scheduler = Scheduler(0)
        calls: list[int] = []
        scheduler.after(5, lambda: scheduler.after(7, lambda: calls.append(scheduler.now_ms)))
        run(scheduler)
        self.assertEqual(calls, [12])

    def test_postponed_calls_keep_their_remaining_delay(self) -> None:
        scheduler = Scheduler(0)
        scheduler.after(5, lambda: None)
        scheduler.postpone(100)
        self.assertEqual((scheduler.now_ms, scheduler.next_due_ms()), (100, 105))

    def test_a_negative_delay_counts_as_zero(self) -> None:
        scheduler = Scheduler(10)
        scheduler.after(-5, lambda: None)
        self.assertEqual(scheduler.next_due_ms(), 10)
