"""A run: its range, and what is known about its end."""

from collections.abc import Iterator, Set
from dataclasses import dataclass, field

from vizd.diagnosis.runs.processes import RECONNECTING_MS, Processes
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS, SILENCE_NOTICED_MS
from vizd.diagnosis.verdicts.status import LEFT, NEVER_OPENED, TALKING, NodeStatus, ShardStatus, SubjectStatus
from vizd.eventlog.marks import SILENT

__all__ = ["AFTERMATH_MS", "Run", "shutdown_ms"]

AFTERMATH_MS = max(RECONNECTING_MS, SILENCE_NOTICED_MS)
"""The log shows within this time after the end of a run whether a node had ended, was frozen, or had a fault then."""
_SHUTDOWN_MS = 5_000
"""Nodes that end within this time have ended together."""
_POLLED_MS = 2_000
"""A watcher dates the end of a node, and its leave, only to about this time."""


@dataclass(slots=True)
class Run:
    """The windows that start at or after ``from_ms``, and before ``to_ms``. Its owner fills ``processes``.

    :ivar last_seq: the sequence number of the last of these windows.
    :ivar statuses: the verdicts at ``to_ms``.
    :ivar is_shut_down: the whole cluster has ended just after ``to_ms``, and this is to be ignored.
    :ivar heard: the nodes that have answered a roll call after ``to_ms``; ``None``: there was none.
    """

    from_ms: int
    to_ms: int
    last_seq: int
    statuses: list[SubjectStatus]
    is_shut_down: bool = False
    heard: Set[int] | None = None
    processes: Processes = field(init=False)

    def __post_init__(self) -> None:
        self.processes = Processes(self.from_ms, self.to_ms)

    @property
    def nodes(self) -> Iterator[NodeStatus]:
        """The statuses of the nodes at the end."""
        return (status for status in self.statuses if isinstance(status, NodeStatus))

    @property
    def shards(self) -> Iterator[ShardStatus]:
        """The statuses of the shards at the end."""
        return (status for status in self.statuses if isinstance(status, ShardStatus))


def shutdown_ms(cluster: Cluster, at_ms: int) -> int | None:
    """Return when the shutdown of the whole cluster has begun; ``None`` if a node still runs at an instant.

    It consists of the nodes that have ended or left within 5 s of the last one. An earlier end is judged.
    """
    statuses = (status for status in cluster.history.at(at_ms) if isinstance(status, NodeStatus))
    publishing = [status for status in statuses if status.stream != NEVER_OPENED]
    if any(status.stream == TALKING and status.verdict != LEFT for status in publishing):
        return None
    disconnects_ms = {
        node["node"]: node["disconnected"][-1]["from_ms"]
        for node in cluster.coverage.describe_nodes(to_ms=at_ms)
        if node["disconnected"]
    }
    ends_ms = {status: _end_ms(status, disconnects_ms.get(status.node, 0)) for status in publishing}
    last_ms = max(ends_ms.values(), default=0)
    together_ms = {status: ms for status, ms in ends_ms.items() if ms > 0 and ms >= last_ms - _SHUTDOWN_MS}
    # If some nodes leave in order, one that has ended before them without a leave has crashed.
    first_leave_ms = min((ms for status, ms in together_ms.items() if status.verdict == LEFT), default=0)
    in_shutdown = (ms for status, ms in together_ms.items() if ms >= first_leave_ms - _POLLED_MS * status.watched)
    return min(in_shutdown, default=None)


def _end_ms(status: NodeStatus, disconnected_ms: int) -> int:
    """Return when a node has left, or has ceased to send. NoriKV publishes for about 30 s after it has left."""
    times_ms = [status.since_ms] if status.verdict == LEFT else []
    if status.stream != TALKING:
        times_ms.append(disconnected_ms - SILENCE_MS if status.stream == SILENT else disconnected_ms)
    return min(times_ms)
