"""Tests of ``vizd.web.websocket.budget_waker``."""

from twisted.internet.task import Clock

from tests.support.stream.budget_case import StreamCase, heats
from vizd.web.websocket.budget_waker import CHECK_EVERY_S, BudgetWaker


class BudgetWakerTests(StreamCase):
    def setUp(self) -> None:
        super().setUp()
        self.woken = 0
        self.clock = Clock()
        self.nudge = BudgetWaker(self.log, self.streams, self.wake, self.clock)
        self.nudge.startService()
        self.addCleanup(self.nudge.stopService)

    def wake(self) -> None:
        self.woken += 1

    def test_clients_are_woken_while_events_wait_and_the_log_does_not_grow(self) -> None:
        client = self.client(100)
        self.window(*heats(range(300)))
        heard = client.hear_all()
        while self.streams.has_waiting_events:
            before = self.woken
            self.clock.pump([CHECK_EVERY_S] * 2)
            self.pass_time(2_000 * CHECK_EVERY_S)
            self.assertGreater(self.woken, before)
            heard += client.hear_all()
        self.woken = 0
        self.clock.pump([CHECK_EVERY_S] * 10)
        self.assertEqual(self.woken, 0, "nothing is waiting")

    def test_clients_are_not_woken_while_the_log_grows(self) -> None:
        self.client(20)
        for _ in range(20):
            self.window(*heats(range(300)))
            self.clock.advance(CHECK_EVERY_S)
        self.assertEqual(self.woken, 0)

    def test_clients_are_not_woken_after_the_service_has_stopped(self) -> None:
        self.client(20)
        self.window(*heats(range(300)))
        self.clients[0].hear_all()
        self.nudge.stopService()
        self.clock.pump([CHECK_EVERY_S] * 10)
        self.assertEqual((self.woken, self.clock.getDelayedCalls()), (0, []))
