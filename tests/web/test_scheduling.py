"""Tests of ``vizd.web.scheduling``."""

import math

from twisted.internet.defer import CancelledError
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import step
from vizd.web.scheduling import MAX_OVERTAKES, OVERLOADED_SHARE, SLICE_S, ReadScheduler, Urgency


class ReadSchedulerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.turns = ReadScheduler(self.clock)
        self.came: list[str] = []

    def take(self, name: str) -> None:
        self.turns.schedule_read().addCallback(lambda _: self.came.append(name))

    def test_one_reader_is_called_in_each_iteration_in_the_order_of_the_requests(self) -> None:
        for name in "abc":
            self.take(name)
        self.assertEqual(self.came, [])
        for right in (["a"], ["a", "b"], ["a", "b", "c"]):
            step(self.clock)
            self.assertEqual(self.came, right)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_a_second_request_waits_for_the_other_readers(self) -> None:
        def again(_: None) -> None:
            self.came.append("a")
            if self.came.count("a") < 3:
                self.turns.schedule_read().addCallback(again)

        self.turns.schedule_read().addCallback(again)
        for name in "bc":
            self.take(name)
        self.clock.advance(0)
        self.assertEqual(self.came, ["a", "b", "c", "a", "a"])

    def test_a_cancelled_request_uses_no_iteration(self) -> None:
        cancelled = self.turns.schedule_read()
        self.take("b")
        cancelled.cancel()
        self.failureResultOf(cancelled, CancelledError)
        step(self.clock)
        self.assertEqual(self.came, ["b"])

    def test_no_delayed_call_is_left_after_the_only_request_is_cancelled(self) -> None:
        cancelled = self.turns.schedule_read()
        cancelled.cancel()
        self.failureResultOf(cancelled, CancelledError)
        self.clock.advance(0)
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.take("b")
        step(self.clock)
        self.assertEqual(self.came, ["b"])


class OrderOfServiceTests(SynchronousTestCase):
    TURN_S = 0.004

    def setUp(self) -> None:
        self.clock = Clock()
        self.came: list[Urgency] = []
        self.turns = ReadScheduler(self.clock, thread_time=lambda: len(self.came) * self.TURN_S)

    def take(self, urgency: Urgency, count: int = 1) -> None:
        for _ in range(count):
            self.turns.schedule_read(urgency).addCallback(lambda _: self.came.append(urgency))

    def test_an_answer_is_first_and_the_rest_of_a_state_is_last(self) -> None:
        for urgency in reversed(Urgency):
            self.take(urgency)
        self.clock.advance(0)
        names = [urgency.name for urgency in self.came]
        self.assertEqual(names, ["ANSWER", "STATE", "START", "BEHIND", "PAST", "REMAINING"])

    def test_dashboards_that_are_not_live_yet_share_an_iteration_for_a_limited_time(self) -> None:
        for urgency in (Urgency.STATE, Urgency.START, Urgency.BEHIND):
            self.came.clear()
            self.take(urgency, 100)
            step(self.clock)
            self.assertEqual(len(self.came), math.ceil(SLICE_S / self.TURN_S), urgency)
            self.clock.advance(0)

    def test_a_flood_of_requests_does_not_stop_other_readers(self) -> None:
        self.take(Urgency.ANSWER, 100)
        self.take(Urgency.PAST)
        self.clock.advance(0)
        self.assertEqual(self.came.index(Urgency.PAST), MAX_OVERTAKES)

    def test_in_an_overload_other_readers_get_a_share_of_the_time_and_answers_do_not_wait(self) -> None:
        self.turns.is_overloaded = lambda: True
        self.take(Urgency.PAST, 1_000)
        self.clock.pump([0.001] * 5_000)
        used_s = len(self.came) * self.TURN_S
        self.assertApproximates(used_s / (used_s + self.clock.seconds()), OVERLOADED_SHARE, 0.01)
        self.take(Urgency.ANSWER)
        step(self.clock)
        self.assertEqual(self.came[-1], Urgency.ANSWER)

    def test_after_an_overload_all_readers_continue(self) -> None:
        self.turns.is_overloaded = lambda: True
        self.take(Urgency.PAST, 100)
        self.clock.advance(0)
        self.turns.is_overloaded = lambda: False
        self.clock.advance(0.25)
        self.assertEqual((len(self.came), self.clock.getDelayedCalls()), (100, []))
