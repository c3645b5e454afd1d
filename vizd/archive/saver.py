"""Saves incidents in the directory of the archive, one at a time, and deletes old ones.

An incident is *pending* from its first version until it has been saved for the last time. ``plan`` decides when a
pending incident is due, and which files it gets. A save that fails is repeated with growing delays.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from io import BytesIO
from typing import Any

from msgspec.structs import replace
from twisted.internet.defer import CancelledError, Deferred
from twisted.logger import Logger

from vizd.archive.catalog import END, Catalog, Entry, Span, Usage, new_entry
from vizd.archive.directory import Directory, describe_error
from vizd.archive.expiry import Expiry
from vizd.archive.plan import MAX_EVENTS, LogExtent, is_due, is_final, parts_to_keep, spans_to_write
from vizd.eventlog.interfaces import ILog
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident

__all__ = ["IncidentSaver", "WriteFile"]

_logger = Logger("vizd.archive")

WriteFile = Callable[[BytesIO, int, int | None, Callable[[], Awaitable[None]]], Awaitable[None]]
"""``write_file(buffer, from_ms, to_ms, flush)`` writes the incident file of a time range into the buffer.

``to_ms`` is ``None`` for the newest window. It works in slices, and awaits ``flush`` between them to empty the buffer.
It raises ``OSError`` if the log has no window of that range.
"""

_MINUTE_MS = 60_000
_AT_ONCE = 0
"""A time that has always passed."""
_FIRST_RETRY_MS = 5_000
"""The delay after the first failure to save an incident."""
_MAX_RETRY_MS = 300_000
"""The delay doubles with each further failure, up to this."""
_MAX_FAILURES = 20
"""An incident that has ended is given up after this many failures, which take more than an hour."""


@dataclass(slots=True)
class _Pending:
    """An incident that has to be saved again.

    :ivar incident: its newest version; the log may remove it before it is saved for the last time.
    :ivar entry: ``None`` until it has been saved.
    :ivar due_ms: when it is saved next; ``None``: the plan decides.
    :ivar failures: the number of saves that have failed in a row.
    """

    incident: Incident
    entry: Entry | None
    due_ms: int | None = _AT_ONCE
    failures: int = 0


class IncidentSaver:
    """Saves the incidents of one log, and keeps the catalog up to date. Times are those of the log."""

    def __init__(
        self,
        *,
        directory: Directory,
        catalog: Catalog,
        expiry: Expiry,
        max_bytes: int,
        log: ILog,
        history_ms: int,
        incidents: Incidents,
        write_file: WriteFile,
        on_disk: Callable[[Callable[[], Any]], Deferred[Any]],
        report_error: Callable[[str], None],
    ) -> None:
        """
        :param max_bytes: the size of all incidents. One file may have half of it.
        :param history_ms: the maximum age of the log.
        :param on_disk: runs a blocking job in a thread, after all earlier jobs.
        :param report_error: is called with a text for users.
        """
        self._directory = directory
        self._catalog = catalog
        self._expiry = expiry
        self._max_bytes = max_bytes
        self._log = log
        self._history_ms = history_ms
        self._incidents = incidents
        self._write_file = write_file
        self._on_disk = on_disk
        self._report_error = report_error
        self._pending: dict[str, _Pending] = {}
        """By the id of the incident."""
        self._last_work = Span(0, 0)
        """From when to when incidents were last saved."""

    @property
    def _now_ms(self) -> int:
        return self._log.head.end_ms or 0

    # Finding what is due.

    def follow(self, incident: Incident) -> None:
        """Note a new version of an incident."""
        if incident.id in self._pending:
            self._pending[incident.id].incident = incident
            return
        entry = self._catalog.entry_of(incident)
        is_done = entry is not None and entry.is_final and not incident.open
        if not is_done:
            self._pending[incident.id] = _Pending(incident, entry)

    def pending_ids(self) -> list[str]:
        """Return the ids of all pending incidents."""
        return list(self._pending)

    def due_ids(self) -> list[str]:
        """Return the ids of the incidents to save now. Those that were never saved come first."""
        due = [pending for pending in self._pending.values() if self._is_due(pending)]
        due.sort(key=lambda pending: pending.entry is not None)
        return [pending.incident.id for pending in due]

    def _is_due(self, pending: _Pending) -> bool:
        if pending.due_ms is not None:
            return self._now_ms >= pending.due_ms
        if pending.entry is None:
            return True
        return is_due(pending.incident, pending.entry, self._log_extent(), self._last_work)

    def _log_extent(self) -> LogExtent:
        """Return the time that the log covers now, for the plan."""
        log = self._log
        now_ms = self._now_ms
        minute_ago = log.position_before_ms(now_ms - _MINUTE_MS)
        events_per_minute = log.head.total_events - minute_ago.total_events
        minutes_in_file = max(1, MAX_EVENTS // max(1, events_per_minute))
        reach_ms = min(self._history_ms, minutes_in_file * _MINUTE_MS)
        if log.is_trimmed_by_size:
            reach_ms = min(reach_ms, log.retention_ms)
        return LogExtent(oldest_ms=log.oldest_start_ms or now_ms, now_ms=now_ms, reach_ms=reach_ms)

    # While another daemon writes to the directory.

    def refresh_entries(self) -> None:
        """Look up the entries of the pending incidents, after the catalog has been read again."""
        for pending in self._pending.values():
            pending.entry = self._catalog.entry_of(pending.incident)

    def drop_final(self) -> None:
        """Stop following the incidents that the other daemon has saved for the last time, or will never save."""
        log = self._log_extent()
        for pending in list(self._pending.values()):
            incident = pending.incident
            has_left_log = not incident.open and (incident.to_ms or 0) + log.reach_ms < log.now_ms
            if pending.entry is not None and pending.entry.is_final:
                del self._pending[incident.id]
            elif has_left_log:
                del self._pending[incident.id]
                if pending.entry is None and not incident.part_of:
                    path = self._directory.path
                    self._report_error(f"the incident {incident.id} is not saved: another daemon uses {path}")

    # Saving.

    async def save_all(self, ids: Sequence[str], *, is_stopping: bool) -> None:
        """Save these incidents one after the other. Delete old ones after each, or once if there are no ids.

        :param is_stopping: the daemon stops, so open incidents are saved up to the present.
        """
        if not ids:
            await self._delete_old()
            return
        started_ms = self._now_ms
        for incident_id in ids:
            if incident_id in self._pending:
                await self._try_to_save(self._pending[incident_id], is_stopping=is_stopping)
            await self._delete_old()
        self._last_work = Span(started_ms, self._now_ms)

    async def _try_to_save(self, pending: _Pending, *, is_stopping: bool) -> None:
        try:
            await self._save(pending, is_stopping=is_stopping)
        except CancelledError:
            raise
        except Exception as error:
            if not isinstance(error, OSError):
                _logger.failure("unexpected error while saving the incident {id}", id=pending.incident.id)
            # Whatever the error is, the other incidents are saved.
            self._retry_later(pending, error)

    def _retry_later(self, pending: _Pending, error: Exception) -> None:
        incident = pending.incident
        path = self._directory.path
        self._report_error(f"the incident {incident.id} can't be saved in {path}: {describe_error(error)}")
        delay_ms = min(_FIRST_RETRY_MS * 2**pending.failures, _MAX_RETRY_MS)
        pending.due_ms = self._now_ms + delay_ms
        pending.failures += 1
        if pending.failures >= _MAX_FAILURES and not incident.open:
            del self._pending[incident.id]

    async def _save(self, pending: _Pending, *, is_stopping: bool) -> None:
        """Write the entry of an incident, and the files that the plan asks for."""
        # It stays due until the whole save has succeeded.
        pending.due_ms = _AT_ONCE
        incident = self._incidents.get(pending.incident.id) or pending.incident
        log = self._log_extent()
        entry = pending.entry or new_entry(incident, self._log.epoch, log.now_ms)
        entry = replace(entry, incident=incident, epoch=self._log.epoch, saved_ms=log.now_ms, is_final=False)
        for part, span in spans_to_write(incident, entry, log, is_stopping=is_stopping).items():
            # The entry is written first, so that the incident is kept even if its events are not.
            await self._write_entry(pending, entry)
            to_ms = None if span.to_ms == log.now_ms else span.to_ms
            is_written = await self._write_part(entry, part, span.from_ms, to_ms)
            if not is_written:
                # The next plan sees what the log has lost.
                return
            entry = replace(entry, parts=entry.parts | {part: span})

        entry = replace(entry, parts=parts_to_keep(incident, entry), is_final=is_final(incident, log))
        await self._write_entry(pending, entry)
        pending.due_ms = None
        pending.failures = 0
        if entry.is_final:
            del self._pending[incident.id]

    async def _write_entry(self, pending: _Pending, entry: Entry) -> None:
        """Put an entry into the catalog and into ``pending``, and then write it."""
        catalog = self._catalog
        catalog.entries[entry.name] = entry
        catalog.usage.setdefault(entry.name, Usage(entry.saved_ms, size_bytes=0))
        pending.entry = entry
        await self._on_disk(partial(self._directory.write_entry, entry))
        size_bytes = await self._on_disk(partial(self._directory.size, entry.name))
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
            if size_bytes > self._max_bytes // 2:
                raise OSError("its file needs more than half of --keep-incidents-mb: use a higher limit")
            buffer.seek(0)
            buffer.truncate()
            await self._on_disk(partial(self._directory.writer.append, data))

        try:
            await self._write_file(buffer, from_ms, to_ms, flush)
            await flush()
            # The file of the end is always replaced, because it moves with the end.
            extends_previous = part != END and part in entry.parts
            if extends_previous and (self._log.oldest_start_ms or 0) > from_ms:
                return False
            await self._on_disk(partial(self._directory.writer.commit, self._directory.part_path(entry.name, part)))
        finally:
            # Not awaited, so that a save that is cancelled ends at once. The thread runs its jobs in order.
            self._on_disk(self._directory.writer.discard)
        return True

    # Deleting.

    async def _delete_old(self) -> None:
        """Delete the incidents that are too old, and the oldest others while the archive is too large."""
        cutoff_ms = self._expiry.cutoff_ms()
        names = self._catalog.to_delete(cutoff_ms, self._max_bytes)
        if not names:
            return
        expired_count = sum(self._catalog.usage[name].saved_ms < cutoff_ms for name in names)
        _logger.info(
            "deleting incidents: {expired} for --keep-incidents-days, {others} for the size of the archive",
            expired=expired_count,
            others=len(names) - expired_count,
        )
        for name in names:
            await self._delete(name)

    async def _delete(self, name: str) -> None:
        del self._catalog.usage[name]
        entry = self._catalog.entries.pop(name, None)
        if entry is not None:
            pending = self._pending.get(entry.incident.id)
            # If the incident is saved again, it starts without files.
            if pending is not None and pending.entry is entry:
                pending.entry = replace(entry, parts={})
        try:
            await self._on_disk(partial(self._directory.delete, name))
        except OSError as error:
            self._report_error(f"{error.filename} can't be deleted: {error.strerror}")
