"""Tests of ``vizd.ingest.allowance``, with a model of what a tick costs."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.ingest.allowance import (
    BUSY_SHARE,
    LIVE_SHARE,
    MAX_STEP,
    MIN_READING_SHARE,
    YIELDING_SHARE,
    Allowance,
    CpuTimes,
)

WINDOW_S = 0.05
EVENT_S = 10e-6
READING_S = 4e-6


class AllowanceTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.allowance = Allowance(50)
        self.times = CpuTimes()

    def run_ticks(
        self, count: int, offered: int = 10**6, live_s: float = 0.0, scheduled_s: float = 0.0, other_s: float = 0.0
    ) -> int:
        """Return the allowance after these ticks. The times are those of each."""
        for _ in range(count):
            events = min(offered, self.allowance.events)
            spent = CpuTimes(events * EVENT_S + live_s + scheduled_s + other_s, events * READING_S, live_s, scheduled_s)
            self.times = CpuTimes(*map(sum, zip(self.times, spent, strict=True)))
            self.allowance.adjust(self.times, was_used_up=offered > events)
        return self.allowance.events

    def assert_takes(self, events: int, share: float) -> None:
        self.assertApproximates(events * EVENT_S / WINDOW_S, share, 0.01)

    def test_a_flood_gets_what_fits_into_a_window(self) -> None:
        self.assert_takes(self.run_ticks(20), BUSY_SHARE)

    def test_live_dashboards_get_their_time_up_to_a_share(self) -> None:
        self.assert_takes(self.run_ticks(20, live_s=0.1 * WINDOW_S), BUSY_SHARE - 0.1)
        self.assert_takes(self.run_ticks(20, live_s=3 * WINDOW_S), BUSY_SHARE - LIVE_SHARE - YIELDING_SHARE)

    def test_clients_that_catch_up_take_only_a_small_share_from_the_nodes(self) -> None:
        self.assert_takes(self.run_ticks(20, scheduled_s=0.03 * WINDOW_S), BUSY_SHARE - 0.03)
        self.assert_takes(self.run_ticks(20, scheduled_s=WINDOW_S), BUSY_SHARE - YIELDING_SHARE)

    def test_other_work_leaves_the_nodes_a_share_and_they_get_the_rest_back_within_a_second(self) -> None:
        self.assert_takes(self.run_ticks(50, other_s=WINDOW_S), MIN_READING_SHARE * EVENT_S / READING_S)
        self.assert_takes(self.run_ticks(20), BUSY_SHARE)

    def test_one_long_step_has_little_effect(self) -> None:
        before = self.run_ticks(20)
        self.assertEqual(self.run_ticks(1, other_s=1.0), round(before * (1 - MAX_STEP)))

    def test_it_does_not_change_while_the_nodes_are_quiet(self) -> None:
        before = self.run_ticks(20)
        self.assertEqual(self.run_ticks(1_000, offered=10), before)
        self.assertEqual(self.run_ticks(1_000, offered=10, other_s=WINDOW_S), before)
