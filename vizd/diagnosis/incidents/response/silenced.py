"""Decides what the silences cover: single faults, and all messages about an incident.

An operator silences a node so that its restart does not page. But that restart can stop shards or lose writes, and
another node can fail meanwhile. So a silence for nodes covers only the faults of these nodes. An outage, a loss, and
the fault of another node still page. A silence for the cluster covers all faults.
"""

from collections.abc import Collection, Iterable
from typing import NamedTuple

import msgspec

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.state.silences import Silence

__all__ = ["PlannedWork", "Silenced"]


class Silenced(NamedTuple):
    """What operators have silenced at one instant."""

    is_cluster: bool = False
    nodes: frozenset[int] = frozenset()

    @classmethod
    def by(cls, silences: Collection[Silence]) -> Silenced:
        """Return what some silences cover together."""
        is_cluster = any(not silence.nodes for silence in silences)
        return cls(is_cluster, frozenset(node for silence in silences for node in silence.nodes))

    def covers(self, fault: Fault) -> bool:
        """Return whether a fault has to wait for the end of a silence."""
        return self.is_cluster or (fault.is_of_node and fault.node in self.nodes)

    def uncovered(self, nodes: Iterable[int]) -> set[int]:
        """Return those of some nodes that no silence covers."""
        return set() if self.is_cluster else set(nodes) - self.nodes


class PlannedWork(msgspec.Struct):
    """Decides whether one incident is only about silenced nodes, so that its messages are held back.

    A rolling restart is one incident, and an incident keeps the nodes of its past problems. If all of its nodes needed
    a silence, it would page when the silence of the first node ends, although that node works again. So a node needs a
    silence only while it has a problem, or if it has ever had one that no silence covered. Only problems count that are
    severe enough for a message.

    :ivar troubled_nodes: the nodes that have a problem now. ``None`` stands for a problem that is about no node.
    :ivar unplanned_nodes: those that have had one outside of a silence.
    :ivar is_followed: it has seen a tick.
    """

    troubled_nodes: frozenset[int | None] = frozenset()
    unplanned_nodes: frozenset[int] = frozenset()
    is_followed: bool = False

    def follow(self, incident: Incident, least_severity: str, silenced: Silenced) -> None:
        """Process a tick."""
        headline = incident.headline
        if headline.ended_ms is not None:
            self.troubled_nodes = frozenset()
        elif headline.problems is not None:
            severities = SEVERITIES[: SEVERITIES.index(least_severity) + 1]
            self.troubled_nodes = frozenset(each.node for each in headline.problems if each.severity in severities)
        elif not self.troubled_nodes:
            self.troubled_nodes = frozenset({None})
        # The problem that has made it severe can be over at once.
        if not (self.troubled_nodes or self.is_followed) and headline.worst is not None:
            self.troubled_nodes = frozenset({headline.worst.node})
        self.is_followed = True
        self.unplanned_nodes |= silenced.uncovered(node for node in self.troubled_nodes if node is not None)

    def goes_on(self, nodes: Collection[int], silenced: Silenced) -> bool:
        """Return whether an incident with these nodes is only about planned work, whose silences still hold."""
        are_all_silenced = bool(nodes) and silenced.nodes.issuperset(nodes)
        troubled = [node for node in self.troubled_nodes if node is not None]
        is_only_about_nodes = bool(troubled) and None not in self.troubled_nodes
        return are_all_silenced or (is_only_about_nodes and not silenced.uncovered([*troubled, *self.unplanned_nodes]))

    def mutes(
        self, nodes: Collection[int], silenced: Silenced, *, was_muted: bool, is_ending: bool, concerns_users: bool
    ) -> bool:
        """Return whether a receiver gets no messages about an incident with these nodes.

        :param was_muted: the result at the previous tick.
        :param concerns_users: the receiver has to learn of an outage, of its end, or of a loss.
        """
        # Problems that were over when a silence ended must not wake anybody while their incident waits to end.
        was_over_in_time = was_muted and (is_ending or not self.troubled_nodes)
        return silenced.is_cluster or (not concerns_users and (was_over_in_time or self.goes_on(nodes, silenced)))
