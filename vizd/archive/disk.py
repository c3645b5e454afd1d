"""Lets the reactor use the directory of the archive, whose methods block."""

from collections.abc import Callable
from typing import TypeVar

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from vizd.archive.directory import Directory
from vizd.eventlog.disk.worker_thread import IWorkerThread

__all__ = ["Disk"]

_logger = Logger("vizd.archive")

T = TypeVar("T")


class Disk:
    """The directory of the archive, the thread that works on it, and the failures that its users have reported.

    :ivar error_count: the number of failures to write, read or delete since the start.
    :ivar last_error: the text of the last of them.
    """

    def __init__(self, directory: Directory, start_thread: Callable[[], IWorkerThread]) -> None:
        self.directory = directory
        self.error_count = 0
        self.last_error: str | None = None
        self._start_thread = start_thread
        self._thread: IWorkerThread | None = None

    def start(self) -> None:
        """Start the thread."""
        self._thread = self._start_thread()

    async def stop(self) -> None:
        """Wait for all jobs, let another daemon write to the directory, and stop the thread."""
        # This also waits for all earlier jobs, so that stopping the thread does not block the reactor.
        await self.run(self.directory.release)
        self._started_thread().stop()

    def run(self, job: Callable[[], T]) -> Deferred[T]:
        """Run a blocking job in the thread, after all earlier jobs."""
        return self._started_thread().run(job)

    def report_error(self, text: str) -> None:
        """Log and count a failure. The text is for users."""
        self.error_count += 1
        self.last_error = text
        _logger.error("{text}", text=text)

    def _started_thread(self) -> IWorkerThread:
        if self._thread is None:
            raise RuntimeError("the archive has not been started")
        return self._thread
