"""The state of one subject of a rule."""

from typing import Any

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.finding import Finding

__all__ = ["Case"]

_MAX_POSITIONS = 4
"""The number of first positions, and of last positions, that are kept as evidence."""


class Case(msgspec.Struct, array_like=True, eq=False):
    """A subject for which the condition of a rule holds, or held until recently.

    :ivar key: identifies the subject within its rule.
    :ivar since_ms: when the condition began to hold.
    :ivar span_ms: witnesses with missing events after this time make the finding inconclusive.
    :ivar seen_ms: when the rule last reported that the condition holds.
    :ivar lapses_ms: the case ends at this time, unless the rule reports the condition again; ``None``: no limit.
    :ivar ceased_ms: when the condition ceased to hold; ``None``: it holds.
    :ivar witnesses: nodes whose events could contradict the finding.
    :ivar first: positions after the first windows that show the condition; ``last``: the same for the last windows.
    :ivar finding: its newest version; ``None``: no finding is open yet.
    :ivar told_ms: the time of that version.
    :ivar due_ms: see ``Schedulable``, also for ``turn``.
    :ivar values: what the sentences of the rule need, see ``Wording``.
    """

    key: str
    subject: dict[str, Any]
    since_ms: int
    span_ms: int
    seen_ms: int
    detail: str = ""
    conclusive: bool = True
    witnesses: frozenset[int] = frozenset()
    lapses_ms: int | None = None
    ceased_ms: int | None = None
    first: list[Position] = []
    last: list[Position] = []
    finding: Finding | None = None
    told_ms: int = 0
    due_ms: int | None = None
    turn: int = 0
    values: dict[str, str] = {}

    @property
    def finding_id(self) -> str | None:
        """The id of its finding; ``None`` if it has none yet."""
        return self.finding.id if self.finding else None

    def add_evidence(self, position: Position) -> None:
        """Add a position to the evidence."""
        if self.first and (self.last or self.first)[-1] == position:
            return
        if len(self.first) < _MAX_POSITIONS:
            self.first.append(position)
        else:
            self.last.append(position)
            del self.last[:-_MAX_POSITIONS]
