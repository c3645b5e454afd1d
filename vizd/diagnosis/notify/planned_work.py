"""Decides whether the silences for nodes cover an incident.

An incident keeps the nodes of its past problems, and a rolling restart is one incident. So a node needs a silence only
while it has a problem, or if it has ever had one that no silence covered.
"""

import msgspec

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.stake import level_of

__all__ = ["PlannedWork"]


class PlannedWork(msgspec.Struct):
    """Follows one incident. Only problems count that are severe enough for a message.

    :ivar troubled_nodes: the nodes that have a problem now. ``None`` stands for a problem that is about no node.
    :ivar unplanned_nodes: those that have had one outside of a silence.
    :ivar is_followed: it has seen a tick.
    """

    troubled_nodes: frozenset[int | None] = frozenset()
    unplanned_nodes: frozenset[int] = frozenset()
    is_followed: bool = False

    def follow(self, incident: Incident, least_severity: str, situation: Situation) -> None:
        """Process a tick."""
        problems = incident.headline.current_problems
        if incident.headline.ended_ms is not None:
            self.troubled_nodes = frozenset()
        elif problems is None:
            self.troubled_nodes = frozenset({None})
        else:
            severe = (problem for problem in problems if level_of(problem.severity) >= level_of(least_severity))
            self.troubled_nodes = frozenset(problem.node for problem in severe)
        # The problem that has made it severe can be over at once.
        if not (self.troubled_nodes or self.is_followed) and incident.headline.worst_problem is not None:
            self.troubled_nodes = frozenset({incident.headline.worst_problem.node})
        self.is_followed = True
        self.unplanned_nodes |= situation.unsilenced(node for node in self.troubled_nodes if node is not None)

    def is_silenced(self, situation: Situation) -> bool:
        """Return whether the incident is only about planned work that goes on."""
        nodes = [node for node in self.troubled_nodes if node is not None]
        is_only_about_nodes = bool(nodes) and None not in self.troubled_nodes
        return is_only_about_nodes and not situation.unsilenced([*nodes, *self.unplanned_nodes])
