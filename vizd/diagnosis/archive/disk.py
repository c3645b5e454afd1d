"""Lets the reactor use the directory of the archive, whose methods block."""

import time
from collections.abc import Callable
from queue import Empty, SimpleQueue

from twisted.internet.defer import Deferred, execute
from twisted.logger import Logger

from vizd.diagnosis.archive.directory import Directory
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.util.hang_detector import HangDetector

__all__ = ["Disk"]

_logger = Logger("vizd.archive")


_HANGS_AFTER_S = 10
"""A job is reported after this time. The largest one reads or syncs a file, for which a slow disk needs seconds."""
START_WAIT_S = 2.0
"""A daemon waits this long for its archive before it opens its ports. A full archive is read in less."""


class Disk:
    """The directory of the archive, the thread that works on it, and the failures that its users have reported.

    :ivar error_count: the number of failures to write, read or delete since the start.
    :ivar last_error: the text of the last of them.
    :ivar is_hanging: a job has not ended for ``_HANGS_AFTER_S``.
    """

    def __init__(self, directory: Directory, start_thread: Callable[[], IWorkerThread]) -> None:
        self.directory = directory
        self.error_count = 0
        self.last_error: str | None = None
        self.is_hanging = False
        self._start_thread = start_thread
        self._thread: IWorkerThread | None = None
        self._is_stopped = False
        self._jobs = HangDetector()
        self._start_deadline_s = 0.0

    def start(self) -> None:
        """Start the thread."""
        self._thread = self._start_thread()
        self._start_deadline_s = time.monotonic() + START_WAIT_S

    async def stop(self) -> None:
        """Wait for all jobs, let another daemon write to the directory, and stop the thread."""
        self._is_stopped = True
        # This also waits for all earlier jobs, so that stopping the thread does not block the reactor.
        await self.run(self.directory.release)
        self._started_thread().stop()

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        """Run a blocking job in the thread, after all earlier jobs."""
        thread = self._started_thread()

        def run_and_count() -> T:
            try:
                return job()
            finally:
                self._jobs.end_job()

        self._jobs.begin_job()
        return thread.run(run_and_count)

    def read[T](self, job: Callable[[], T]) -> Deferred[T]:
        """Like ``run``, for a job of an HTTP answer, which changes no file. It also works after ``stop``.

        The answers of a daemon continue when a new one replaces it. Each has one job at a time, so the limits on
        requests also limit the threads that are started here.
        """
        if not self._is_stopped:
            return self.run(job)
        thread = self._start_thread()
        # The caller may cancel ``result``. If that ended ``running``, the stop of the thread would block the reactor.
        result: Deferred[T] = Deferred()
        running = thread.run(job)
        running.addCallbacks(result.callback, result.errback)
        running.addCallback(lambda _: thread.stop())
        return result

    def run_at_start[T](self, job: Callable[[], T]) -> Deferred[T]:
        """Like ``run``, but block for the result, until ``START_WAIT_S`` after ``start`` at most."""
        outcomes: SimpleQueue[Deferred[T]] = SimpleQueue()
        running = self.run(lambda: outcomes.put(execute(job)))
        try:
            return outcomes.get(timeout=max(0, self._start_deadline_s - time.monotonic()))
        except Empty:
            return running.addCallback(lambda _: outcomes.get())

    def report_hang(self) -> None:
        """Report it if a job has begun or ceased to hang. Call this every ``hang_detector.CHECK_INTERVAL_S``."""
        self._jobs.check()
        is_hanging = self._jobs.hanging_s >= _HANGS_AFTER_S
        if is_hanging and not self.is_hanging:
            self.report_error(
                f"an operation on {self.directory.path} has not ended for {_HANGS_AFTER_S} s: until it does, no"
                " incident is saved or read there; check its file system"
            )
        elif self.is_hanging and not is_hanging:
            _logger.info("the operation on {path} has ended", path=str(self.directory.path))
        self.is_hanging = is_hanging

    def report_error(self, text: str) -> None:
        """Log and count a failure. The text is for users."""
        self.error_count += 1
        self.last_error = text
        _logger.error("{text}", text=text)

    def _started_thread(self) -> IWorkerThread:
        if self._thread is None:
            raise RuntimeError("the archive has not been started")
        return self._thread
