"""Whether the daemon itself keeps up with the nodes.

A daemon that is too slow sees old events, or makes the nodes wait. Rules must not blame the nodes for that. So the
lateness and the overload of the daemon are derived from the evidence about all nodes, and noted in ``LogTime``.
"""

from collections.abc import Collection
from statistics import median_low

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.status import TALKING

__all__ = ["update_load"]

_LATE_MS = 1_000
"""The daemon is late if the messages of most nodes lag by more than this. From here on, the rule ``clock-skew`` would
by default mistake the lag for wrong clocks."""
_OVERLOAD_DECAY = 2
"""``LogTime.overload`` rises by 1 in each second in which a node waits, and falls by this much in each other second.
It falls faster than it rises, so that single bursts do not add up."""
_MAX_OVERLOAD = 5
"""The limit of ``LogTime.overload``. From here, an overload outlasts a pause of 2 s."""


def update_load(time: LogTime, members: Collection[Member]) -> None:
    """Set ``time.late_ms`` and ``time.overload``. Call it once a second."""
    lags_ms = [member.lag_ms for member in members if member.stream == TALKING]
    # The lag of a single node can't be told from a clock that was set back.
    lag_ms = median_low(lags_ms) if len(lags_ms) > 1 else 0
    time.late_ms = lag_ms if lag_ms > _LATE_MS else 0

    if any(member.is_waiting for member in members):
        time.overload = min(time.overload + 1, _MAX_OVERLOAD)
    else:
        time.overload = max(time.overload - _OVERLOAD_DECAY, 0)
