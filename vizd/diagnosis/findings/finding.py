"""A finding, which is a problem that a rule has detected, and the store with the newest version of each."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from vizd.eventlog.window import Position
from vizd.messages.fields import sent_fields
from vizd.messages.websocket import FindingUpdate

__all__ = ["SEVERITIES", "Finding", "FindingStore", "Listener"]

SEVERITIES = ("critical", "warning", "info")
"""The values of ``Finding.severity``, the most severe first."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One version of a finding. A later version has the same ``id`` and a higher ``change``.

    :ivar id: identifies the finding within the log, such as ``node-dead/node-2/4711``: the rule, the subject, and the
        sequence number of the window in which it opened. It can be part of a URL, and has at most 128 characters.
    :ivar rule: the name of the rule that has found it.
    :ivar severity: one of ``SEVERITIES``.
    :ivar subject: what it is about, such as ``{"shard": 7}``; empty for the daemon or the whole cluster.
    :ivar first_ms: when the problem started.
    :ivar last_ms: while the finding is open, the time of this version; afterwards, when the problem ended.
    :ivar open: the finding has not closed yet.
    :ivar conclusive: the log lacks no events that could contradict it.
    :ivar detail: the problem in words.
    :ivar positions: the places in the log after the first and the last windows that show the problem.
    :ivar change: the number of the change that made this version. All findings share one counter.
    :ivar changed_ms: when this version was made. Older daemons did not store this, so it can be 0; ``==`` ignores it.
    """

    id: str
    rule: str
    severity: str
    subject: dict[str, Any]
    first_ms: int
    last_ms: int
    open: bool
    conclusive: bool
    detail: str
    positions: tuple[Position, ...]
    change: int
    changed_ms: int = field(default=0, compare=False)

    @property
    def opened_seq(self) -> int:
        """The sequence number of the window in which the finding opened."""
        _, _, seq = self.id.rpartition("/")
        return int(seq)

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields that clients receive.

        :param position_text: returns a position as clients know it.
        """
        return sent_fields(FindingUpdate, self, position_text)


ChangeKind = Literal["opened", "updated", "closed"]
Listener = Callable[[Finding, ChangeKind], None]
"""Receives a new version of a finding, and what has happened to it."""


class FindingStore:
    """The newest version of each finding of all rules.

    :ivar change_count: the number of changes so far.
    :ivar complete_from_ms: findings that ended before this time of the log may be missing; 0: none are.
    :cvar MAX_CLOSED: the most closed findings that are kept, because each is part of every keyframe. Beyond it, the
        one that closed first is removed. ``Cases.MAX_OPEN`` limits the open ones.
    """

    MAX_CLOSED = 1_000

    def __init__(self) -> None:
        self.change_count = 0
        self.complete_from_ms = 0
        self._newest: dict[str, Finding] = {}
        """By id, in the order of ``change``."""
        self._closed: dict[str, Finding] = {}
        """By id, in the order in which they closed."""
        self._listeners: list[Listener] = []

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of a finding."""
        self._listeners.append(listener)

    def store_version(self, finding: Finding) -> Finding:
        """Store a new version of a finding, and call the listeners. Return it with its ``change``."""
        self.change_count += 1
        finding = replace(finding, change=self.change_count)
        # Without the removal, the finding would keep its old place in the order.
        before = self._newest.pop(finding.id, None)
        self._newest[finding.id] = finding
        kind: ChangeKind
        if not finding.open:
            kind = "closed"
            self._add_closed(finding)
        elif before is None:
            kind = "opened"
        else:
            kind = "updated"
        for listener in self._listeners:
            listener(finding, kind)
        return finding

    def _add_closed(self, finding: Finding) -> None:
        self._closed[finding.id] = finding
        if len(self._closed) > self.MAX_CLOSED:
            oldest = next(iter(self._closed.values()))
            self._remove(oldest.id)
            self.complete_from_ms = max(self.complete_from_ms, oldest.last_ms + 1)

    @property
    def newest_versions(self) -> list[Finding]:
        """The newest version of each finding, in the order of ``change``."""
        return list(self._newest.values())

    def restore(self, change_count: int, newest_versions: Iterable[Finding]) -> None:
        """Restore the findings from a keyframe."""
        self.change_count = change_count
        self._newest = {finding.id: finding for finding in newest_versions}
        self._closed = {finding.id: finding for finding in self._newest.values() if not finding.open}

    def rewind(self, position: Position, at_ms: int) -> None:
        """Go back to an earlier position: drop the findings that opened later, and reopen those that closed later.

        Old versions are not stored, so each finding keeps its newest ``detail``.

        :param at_ms: the time of the log at ``position``.
        """
        kept = []
        for finding in self._newest.values():
            if finding.opened_seq > position.seq:
                continue
            # ``changed_ms`` of a closed finding is when it closed. If that is 0, ``last_ms`` is the best estimate.
            was_open = finding.open or max(finding.last_ms, finding.changed_ms) > at_ms
            positions = tuple(evidence for evidence in finding.positions if evidence.seq <= position.seq)
            last_ms, changed_ms = min(finding.last_ms, at_ms), min(finding.changed_ms, at_ms)
            kept.append(replace(finding, open=was_open, last_ms=last_ms, changed_ms=changed_ms, positions=positions))
        self.restore(self.change_count, kept)

    def trim(self, before_ms: int) -> None:
        """Remove closed findings that ended before ``before_ms``.

        They are checked in the order in which they closed, and the first one that has to stay ends the search.
        """
        if self.complete_from_ms <= before_ms:
            self.complete_from_ms = 0
        while self._closed:
            oldest = next(iter(self._closed.values()))
            if oldest.last_ms >= before_ms:
                return
            self._remove(oldest.id)

    def _remove(self, finding_id: str) -> None:
        del self._closed[finding_id]
        del self._newest[finding_id]

    def changed_since(self, change: int) -> Iterator[Finding]:
        """Return the newest version of each finding that has changed after ``change``, in the order of the changes."""
        changed = []
        for finding in reversed(self._newest.values()):
            if finding.change <= change:
                break
            changed.append(finding)
        return reversed(changed)

    def sorted_by_severity(self, *, only_open: bool = False) -> list[Finding]:
        """Return the open findings, then the closed ones. Each group is sorted by severity, then by latest change."""
        findings = [finding for finding in self._newest.values() if finding.open or not only_open]
        return sorted(findings, key=_display_order)


def _display_order(finding: Finding) -> tuple[bool, int, int]:
    is_closed = not finding.open
    return is_closed, SEVERITIES.index(finding.severity), -finding.change
