"""Keeps Python's garbage collector from delaying the ticks.

A full collection examines every object, and stops all threads meanwhile. A busy daemon replaces so many objects that
Python would start one every few seconds, and each would take up to five windows. They find little, because nearly all
objects are freed by their reference count. So this module makes full collections shorter and rarer. The collections of
young objects stay as they are.
"""

import gc

from twisted.application.service import Service
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall

__all__ = ["CHECK_INTERVAL_S", "SUSPENSION_S", "GarbageCollection"]

SUSPENSION_S = 60.0
"""The time without a full collection after each one. They then delay less than 1% of the windows. Old objects in
reference cycles, such as those of a closed connection, stay in memory for up to this much longer."""
CHECK_INTERVAL_S = 2.0
"""Less than the time between the full collections of a daemon in a flood. ``gc.callbacks`` would need no timer, but
Python ignores exceptions in them, also the ``KeyboardInterrupt`` that ends a slow start."""
_NEVER = 2**31 - 1
"""The largest threshold that ``gc`` accepts."""


def _count_full_collections() -> int:
    oldest_generation = gc.get_stats()[-1]
    return int(oldest_generation["collections"])


class GarbageCollection(Service):
    """Suspends automatic full collections for ``SUSPENSION_S`` after each one.

    Start it after the imports and before the daemon is created: all objects that exist at its start are excluded from
    later collections, so their cycles are never freed.
    """

    name = "garbage collection"

    def __init__(self, reactor: IReactorTime) -> None:
        self._reactor = reactor
        self._normal_thresholds = gc.get_threshold()
        self._full_collections = 0
        self._suspended_until_s = 0.0
        self._loop = LoopingCall(self._check)
        self._loop.clock = reactor

    def startService(self) -> None:
        super().startService()
        gc.collect()
        # The objects of the modules are never freed. To examine them is a third of a busy daemon's full collection.
        gc.freeze()
        self._full_collections = _count_full_collections()
        self._loop.start(CHECK_INTERVAL_S, now=False)

    def stopService(self) -> None:
        super().stopService()
        self._loop.stop()
        gc.set_threshold(*self._normal_thresholds)

    def _check(self) -> None:
        now_s = self._reactor.seconds()
        full_collections = _count_full_collections()
        if full_collections > self._full_collections:
            self._full_collections = full_collections
            self._suspended_until_s = now_s + SUSPENSION_S
            young, middle, _ = self._normal_thresholds
            gc.set_threshold(young, middle, _NEVER)
        elif now_s >= self._suspended_until_s:
            gc.set_threshold(*self._normal_thresholds)
