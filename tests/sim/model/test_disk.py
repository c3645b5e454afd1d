from twisted.trial.unittest import TestCase

from vizd.sim.model.context import Scheduler
from vizd.sim.model.replica import Disk


class DiskTests(TestCase):
    def test_it_becomes_slow_stays_slow_and_recovers(self) -> None:
        scheduler, disk = Scheduler(0), Disk()
        disk.slow_down(scheduler, 40, for_ms=15_000)
        course: dict[int, float] = {}
        while scheduler.next_due_ms() is not None:
            scheduler.run_next_call()
            course[scheduler.now_ms] = round(disk.slowness, 3)
        slowness = list(course.values())
        self.assertEqual(slowness[:12], sorted(slowness[:12]))
        self.assertEqual((course[12_000], course[28_000] < 40), (40, True))
        self.assertEqual((slowness[12:], slowness[-1]), (sorted(slowness[12:], reverse=True), 1))
        self.assertEqual(scheduler.now_ms, 39_000)
