"""The archive as a service: it reads the directory at the start, and then works in *rounds*, one at a time.

A round first tries the lock of the directory. With the lock, it lets ``IncidentSaver`` save the incidents that are due
and delete old ones. It also lets ``AvailabilitySaver`` save the record of when all shards took writes. Without the
lock, the round only reads what another daemon has saved.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from twisted.application.service import Service
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.diagnosis.archive.availability_saver import AvailabilitySaver
from vizd.diagnosis.archive.disk import Disk
from vizd.diagnosis.archive.saver import IncidentSaver
from vizd.diagnosis.archive.store import IncidentStore
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.util import hang_detector

__all__ = ["Archive"]

_logger = Logger("vizd.archive")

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


class Archive(Service):
    """Follows the incidents of a log. Its time is that of the log, so it does nothing while the log stalls.

    If another daemon writes to the directory, this one stands by: it only reads, until the other one stops.

    :ivar disk: for reading the saved files, and for the count of failures.
    :ivar catalog: the saved incidents.
    :ivar availability: the saved record, and that of the log up to some seconds ago.
    """

    name = "archive"

    def __init__(
        self,
        *,
        disk: Disk,
        store: IncidentStore,
        saver: IncidentSaver,
        availability_saver: AvailabilitySaver,
        log: ILog,
        reactor: IReactorTime,
    ) -> None:
        self.disk = disk
        self.catalog = store.catalog
        self.availability = availability_saver.record
        self._store = store
        self._saver = saver
        self._availability_saver = availability_saver
        self._log = log
        self._reactor = reactor

        self._round: Deferred[None] | None = None
        """The newest round, which may have ended."""
        self._is_loaded = False
        self._is_standby = False
        # It has its own timer, because the log stalls too if both are on one disk.
        self._hang_check = LoopingCall(disk.report_hang)
        self._hang_check.clock = reactor

        # When each periodic job last ran.
        self._checked_ms = 0
        self._cleaned_ms = 0

    def recorded_times(self) -> Iterator[tuple[int, int]]:
        """Yield the start and the end of each time in which a daemon ran, and of which no incident was deleted."""
        complete_from_ms = self._store.complete_from_ms
        for period in self.availability.periods:
            if period.to_ms > complete_from_ms:
                yield max(period.from_ms, complete_from_ms), period.to_ms

    # Starting and stopping.

    def startService(self) -> None:
        """Read the directory. If it can't be used, this is reported, and each save tries again."""
        super().startService()
        self.disk.start()
        self._hang_check.start(hang_detector.CHECK_INTERVAL_S, now=False)
        self._round = ensureDeferred(self._load())
        self._round.addErrback(lambda failure: failure.trap(CancelledError))

    async def _load(self) -> None:
        directory = self.disk.directory
        self._set_standby(not await self.disk.run_at_start(directory.acquire))
        if not self._is_standby:
            await self.disk.run_at_start(directory.writer.delete_leftover)
        await self._store.load()
        await self._availability_saver.load()
        self._is_loaded = True
        self._saver.start_following()
        self._log.listen(self._start_due_work)

    def stopService(self) -> Deferred[None]:
        """Save the incidents that are not final."""
        super().stopService()
        if self._hang_check.running:
            self._hang_check.stop()
        return ensureDeferred(self._stop())

    async def _stop(self) -> None:
        if self._round is not None:
            self._round.cancel()
        # Before the files are read, a save would replace them with less. And to wait for a directory that hangs would
        # keep the ports closed, if a new daemon replaces this one.
        if not self._is_loaded or self.disk.is_hanging:
            ensureDeferred(self.disk.stop())
            return
        try:
            await self._run_last_round()
        finally:
            await self.disk.stop()

    async def _run_last_round(self) -> None:
        """Save all pending incidents, for at most ``_STOP_TIMEOUT_S``."""
        saving = ensureDeferred(self._run_round(self._saver.pending_ids()))
        timeout = self._reactor.callLater(_STOP_TIMEOUT_S, saving.cancel)
        try:
            await saving
        except CancelledError:
            text = f"the daemon stops, and {_STOP_TIMEOUT_S:.0f} s were too short to save its incidents"
            self.disk.report_error(text)
        finally:
            if timeout.active():
                timeout.cancel()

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
        is_standby = not await self.disk.run(self.disk.directory.acquire)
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
                path=str(self.disk.directory.path),
            )
        elif self._is_standby and not is_standby:
            _logger.info("this daemon now saves the incidents in {path}", path=str(self.disk.directory.path))
            self._availability_saver.report_errors()
        self._is_standby = is_standby

    async def _read_again(self) -> None:
        """Read what the other daemon has saved. Errors of the directory are left to that daemon to report."""
        with suppress(OSError):
            if await self._store.read_if_changed():
                await self._availability_saver.read_again()
        self._saver.refresh_entries()
