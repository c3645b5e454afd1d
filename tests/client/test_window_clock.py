"""Tests of ``vizd.client.window_clock``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.client.window_clock import LEAD_S, WindowClock


class WindowClockTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = WindowClock()
        self.clock.start(50)
        self.clock.synchronize(30, 100.0)  # Windows end at 100.03, 100.08, ...

    def assert_next(self, earliest_s: float, expected_s: float) -> None:
        next_s = self.clock.next_send_s(earliest_s)
        assert next_s is not None
        self.assertAlmostEqual(next_s, expected_s - LEAD_S)

    def test_messages_are_sent_shortly_before_a_window_ends(self) -> None:
        self.assert_next(100.0, 100.03)
        self.assert_next(100.021, 100.08)
        self.assert_next(103.05, 103.08)
        self.assert_next(99.99, 100.03)

    def test_messages_are_sent_earlier_by_the_round_trip(self) -> None:
        for round_trip_s in (0.014, 0.114):
            self.clock.start(50, round_trip_s)
            self.assert_next(100.0, 100.016)

    def test_each_message_of_the_daemon_corrects_the_times(self) -> None:
        self.clock.synchronize(35, 200.0)
        self.assert_next(200.0, 200.035)

    def test_without_the_length_of_windows_there_are_no_times(self) -> None:
        self.clock.start(0)
        self.assertIsNone(self.clock.next_send_s(100.0))

    def test_short_windows_are_ignored(self) -> None:
        self.clock.start(10)
        self.assertIsNone(self.clock.next_send_s(100.0))
