"""Reduces the problems of an incident to the faults that somebody on call would count.

Several rules can find the same failure: one sees that a node sends no data, and a later one that it is dead. Each of
them would page. So problems are compared as a ``Fault``, which has only a kind and a node. Two problems with the same
fault page once. Another kind on that node, or the same kind on another node, is another fault.

The kinds are stored.
"""

from collections.abc import Iterable
from typing import NamedTuple

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, Problem

__all__ = [
    "ANY_LOSS",
    "AWAY",
    "ENGINE",
    "FULL_DISK",
    "GROWTH",
    "HANGING_DISK",
    "LOW_SPACE",
    "MINOR",
    "OUTAGE",
    "SEVERITY",
    "STORAGE_KINDS",
    "Fault",
    "PresentFaults",
    "away_nodes_of",
    "fault_of",
]

# The kinds of the faults of a node.
AWAY = "away"
HANGING_DISK = "hanging disk"
FULL_DISK = "full disk"
"""Also one that refuses writes for another reason."""
ENGINE = "engine"
"""The writes of an engine stall or hang."""
STORAGE_KINDS = (HANGING_DISK, FULL_DISK, ENGINE)
"""With one of these, a node runs and fails to store writes."""
LOW_SPACE = "low space"
MINOR = "minor"
"""It does not page by itself, but can stop shards, as a partition does."""
_OTHER = "other"
_LOSS = "loss"
"""The kind of a loss of data starts with this. The name of its rule follows."""


class Fault(NamedTuple):
    """One thing that is wrong, such as ``Fault(FULL_DISK, 2)`` for the full disk of node 2.

    :ivar node: ``None`` if it is about shards, or about the whole cluster.
    """

    kind: str
    node: int | None = None

    @property
    def is_loss(self) -> bool:
        """Whether acknowledged writes may be lost."""
        return self.kind.startswith(_LOSS)

    @property
    def is_of_node(self) -> bool:
        """Whether it ends when its node works again."""
        return self.node is not None and not self.is_loss


ANY_LOSS = Fault(_LOSS)
"""A loss whose problem is not known any more, because a long incident has dropped it."""

# These are news about a whole incident.
SEVERITY = Fault("severity")
OUTAGE = Fault("outage")
GROWTH = Fault("growth")
"""An outage has doubled, after its further shards had paged once."""


def away_nodes_of(faults: Iterable[Fault]) -> set[int]:
    """Return the nodes whose absence is among some faults."""
    return {fault.node for fault in faults if fault.kind == AWAY and fault.node is not None}


def fault_of(problem: Problem) -> Fault:
    """Return the fault that a problem shows."""
    traits = problem.traits
    if traits.may_lose_data:
        return Fault(f"{_LOSS} by {problem.rule}", problem.node)
    if traits.is_outage:
        return OUTAGE
    # Requests fail on any node that needs a stopped shard, so these nodes are no further faults.
    if problem.rule_class.severity != CRITICAL or traits.shows_outage:
        kind = MINOR
    elif traits.is_absence or traits.is_displacement or traits.explains_absence:
        kind = AWAY
    elif traits.is_forecast:
        kind = LOW_SPACE
    elif problem.rule_class.stops_engine:
        kind = ENGINE
    elif traits.stops_node:
        kind = HANGING_DISK
    else:
        kind = FULL_DISK if traits.fails_writes else _OTHER
    return Fault(kind, problem.node)


class PresentFaults(NamedTuple):
    """The faults of the nodes and the losses in one version of an incident.

    :ivar starts_ms: when each one began; ``None`` if the version does not say.
    :ivar critical: those that are worth a page. A node that is away, or a disk that has just failed, may not be yet.
    """

    starts_ms: dict[Fault, int | None]
    critical: set[Fault]

    @classmethod
    def of(cls, incident: Incident) -> PresentFaults:
        """Return those of an incident. A loss is among them until it is disproved."""
        headline = incident.headline
        starts_ms: dict[Fault, int | None] = {Fault(*loss): None for loss in headline.losses}
        if incident.impact.may_have_lost_data and not headline.losses:
            starts_ms[ANY_LOSS] = None
        for problem in headline.problems or ():
            fault = Fault(problem.kind, problem.node)
            if fault.is_of_node:
                starts_ms[fault] = problem.from_ms
        starts_ms |= {Fault(AWAY, node): None for node in headline.down_nodes}
        critical = {fault for fault in starts_ms if fault.kind != MINOR}
        starts_ms |= {Fault(AWAY, node): None for node in headline.away_nodes or ()}
        for disk in headline.failed_disks:
            starts_ms.setdefault(Fault(disk.kind, disk.node), disk.from_ms)
        return cls(starts_ms, critical)
