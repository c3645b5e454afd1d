"""Hands log events to a thread that writes them, so that no other thread waits for a terminal, a pipe or a file."""

import threading
import time
from collections.abc import Callable, Sequence

from twisted.logger import ILogObserver, LogEvent, LogLevel
from zope.interface import implementer

__all__ = ["LogQueue"]


@implementer(ILogObserver)
class LogQueue:
    """A bounded queue of log events, which any thread may add to.

    The events are formatted by the thread that writes them, because a traceback is made from source files. So the
    values in an event must not change after it is logged.

    :cvar MAX_EVENTS: at about 1 KB each, enough for a connect and a disconnect of each of 10,000 dashboards. Further
        events are counted and dropped.
    """

    MAX_EVENTS = 20_000

    def __init__(self, write: Callable[[Sequence[LogEvent]], None]) -> None:
        """:param write: gets all events that have waited. It may block, and raise an exception."""
        self._write = write
        # Its lock is reentrant. That is needed, because a signal or a garbage collection can come at any time.
        self._changed = threading.Condition()
        self._is_started = False
        self._events: list[LogEvent] = []
        self._dropped_count = 0
        self._jobs: set[Callable[[], None]] = set()
        self._is_writing = False
        self._failed_count = 0
        """The events that could not be written since the last successful write."""
        self._last_error = ""

    def __call__(self, event: LogEvent) -> None:
        with self._changed:
            if len(self._events) < self.MAX_EVENTS:
                self._events.append(event)
                self._changed.notify_all()
            else:
                self._dropped_count += 1

    def call_before_next_write(self, job: Callable[[], None]) -> None:
        """Let the thread that writes call ``job`` soon. If it waits already, it is not added again."""
        with self._changed:
            self._jobs.add(job)
            self._changed.notify_all()

    def start(self) -> None:
        """Start to write, unless that has been done. The thread would not survive a later fork."""
        with self._changed:
            if self._is_started:
                return
            self._is_started = True
        thread = threading.Thread(target=self._run, name="log output", daemon=True)
        try:
            # This waits for the new thread, in which a finalizer may log meanwhile. So the lock has to be free.
            thread.start()
        except RuntimeError:
            # The system has refused a thread. The next flush tries again, instead of waiting for its whole timeout.
            self._is_started = False
            raise

    def flush(self, timeout_s: float) -> None:
        """Wait until all events are written, for at most this time."""
        self.start()
        with self._changed:
            self._changed.wait_for(lambda: not (self._has_work() or self._is_writing), timeout_s)

    def _has_work(self) -> bool:
        return bool(self._events or self._jobs)

    def _run(self) -> None:
        while True:
            with self._changed:
                self._is_writing = False
                self._changed.notify_all()
                self._changed.wait_for(self._has_work)
                self._is_writing = True
                events, self._events = self._events, []
                jobs, self._jobs = self._jobs, set()
                dropped_count, self._dropped_count = self._dropped_count, 0
            for job in jobs:
                try:
                    job()
                except OSError as error:
                    # Otherwise the thread would end, and no later line would be written.
                    events.append(_warning("the log output could not be reopened or rotated: {why}", why=str(error)))
            if events:
                self._write_with_losses(events, dropped_count)

    def _write_with_losses(self, events: list[LogEvent], dropped_count: int) -> None:
        """Write events, and a line in each place where some are missing.

        :param dropped_count: how many did not fit into the queue. It was full until now, so they came after these.
        """
        before = [_loss(self._failed_count, self._last_error)] if self._failed_count else []
        after = [_loss(dropped_count, "the output was blocked or too slow")] if dropped_count else []
        try:
            self._write([*before, *events, *after])
        except Exception as error:
            self._failed_count += len(events) + dropped_count
            self._last_error = f"they could not be written ({error})"
        else:
            self._failed_count = 0


def _loss(count: int, why: str) -> LogEvent:
    return _warning("{count:,} log lines are missing here: {why}", count=count, why=why)


def _warning(text: str, **values: object) -> LogEvent:
    return {
        "log_time": time.time(),
        "log_level": LogLevel.warn,
        "log_namespace": "vizd.log_output",
        "log_format": text,
        **values,
    }
