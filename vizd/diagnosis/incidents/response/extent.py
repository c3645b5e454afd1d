"""Decides when an incident becomes worse, which ends its acknowledgement.

The notifier asks the same question, but only one daemon with receivers runs it, by its own clock. This answer comes
from the log alone, so it is the same on each daemon. It has the same cases and times. In doubt it says "worse", because
that only lets reminders go on.
"""

from collections.abc import Set
from enum import IntEnum

import msgspec

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident

__all__ = ["Extent"]

_CRITICAL = SEVERITIES[0]
_RECOVERY_MS = 10_000
"""An outage counts as smaller when it has been at most half as large for this time."""
_LATE_STOP_MS = 20_000
"""Shards that were at risk for this time are worse off if they then stop. Earlier, it is the same fault, better known.
"""
_SURE_STOP_MS = 5_000
"""Such a stop counts after this time. The elections with which shards recover stop them for a moment."""
_BACK_MS = 60_000
"""A node that fails again within this time of its return has the same fault."""
_SLOW_FLUSH_MS = 60_000
"""After an overdue flush has finished, a further one may take so much longer."""
_LONG_CALM_MS = 600_000
"""A critical problem after this time without one is a relapse."""


class _Danger(IntEnum):
    """How bad the critical problems of an incident are. The numbers are stored."""

    NONE = 0
    FORECAST = 1
    HARM = 2


