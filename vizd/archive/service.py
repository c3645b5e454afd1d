"""The archive as a service: saves the incidents as ``plan`` decides, one at a time, and deletes old ones.

It also keeps the record of availability, which says when all shards took writes, for longer than the log does.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from io import BytesIO
from typing import Any, TypeVar

from msgspec.structs import replace
from twisted.application.service import Service
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.logger import Logger

from vizd.archive.catalog import END, Catalog, Entry, Span, Usage, new_entry
from vizd.archive.directory import Directory
from vizd.archive.expiry import Expiry
from vizd.archive.plan import MAX_EVENTS, Available, is_due, is_final, parts_to_keep, spans_to_write
from vizd.availability.fold import Availability
from vizd.availability.record import Record
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident

__all__ = ["Archive", "Clocks", "Retention", "WriteFile"]

_logger = Logger("vizd.archive")

T = TypeVar("T")
WriteFile = Callable[[BytesIO, int, int | None, Callable[[], Awaitable[None]]], Awaitable[None]]
"""``write_file(buffer, from_ms, to_ms, flush)`` writes the incident file of a time range into the buffer.

``to_ms`` is ``None`` for the newest window. It works in slices, and awaits ``flush`` between them to empty the buffer.
"""

_MINUTE_MS = 60_000
_CHECK_INTERVAL_MS = 1_000
"""How often the plan is asked. Its own intervals are at least some seconds."""
_CLEAN_INTERVAL_MS = 60_000
"""Old incidents are deleted at least this often, and after each save."""
_FIRST_RETRY_MS = 5_000
"""The delay after the first failure to save an incident."""
_MAX_RETRY_MS = 300_000
"""It doubles with each further failure, up to this."""
_MAX_FAILURES = 20
"""An incident that has ended is given up after this many failures, which take more than an hour."""
_STANDBY_INTERVAL_MS = 10_000
"""While another daemon writes, the lock is tried and the directory is read this often.

Even the shortest log keeps its events for this time, so they are still there when this daemon takes over.
"""
_AVAILABILITY_INTERVAL_MS = 300_000
"""The record of availability is saved this often, and when the daemon stops.

