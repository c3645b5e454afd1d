"""Logs on disk for tests."""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred, execute
from twisted.trial.unittest import TestCase

from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.keyframe import STATE


class InlineWorker:
    """An ``IWorkerThread`` that runs each job immediately in the calling thread."""

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        return execute(job)

    def stop(self) -> None:
        pass


class Directories(TestCase):
    """A test case that closes its logs at the end of the test."""

    def directory(self) -> Path:
        """Return a new path."""
        return Path(self.mktemp())

    async def opened(
        self,
        directory: Path,
        *,
        max_age_ms: int = 3_600_000,
        max_bytes: int = 1 << 30,
        keyframe: Callable[[], Iterable[bytes]] = tuple,
    ) -> DiskLog:
        """Return the log in ``directory``."""
        log = DiskLog(
            directory, "here", max_age_ms, max_bytes, reactor, lambda: ((STATE, piece) for piece in keyframe())
        )
        log.start()
        self._open = [*getattr(self, "_open", []), log]
        return log

    async def shut(self, log: DiskLog) -> None:
        """Close the log before the end of the test."""
        self._open.remove(log)
        await log.close()

    async def tearDown(self) -> None:
        for log in getattr(self, "_open", []):
            await log.close()


def opened_here(directory: Path, clock: Any, max_age_ms: int, max_bytes: int) -> DiskLog:
    """Return a log whose reads and writes do not wait."""
    log = DiskLog(directory, "here", max_age_ms, max_bytes, clock, tuple)
    log._start(InlineWorker(), [InlineWorker()])
    return log


class HeldWorker(InlineWorker):
    """An ``IWorkerThread`` whose jobs wait until the test runs them, like a slow disk."""

    def __init__(self) -> None:
        self.jobs: list[Callable[[], Any]] = []

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        done: Deferred[T] = Deferred()
        self.jobs.append(lambda: execute(job).chainDeferred(done))
        return done

    def go(self) -> None:
        self.jobs.pop(0)()
