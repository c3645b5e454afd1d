"""Finds the absence that explains why a shard has elected another leader.

Shards often replace their leader before the daemon notices that this node is away. So an election that no absence
explains waits for some seconds.
"""

from collections import deque
from collections.abc import Mapping
from typing import NamedTuple

from vizd.diagnosis.incidents.tracking.absence import Absence, Milestone
from vizd.diagnosis.verdicts.status import LEFT
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED

__all__ = ["Handover", "Handovers"]

_KEPT_MS = 2 * LONGEST_SUSPECTING_MS
"""How long an election waits for an absence that explains it. An absence can be noticed after its start, too."""
_CLOSED_NOTICED_MS = 1_000
"""Shards can elect new leaders this long before the end of the stream of their node arrives."""
_ELECTION_MS = 10_000
"""Elections this long after a restart still replace the old process."""
_MAX_WAITING = 65_536
"""Enough for one election in each shard of the largest cluster, ``ShardStore.MAX_SHARDS``."""


class Handover(NamedTuple):
    """An election in which a shard got another leader.

    :ivar former: the node that led it before.
    :ivar election: when it happened.
    """

    shard: int
    former: int
    leader: int
    election: Milestone


class Handovers:
    """Writes handovers into the absences of the former leaders. ``absences`` is always the newest one of each node.

    :ivar waiting: the recent handovers that no absence explains yet, in order.
    """

    def __init__(self) -> None:
        self.waiting: deque[Handover] = deque(maxlen=_MAX_WAITING)

    def assign(self, handover: Handover, absences: Mapping[int, Absence]) -> None:
        """Add a handover to the absence of its former leader, or keep it for an absence that is noticed later."""
        absence = absences.get(handover.former)
        if absence is not None and _explains(absence, handover):
            absence.new_leaders[handover.shard] = handover.leader
            absence.elected = handover.election
        else:
            self.waiting.append(handover)

    def assign_waiting(self, absences: Mapping[int, Absence]) -> None:
        """Try again to assign the handovers that wait. Call it when an absence has started."""
        handovers = list(self.waiting)
        self.waiting.clear()
        for handover in handovers:
            self.assign(handover, absences)

    def drop_old(self, now_ms: int) -> None:
        """Drop the handovers that have waited for too long."""
        while self.waiting and self.waiting[0].election.at_ms < now_ms - _KEPT_MS:
            self.waiting.popleft()


def _explains(absence: Absence, handover: Handover) -> bool:
    """Return whether an election has replaced the node because it was away."""
    elected_ms = handover.election.at_ms
    first_kind = next(iter(absence.milestone_by_kind), None)
    delay_ms = _CLOSED_NOTICED_MS if first_kind in (CLOSED, LEFT) else LONGEST_SUSPECTING_MS
    if elected_ms < absence.since_ms - delay_ms:
        return False
    if absence.end is None:
        return True
    if handover.shard in absence.new_leaders:
        # The node has won this shard back since, so it was the new process that lost it.
        return False
    return absence.is_restart and elected_ms <= absence.end.at_ms + _ELECTION_MS
