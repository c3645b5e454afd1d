"""Reads the notifier's records in the log. Nothing that decides about an incident or its pages depends on them."""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import NamedTuple

import msgspec

from vizd.diagnosis.deliveries.failures import Failures
from vizd.diagnosis.deliveries.history import MAX_PER_INCIDENT, History, Thread
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Incident
from vizd.eventlog.deliveries import Delivery, Roster
from vizd.eventlog.window import Window
from vizd.messages.notifications import NOT_RECORDED, Account
from vizd.state.codec import KeyframeCodec

__all__ = ["DELIVERIES_PART", "Deliveries"]

DELIVERIES_PART = "deliveries"
"""The name of the part of a keyframe."""
_MAX_PERIODS = 100
"""Daemons with different files can take turns without end. Only the reason for an empty list needs the periods."""
_TRIM_EVERY_MS = 10_000
"""Trimming looks at each thread, which is too much for each window."""
_PARTLY_RECORDED = "Only a part of the notifications about this incident is recorded."


class _Period(NamedTuple):
    """From this time on, the lowest severity that any receiver gets; ``None``: there is no receiver."""

    from_ms: int
    severity: str | None


class _Header(msgspec.Struct, tag="header"):
    """The first piece of a keyframe."""

    failures: Failures
    periods: list[_Period]
    recorded_from_ms: int | None
    complete_from_ms: int
    salt: str = ""


class _Piece(msgspec.Struct, tag="thread"):
    thread: Thread


_codec: KeyframeCodec[_Header | _Piece] = KeyframeCodec(1, _Header | _Piece)


