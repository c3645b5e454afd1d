"""A case, which is a subject for which the condition of a rule holds; and the changes that incidents are made from.

A *subject* is what a condition is about, such as ``{"node": 2, "shard": 7}``. Only ``Cases`` changes a case.
"""

from typing import Any, NamedTuple

import msgspec

from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.recurrence import Recurrence
from vizd.eventlog.window import Position

__all__ = ["OVER", "REPORT_EXPIRED", "SETTLING_MS", "Case", "CaseChange"]

# How a problem has ended.
OVER = "over"
"""The rule has reported that the condition no longer holds."""
REPORT_EXPIRED = "lapsed"
"""The rule has not reported the condition again in time. Keyframes store this value."""

_MAX_POSITIONS = 4
"""As its evidence, a case keeps this many of the first positions that show it in the log, and as many of the last."""
SETTLING_MS = 5_000
"""Incidents treat a problem as past when its condition has not held for this long, even if its finding is still open.
They do not do so at once, because a value near its limit crosses it often."""


class Case(msgspec.Struct, array_like=True, eq=False):
    """A subject for which the condition of a rule holds, or held until recently.

    Keyframes store it as an array, so the fields must keep their order.

    :ivar key: identifies the subject within its rule, such as ``node-2/shard-7``.
    :ivar subject: what the condition is about.
    :ivar since_ms: when the condition started to hold.
    :ivar witnessed_from_ms: the finding is conclusive only if the log has all events of the witnesses from then on.
    :ivar seen_ms: when the rule last reported that the condition holds.
    :ivar detail: the text of the finding.
    :ivar conclusive: no missing events could contradict the finding. Once this is false, it stays false.
    :ivar witnesses: nodes whose events could contradict the finding.
    :ivar expires_ms: the case ends at this time, unless the rule reports the condition again; ``None``: no limit.
    :ivar ceased_ms: when the condition ceased to hold; ``None``: it holds.
    :ivar first: the positions in the log after the first windows that show the condition.
    :ivar last: the positions after the last such windows; empty until ``first`` is full.
    :ivar finding: the newest version of the case's finding; ``None``: no finding is open yet.
    :ivar finding_changed_ms: when that version was made.
    :ivar due_ms: when the case has to be checked again; ``None``: only when the rule reports a change.
    :ivar turn: the place of the case among those that are due at the same time.
    :ivar values: the texts for the placeholders in the ``Wording`` of the rule.
    :ivar recurrence: the episodes of the condition, if the times of its rule add up.
    :ivar is_paused: the daemon has interrupted a stream that it rests on.
    :ivar is_urgent: its finding opens without the usual wait.
    """

    key: str
    subject: dict[str, Any]
    since_ms: int
    witnessed_from_ms: int
    seen_ms: int
    detail: str = ""
    conclusive: bool = True
    witnesses: frozenset[int] = frozenset()
    expires_ms: int | None = None
    ceased_ms: int | None = None
    first: list[Position] = []
    last: list[Position] = []
    finding: Finding | None = None
    finding_changed_ms: int = 0
    due_ms: int | None = None
    turn: int = 0
    values: dict[str, str] = {}
    recurrence: Recurrence | None = None
    is_paused: bool = False
    is_urgent: bool = False

    @property
    def finding_id(self) -> str | None:
        """The id of its finding; ``None`` if it has none yet."""
        return self.finding.id if self.finding else None

    @property
    def is_recurring(self) -> bool:
        """Whether its condition has returned after a recovery, and is therefore expected to do so again."""
        return self.recurrence is not None and self.recurrence.returns > 0

    def has_ceased(self, now_ms: int) -> bool:
        """Return whether incidents treat the condition as past: after ``SETTLING_MS``, or at once if it recurs."""
        if self.ceased_ms is None:
            return False
        return self.is_recurring or now_ms >= self.ceased_ms + SETTLING_MS

    def add_evidence(self, position: Position) -> None:
        """Add a position to the evidence, unless it is the newest one already."""
        newest_positions = self.last or self.first
        if newest_positions and newest_positions[-1] == position:
            return
        if len(self.first) < _MAX_POSITIONS:
            self.first.append(position)
        else:
            self.last.append(position)
            # Only the newest ones stay.
            del self.last[:-_MAX_POSITIONS]


class CaseChange(NamedTuple):
    """A problem has started, changed or ended. Incidents are made from these changes.

    :ivar case: the case of the problem. It is no copy, and so shows its newest state.
    :ivar ended_ms: when the problem ended; ``None``: it lasts.
    :ivar end: ``OVER`` or ``REPORT_EXPIRED``. It is empty while the problem lasts, and if the case was closed without a
        recovery, as when its node dies.
    """

    case: Case
    ended_ms: int | None = None
    end: str = ""
