"""Tests of ``vizd.daemon.garbage_collection``, with the collector of this process."""

import gc
import weakref

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from vizd.daemon.garbage_collection import CHECK_INTERVAL_S, SUSPENSION_S, GarbageCollection

THRESHOLDS = (100, 2, 2)
"""Low, so that few objects start a full collection."""


class Cycle:
    """An object that only the collector can free."""

    def __init__(self) -> None:
        self.itself = self


class GarbageCollectionTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.addCleanup(gc.set_threshold, *gc.get_threshold())
        gc.set_threshold(*THRESHOLDS)
        self.clock = Clock()
        self.service = GarbageCollection(self.clock)
        self.service.startService()

    def old_garbage(self) -> weakref.ref[Cycle]:
        """Return a cycle that has survived a full collection, which the service has noticed."""
        cycle = Cycle()
        gc.collect()
        self.clock.advance(CHECK_INTERVAL_S)
        return weakref.ref(cycle)

    def allocate(self) -> None:
        """Make enough objects for several full collections."""
        _ = [[] for _ in range(20_000)]

    def test_the_next_full_collection_waits_until_the_suspension_has_ended(self) -> None:
        self.addCleanup(self.service.stopService)
        garbage = self.old_garbage()
        self.clock.advance(SUSPENSION_S - CHECK_INTERVAL_S)
        self.allocate()
        self.assertIsNotNone(garbage())

        self.clock.advance(CHECK_INTERVAL_S)
        self.allocate()
        self.assertIsNone(garbage())

    def test_young_cycles_are_freed_during_the_suspension(self) -> None:
        self.addCleanup(self.service.stopService)
        self.old_garbage()
        young_garbage = weakref.ref(Cycle())
        self.allocate()
        self.assertIsNone(young_garbage())

    def test_stopping_ends_the_suspension(self) -> None:
        garbage = self.old_garbage()
        self.service.stopService()
        self.allocate()
        self.assertIsNone(garbage())
        self.assertEqual(self.clock.getDelayedCalls(), [])