class Deliveries:
    """Computes the history of the notifications, and the failures of the receivers.

    :ivar recorded_from_ms: when a daemon first stored its receivers in this log; ``None``: none has.
    :ivar of_file: the accounts that an incident file has instead of the records, by the id of their incident.
    """

    def __init__(self, incidents: Incidents) -> None:
        self.failures = Failures()
        self.history = History()
        self.recorded_from_ms: int | None = None
        self.of_file: dict[str, Account] = {}
        self._incidents = incidents
        self._periods: list[_Period] = []
        self._trimmed_ms = 0
        self._listeners: list[Callable[[str], object]] = []
        incidents.listen(lambda incident, _: self._follow_merge(incident))

    def listen(self, listener: Callable[[str], object]) -> None:
        """Call ``listener`` with the id of each incident that has a new item, or one with another result."""
        self._listeners.append(listener)

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        for record in window.deliveries:
            if isinstance(record, Roster):
                self._set_roster(record, window.start_ms)
            else:
                self._add(record)

    def _set_roster(self, roster: Roster, at_ms: int) -> None:
        self.failures.set_roster(roster)
        self.history.set_salt(roster.salt)
        if self.recorded_from_ms is None:
            self.recorded_from_ms = at_ms
        lowest = max((receiver.severity for receiver in roster.receivers), key=SEVERITIES.index, default=None)
        if not self._periods or self._periods[-1].severity != lowest:
            self._periods = [*self._periods, _Period(at_ms, lowest)][-_MAX_PERIODS:]

    def _add(self, delivery: Delivery) -> None:
        self.failures.add(delivery, self._incidents.open_id_of)
        if delivery.follows_loss:
            self.history.complete_from_ms = max(self.history.complete_from_ms, delivery.at_ms)
        for subject in delivery.subjects:
            incident_id = None if subject.incident is None else self.whole_id_of(subject.incident)
            is_news = self.history.add(incident_id, delivery, subject)
            if is_news and incident_id is not None:
                for listener in self._listeners:
                    listener(incident_id)

    def _follow_merge(self, incident: Incident) -> None:
        if incident.part_of is not None:
            self.history.merge(incident.id, incident.part_of)

    def whole_id_of(self, incident_id: str) -> str:
        """Return the id of the incident that contains this one; its own if it was not merged, or is not known."""
        open_id = self._incidents.open_id_of(incident_id)
        if open_id is not None:
            return open_id
        # The set ends a circle, which only a forged file can have.
        seen = set()
        while incident_id not in seen and (incident := self._incidents.get(incident_id)) and incident.part_of:
            seen.add(incident_id)
            incident_id = incident.part_of
        return incident_id

    def account_of(self, incident: Incident) -> Account:
        """Return the notifications about an incident of the log. A merged one has those of the whole."""
        whole_id = incident.id if incident.part_of is None else self.whole_id_of(incident.id)
        if whole_id in self.of_file:
            return self.of_file[whole_id]
        thread = self.history.threads.get(whole_id) or Thread(whole_id)
        has_begun_earlier = self.recorded_from_ms is None or incident.from_ms < self.recorded_from_ms
        if has_begun_earlier or incident.from_ms < self.history.complete_from_ms:
            if not thread.rows:
                return NOT_RECORDED
            return Account(thread.items, thread.omitted, is_recorded=False, remark=_PARTLY_RECORDED)
        if not thread.rows:
            return Account(remark=self._why_none(incident))
        remark = f"Notifications left out: {thread.omitted:,}." if thread.omitted else ""
        return Account(thread.items, thread.omitted, remark=remark)

    def continued(self, incident_id: str, saved: Account) -> Account:
        """Return the account of an incident that only the archive has, with the messages that have followed."""
        thread = self.history.threads.get(incident_id)
        # An incident of the log can have the id of one from an earlier log.
        if thread is None or self._is_in_log(incident_id):
            return saved
        later = thread.items
        earlier = [item for item in saved.items if item["at_ms"] < later[0]["at_ms"]]
        items = [*earlier, *later]
        if len(items) > MAX_PER_INCIDENT:
            return msgspec.structs.replace(saved, remark="Later notifications are left out.")
        remark = saved.remark if saved.items else ""
        return msgspec.structs.replace(saved, items=items, remark=remark if saved.is_recorded else _PARTLY_RECORDED)

    def accounts_of_file(self, from_ms: int, to_ms: int) -> dict[str, Account]:
        """Return what an incident file of a range needs, by the id of the incident.

        An incident that has ended in the range has all its notifications, because its ``end`` follows it.
        """
        accounts = {}
        for incident in self._incidents.between(from_ms, to_ms):
            account = self.account_of(incident)
            if account == NOT_RECORDED:
                continue
            if account.items and (incident.to_ms is None or incident.to_ms > to_ms):
                items = [item for item in account.items if item["at_ms"] <= to_ms]
                remark = account.remark or ("" if items else "No notification is recorded so far.")
                account = msgspec.structs.replace(account, items=items, remark=remark)
            accounts[incident.id] = account
            # At the end of the file, these may not have been merged yet.
            for part_id in {item["incident"] for item in account.items} - {incident.id}:
                own_items = [item for item in account.items if item["incident"] == part_id]
                accounts[part_id or ""] = msgspec.structs.replace(account, items=own_items)
        return accounts

    def _why_none(self, incident: Incident) -> str:
        """Return why no message about an incident was sent, has failed, or was held back."""
        before = [period for period in self._periods if period.from_ms <= incident.from_ms]
        during = [period for period in self._periods[len(before) :] if incident.overlaps(period.from_ms, None)]
        severities = [period.severity for period in (*before[-1:], *during) if period.severity is not None]
        if before and not severities:
            return "The daemon sent nothing: it had no receivers (--notify-file)."
        lowest = max(severities, key=SEVERITIES.index, default=None)
        if before and lowest is not None and SEVERITIES.index(incident.severity) > SEVERITIES.index(lowest):
            return f"The daemon sent nothing: the severity {incident.severity} is below that of each receiver."
        return "No notification is recorded so far." if incident.open else "No notification is recorded."

    def trim(self, before_ms: int) -> None:
        """Remove the items of the incidents that the log no longer has. Those about the daemon stay."""
        if before_ms - self._trimmed_ms >= _TRIM_EVERY_MS:
            self._trimmed_ms = before_ms
            self.history.trim(before_ms, is_needed=self._is_in_log)

    def _is_in_log(self, incident_id: str) -> bool:
        # The first test is cheaper for an open incident.
        return bool(self._incidents.open_id_of(incident_id) or self._incidents.get(incident_id))

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        told = {listener: dict(each) for listener, each in self.failures.told.items()}
        failures = Failures(self.failures.roster, dict(self.failures.by_key), told)
        header = _Header(
            failures, self._periods, self.recorded_from_ms, self.history.complete_from_ms, self.history.salt
        )
        return _codec.encode_contents(chain([header], map(_Piece, list(self.history.threads.values()))))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :param pieces: empty if a version without this fold has stored the keyframe.
        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        stored = list(pieces)
        if not stored:
            return
        header, contents = _codec.decode_with_header(_Header, stored)
        self.failures = header.failures
        self._periods = header.periods
        self.recorded_from_ms = header.recorded_from_ms
        threads = (each.thread for each in contents if isinstance(each, _Piece))
        self.history = History(threads, header.complete_from_ms, header.salt)
