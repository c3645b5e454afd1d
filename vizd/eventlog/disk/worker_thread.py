"""A thread that runs jobs in the order in which they were added. It keeps blocking file operations off the reactor."""

from collections.abc import Callable
from queue import SimpleQueue
from threading import Thread
from typing import Protocol

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IReactorFromThreads
from twisted.python.failure import Failure

__all__ = ["IWorkerThread", "WorkerThread"]


class IWorkerThread(Protocol):
    """Runs jobs that may block, one after the other. Tests have implementations without a thread."""

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        """Run ``job`` after all earlier jobs. The returned deferred fires with its result or its exception."""

    def stop(self) -> None:
        """Wait until all jobs are finished. No job may be added afterwards."""


class WorkerThread:
    """An ``IWorkerThread`` with a thread of its own, which starts immediately.

    In the reactor's thread pool, jobs could overtake each other, and would wait for unrelated jobs.

    The number of waiting jobs is not limited here: each caller waits for a job before it adds the next one.
    """

    def __init__(self, name: str, reactor: IReactorFromThreads) -> None:
        self._reactor = reactor
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        """``None`` ends the thread."""
        self._thread = Thread(target=self._work, name=name, daemon=True)
        self._thread.start()

    def _work(self) -> None:
        while True:
            job = self._jobs.get()
            if job is None:
                return
            job()

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        done: Deferred[T] = Deferred()

        def run_and_report() -> None:
            try:
                result = job()
            except Exception:
                self._reactor.callFromThread(done.errback, Failure())
            else:
                self._reactor.callFromThread(done.callback, result)

        self._jobs.put(run_and_report)
        return done

    def stop(self) -> None:
        self._jobs.put(None)
        self._thread.join()
