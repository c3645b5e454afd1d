"""Tests of ``vizd.web.scheduling``."""

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import step
from vizd.web.scheduling import IterationLimit


class IterationLimitTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.gate = IterationLimit(3, self.clock)
        self.done: list[int] = []

    def enter(self, first: int, last: int) -> None:
        for number in range(first, last):
            self.gate.call_when_allowed(lambda number=number: self.done.append(number))

    def test_calls_above_the_limit_run_in_the_next_iterations_in_order(self) -> None:
        self.enter(0, 8)
        self.assertEqual(self.done, [0, 1, 2])
        step(self.clock)
        self.assertEqual(self.done, [0, 1, 2, 3, 4, 5])
        self.enter(8, 9)
        self.assertEqual(len(self.done), 6, "it waits for the earlier calls")
        step(self.clock)
        self.assertEqual(self.done, list(range(9)))

    def test_calls_below_the_limit_run_immediately(self) -> None:
        for number in range(20):
            self.enter(number, number + 1)
            step(self.clock)
        self.assertEqual(self.done, list(range(20)))
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_an_error_in_a_call_does_not_block_later_calls(self) -> None:
        def fail() -> None:
            raise ValueError

        for _ in range(3):
            self.assertRaises(ValueError, self.gate.call_when_allowed, fail)
        self.enter(0, 1)
        step(self.clock)
        self.assertEqual(self.done, [0])

    def test_an_error_in_a_waiting_call_is_logged_and_the_next_ones_run(self) -> None:
        self.enter(0, 3)
        self.gate.call_when_allowed(lambda: 1 / 0)
        self.enter(3, 5)
        step(self.clock)
        self.assertEqual(self.done, [0, 1, 2, 3, 4])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
