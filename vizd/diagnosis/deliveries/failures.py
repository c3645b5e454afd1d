"""Follows the results of the requests to each receiver. Times are those of the daemon's clock."""

from collections.abc import Callable
from typing import NamedTuple

import msgspec

from vizd.eventlog.deliveries import Delivery, ListedReceiver, Reported, Roster, Subject
from vizd.messages.notifications import HELD, PAGE, SENT
from vizd.util.time_units import DAY_MS

__all__ = ["DueReport", "Failure", "Failures"]

_FAILING_AFTER_MS = 30_000
"""A shorter series of failures is a restart or a brief overload of the service."""
_RETRY_GRACE_MS = 3_000
"""The usual retry comes 31 s after the first failure. Its result counts if it arrives this soon after the 30 s."""
_RETRY_WITHIN_MS = 80_000
"""The longest pause before a retry, and its timeout. If no result has followed by then, no daemon tries any more."""
_PAGE_OVERDUE_MS = 120_000
"""After this time without any pager, somebody has to be woken in another way."""
_CALM_MS = 3_600_000
"""If a warning follows the end of the last one within this time, its own end waits as long for further failures.

So a receiver that fails now and then causes few messages, and no warning has to wait.
"""

type OpenIdOf = Callable[[str], str | None]
"""Returns the id of an open incident, or of the open one that it has joined; ``None`` if there is none."""


class Failure(msgspec.Struct, frozen=True):
    """The latest series of failed requests to one receiver. Keyframes store the names of the fields.

    :ivar until_ms: the end of the last request, or of the pause that the receiver has asked for.
    :ivar missed: the last page that has failed; without one, the last message.
    :ivar page_ids: the incidents whose page has failed since ``page_since_ms``, and is not held back.
    :ivar is_over: a request has succeeded since.
    """

    since_ms: int
    until_ms: int
    reason: str
    missed: Subject | None = None
    page_ids: frozenset[str] = frozenset()
    page_since_ms: int = 0
    is_over: bool = False

    def lasts(self, now_ms: int) -> bool:
        """Return whether the last request has failed, and is recent enough to count."""
        return not self.is_over and now_ms - self.until_ms < DAY_MS

    def is_problem(self, now_ms: int) -> bool:
        """Return whether the receiver counts as failing."""
        if not self.lasts(now_ms):
            return False
        has_failed_long = min(now_ms, self.until_ms) - self.since_ms >= _FAILING_AFTER_MS
        # The next result can be a minute away. A page that nobody has got must not stay unnoticed for so long.
        awaits_retry = bool(self.page_ids) and now_ms - self.until_ms <= _RETRY_WITHIN_MS
        is_overdue = now_ms - self.since_ms >= _FAILING_AFTER_MS + _RETRY_GRACE_MS
        return has_failed_long or (awaits_retry and is_overdue)


class _Told(msgspec.Struct, frozen=True):
    """The last message that one receiver has got about another.

    :ivar is_relapse: it is a warning that has followed the end of the last one within ``_CALM_MS``.
    """

    reported: Reported
    at_ms: int
    is_relapse: bool


class DueReport(NamedTuple):
    """A message about a failing receiver that another one needs.

    :ivar failure: ``None`` if its URL is no longer in use.
    """

    reported: Reported
    failure: Failure | None


