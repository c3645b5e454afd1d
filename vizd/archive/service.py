"""The archive as a service: saves the incidents as ``plan`` decides, one at a time, and deletes old ones.

It also keeps the record of availability for longer than the log does.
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

from vizd.archive.age_clock import AgeClock
from vizd.archive.catalog import END, Catalog, Entry, Span, new_entry
from vizd.archive.directory import Directory
from vizd.archive.plan import MAX_EVENTS, Available, is_due, is_final, parts_to_keep, spans_to_write
from vizd.availability.fold import Availability
from vizd.availability.record import Record
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident
from vizd.util.time_units import DAY_MS

__all__ = ["Archive", "Clocks", "Retention", "WriteFile"]

_logger = Logger("vizd.archive")

T = TypeVar("T")
WriteFile = Callable[[BytesIO, int, int | None, Callable[[], Awaitable[None]]], Awaitable[None]]
"""Writes the incident file from one time to another, or to the head. It awaits its last argument between two slices."""

_MINUTE_MS = 60_000
_RETRY_MS, _MAX_RETRY_MS = 5_000, 300_000
"""The delay after a failure doubles within these limits."""
_MAX_FAILURES = 20
"""An incident that has ended is given up after this many failures, which take more than an hour."""
_STANDBY_INTERVAL_MS = 10_000
"""While another daemon writes, the lock is tried and the directory is read this often. Even the shortest history has
the events of this time."""
_AVAILABILITY_INTERVAL_MS = 300_000
"""The record of availability is saved this often, and when the daemon stops. After a kill, a stored log has the rest.
Each save makes a daemon that stands by read the directory."""
_COPY_INTERVAL_MS = 10_000
"""The record of the log is copied this often. Even the shortest history has this time."""
_STOP_TIMEOUT_S = 8.0
"""For saving the open incidents when the daemon stops; a part of ``DRAIN_TIMEOUT_S``."""


@dataclass(frozen=True, slots=True)
class Retention:
    """The options that the archive depends on.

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
    :ivar retry_ms: when it is saved, whatever the plan says; ``None``: as planned.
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
        self._availability_copied_ms = 0
        self._availability_saved_ms: int | None = None
        self._write_file = write_file
        self._reactor = reactor
        self._clocks = clocks
        self._age_clock = AgeClock(clocks.monotonic_ms())
        self._has_reported_jump = False
        self._start_thread = start_thread
        self._pending: dict[str, _Pending] = {}
        self._working: Deferred[None] | None = None
        self._checked_ms = self._cleaned_ms = 0
        self._last_work = Span(0, 0)
        self._is_standby = False
        self._read_changed_ns: int | None = None

    def report_error(self, text: str) -> None:
        """Log and count a failure."""
        self.error_count, self.last_error = self.error_count + 1, text
        _logger.error("{text}", text=text)

    def on_disk(self, job: Callable[[], T]) -> Deferred[T]:
        """Run ``job`` in the thread of the archive."""
        return self._thread.run(job)

    def startService(self) -> None:
        """Read the directory. If it can't be used, this is reported, and each save tries again."""
        super().startService()
        self._thread = self._start_thread()
        self._set_standby(not self.directory.acquire())
        if not self._is_standby:
            self.directory.delete_leftover()
        try:
            self.catalog.entries, self.catalog.usage, problems = self.directory.read()
            self.availability = Record(self.directory.read_availability())
        except OSError as why:
            problems = [f"the incidents in {self.directory.path} can't be read: {why.strerror or why}"]
        except ValueError as why:
            problems.append(str(why))
        self._copy_availability()
        for each in problems:
            self.report_error(each)
        for incident in self._incidents.between(None, None):
            self._follow(incident)
        self._incidents.listen(lambda incident, _: self._follow(incident))
        self._log.listen(self._check)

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
        await self.on_disk(self.directory.release)  # Waits for all jobs, so that ``stop`` does not block the reactor.
        self._thread.stop()

    def _follow(self, incident: Incident) -> None:
        if pending := self._pending.get(incident.id):
            pending.incident = incident
        elif not ((entry := self.catalog.entry_of(incident)) and entry.is_final and not incident.open):
            self._pending[incident.id] = _Pending(incident, entry)

    def _available(self) -> Available:
        log, now_ms = self._log, self._log.head.end_ms or 0
        recent_events = log.head.total_events - log.position_before_ms(now_ms - _MINUTE_MS).total_events
        reach_ms = min(self._retention.history_ms, _MINUTE_MS * max(1, MAX_EVENTS // max(1, recent_events)))
        if log.is_trimmed_by_size:
            reach_ms = min(reach_ms, log.retention_ms)
        return Available(log.oldest_start_ms or now_ms, now_ms, reach_ms)

    def _check(self, window: Window) -> None:
        """Once a second, begin the work that is due."""
        now_ms = window.end_ms
        if now_ms - self._availability_copied_ms >= _COPY_INTERVAL_MS:
            self._availability_copied_ms = now_ms
            self._copy_availability()
        interval_ms = _STANDBY_INTERVAL_MS if self._is_standby else 1_000
        if now_ms - self._checked_ms < interval_ms or not self.running or (self._working and not self._working.called):
            return
        self._checked_ms = now_ms
        due = [each for each in self._pending.values() if self._is_due(each, now_ms)]
        if due or self._is_standby or now_ms - self._cleaned_ms >= _MINUTE_MS:
            self._cleaned_ms = now_ms
            # Those that were never saved come first.
            self._working = ensureDeferred(self._work(sorted(due, key=lambda each: each.entry is not None)))
            self._working.addErrback(lambda why: why.trap(CancelledError))

    def _is_due(self, pending: _Pending, now_ms: int) -> bool:
        if pending.retry_ms is not None or pending.entry is None:
            return now_ms >= (pending.retry_ms or 0)
        return is_due(pending.incident, pending.entry, self._available(), self._last_work)

    async def _work(self, due: list[_Pending]) -> None:
        """Save these incidents, unless another daemon writes to the directory."""
        is_standby = not await self.on_disk(self.directory.acquire)
        if is_standby or self._is_standby:
            await self._read_again()
        self._set_standby(is_standby)
        if is_standby:
            self._drop_final()
        else:
            await self._save_all(due)
            await self._save_availability()

    def _copy_availability(self) -> None:
        """Take over what the log knows about availability, before the log deletes it."""
        for period in self._availability_of_log.record.periods:
            self.availability.add(period)

    async def _save_availability(self) -> None:
        now_ms = self._log.head.end_ms or 0
        saved_ms = self._availability_saved_ms
        if self.running and saved_ms is not None and now_ms - saved_ms < _AVAILABILITY_INTERVAL_MS:
            return
        self._availability_saved_ms = now_ms
        self._copy_availability()
        self.availability.trim(self._expiry_ms())
        if not self.availability.periods:
            return
        try:
            await self.on_disk(partial(self.directory.write_availability, list(self.availability.periods)))
        except OSError as why:
            self.report_error(f"the availability can't be saved in {self.directory.path}: {why.strerror or why}")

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
        """Read what the other daemon has saved. It reports the errors of the directory."""
        with suppress(OSError, ValueError):
            changed_ns = await self.on_disk(self.directory.changed_ns)
            if changed_ns != self._read_changed_ns:
                self.catalog.entries, self.catalog.usage, _ = await self.on_disk(self.directory.read)
                self._read_changed_ns = changed_ns
                for period in await self.on_disk(self.directory.read_availability):
                    self.availability.add(period)
        for pending in self._pending.values():
            pending.entry = self.catalog.entry_of(pending.incident)

    def _drop_final(self) -> None:
        """Stop following the incidents that the other daemon has saved for the last time, or will never save."""
        log = self._available()
        for name, pending in list(self._pending.items()):
            if pending.entry is not None and pending.entry.is_final:
                del self._pending[name]
            elif not pending.incident.open and (pending.incident.to_ms or 0) + log.reach_ms < log.now_ms:
                del self._pending[name]  # The log no longer has its events.
                if pending.entry is None and not pending.incident.part_of:
                    self.report_error(f"the incident {name} is not saved: another daemon uses {self.directory.path}")

    async def _save_all(self, due: list[_Pending]) -> None:
        began_ms = self._log.head.end_ms or 0
        for pending in due:
            name = pending.incident.id
            try:
                if name in self._pending:
                    await self._save(pending)
            except CancelledError:
                raise
            except Exception as why:  # Whatever it is, the other incidents are saved.
                text = getattr(why, "strerror", None) or why
                self.report_error(f"the incident {name} can't be saved in {self.directory.path}: {text}")
                pending.retry_ms = self._available().now_ms + min(_RETRY_MS << min(pending.failures, 9), _MAX_RETRY_MS)
                pending.failures += 1
                if pending.failures >= _MAX_FAILURES and not pending.incident.open:
                    del self._pending[name]
            await self._delete_old()
        if due:
            self._last_work = Span(began_ms, self._log.head.end_ms or 0)
        else:
            await self._delete_old()

    async def _save(self, pending: _Pending) -> None:
        incident, log = self._incidents.get(pending.incident.id) or pending.incident, self._available()
        entry = pending.entry or new_entry(incident, self._log.epoch, log.now_ms)
        entry = replace(entry, incident=incident, epoch=self._log.epoch, saved_ms=log.now_ms, is_final=False)
        for part, span in spans_to_write(incident, entry, log, not self.running).items():
            await self._write_entry(pending, entry)  # The incident is kept even if its events are not.
            if await self._write_part(entry, part, span, None if span.to_ms == log.now_ms else span.to_ms):
                entry = replace(entry, parts=entry.parts | {part: span})
            else:
                return  # It stays due, and the next plan sees what the log has lost.
        entry = replace(entry, parts=parts_to_keep(incident, entry))
        await self._write_entry(pending, replace(entry, is_final=is_final(incident, log)))
        pending.retry_ms, pending.failures = None, 0
        if is_final(incident, log):
            del self._pending[incident.id]

    async def _write_entry(self, pending: _Pending, entry: Entry) -> None:
        pending.entry = self.catalog.entries[entry.name] = entry
        pending.retry_ms = 0
        self.catalog.usage.setdefault(entry.name, (entry.saved_ms, 0))
        await self.on_disk(partial(self.directory.write_entry, entry))
        self.catalog.usage[entry.name] = entry.saved_ms, await self.on_disk(partial(self.directory.size, entry.name))

    async def _write_part(self, entry: Entry, part: str, span: Span, to_ms: int | None) -> bool:
        """Write a file. Return false, and keep the previous file, if the log has deleted its begin meanwhile."""
        buffer, size_bytes, max_bytes = BytesIO(), 0, self._retention.max_bytes // 2

        async def flush() -> None:
            nonlocal size_bytes
            if data := buffer.getvalue():
                size_bytes += len(data)
                if size_bytes > max_bytes:
                    raise OSError("its file needs more than half of --keep-incidents-mb: use a higher limit")
                buffer.seek(0)
                buffer.truncate()
                await self.on_disk(partial(self.directory.append, data))

        try:
            await self._write_file(buffer, span.from_ms, to_ms, flush)
            await flush()
            if part != END and part in entry.parts and (self._log.oldest_start_ms or 0) > span.from_ms:
                return False
            await self.on_disk(partial(self.directory.commit, self.directory.part_path(entry.name, part)))
        finally:
            self.on_disk(self.directory.discard)
        return True

    def _expiry_ms(self) -> int:
        """Return the time before which incidents are too old."""
        wall_ms = self._clocks.wall_ms()  # The log's clock would stay ahead after the wall clock has been corrected.
        monotonic_ms = self._clocks.monotonic_ms()
        now_ms = self._age_clock.read(wall_ms, monotonic_ms)
        if wall_ms - now_ms >= DAY_MS and not self._has_reported_jump:
            self._has_reported_jump = True
            _logger.warn(
                "the clock has jumped forward by {days} days; this deletes no incident of the archive."
                " Check the clock. If it is right, the jump counts for their age after a restart",
                days=(wall_ms - now_ms) // DAY_MS,
            )
        if not self._age_clock.has_settled(monotonic_ms):
            return 0
        return now_ms - self._retention.max_age_ms

    async def _delete_old(self) -> None:
        catalog, expiry_ms = self.catalog, self._expiry_ms()
        names = catalog.to_delete(expiry_ms, self._retention.max_bytes)
        if names:
            expired = sum(catalog.usage[name][0] < expiry_ms for name in names)
            _logger.info(
                "deleting incidents: {expired} for --keep-incidents-days, {others} for the size of the archive",
                expired=expired,
                others=len(names) - expired,
            )
        for name in names:
            del catalog.usage[name]
            entry = catalog.entries.pop(name, None)
            if entry and (pending := self._pending.get(entry.incident.id)) and pending.entry is entry:
                pending.entry = replace(entry, parts={})
            try:
                await self.on_disk(partial(self.directory.delete, name))
            except OSError as why:
                self.report_error(f"{why.filename} can't be deleted: {why.strerror}")
