"""Counts of what happened to the events of a simulation, printed when it ends."""

from dataclasses import asdict, dataclass
from typing import Any

from vizd.client.stats import PublisherStats

__all__ = ["Accounting", "NodeAccount"]


@dataclass(frozen=True, slots=True)
class NodeAccount:
    """The events of one node, over all of its incarnations: emitted = acked + undelivered + dropped.

    ``--json`` prints these fields under their names.

    :ivar lives: the number of incarnations, that is, of runs of the node's process.
    :ivar emitted: events that the simulation gave to the node's publisher.
    :ivar sent: events that were sent at least once.
    :ivar acked: events that the daemon reported as stored.
    :ivar dropped: events that the publisher gave up, for example because its buffer was full.
    :ivar undelivered: events that were still in the publisher's buffer at the end, and are lost.
    :ivar rejected: events that the daemon rejected as invalid. They also count as acked.
    :ivar streams: the highest number of streams that one incarnation opened; 1 unless a stream broke.
    :ivar fenced: whether the newest incarnation was refused because another process publishes as this node.
    :ivar last_error: why the last stream ended or could not be opened.
    """

    node: int
    node_name: str
    lives: int = 0
    emitted: int = 0
    sent: int = 0
    acked: int = 0
    dropped: int = 0
    undelivered: int = 0
    rejected: int = 0
    streams: int = 0
    fenced: bool = False
    last_error: str | None = None

    @classmethod
    def from_stats(cls, node: int, node_name: str, stats: PublisherStats) -> NodeAccount:
        """Return the account of one incarnation from the statistics of its publisher."""
        return cls(
            node=node,
            node_name=node_name,
            lives=1,
            emitted=stats.events.emitted,
            sent=stats.events.sent,
            acked=stats.events.acked,
            dropped=stats.events.dropped_total,
            undelivered=stats.events.waiting + stats.events.in_flight,
            rejected=stats.rejected,
            streams=stats.streams,
            fenced=stats.fenced,
            last_error=stats.last_error,
        )

    @property
    def had_problems(self) -> bool:
        """Whether events are missing or were rejected, or the node had no stream or a broken one."""
        return self.acked < self.emitted or self.rejected > 0 or self.streams != 1

    def __add__(self, later: NodeAccount) -> NodeAccount:
        """Return the sum of this account and that of a later incarnation of the same node."""
        return NodeAccount(
            node=self.node,
            node_name=self.node_name,
            lives=self.lives + later.lives,
            emitted=self.emitted + later.emitted,
            sent=self.sent + later.sent,
            acked=self.acked + later.acked,
            dropped=self.dropped + later.dropped,
            undelivered=self.undelivered + later.undelivered,
            rejected=self.rejected + later.rejected,
            streams=max(self.streams, later.streams),
            fenced=later.fenced,
            last_error=later.last_error or self.last_error,
        )


@dataclass(frozen=True, slots=True)
class Accounting:
    """The accounts of all nodes of a simulation."""

    nodes: tuple[NodeAccount, ...]

    def total(self, name: str) -> int:
        """Return the sum over all nodes of the ``NodeAccount`` attribute ``name``."""
        return sum(getattr(node, name) for node in self.nodes)

    @property
    def delivered(self) -> bool:
        """Whether all emitted events are stored."""
        return self.total("acked") == self.total("emitted")

    @property
    def last_errors(self) -> list[str]:
        """The last errors of all nodes, without repetitions."""
        errors = [node.last_error for node in self.nodes if node.last_error]
        return list(dict.fromkeys(errors))

    def as_dict(self) -> dict[str, Any]:
        """Return the totals for JSON output, with the accounts of the nodes under ``nodes``."""
        names = ("emitted", "sent", "acked", "dropped", "undelivered", "rejected", "streams")
        totals = {name: self.total(name) for name in names}
        return {**totals, "nodes": [asdict(node) for node in self.nodes]}

    def as_text(self) -> str:
        """Return the totals as text, followed by the nodes that had problems."""
        lines = [
            f"{len(self.nodes)} nodes: {self.total('emitted'):,} events emitted, {self.total('acked'):,} stored, "
            f"{self.total('dropped'):,} dropped, {self.total('undelivered'):,} undelivered, "
            f"{self.total('rejected'):,} rejected"
        ]
        lines += [
            f"{node.node_name}: {node.acked:,} of {node.emitted:,} stored, streams: {node.streams}"
            for node in self.nodes
            if node.had_problems
        ]
        lines += [f"last error: {error}" for error in self.last_errors]
        return "\n".join(lines)
