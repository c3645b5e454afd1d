"""Tests of ``vizd.daemon.reactor_clock``."""

from twisted.internet.selectreactor import SelectReactor
from twisted.trial.unittest import SynchronousTestCase

from vizd.daemon.reactor_clock import install_reactor_clock
from vizd.eventlog.redis.connection import SILENCE_TIMEOUT_S

TIME_OF_DAY_S = 1_800_000_000.0


class ReactorClockTests(SynchronousTestCase):
    """A real reactor that is not running, with the shortest timeout for a peer."""

    def setUp(self) -> None:
        self.now_s = 5_000.0
        self.reactor = SelectReactor()
        self.addCleanup(self.reactor.waker.connectionLost, None)
        self.reactor.seconds = lambda: TIME_OF_DAY_S
        self.earlier_timer = self.reactor.callLater(SILENCE_TIMEOUT_S, lambda: None)
        install_reactor_clock(self.reactor, lambda: self.now_s)
        self.timeout = self.reactor.callLater(SILENCE_TIMEOUT_S, lambda: None)

    def wait_for_timeout(self) -> float:
        """Sleep from timer to timer, as an idle reactor does. Return the seconds until the timeout has expired."""
        started_s = self.now_s
        while self.timeout.active():
            self.now_s += self.reactor.timeout()
            self.reactor.runUntilCurrent()
        return self.now_s - started_s

    def test_the_time_of_an_idle_reactor_counts_in_full(self) -> None:
        self.assertEqual(self.wait_for_timeout(), SILENCE_TIMEOUT_S)

    def test_after_a_pause_a_peer_still_has_most_of_its_time(self) -> None:
        self.now_s += 3_600
        self.assertEqual(self.wait_for_timeout(), 3)

    def test_a_timer_from_before_the_installation_fires_at_its_time(self) -> None:
        self.assertEqual(self.earlier_timer.getTime(), self.timeout.getTime())
        self.wait_for_timeout()
        self.assertTrue(self.earlier_timer.called)
