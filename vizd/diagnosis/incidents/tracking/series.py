"""Similar changes in close succession, such as 1,024 shards that lose their majority. Each series makes one step.

Keyframes store a ``Series`` as an array, so a new field must be the last one, and needs a default.
"""

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.findings.case import OVER, REPORT_EXPIRED
from vizd.diagnosis.incidents.tracking.absence import ELECTED
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME
from vizd.eventlog.window import Position

__all__ = ["BEGAN", "REPEATED", "Series"]

BEGAN = "began"
"""A kind of series: problems have started."""
REPEATED = "repeated"
"""A kind of series: the further restarts of one node."""
_DATED_BY_LAST = (ELECTED, OVER, REPORT_EXPIRED)
"""A recovery is complete with its last change. Any other series has the time of its first one."""


class Series(msgspec.Struct, array_like=True, frozen=True):
    """All that a step needs to know about its changes, so that their problems and absences can be dropped.

    :ivar kind: for problems ``BEGAN``, ``OVER`` or ``REPORT_EXPIRED``; for absences that of a milestone, or
        ``REPEATED``.
    :ivar position: that of the change at ``at_ms``.
    :ivar nodes: in order, like ``shards``. For ``ELECTED``, the new leaders.
    :ivar is_over: all of its problems or absences have ended.
    :ivar rule: that of its first problem; empty if it is about absences.
    :ivar values: texts for the placeholders of its sentence, from the last change.
    :ivar have_same_values: all changes have these values.
    """

    kind: str
    first_ms: int
    last_ms: int
    position: Position | None
    nodes: tuple[int, ...]
    shards: tuple[int, ...] = ()
    is_over: bool = True
    rule: str = ""
    values: dict[str, str] = {}
    have_same_values: bool = False

    @property
    def at_ms(self) -> int:
        """The time of its step."""
        return self.last_ms if self.kind in _DATED_BY_LAST else self.first_ms

    @property
    def is_outage(self) -> bool:
        """Whether it is about shards that take no writes, or probably none."""
        return bool(self.rule) and RULES_BY_NAME[self.rule].traits.is_outage

    def including(self, other: Series) -> Series:
        """Return one series in place of two. ``other`` must not start before this one."""
        last = other if other.last_ms >= self.last_ms else self
        return replace(
            self,
            last_ms=last.last_ms,
            position=last.position if self.kind in _DATED_BY_LAST else self.position,
            nodes=tuple(sorted({*self.nodes, *other.nodes})),
            shards=tuple(sorted({*self.shards, *other.shards})),
            is_over=self.is_over and other.is_over,
            values=last.values,
            have_same_values=self.have_same_values and other.have_same_values and self.values == other.values,
        )