class Extent(msgspec.Struct):
    """How bad an incident is known to be. Keyframes store the names of the fields.

    :ivar severity: the highest so far.
    :ivar shards: the size of its outage. It follows the real one when that has doubled or halved.
    :ivar halved_ms: since when the real one is at most half as large.
    :ivar risk_ms: since when the shards of its outage are only known to be at risk.
    :ivar stopped_ms: since when a shard is known to take no writes.
    :ivar away_ms: the nodes whose failure is known, each with the last time at which it was away.
    :ivar danger: the highest since the last long calm.
    :ivar calm_ms: since when it has no critical problem and no restart loop; ``None`` while it has one.
    :ivar overdue_ms: after a disproved loss, since when each further flush is overdue.
    """

    severity: str = SEVERITIES[-1]
    may_have_lost_data: bool = False
    shards: int = 0
    halved_ms: int | None = None
    risk_ms: int | None = None
    stopped_ms: int | None = None
    away_ms: dict[int, int] = {}
    danger: _Danger = _Danger.NONE
    calm_ms: int | None = None
    was_loss_disproved: bool = False
    overdue_ms: dict[str, int] = {}

    @property
    def is_alarming(self) -> bool:
        """Whether a critical problem lasts."""
        return self.danger > _Danger.NONE and self.calm_ms is None

    def follow(self, incident: Incident, now_ms: int, silenced_nodes: Set[int]) -> bool:
        """Process the incident as it is now, about once a second. Return whether it has become worse."""
        # Each of these has to run, because it also notes what has improved.
        signs = [
            self._follow_outage(incident, now_ms),
            self._follow_nodes(incident, now_ms, silenced_nodes),
            self._follow_stop(incident, now_ms),
            self._follow_danger(incident, now_ms),
            self.is_less_severe_than(incident.severity),
            self._follow_loss(incident, now_ms),
        ]
        is_worse = any(signs)
        if is_worse:
            self.accept(incident, now_ms)
        return is_worse

    def is_less_severe_than(self, severity: str) -> bool:
        """Return whether a severity is higher than all so far."""
        return SEVERITIES.index(severity) < SEVERITIES.index(self.severity)

    def accept(self, incident: Incident, now_ms: int, threatened_shards: int = 0) -> None:
        """Take all that is wrong now as known, also what is too little to count as worse.

        :param threatened_shards: those that take no writes, or may soon turn out to take none. An incident names them
            some seconds before its impact counts them.
        """
        if self.is_less_severe_than(incident.severity):
            self.severity = incident.severity
            if incident.severity == _CRITICAL:
                # Its critical problems can follow some seconds later, too.
                self.danger = max(self.danger, _Danger.FORECAST if incident.impact.is_forecast else _Danger.HARM)
        size = max(_outage_size(incident), threatened_shards if incident.severity == _CRITICAL else 0)
        if size > self.shards:
            if not self.shards:
                self.risk_ms = now_ms
            self.shards = size
            self.halved_ms = None
        self.away_ms |= dict.fromkeys(_away_nodes(incident), now_ms)

    def include(self, other: Extent) -> None:
        """Add what is known of an incident that has become a part of this one."""
        if self.is_less_severe_than(other.severity):
            self.severity = other.severity
        self.may_have_lost_data |= other.may_have_lost_data
        self.was_loss_disproved |= other.was_loss_disproved
        # Not the sum, because both may count the same shards.
        self.shards = max(self.shards, other.shards)
        self.away_ms = other.away_ms | self.away_ms
        self.danger = max(self.danger, other.danger)
        if other.is_alarming:
            self.calm_ms = None

    def _follow_outage(self, incident: Incident, now_ms: int) -> bool:
        """Return whether writes have stopped anew, or for twice as many shards."""
        size = _outage_size(incident)
        if 2 * size > self.shards or incident.headline.is_recurring:
            self.halved_ms = None
        elif self.halved_ms is None:
            self.halved_ms = now_ms
        elif now_ms - self.halved_ms >= _RECOVERY_MS:
            self.shards = size
            self.halved_ms = None
        return size > 0 and size >= 2 * self.shards

    def _follow_stop(self, incident: Incident, now_ms: int) -> bool:
        """Return whether shards have stopped that were only at risk for a long time."""
        if not incident.impact.stopped_now:
            self.stopped_ms = None
            return False
        if self.stopped_ms is None:
            self.stopped_ms = now_ms
        if self.risk_ms is None or now_ms - self.stopped_ms < _SURE_STOP_MS:
            return False
        # A node that returns can confirm the deaths of the others. That is more certainty, and no more harm.
        has_node_returned = any(at_ms < now_ms for at_ms in self.away_ms.values())
        is_late = self.stopped_ms - self.risk_ms >= _LATE_STOP_MS and not has_node_returned
        self.risk_ms = None
        return is_late

    def _follow_nodes(self, incident: Incident, now_ms: int, silenced_nodes: Set[int]) -> bool:
        """Return whether a further node is down. A silenced one counts when its silence ends."""
        away = _away_nodes(incident)
        last_away_ms = {node: now_ms if node in away else at_ms for node, at_ms in self.away_ms.items()}
        self.away_ms = {node: at_ms for node, at_ms in last_away_ms.items() if now_ms - at_ms < _BACK_MS}
        return any(node not in self.away_ms and node not in silenced_nodes for node in incident.headline.down_nodes)

    def _follow_loss(self, incident: Incident, now_ms: int) -> bool:
        """Return whether writes may be lost for the first time, or again after a loss was disproved."""
        if not incident.impact.may_have_lost_data:
            self.was_loss_disproved |= self.may_have_lost_data
            self.may_have_lost_data = False
        flushes = incident.headline.overdue_flushes if self.was_loss_disproved else ()
        self.overdue_ms = {key: self.overdue_ms.get(key, now_ms) for key in flushes}
        is_only_slow = bool(flushes) and now_ms - min(self.overdue_ms.values()) < _SLOW_FLUSH_MS
        if self.may_have_lost_data or not incident.impact.may_have_lost_data or is_only_slow:
            return False
        self.may_have_lost_data = True
        return True

    def _follow_danger(self, incident: Incident, now_ms: int) -> bool:
        """Return whether a forecast has come true, or there is a relapse."""
        if self.calm_ms is not None and now_ms - self.calm_ms >= _LONG_CALM_MS:
            self.danger = _Danger.NONE
        danger = _danger_of(incident)
        if danger or incident.headline.looping_nodes:
            self.calm_ms = None
        elif self.calm_ms is None:
            self.calm_ms = now_ms
        is_worse = danger > self.danger
        self.danger = max(self.danger, danger)
        return is_worse


def _outage_size(incident: Incident) -> int:
    """Return the number of shards without writes or at risk. The latter count only once they make it critical."""
    if incident.severity != _CRITICAL:
        return 0
    return incident.impact.stopped_now + incident.impact.at_risk_now


def _away_nodes(incident: Incident) -> set[int]:
    headline = incident.headline
    return {*(headline.away_nodes or ()), *headline.down_nodes, *headline.looping_nodes}


def _danger_of(incident: Incident) -> _Danger:
    problems = incident.headline.critical_problems or ()
    if _outage_size(incident) or any(not problem.is_forecast for problem in problems):
        return _Danger.HARM
    return _Danger.FORECAST if problems else _Danger.NONE
