"""The result of a rule, as clients and the log of the daemon receive it."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from vizd.eventlog.window import Position

__all__ = ["SEVERITIES", "Finding"]

SEVERITIES = ("critical", "warning", "info")
"""The highest first."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One version of a finding. A later version has the same ``id`` and a higher ``change``.

    :ivar id: identifies the finding within the log. It consists of the rule, the subject, and the seq of the window in
        which the finding opened. It can be part of a URL, and has at most 128 characters.
    :ivar rule: ``Rule.name``.
    :ivar severity: one of ``SEVERITIES``.
    :ivar subject: the affected shard or node, such as ``{"shard": 7}`` or ``{"node": 2, "name": "node-2"}``.
    :ivar first_ms: when the problem began, in the time of the log.
    :ivar last_ms: open finding: the time of this version; closed finding: when the problem ended.
    :ivar conclusive: the log lacks no events that could contradict the finding.
    :ivar detail: the problem in one sentence.
    :ivar positions: the positions after the first and the last windows that show the problem.
    :ivar change: the number of the change that made this version. It increases over all findings.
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

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields in the order of ``/api/insight``; see ``docs/reference/http.md``, "Insight"."""
        return {
            "id": self.id,
            "rule": self.rule,
            "severity": self.severity,
            "subject": self.subject,
            "first_ms": self.first_ms,
            "last_ms": self.last_ms,
            "open": self.open,
            "conclusive": self.conclusive,
            "detail": self.detail,
            "positions": [position_text(each) for each in self.positions],
        }
