"""The archive as a service: it reads the directory at the start, and then works in *rounds*, one at a time.

A round first tries the lock of the directory. With the lock, it lets ``IncidentSaver`` save the incidents that are due
and delete old ones. It also lets ``AvailabilitySaver`` save the record of when all shards took writes. Without the
lock, the round only reads what another daemon has saved.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, TypeVar

from twisted.application.service import Service
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.logger import Logger

from vizd.archive.availability_saver import AvailabilitySaver
from vizd.archive.catalog import Catalog
from vizd.archive.directory import Directory, describe_error
from vizd.archive.expiry import Expiry
from vizd.archive.saver import IncidentSaver, WriteFile
from vizd.availability.fold import Availability
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.incidents.fold import Incidents

__all__ = ["Archive", "Clocks", "Retention"]

_logger = Logger("vizd.archive")

T = TypeVar("T")

_CHECK_INTERVAL_MS = 1_000
"""How often the plan is asked. Its own intervals are at least some seconds."""
_CLEAN_INTERVAL_MS = 60_000
"""Old incidents are deleted at least this often, and after each save."""
_STANDBY_INTERVAL_MS = 10_000
"""While another daemon writes, the lock is tried and the directory is read this often.

Even the shortest log keeps its events for this time, so they are still there when this daemon takes over.
"""
_STOP_TIMEOUT_S = 8.0
"""For saving the open incidents when the daemon stops; a part of ``vizd.service.DRAIN_TIMEOUT_S``."""


@dataclass(frozen=True, slots=True)
class Retention:
    """The options that the archive depends on.

    :ivar max_age_ms: an incident is deleted this long after its last save.
    :ivar max_bytes: the size of all incidents. One file may have half of it.
    :ivar history_ms: the maximum age of the log.
    """

    max_age_ms: int
    max_bytes: int
    history_ms: int


@dataclass(frozen=True, slots=True)
class Clocks:
    """The clocks beside that of the log.

    :ivar wall_ms: returns milliseconds since the Unix epoch; it may jump.
    :ivar monotonic: returns seconds from any start.
    """

    wall_ms: Callable[[], int]
    monotonic: Callable[[], float]

    def monotonic_ms(self) -> int:
        """Return milliseconds from any start."""
        return round(self.monotonic() * 1_000)


class Archive(Service):
    """Follows the incidents of a log. Its time is that of the log, so it does nothing while the log stalls.

    If another daemon writes to the directory, this one stands by: it only reads, until the other one stops.

    :ivar availability: the saved record, and that of the log up to some seconds ago.
    :ivar error_count: the number of failures to write, read or delete since the start.
    :ivar last_error: the text of the last of them.
    """

    name = "archive"

    def __init__(
        self,
        directory: Directory,
        retention: Retention,
        log: ILog,
        incidents: Incidents,
        availability: Availability,
        write_file: WriteFile,
        reactor: Any,
        clocks: Clocks,
        start_thread: Callable[[], IWorkerThread],
    ) -> None:
        """:param start_thread: returns the thread for all work on the disk."""
        self.directory = directory
        self.catalog = Catalog(incidents)
        self.error_count = 0
        self.last_error: str | None = None
        self._log = log
        self._incidents = incidents
        self._reactor = reactor
        self._start_thread = start_thread
        expiry = Expiry(retention.max_age_ms, clocks.wall_ms, clocks.monotonic_ms)
        self._saver = IncidentSaver(
            directory=directory,
            catalog=self.catalog,
            expiry=expiry,
            max_bytes=retention.max_bytes,
            log=log,
            history_ms=retention.history_ms,
            incidents=incidents,
            write_file=write_file,
            on_disk=self.on_disk,
            report_error=self.report_error,
        )
        self._availability_saver = AvailabilitySaver(
            directory=directory,
            of_log=availability,
            expiry=expiry,
            on_disk=self.on_disk,
            report_error=self.report_error,
        )
        self.availability = self._availability_saver.record

        self._round: Deferred[None] | None = None
        """The newest round, which may have ended."""
        self._is_standby = False
        self._read_changed_ns: int | None = None
        """``Directory.changed_ns`` when it was last read on standby."""

        # When each periodic job last ran.
        self._checked_ms = 0
        self._cleaned_ms = 0

    def report_error(self, text: str) -> None:
        """Log and count a failure."""
        self.error_count += 1
        self.last_error = text
        _logger.error("{text}", text=text)

    def on_disk(self, job: Callable[[], T]) -> Deferred[T]:
        """Run ``job`` in the thread of the archive."""
        return self._thread.run(job)

    # Starting and stopping.

    def startService(self) -> None:
        """Read the directory. If it can't be used, this is reported, and each save tries again."""
        super().startService()
        self._thread = self._start_thread()
        self._set_standby(not self.directory.acquire())
        if not self._is_standby:
            self.directory.writer.delete_leftover()
        self._load_catalog()
        self._availability_saver.load()
        for incident in self._incidents.between(None, None):
            self._saver.follow(incident)
        self._incidents.listen(lambda incident, _: self._saver.follow(incident))
        self._log.listen(self._start_due_work)

    def _load_catalog(self) -> None:
        try:
            self.catalog.entries, self.catalog.usage, problems = self.directory.read()
        except OSError as error:
            problems = [f"the incidents in {self.directory.path} can't be read: {describe_error(error)}"]
        for problem in problems:
            self.report_error(problem)

    def stopService(self) -> Deferred[None]:
        """Save the incidents that are not final."""
        super().stopService()
        return ensureDeferred(self._stop())

    async def _stop(self) -> None:
        if self._round is not None:
            self._round.cancel()
        saving = ensureDeferred(self._run_round(self._saver.pending_ids()))
        timeout = self._reactor.callLater(_STOP_TIMEOUT_S, saving.cancel)
        try:
            await saving
        except CancelledError:
            self.report_error(f"the daemon stops, and {_STOP_TIMEOUT_S:.0f} s were too short to save its incidents")
        else:
            timeout.cancel()
        # This also waits for all earlier jobs of the thread, so that ``stop`` does not block the reactor.
        await self.on_disk(self.directory.release)
        self._thread.stop()

    # Rounds.

    def _start_due_work(self, window: Window) -> None:
        """Start the work that is due. This is called for each window, and looks at the incidents once a second."""
        now_ms = window.end_ms
        self._availability_saver.copy_if_due(now_ms)

        interval_ms = _STANDBY_INTERVAL_MS if self._is_standby else _CHECK_INTERVAL_MS
        is_working = self._round is not None and not self._round.called
        if now_ms - self._checked_ms < interval_ms or is_working or not self.running:
            return
        self._checked_ms = now_ms
        due_ids = self._saver.due_ids()
        is_cleaning_due = now_ms - self._cleaned_ms >= _CLEAN_INTERVAL_MS
        if due_ids or is_cleaning_due or self._is_standby:
            self._cleaned_ms = now_ms
            self._round = ensureDeferred(self._run_round(due_ids))
            self._round.addErrback(lambda failure: failure.trap(CancelledError))

    async def _run_round(self, incident_ids: Sequence[str]) -> None:
        """Save these incidents and the availability, and delete old ones; or stand by, if another daemon writes."""
        is_standby = not await self.on_disk(self.directory.acquire)
        # A daemon that takes over reads once more, for what the other one has saved last.
        if is_standby or self._is_standby:
            await self._read_again()
        self._set_standby(is_standby)
        if is_standby:
            self._saver.drop_final()
        else:
            await self._saver.save_all(incident_ids, is_stopping=not self.running)
            now_ms = self._log.head.end_ms or 0
            await self._availability_saver.save_if_due(now_ms, is_stopping=not self.running)

    # Standing by.

    def _set_standby(self, is_standby: bool) -> None:
        if is_standby and not self._is_standby:
            _logger.warn(
                "another daemon saves incidents in {path}; this one saves none until that one stops."
                " Unless both share a log in Redis, give each its own --incident-dir",
                path=str(self.directory.path),
            )
        elif self._is_standby and not is_standby:
            _logger.info("this daemon now saves the incidents in {path}", path=str(self.directory.path))
        self._is_standby = is_standby

    async def _read_again(self) -> None:
        """Read what the other daemon has saved. Errors of the directory are left to that daemon to report."""
        with suppress(OSError, ValueError):
            changed_ns = await self.on_disk(self.directory.changed_ns)
            if changed_ns != self._read_changed_ns:
                self.catalog.entries, self.catalog.usage, _ = await self.on_disk(self.directory.read)
                self._read_changed_ns = changed_ns
                await self._availability_saver.read_again()
        self._saver.refresh_entries()