class Failures(msgspec.Struct):
    """The receivers, and their failures. Keyframes store the names of the fields.

    :ivar by_key: by the key of the receiver.
    :ivar told: by the key of the receiver that was told, and then by that of the failing one.
    """

    roster: Roster | None = None
    by_key: dict[str, Failure] = {}
    told: dict[str, dict[str, _Told]] = {}

    @property
    def receivers(self) -> tuple[ListedReceiver, ...]:
        """Those of the daemon that sends."""
        return self.roster.receivers if self.roster else ()

    def set_roster(self, roster: Roster) -> None:
        """Continue with these receivers. One with another URL has another key, and so starts anew."""
        self.roster = roster
        keys = {receiver.key for receiver in roster.receivers}
        self.by_key = {key: failure for key, failure in self.by_key.items() if key in keys}
        self.told = {
            listener: {key: each for key, each in told.items() if key in keys or not each.reported.is_over}
            for listener, told in self.told.items()
            if listener in keys
        }

    def add(self, delivery: Delivery, open_id_of: OpenIdOf) -> None:
        """Process an attempt, or the start of a wait."""
        earlier = self.by_key.get(delivery.key)
        if delivery.failing_ms is not None:
            self.by_key[delivery.key] = _extended(earlier, delivery, delivery.failing_ms, open_id_of)
        elif earlier is not None and delivery.result == SENT:
            self.by_key[delivery.key] = msgspec.structs.replace(earlier, is_over=True)
        elif earlier is not None and delivery.result == HELD:
            still_tried = _open_ids(earlier.page_ids, open_id_of) - _open_ids(_page_ids(delivery), open_id_of)
            self.by_key[delivery.key] = msgspec.structs.replace(earlier, page_ids=still_tried)
        if delivery.reported is not None and delivery.result == SENT:
            told = self.told.setdefault(delivery.key, {})
            last = told.get(delivery.reported.key)
            is_relapse = last is not None and delivery.at_ms - last.at_ms < _CALM_MS
            told[delivery.reported.key] = _Told(delivery.reported, delivery.at_ms, is_relapse)

    def failing(self, now_ms: int) -> list[tuple[ListedReceiver, Failure]]:
        """Return the receivers that count as failing."""
        pairs = ((receiver, self.by_key.get(receiver.key)) for receiver in self.receivers)
        return [(receiver, failure) for receiver, failure in pairs if failure and failure.is_problem(now_ms)]

    def warnings(self, now_ms: int) -> list[str]:
        """Return a clause about each failing receiver, for ``/health``."""
        return [
            f"notifications to {receiver.name} of --notify-file fail: {failure.reason}"
            for receiver, failure in self.failing(now_ms)
        ]

    def has_no_pager_rung(self, now_ms: int, open_id_of: OpenIdOf) -> bool:
        """Return whether there are pagers, and each has failed for too long to take the page of an open incident."""

        def has_missed_page(pager: ListedReceiver) -> bool:
            failure = self.by_key.get(pager.key)
            if failure is None or not failure.lasts(now_ms):
                return False
            is_overdue = now_ms - failure.page_since_ms >= _PAGE_OVERDUE_MS
            return is_overdue and bool(_open_ids(failure.page_ids, open_id_of))

        pagers = [receiver for receiver in self.receivers if receiver.is_pager]
        return bool(pagers) and all(map(has_missed_page, pagers))

    def due_reports(self, listener: ListedReceiver, now_ms: int) -> list[DueReport]:
        """Return what a receiver has to learn about the others, the warnings first."""
        failing = {receiver.key: (receiver, failure) for receiver, failure in self.failing(now_ms)}
        # A failing receiver is told nothing, so two of them can't keep each other's failures going.
        if listener.is_pager or listener.key in failing:
            return []
        warned = {key: each for key, each in self.told.get(listener.key, {}).items() if not each.reported.is_over}
        due = [
            DueReport(Reported(key, receiver.name, failure.since_ms), failure)
            for key, (receiver, failure) in failing.items()
            if key not in warned
        ]
        for key, told in warned.items():
            failure = self.by_key.get(key)
            if failure is None or _has_ended(failure, told, now_ms):
                due.append(DueReport(msgspec.structs.replace(told.reported, is_over=True), failure))
        return due


def _has_ended(failure: Failure, told: _Told, now_ms: int) -> bool:
    """Return whether the end of a warning is due."""
    may_return = told.is_relapse and now_ms - failure.until_ms < _CALM_MS
    return not failure.lasts(now_ms) and not may_return


def _extended(
    earlier: Failure | None, delivery: Delivery, failing_ms: tuple[int, int], open_id_of: OpenIdOf
) -> Failure:
    """Return a series of failures with one more."""
    from_ms, until_ms = failing_ms
    if earlier is None or not earlier.lasts(from_ms):
        earlier = Failure(from_ms, until_ms, reason="")
    failure = msgspec.structs.replace(earlier, until_ms=until_ms, reason=delivery.reason or "")
    subject = next(iter(delivery.subjects), None)
    has_missed_page = earlier.missed is not None and earlier.missed.kind == PAGE
    if subject is not None and subject.incident is not None and (subject.kind == PAGE or not has_missed_page):
        failure = msgspec.structs.replace(failure, missed=subject)
    page_ids = _open_ids(_page_ids(delivery), open_id_of)
    if not page_ids:
        return failure
    is_retry = not page_ids.isdisjoint(_open_ids(earlier.page_ids, open_id_of))
    page_since_ms = earlier.page_since_ms if is_retry else from_ms
    return msgspec.structs.replace(failure, page_ids=page_ids, page_since_ms=page_since_ms)


def _page_ids(delivery: Delivery) -> frozenset[str]:
    return frozenset(subject.incident for subject in delivery.subjects if subject.incident and subject.kind == PAGE)


def _open_ids(ids: frozenset[str], open_id_of: OpenIdOf) -> frozenset[str]:
    return frozenset(filter(None, map(open_id_of, ids)))
