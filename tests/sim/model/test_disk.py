"""Tests of ``Disk`` in ``vizd.sim.model.replica``."""

from twisted.trial.unittest import TestCase

from vizd.sim.model.context import Scheduler
from vizd.sim.model.replica import Disk


class DiskTests(TestCase):
    def test_it_becomes_slow_stays_slow_and_recovers(self) -> None:
        scheduler = Scheduler(0)
        disk = Disk()
        disk.slow_down(scheduler, 40, for_ms=15_000)
        slowness_by_ms: dict[int, float] = {}
        while scheduler.next_due_ms() is not None:
            scheduler.run_next_call()
            slowness_by_ms[scheduler.now_ms] = round(disk.slowness, 3)
        slowness = list(slowness_by_ms.values())
        self.assertEqual(slowness[:12], sorted(slowness[:12]))
        self.assertEqual(slowness_by_ms[12_000], 40)
        self.assertLess(slowness_by_ms[28_000], 40)
        self.assertEqual(slowness[12:], sorted(slowness[12:], reverse=True))
        self.assertEqual(slowness[-1], 1)
        self.assertEqual(scheduler.now_ms, 39_000)