After a crash, a stored log has the rest. More saves would make a daemon that stands by read the directory more often.
"""
_COPY_INTERVAL_MS = 10_000
"""The availability is copied from the log this often, before even the shortest log deletes it."""
_STOP_TIMEOUT_S = 8.0
"""For saving the open incidents when the daemon stops; a part of ``DRAIN_TIMEOUT_S``."""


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


@dataclass(slots=True)
class _Pending:
    """An incident that has to be saved again.

    :ivar incident: its newest version; the log may remove it before it is saved for the last time.
    :ivar entry: ``None`` until it has been saved.
    :ivar retry_ms: when it is saved, whatever the plan says; 0: at once; ``None``: as planned.
    :ivar failures: the number of saves that have failed in a row.
    """

    incident: Incident
    entry: Entry | None
    retry_ms: int | None = 0
    failures: int = 0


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
        self.availability = Record()
        self.error_count = 0
        self.last_error: str | None = None
        self._retention = retention
        self._log = log
        self._incidents = incidents
        self._availability_of_log = availability
        self._write_file = write_file
        self._reactor = reactor
        self._start_thread = start_thread
        self._expiry = Expiry(retention.max_age_ms, clocks.wall_ms, clocks.monotonic_ms)

        self._pending: dict[str, _Pending] = {}
        """By the id of the incident."""
        self._working: Deferred[None] | None = None
        self._last_work = Span(0, 0)
        """From when to when incidents were last saved."""
        self._is_standby = False
        self._read_changed_ns: int | None = None
        """``Directory.changed_ns`` when it was last read on standby."""

        # When each periodic job last ran.
        self._checked_ms = 0
        self._cleaned_ms = 0
        self._availability_copied_ms = 0
        self._availability_saved_ms: int | None = None

    def report_error(self, text: str) -> None:
        """Log and count a failure."""
        self.error_count += 1
        self.last_error = text
        _logger.error("{text}", text=text)

    def on_disk(self, job: Callable[[], T]) -> Deferred[T]:
        """Run ``job`` in the thread of the archive."""
        return self._thread.run(job)

    @property
    def _now_ms(self) -> int:
        return self._log.head.end_ms or 0

    # Starting and stopping.

    def startService(self) -> None:
        """Read the directory. If it can't be used, this is reported, and each save tries again."""
        super().startService()
        self._thread = self._start_thread()
        self._set_standby(not self.directory.acquire())
        if not self._is_standby:
            self.directory.delete_leftover()
        self._load_catalog()
        self._load_availability()
        self._copy_availability()
        for incident in self._incidents.between(None, None):
            self._follow(incident)
        self._incidents.listen(lambda incident, _: self._follow(incident))
        self._log.listen(self._check)

    def _load_catalog(self) -> None:
        try:
            self.catalog.entries, self.catalog.usage, problems = self.directory.read()
        except OSError as error:
            problems = [f"the incidents in {self.directory.path} can't be read: {_reason(error)}"]
        for problem in problems:
            self.report_error(problem)

    def _load_availability(self) -> None:
        try:
            self.availability = Record(self.directory.read_availability())
        except ValueError as error:
            self.report_error(str(error))

    def stopService(self) -> Deferred[None]:
        """Save the incidents that are not final."""
        super().stopService()
        return ensureDeferred(self._stop())

    async def _stop(self) -> None:
        if self._working is not None:
            self._working.cancel()
        saving = ensureDeferred(self._work(list(self._pending.values())))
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

    # Finding what is due.

    def _follow(self, incident: Incident) -> None:
        """Note a new version of an incident."""
        if incident.id in self._pending:
            self._pending[incident.id].incident = incident
            return
        entry = self.catalog.entry_of(incident)
        is_done = entry is not None and entry.is_final and not incident.open
        if not is_done:
            self._pending[incident.id] = _Pending(incident, entry)

    def _check(self, window: Window) -> None:
        """Start the work that is due. This is called for each window, and looks at the incidents once a second."""
        now_ms = window.end_ms
        if now_ms - self._availability_copied_ms >= _COPY_INTERVAL_MS:
            self._availability_copied_ms = now_ms
            self._copy_availability()

        interval_ms = _STANDBY_INTERVAL_MS if self._is_standby else _CHECK_INTERVAL_MS
        is_working = self._working is not None and not self._working.called
        if now_ms - self._checked_ms < interval_ms or is_working or not self.running:
            return
        self._checked_ms = now_ms
        due = [pending for pending in self._pending.values() if self._is_due(pending, now_ms)]
        is_cleaning_due = now_ms - self._cleaned_ms >= _CLEAN_INTERVAL_MS
        if due or is_cleaning_due or self._is_standby:
            self._cleaned_ms = now_ms
            # Those that were never saved come first.
            due.sort(key=lambda pending: pending.entry is not None)
            self._working = ensureDeferred(self._work(due))
            self._working.addErrback(lambda failure: failure.trap(CancelledError))

    def _is_due(self, pending: _Pending, now_ms: int) -> bool:
        if pending.retry_ms is not None:
            return now_ms >= pending.retry_ms
        if pending.entry is None:
            return True
        return is_due(pending.incident, pending.entry, self._available(), self._last_work)

    def _available(self) -> Available:
        """Return what the log has now, for the plan."""
        log = self._log
        now_ms = self._now_ms
        minute_ago = log.position_before_ms(now_ms - _MINUTE_MS)
        events_per_minute = log.head.total_events - minute_ago.total_events
        minutes_in_file = max(1, MAX_EVENTS // max(1, events_per_minute))
        reach_ms = min(self._retention.history_ms, minutes_in_file * _MINUTE_MS)
        if log.is_trimmed_by_size:
            reach_ms = min(reach_ms, log.retention_ms)
        return Available(oldest_ms=log.oldest_start_ms or now_ms, now_ms=now_ms, reach_ms=reach_ms)

    async def _work(self, due: list[_Pending]) -> None:
        """Save these incidents and the availability, and delete old ones; or stand by, if another daemon writes."""
        is_standby = not await self.on_disk(self.directory.acquire)
        # A daemon that takes over reads once more, for what the other one has saved last.
        if is_standby or self._is_standby:
            await self._read_again()
        self._set_standby(is_standby)
        if is_standby:
            self._drop_final()
        else:
            await self._save_all(due)
            await self._save_availability()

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
                for period in await self.on_disk(self.directory.read_availability):
                    self.availability.add(period)
        # The entries may have been replaced.
        for pending in self._pending.values():
            pending.entry = self.catalog.entry_of(pending.incident)

    def _drop_final(self) -> None:
        """Stop following the incidents that the other daemon has saved for the last time, or will never save."""
        log = self._available()
        for pending in list(self._pending.values()):
            incident = pending.incident
            has_left_log = not incident.open and (incident.to_ms or 0) + log.reach_ms < log.now_ms
            if pending.entry is not None and pending.entry.is_final:
                del self._pending[incident.id]
            elif has_left_log:
                del self._pending[incident.id]
                if pending.entry is None and not incident.part_of:
                    path = self.directory.path
                    self.report_error(f"the incident {incident.id} is not saved: another daemon uses {path}")

    # Saving incidents.

    async def _save_all(self, due: list[_Pending]) -> None:
        """Save these incidents one after the other, and delete old ones after each."""
        if not due:
            await self._delete_old()
            return
        started_ms = self._now_ms
        for pending in due:
            try:
                if pending.incident.id in self._pending:
                    await self._save(pending)
            except CancelledError:
                raise
            except Exception as error:
                # Whatever the error is, the other incidents are saved.
                self._retry_later(pending, error)
            await self._delete_old()
        self._last_work = Span(started_ms, self._now_ms)

    def _retry_later(self, pending: _Pending, error: Exception) -> None:
        incident = pending.incident
        self.report_error(f"the incident {incident.id} can't be saved in {self.directory.path}: {_reason(error)}")
        delay_ms = min(_FIRST_RETRY_MS * 2**pending.failures, _MAX_RETRY_MS)
        pending.retry_ms = self._now_ms + delay_ms
        pending.failures += 1
        if pending.failures >= _MAX_FAILURES and not incident.open:
            del self._pending[incident.id]

    async def _save(self, pending: _Pending) -> None:
        """Write the entry of an incident, and the files that the plan asks for."""
        incident = self._incidents.get(pending.incident.id) or pending.incident
        log = self._available()
        entry = pending.entry or new_entry(incident, self._log.epoch, log.now_ms)
        entry = replace(entry, incident=incident, epoch=self._log.epoch, saved_ms=log.now_ms, is_final=False)
        for part, span in spans_to_write(incident, entry, log, is_stopping=not self.running).items():
            # The entry is written first, so that the incident is kept even if its events are not.
            await self._write_entry(pending, entry)
            to_ms = None if span.to_ms == log.now_ms else span.to_ms
            is_written = await self._write_part(entry, part, span.from_ms, to_ms)
            if not is_written:
                # It stays due, and the next plan sees what the log has lost.
                return
            entry = replace(entry, parts=entry.parts | {part: span})

        entry = replace(entry, parts=parts_to_keep(incident, entry), is_final=is_final(incident, log))
        await self._write_entry(pending, entry)
        pending.retry_ms = None
        pending.failures = 0
        if entry.is_final:
            del self._pending[incident.id]

    async def _write_entry(self, pending: _Pending, entry: Entry) -> None:
        """Put an entry into the catalog and into ``pending``, and then write it."""
        catalog = self.catalog
        catalog.entries[entry.name] = entry
        catalog.usage.setdefault(entry.name, Usage(entry.saved_ms, size_bytes=0))
        pending.entry = entry
        # It is due at once until the whole save has succeeded.
        pending.retry_ms = 0
        await self.on_disk(partial(self.directory.write_entry, entry))
        size_bytes = await self.on_disk(partial(self.directory.size, entry.name))
        catalog.usage[entry.name] = Usage(entry.saved_ms, size_bytes)

    async def _write_part(self, entry: Entry, part: str, from_ms: int, to_ms: int | None) -> bool:
        """Write a file. Return false, and keep the previous file, if the log has deleted its first windows meanwhile.

        :param to_ms: ``None``: up to the newest window.
        :raises OSError: the file can't be written, or is too large.
        """
        buffer = BytesIO()
        size_bytes = 0

        async def flush() -> None:
            nonlocal size_bytes
            data = buffer.getvalue()
            if not data:
                return
            size_bytes += len(data)
            if size_bytes > self._retention.max_bytes // 2:
                raise OSError("its file needs more than half of --keep-incidents-mb: use a higher limit")
            buffer.seek(0)
            buffer.truncate()
            await self.on_disk(partial(self.directory.append, data))

        try:
            await self._write_file(buffer, from_ms, to_ms, flush)
            await flush()
            # The file of the end is always replaced, because it moves with the end.
            extends_previous = part != END and part in entry.parts
            if extends_previous and (self._log.oldest_start_ms or 0) > from_ms:
                return False
            await self.on_disk(partial(self.directory.commit, self.directory.part_path(entry.name, part)))
        finally:
            # Not awaited, so that a save that is cancelled ends at once. The thread runs its jobs in order.
            self.on_disk(self.directory.discard)
        return True

    async def _delete_old(self) -> None:
        """Delete the incidents that are too old, and the oldest others while the archive is too large."""
        cutoff_ms = self._expiry.cutoff_ms()
        names = self.catalog.to_delete(cutoff_ms, self._retention.max_bytes)
        if not names:
            return
        expired_count = sum(self.catalog.usage[name].saved_ms < cutoff_ms for name in names)
        _logger.info(
            "deleting incidents: {expired} for --keep-incidents-days, {others} for the size of the archive",
            expired=expired_count,
            others=len(names) - expired_count,
        )
        for name in names:
            await self._delete(name)

    async def _delete(self, name: str) -> None:
        del self.catalog.usage[name]
        entry = self.catalog.entries.pop(name, None)
        if entry is not None:
            pending = self._pending.get(entry.incident.id)
            # If the incident is saved again, it starts without files.
            if pending is not None and pending.entry is entry:
                pending.entry = replace(entry, parts={})
        try:
            await self.on_disk(partial(self.directory.delete, name))
        except OSError as error:
            self.report_error(f"{error.filename} can't be deleted: {error.strerror}")

    # The record of availability.

    def _copy_availability(self) -> None:
        """Take over what the log knows about availability, before the log deletes it."""
        for period in self._availability_of_log.record.periods:
            self.availability.add(period)

    async def _save_availability(self) -> None:
        """Write the record of availability, if its interval has passed or the daemon stops."""
        now_ms = self._now_ms
        saved_ms = self._availability_saved_ms
        is_recent = saved_ms is not None and now_ms - saved_ms < _AVAILABILITY_INTERVAL_MS
        if is_recent and self.running:
            return
        self._availability_saved_ms = now_ms
        self._copy_availability()
        self.availability.trim(self._expiry.cutoff_ms())
        if not self.availability.periods:
            return
        try:
            await self.on_disk(partial(self.directory.write_availability, list(self.availability.periods)))
        except OSError as error:
            self.report_error(f"the availability can't be saved in {self.directory.path}: {_reason(error)}")


def _reason(error: Exception) -> str:
    """Return the text of an error; of an ``OSError`` without its number and its path."""
    return getattr(error, "strerror", None) or str(error)
