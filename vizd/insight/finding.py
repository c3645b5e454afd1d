"""Findings: the results of the rules, as clients receive them, and the newest version of each."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from vizd.eventlog.window import Position
from vizd.messages.fields import sent_fields
from vizd.messages.websocket import FindingUpdate

__all__ = ["SEVERITIES", "Finding", "FindingStore"]

SEVERITIES = ("critical", "warning", "info")
"""The highest first."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One version of a finding. A later version has the same ``id`` and a higher ``change``.

    ``FindingUpdate`` describes the attributes that clients receive.

    :ivar id: identifies the finding within the log. It consists of the rule, the subject, and the seq of the window in
        which the finding opened. It can be part of a URL, and has at most 128 characters.
    :ivar change: the number of the change that made this version. It increases over all findings.
    :ivar changed_ms: when this version was made; 0 in keyframes of earlier versions.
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

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields that clients receive."""
        return sent_fields(FindingUpdate, self, position_text)


Listener = Callable[[Finding, str], None]


class FindingStore:
    """Keeps at most ``MAX_CLOSED`` closed findings. ``Cases.MAX_OPEN`` limits the open ones.

    :ivar change_count: the number of changes so far.
    :cvar MAX_CLOSED: beyond it the finding that closed first is removed.
    """

    MAX_CLOSED = 1_000

    def __init__(self) -> None:
        self.change_count = 0
        self._newest: dict[str, Finding] = {}
        """By id, in the order of ``change``."""
        self._closed: dict[str, Finding] = {}
        """By id, in the order in which they closed."""
        self._listeners: list[Listener] = []

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of a finding, and with ``opened``, ``updated`` or ``closed``."""
        self._listeners.append(listener)

    def store_version(self, finding: Finding) -> Finding:
        """Store a new version of a finding, and call the listeners. Return it with its ``change``."""
        self.change_count += 1
        finding = replace(finding, change=self.change_count)
        before = self._newest.pop(finding.id, None)
        self._newest[finding.id] = finding
        if not finding.open:
            self._closed[finding.id] = finding
            if len(self._closed) > self.MAX_CLOSED:
                self._remove(next(iter(self._closed)))
        word = "closed" if not finding.open else "opened" if before is None else "updated"
        for listener in self._listeners:
            listener(finding, word)
        return finding

    @property
    def newest_versions(self) -> list[Finding]:
        """The newest version of each finding, in the order of ``change``."""
        return list(self._newest.values())

    def restore(self, changes: int, newest: Iterable[Finding]) -> None:
        """Restore the findings from a keyframe."""
        self.change_count = changes
        self._newest = {each.id: each for each in newest}
        self._closed = {each.id: each for each in self._newest.values() if not each.open}

    def rewind(self, position: Position, at_ms: int) -> None:
        """Return to an earlier position. A finding that has changed since then keeps its newest ``detail``."""
        kept = []
        for each in self._newest.values():
            if int(each.id.rpartition("/")[2]) <= position.seq:
                positions = tuple(at for at in each.positions if at.seq <= position.seq)
                is_open = each.open or max(each.last_ms, each.changed_ms) > at_ms
                kept.append(replace(each, open=is_open, last_ms=min(each.last_ms, at_ms), positions=positions))
        self.restore(self.change_count, kept)

    def trim(self, before_ms: int) -> None:
        """Remove the findings that closed before ``before_ms``. Fast if there are none."""
        while self._closed:
            first = next(iter(self._closed.values()))
            if first.last_ms >= before_ms:
                return
            self._remove(first.id)

    def _remove(self, name: str) -> None:
        del self._closed[name], self._newest[name]

    def changed_since(self, change: int) -> Iterator[Finding]:
        """Return the newest version of each finding that has changed after ``change``, in the order of the changes."""
        changed = []
        for finding in reversed(self._newest.values()):
            if finding.change <= change:
                break
            changed.append(finding)
        return reversed(changed)

    def sorted_by_severity(self, *, only_open: bool = False) -> list[Finding]:
        """Return the open findings before the closed ones, each by severity, and the newest first within a severity."""
        kept = [each for each in self._newest.values() if each.open or not only_open]
        return sorted(kept, key=lambda each: (not each.open, SEVERITIES.index(each.severity), -each.change))
