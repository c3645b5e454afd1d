"""Follows the incidents of a log, and saves each in the store when it is due, one at a time.

An incident is *pending* from its first version until it has been saved for the last time. ``plan`` decides when a
pending incident is due, and which files it gets. A save that fails is repeated with growing delays.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from msgspec.structs import replace
from twisted.internet.defer import CancelledError
from twisted.logger import Logger

from vizd.diagnosis.archive.catalog import Entry, FileSpan, entry_name, new_entry
from vizd.diagnosis.archive.directory import describe_error
from vizd.diagnosis.archive.disk import Disk
from vizd.diagnosis.archive.plan import MAX_EVENTS, LogExtent, is_due, is_final, parts_to_keep, spans_to_write
from vizd.diagnosis.archive.store import IncidentStore, LostWindows, PartTooLarge
from vizd.diagnosis.deliveries.fold import Deliveries
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Incident
from vizd.eventlog.interfaces import ILog
from vizd.messages.notifications import NOT_RECORDED, Account

__all__ = ["IncidentSaver"]

_logger = Logger("vizd.archive")

_MINUTE_MS = 60_000
_AT_ONCE = 0
"""A time that has always passed."""
_FIRST_RETRY_MS = 5_000
"""The delay after the first failure to save an incident."""
_MAX_RETRY_MS = 300_000
"""The delay doubles with each further failure, up to this."""
_MAX_FAILURES = 20
"""An incident that has ended is given up after this many failures, which take more than an hour."""
_NOTIFIED_INTERVAL_MS = 10_000
"""New notifications are saved this long after the last save of their incident. So many receivers cause one save."""
_MIN_REACH_MS = 20_000
"""Files that are too large are shortened until the plan has this reach. They then cover up to 40 s."""


@dataclass(slots=True)
class _Pending:
    """An incident that has to be saved again.

    :ivar incident: its newest version; the log may remove it before it is saved for the last time.
    :ivar entry: ``None`` until it has been saved.
    :ivar due_ms: when it is saved next; ``None``: the plan decides.
    :ivar failures: the number of saves that have failed in a row.
    :ivar lost_until_ms: before this time, its files have windows that the log has lost.
    :ivar max_reach_ms: limits ``LogExtent.reach_ms``, after one of its files was too large.
    :ivar unreadable_since_ms: when a save first found that its saved entry can't be read.
    :ivar is_notified: it has notifications that are not saved.
    """

    incident: Incident
    entry: Entry | None
    due_ms: int | None = _AT_ONCE
    failures: int = 0
    lost_until_ms: int = 0
    max_reach_ms: int | None = None
    unreadable_since_ms: int | None = None
    is_notified: bool = False


class IncidentSaver:
    """Saves the incidents of one log. Times are those of the log."""

    def __init__(
        self,
        *,
        store: IncidentStore,
        disk: Disk,
        log: ILog,
        history_ms: int,
        incidents: Incidents,
        deliveries: Deliveries,
        verdicts_from_ms: Callable[[], int],
    ) -> None:
        """
        :param history_ms: the maximum age of the log.
        :param verdicts_from_ms: returns the time before which a limit has deleted verdicts; 0 if it has deleted none.
        """
        self._store = store
        self._disk = disk
        self._log = log
        self._history_ms = history_ms
        self._incidents = incidents
        self._deliveries = deliveries
        self._notified_late: set[str] = set()
        """The ids of the incidents that have a new notification, and that the log no longer has."""
        self._verdicts_from_ms = verdicts_from_ms
        self._pending: dict[str, _Pending] = {}
        """By the id of the incident."""
        self._last_work = FileSpan(0, 0)
        """From when to when incidents were last saved."""

    @property
    def _now_ms(self) -> int:
        return self._log.head.end_ms or 0

    # Finding what is due.

    def start_following(self) -> None:
        """Follow the incidents that the log has, and all later ones. The store must have been loaded."""
        for incident in self._incidents.between(None, None):
            self.follow(incident)
        self._incidents.listen(lambda incident, _: self.follow(incident))
        for incident_id in filter(None, self._deliveries.history.threads):
            self._follow_notifications(incident_id)
        self._deliveries.listen(self._follow_notifications)

    def _follow_notifications(self, incident_id: str) -> None:
        """Note that an incident may have notifications that are not saved."""
        incident, entry = self._store.catalog.find(incident_id)
        if incident is None:
            self._notified_late.add(incident_id)
        elif entry is None or _has_other_items(entry, self._deliveries.account_of(incident)):
            self._pending.setdefault(incident.id, _Pending(incident, entry)).is_notified = True

    def follow(self, incident: Incident) -> None:
        """Note a new version of an incident."""
        if incident.id in self._pending:
            self._pending[incident.id].incident = incident
            return
        entry = self._store.catalog.entry_of(incident)
        is_done = entry is not None and entry.is_final and not incident.open
        if not is_done:
            self._pending[incident.id] = _Pending(incident, entry)

    def pending_ids(self) -> list[str]:
        """Return the ids of all pending incidents."""
        return [*self._pending, *self._notified_late]

    def due_ids(self) -> list[str]:
        """Return the ids of the incidents to save now. Those that were never saved come first."""
        due = [pending for pending in self._pending.values() if self._is_due(pending)]
        due.sort(key=lambda pending: pending.entry is not None)
        return [*(pending.incident.id for pending in due), *self._notified_late]

    def _is_due(self, pending: _Pending) -> bool:
        if pending.due_ms is not None:
            return self._now_ms >= pending.due_ms
        if pending.entry is None:
            return True
        if pending.is_notified and self._now_ms - pending.entry.saved_ms >= _NOTIFIED_INTERVAL_MS:
            return True
        return is_due(pending.incident, pending.entry, self._extent_for(pending), self._last_work)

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

    def _extent_for(self, pending: _Pending) -> LogExtent:
        """Return the part of the log that the files of an incident can use."""
        log = self._log_extent()
        return LogExtent(
            oldest_ms=max(log.oldest_ms, self._verdicts_from_ms(), pending.lost_until_ms),
            now_ms=log.now_ms,
            reach_ms=min(log.reach_ms, pending.max_reach_ms or log.reach_ms),
        )

    # While another daemon writes to the directory.

    def refresh_entries(self) -> None:
        """Look up the entries of the pending incidents, after the catalog has been read again."""
        for pending in self._pending.values():
            pending.entry = self._store.catalog.entry_of(pending.incident)

    def drop_final(self) -> None:
        """Stop following the incidents that the other daemon has saved for the last time, or will never save."""
        self._notified_late.clear()
        log = self._log_extent()
        for pending in list(self._pending.values()):
            incident = pending.incident
            has_left_log = not incident.open and (incident.to_ms or 0) + log.reach_ms < log.now_ms
            if pending.entry is not None and pending.entry.is_final:
                del self._pending[incident.id]
            elif has_left_log:
                del self._pending[incident.id]
                if pending.entry is None and not incident.part_of:
                    path = self._disk.directory.path
                    self._disk.report_error(f"the incident {incident.id} is not saved: another daemon uses {path}")

    # Saving.

    async def save_all(self, ids: Sequence[str], *, is_stopping: bool) -> None:
        """Save these incidents one after the other. Delete old ones after each, or once if there are no ids.

        :param is_stopping: the daemon stops, so open incidents are saved up to the present.
        """
        if not ids:
            await self._store.delete_old(self._forget_parts)
            return
        started_ms = self._now_ms
        for incident_id in ids:
            if incident_id in self._pending:
                await self._try_to_save(self._pending[incident_id], is_stopping=is_stopping)
            if incident_id in self._notified_late:
                await self._save_late_notifications(incident_id)
            await self._store.delete_old(self._forget_parts)
        self._last_work = FileSpan(started_ms, self._now_ms)

    async def _save_late_notifications(self, incident_id: str) -> None:
        """Add them to the entry of an incident that the log no longer has."""
        self._notified_late.discard(incident_id)
        _, entry = self._store.catalog.find(incident_id)
        if entry is None:
            return
        account = self._deliveries.continued(incident_id, entry.notifications or NOT_RECORDED)
        if not _has_other_items(entry, account):
            return
        entry = await self._with_account(entry, account)
        try:
            await self._store.write_entry(entry)
        except OSError as error:
            self._disk.report_error(f"the notifications about {incident_id} can't be saved: {describe_error(error)}")

    async def _with_account(self, entry: Entry, account: Account) -> Entry:
        """Return an entry with other notifications. If the incident has ended in its last file, that gets them now."""
        part, to_ms = entry.last_part, entry.incident.to_ms
        has_ended_in_file = part is not None and to_ms is not None and to_ms <= entry.parts[part].to_ms
        if part and has_ended_in_file and not entry.incident.part_of and _has_other_items(entry, account):
            await self._store.write_account(entry, part, account)
        return replace(entry, notifications=account)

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
        path = self._disk.directory.path
        reason = describe_error(error)
        if isinstance(error, OSError) and error.filename:
            reason += f" ({error.filename})"
        self._disk.report_error(f"the incident {incident.id} can't be saved in {path}: {reason}")
        delay_ms = min(_FIRST_RETRY_MS * 2**pending.failures, _MAX_RETRY_MS)
        pending.due_ms = self._now_ms + delay_ms
        pending.failures += 1
        if pending.failures >= _MAX_FAILURES and not incident.open:
            del self._pending[incident.id]

    async def _save(self, pending: _Pending, *, is_stopping: bool) -> None:
        """Write the entry of an incident, and the files that the plan asks for."""
        # It stays due until the whole save has succeeded.
        pending.due_ms = _AT_ONCE
        pending.is_notified = False
        incident = self._incidents.get(pending.incident.id) or pending.incident
        log = self._extent_for(pending)
        entry = pending.entry or await self._first_entry(pending, incident, log)
        account = self._deliveries.account_of(incident)
        # The log may have removed the incident since the last save, and its notifications with it.
        if entry.notifications is None or len(account.items) >= len(entry.notifications.items):
            entry = await self._with_account(entry, account)
        entry = replace(entry, incident=incident, epoch=self._log.epoch, saved_ms=log.now_ms, is_final=False)
        spans = spans_to_write(incident, entry, log, is_stopping=is_stopping)
        too_large: PartTooLarge | None = None
        for part, span in spans.items():
            # The entry is written first, so that the incident is kept even if its events are not.
            await self._write_entry(pending, entry)
            to_ms = None if span.to_ms == log.now_ms else span.to_ms
            try:
                await self._store.write_part(entry, part, span.from_ms, to_ms)
            except LostWindows as lost:
                # The other files were planned around this one, so all are planned again.
                pending.lost_until_ms = lost.until_ms
                return
            except PartTooLarge as error:
                if log.reach_ms > _MIN_REACH_MS:
                    self._shorten_parts(pending, log, error)
                    return
                # It can't be shorter. The other files may fit.
                too_large = error
            else:
                entry = replace(entry, parts=entry.parts | {part: span})

        entry = replace(entry, parts=parts_to_keep(entry), is_final=is_final(incident, log) and too_large is None)
        await self._write_entry(pending, entry)
        if too_large is not None:
            raise too_large
        pending.due_ms = None
        pending.failures = 0
        if entry.is_final and not pending.is_notified:
            del self._pending[incident.id]

    async def _first_entry(self, pending: _Pending, incident: Incident, log: LogExtent) -> Entry:
        """Return the entry for an incident that the catalog does not have.

        :raises OSError: its saved entry can't be read, and the save can wait for a repair.
        """
        entry = new_entry(incident, self._log.epoch, log.now_ms)
        try:
            return await self._store.continue_or_start(entry)
        except OSError:
            pending.unreadable_since_ms = pending.unreadable_since_ms or log.now_ms
            can_wait = log.now_ms - pending.unreadable_since_ms < log.reach_ms // 4
            if can_wait or not self._lacks_end(entry.name, incident):
                raise
        # A second entry gets the rest of the incident, before the log deletes it.
        return replace(entry, name=entry_name(incident.id, log.now_ms))

    def _lacks_end(self, name: str, incident: Incident) -> bool:
        """Return whether the files with this name were last written while the incident was open."""
        usage = self._store.catalog.usage.get(name)
        closed_ms = incident.last_ms(margin_ms=0)
        return usage is not None and (closed_ms is None or usage.saved_ms < closed_ms)

    def _shorten_parts(self, pending: _Pending, log: LogExtent, error: PartTooLarge) -> None:
        """Let the next plan halve the files of an incident."""
        if pending.max_reach_ms is None:
            self._disk.report_error(f"the incident {pending.incident.id} gets shorter parts, because {error}")
        # The longest file is twice the reach.
        pending.max_reach_ms = max(log.max_length_ms // 4, _MIN_REACH_MS)

    async def _write_entry(self, pending: _Pending, entry: Entry) -> None:
        # Even if the write fails, the catalog has the entry, and the next save has to continue it.
        pending.entry = entry
        await self._store.write_entry(entry)

    def _forget_parts(self, deleted: Entry) -> None:
        """Note that the files of an entry are deleted. If its incident is saved again, it starts without files."""
        pending = self._pending.get(deleted.incident.id)
        if pending is not None and pending.entry is deleted:
            pending.entry = replace(deleted, parts={})


def _has_other_items(entry: Entry, account: Account) -> bool:
    return list((entry.notifications or NOT_RECORDED).items) != list(account.items)
