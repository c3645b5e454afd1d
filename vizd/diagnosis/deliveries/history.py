"""Lists the messages about each incident. The attempts to send one message are one item."""

import hmac
from collections.abc import Callable, Iterable
from typing import NamedTuple

import msgspec

from vizd.eventlog.deliveries import Delivery, Subject
from vizd.messages.notifications import FAILED, HELD, PAGE, SENT, Notification, is_below_critical

__all__ = ["History", "Row", "Thread"]

MAX_PER_INCIDENT = 200
"""Ten messages to each of the 20 receivers. It also holds for the messages about the daemon."""
MAX_ITEMS = 5_000
"""In all. They are in each keyframe, with about 200 bytes each."""
_ID_DIGITS = 12
"""Enough that no two receivers of a log have the same id."""


class Row(NamedTuple):
    """An item, and the key of its receiver, whose line can change. An item is replaced, and never changed."""

    key: str
    item: Notification


class Thread(msgspec.Struct, frozen=True):
    """The items of one incident, and of those that were merged into it. Keyframes store the names of the fields.

    :ivar incident: ``None``: the messages about the daemon.
    :ivar rows: in the order of their first attempts.
    :ivar last_ms: the time of the newest attempt.
    :ivar omitted: the number of items that the limit has removed.
    """

    incident: str | None
    rows: tuple[Row, ...] = ()
    last_ms: int = 0
    omitted: int = 0

    @property
    def items(self) -> list[Notification]:
        """The oldest first."""
        return sorted((row.item for row in self.rows), key=lambda item: item["at_ms"])


class History:
    """All threads.

    :ivar threads: by their ``incident``, the one with the oldest attempt first.
    :ivar complete_from_ms: before this time, items may be missing that no ``omitted`` counts.
    :ivar salt: see ``Roster``. While it is empty, items have no ``receiver_id``.
    """

    def __init__(self, threads: Iterable[Thread] = (), complete_from_ms: int = 0, salt: str = "") -> None:
        self.threads = {thread.incident: thread for thread in threads}
        self.complete_from_ms = complete_from_ms
        self.salt = salt
        self._count = sum(len(thread.rows) for thread in self.threads.values())

    def set_salt(self, salt: str) -> None:
        """Make all ids from this salt, also those of the earlier items, so that no receiver has two."""
        if not salt or salt == self.salt:
            return
        self.salt = salt
        for thread in list(self.threads.values()):
            rows = tuple(self._row(row.key, row.item) for row in thread.rows)
            self.threads[thread.incident] = msgspec.structs.replace(thread, rows=rows)

    def _row(self, key: str, item: Notification) -> Row:
        """Return the row for an item, which gets the id of its receiver."""
        if not self.salt:
            return Row(key, item)
        # The key is a plain digest of the URL. A viewer who had it could test guesses at a password or a topic.
        digest = hmac.digest(self.salt.encode(), key.encode(), "sha256")
        return Row(key, {**item, "receiver_id": digest.hex()[:_ID_DIGITS]})

    def add(self, incident_id: str | None, delivery: Delivery, subject: Subject) -> bool:
        """Add an attempt to the thread of an incident. Return whether more has changed than a count of attempts."""
        thread = self._remove(incident_id)
        rows = list(thread.rows)
        item = Notification(
            at_ms=delivery.at_ms,
            incident=subject.incident,
            title=subject.title,
            receiver=delivery.receiver,
            kind=subject.kind,
            result=delivery.result,
            reason=delivery.reason,
            attempts=int(delivery.result != HELD),
        )
        row = self._row(delivery.key, item)
        related = [index for index, earlier in enumerate(rows) if _are_related(earlier, row)]
        if delivery.is_copy:
            related = [index for index in related if rows[index].item["kind"] == subject.kind]
        index = related[-1] if related else None
        continued = None if index is None else _continued(rows[index].item, row.item, is_copy=delivery.is_copy)
        if index is None or continued is None:
            rows.append(row)
        else:
            rows[index] = Row(delivery.key, continued)
        self._store(Thread(incident_id, tuple(rows), delivery.at_ms, thread.omitted))
        return continued is None or delivery.result == SENT

    def merge(self, part_id: str, whole_id: str) -> None:
        """Move the items of an incident to the one that it has joined."""
        if part_id not in self.threads:
            return
        part, whole = self._remove(part_id), self._remove(whole_id)
        rows = sorted(part.rows + whole.rows, key=lambda row: row.item["at_ms"])
        self._store(Thread(whole_id, tuple(rows), max(part.last_ms, whole.last_ms), part.omitted + whole.omitted))

    def trim(self, before_ms: int, is_needed: Callable[[str], bool]) -> None:
        """Remove the threads without an attempt since a time, unless their incident is still needed."""
        for thread in list(self.threads.values()):
            if thread.last_ms < before_ms and thread.incident is not None and not is_needed(thread.incident):
                self._remove(thread.incident)

    def _remove(self, incident_id: str | None) -> Thread:
        thread = self.threads.pop(incident_id, None) or Thread(incident_id)
        self._count -= len(thread.rows)
        return thread

    def _store(self, thread: Thread) -> None:
        excess = len(thread.rows) - MAX_PER_INCIDENT
        if excess > 0:
            rows = list(thread.rows)
            for _ in range(excess):
                del rows[_least_needed(thread.incident, rows)]
            thread = msgspec.structs.replace(thread, rows=tuple(rows), omitted=thread.omitted + excess)
        self.threads[thread.incident] = thread
        self._count += len(thread.rows)
        while self._count > MAX_ITEMS:
            oldest = self._remove(next(iter(self.threads)))
            self.complete_from_ms = max(self.complete_from_ms, oldest.last_ms + 1)


def _are_related(earlier: Row, later: Row) -> bool:
    """Return whether two rows of a thread are about the same problem, and for the same receiver."""
    # The problems of the daemon share one thread, and have no ids.
    is_same_problem = later.item["incident"] is not None or earlier.item["title"] == later.item["title"]
    return earlier.key == later.key and is_same_problem


def _continued(earlier: Notification, later: Notification, *, is_copy: bool) -> Notification | None:
    """Return one item for a message and its retry, or for a wait that goes on; ``None`` if they are two items."""
    if earlier["kind"] != later["kind"]:
        return None
    if earlier["result"] == later["result"] == HELD:
        return earlier if earlier["reason"] == later["reason"] else None
    if is_copy and earlier["result"] == SENT:
        return {**earlier, "reason": later["reason"], "attempts": earlier["attempts"] + 1}
    if earlier["result"] != FAILED or later["result"] == HELD:
        return None
    attempts = earlier["attempts"] + 1
    # A retry describes the incident as it is by then, so it can have another title.
    failed_title = earlier["title"]
    if later["result"] == SENT:
        sent: Notification = {**later, "failed_ms": earlier["at_ms"], "attempts": attempts}
        return sent if later["title"] == failed_title else {**sent, "failed_title": failed_title}
    # The title of a warning must not hide that a critical page has failed.
    if is_below_critical(failed_title) and not is_below_critical(later["title"]):
        return None
    return {**later, "at_ms": earlier["at_ms"], "title": failed_title, "attempts": attempts}


def _least_needed(incident_id: str | None, rows: list[Row]) -> int:
    """Return the index of the row to remove. An incident keeps its first pages, and the newest half of its rows."""
    if incident_id is None:
        return 0
    middle = MAX_PER_INCIDENT // 2
    return next((index for index, row in enumerate(rows[:middle]) if row.item["kind"] != PAGE), middle)
