"""Tests of ``vizd.util.listening_time``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.util.listening_time import ListeningTime


class ListeningTimeTests(SynchronousTestCase):
    def test_short_steps_count_completely(self) -> None:
        time = ListeningTime(1_000.0, 2.0)
        for now_s in (1_000.5, 1_001.5, 1_003.5):
            time.count_until(now_s)
        self.assertEqual(time.seconds, 3.5)

    def test_a_pause_counts_as_the_longest_step(self) -> None:
        time = ListeningTime(1_000.0, 2.0)
        time.count_until(1_000.5)
        time.count_until(5_000.0)
        self.assertEqual(time.seconds, 2.5)
        time.count_until(5_000.5)
        self.assertEqual(time.seconds, 3.0)
