"""The view of the cluster that rules and incidents share: the time, the members, the shards and missing events."""

from collections.abc import Iterable, Mapping
from typing import Any

from vizd.state.coverage import COMPLETE, Coverage
from vizd.state.timeline.fold import Timeline
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.members import Members
from vizd.verdicts.shards import Shards
from vizd.verdicts.status import Statuses

__all__ = ["Cluster"]


class Cluster:
    """The cluster as of the current window.

    :ivar statuses: the verdicts about nodes and shards, which ``members`` and ``shards`` make.
    """

    def __init__(
        self,
        coverage: Coverage,
        timeline: Timeline,
        election_ms: int,
        forget_after_ms: int,
        replication_factor: int | None,
    ) -> None:
        """
        :param election_ms: the longest time that an election takes.
        :param forget_after_ms: a node that is away for this time is not a member any more.
        :param replication_factor: the number of replicas of each shard; ``None``: it is inferred.
        """
        self.coverage = coverage
        self.timeline = timeline
        self.time = LogTime()
        self.statuses = Statuses()
        self.members = Members(self.time, self.statuses, forget_after_ms)
        self.shards = Shards(self.time, self.statuses, self.members, replication_factor, election_ms)

    def node_text(self, node: int) -> str:
        """Return the name of a node; a text with its number if it has no name, or another member has the same."""
        label = self.members.labels[node]
        return label if "#" in label else self.node_name(node) or f"node {node}"

    def engine_text(self, event: Event) -> str:
        """Return the text for the storage engine of an event, such as "shard 7 on node-1"."""
        name = self.node_text(event.subject_node)
        return name if event.shard is None else f"shard {event.shard} on {name}"

    def node_name(self, node: int) -> str | None:
        """Return the name of a node, or ``None`` if it has never published."""
        member = self.members.get(node)
        return member.name if member else self.coverage.name_of(node)

    def subject_with_name(self, subject: Mapping[str, Any]) -> dict[str, Any]:
        """Return ``subject`` with the name of the node after its number."""
        named: dict[str, Any] = {}
        for key, value in subject.items():
            named[key] = value
            if key == "node":
                named["name"] = self.node_name(value)
        return named

    def has_all_events(self, nodes: Iterable[int], from_ms: int) -> bool:
        """Return whether no events of these nodes are known to be missing since ``from_ms``."""
        for node in nodes:
            covered = self.coverage.range_coverage(node, from_ms, self.time.now_ms)
            if covered is not None and covered.status != COMPLETE:
                return False
        return True
