"""Tests of ``vizd.eventlog.redis.trimming``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.redis.trimming import TrimPoints

MINUTE_MS = 60_000


class TrimPointsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.points = TrimPoints()
        # An entry every 10 s, so every sixth one becomes a point.
        for number in range(200):
            self.points.add_entry(10_000 * number, f"{number}-0")

    def test_the_newest_point_before_a_time_is_returned(self) -> None:
        for end_ms in (0, 59_999, MINUTE_MS, 10 * MINUTE_MS + 1):
            self.assertEqual(self.points.last_ended_entry(end_ms), f"{end_ms // MINUTE_MS * 6}-0")

    def test_there_is_no_point_if_nothing_is_old_enough(self) -> None:
        self.assertIsNone(self.points.last_ended_entry(-1))
        self.assertIsNone(TrimPoints().last_ended_entry(MINUTE_MS))

    def test_points_are_a_minute_apart_and_old_ones_are_removed(self) -> None:
        self.assertEqual(len(self.points._points), 34)
        self.points.last_ended_entry(30 * MINUTE_MS)
        self.assertEqual(len(self.points._points), 4)
