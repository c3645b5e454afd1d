"""Flushes the publishers that a program has not closed, when the program ends.

Their threads are daemon threads, so they still run then. Python ends them after the last ``atexit`` handler.
"""

import atexit
import multiprocessing.util
import os
from concurrent.futures import Future, wait
from functools import cache
from typing import Protocol
from weakref import WeakSet

__all__ = ["EXIT_FLUSH_S", "flush_at_exit"]

EXIT_FLUSH_S = 2.0
"""The time for all publishers together. It is enough to connect and send, and delays little if no daemon runs."""


class _Flushable(Protocol):
    def begin_exit_flush(self, timeout_s: float) -> Future[bool] | None:
        """Start to flush, without waiting; ``None``: there is nothing to wait for."""

    def warn_of_abandoned_events(self) -> None:
        """Log the number of events that the end of the program leaves without an ack, if there are any."""


_publishers: WeakSet[_Flushable] = WeakSet()


def flush_at_exit(publisher: _Flushable) -> None:
    """Include a publisher of this process. This does not keep it alive."""
    _publishers.add(publisher)
    _flush_at_end_of_child(os.getpid())


@cache
def _flush_at_end_of_child(_pid: int) -> None:
    """Arrange the flush in a forked child of ``multiprocessing``, once for each process.

    Such a child ends with ``os._exit``, which skips ``atexit``. Before that, it runs its finalizers.
    """
    if multiprocessing.parent_process() is not None and multiprocessing.get_start_method() != "spawn":
        multiprocessing.util.Finalize(None, _flush_all, exitpriority=0)


@atexit.register
def _flush_all() -> None:
    flushes = {publisher: publisher.begin_exit_flush(EXIT_FLUSH_S) for publisher in list(_publishers)}
    # In newer versions of Python, a forked child calls this both as a finalizer and at its exit.
    _publishers.clear()
    finished, _ = wait([flush for flush in flushes.values() if flush is not None], timeout=EXIT_FLUSH_S)
    for publisher, flush in flushes.items():
        # After a successful flush, a disk probe may have added an event. The program has not emitted that one.
        has_succeeded = flush is not None and flush in finished and not flush.cancelled() and flush.result()
        if not has_succeeded:
            publisher.warn_of_abandoned_events()


# The parent sends the events that the child has inherited. Windows has no fork.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_publishers.clear)
