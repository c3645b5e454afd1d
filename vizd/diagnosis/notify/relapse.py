"""Detects a relapse: a critical incident gets a critical problem again, after a long time without one.

A warning can keep a critical incident open for days, as when an operator has freed only a little disk space. The
severity of such an incident can't rise, so nothing else would tell the receivers that the disk runs out again.

A *calm* is a time in which an incident has no critical problem, no outage and no restart loop. Times are seconds.
"""

from collections.abc import Iterable, Sequence
from enum import IntEnum

import msgspec

from vizd.diagnosis.incidents.incident import CriticalProblem, Incident
from vizd.diagnosis.notify.inputs import Situation

__all__ = ["Danger", "RelapseDetector"]

_LONG_CALM_S = 600
"""A critical problem after a calm of this length is news. Before, it may be a disk that swings around its limit."""


class Danger(IntEnum):
    """How bad the critical problems of an incident are. The numbers are stored."""

    NONE = 0
    FORECAST = 1
    HARM = 2


class RelapseDetector(msgspec.Struct):
    """Follows one incident, from the time when it has become critical.

    :ivar calm_since_s: when the present calm began; ``None`` if there is none.
    :ivar reported: the highest danger that is no news. A long calm sets it to ``NONE``. It starts at ``HARM``, because
        ``Stake.is_forecast`` covers the time before the first long calm.
    """

    calm_since_s: float | None = None
    reported: Danger = Danger.HARM

    @property
    def awaits_relapse(self) -> bool:
        """Whether the incident has had a long calm, and no critical problem has counted since."""
        return self.reported is Danger.NONE

    def follow(self, incident: Incident, now_s: float, situation: Situation, *, has_outage: bool) -> bool:
        """Process a tick. Return whether there is a relapse, or one that was only a forecast has come true.

        A silenced problem does not count yet. It counts at the end of the silence, if it still lasts.
        """
        # This comes first, because the calm may have become long while no daemon ran.
        if self.calm_since_s is not None and now_s - self.calm_since_s >= _LONG_CALM_S:
            self.reported = Danger.NONE

        problems = _critical_problems(incident)
        if problems or has_outage or incident.headline.looping_nodes:
            self.calm_since_s = None
        elif self.calm_since_s is None:
            self.calm_since_s = now_s

        if situation.is_silenced:
            return False
        unsilenced = (each for each in problems if not _is_silenced(each, incident, situation))
        danger = Danger.HARM if has_outage else _danger_of(unsilenced)
        # Beside a silenced death, the message would be about that death, which is worse than a forecast.
        is_hidden = danger < _danger_of(problems)
        if danger <= self.reported or is_hidden:
            return False
        self.reported = danger
        return True


def _critical_problems(incident: Incident) -> Sequence[CriticalProblem]:
    """Return the critical problems that last. A version that an older daemon has stored has only their severity."""
    headline = incident.headline
    if headline.critical_problems is not None:
        return headline.critical_problems
    if headline.severity != "critical":
        return ()
    return (CriticalProblem(node=None, is_forecast=incident.impact.is_forecast, may_lose_data=False),)


def _is_silenced(problem: CriticalProblem, incident: Incident, situation: Situation) -> bool:
    """Return whether the silences for nodes cover a problem: its node is stopped on purpose, or all are silenced."""
    if problem.may_lose_data:
        return False
    is_planned_stop = problem.node in situation.silenced_nodes and problem.node in incident.headline.down_nodes
    return is_planned_stop or situation.are_all_silenced(incident.nodes)


def _danger_of(problems: Iterable[CriticalProblem]) -> Danger:
    dangers = (Danger.FORECAST if problem.is_forecast else Danger.HARM for problem in problems)
    return max(dangers, default=Danger.NONE)
