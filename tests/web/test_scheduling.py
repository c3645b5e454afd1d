"""Tests of ``vizd.web.scheduling``."""

from twisted.internet.defer import CancelledError
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import step
from vizd.web.scheduling import ReadScheduler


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
