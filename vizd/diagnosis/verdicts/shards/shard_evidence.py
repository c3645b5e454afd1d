"""What is stored about one shard between two verdicts. ``shard_store`` holds it for all shards.

Keyframes store the fields by position, so a new field goes at the end and needs a default.
"""

import msgspec

from vizd.diagnosis.verdicts.shards.leaders import RaftEvidence
from vizd.diagnosis.verdicts.shards.moves import Move
from vizd.diagnosis.verdicts.shards.progress import Progress
from vizd.diagnosis.verdicts.shards.replicas import Group
from vizd.eventlog.window import Position

__all__ = ["Recovery", "Shard"]

_SAME_STOP_MS = 10_000
"""Trouble that returns within this time, and without a write, is one stop. Later, the clients may have stopped."""


class Recovery(msgspec.Struct, array_like=True):
    """A shard has a leader and a majority again after an outage, and has not yet shown that it takes writes.

    Meanwhile its fsyncs are counted in short periods. A replica that is catching up has many more than the leader.

    :ivar since_ms: when the shard got its leader and its majority back.
    :ivar counting_ms: when the current period of counting started.
    :ivar fsyncs: how many fsyncs of the shard each node has had in that period.
    """

    since_ms: int
    counting_ms: int
    fsyncs: dict[int, int] = {}


class Shard(msgspec.Struct, array_like=True):
    """The evidence about one shard.

    :ivar seen_s: the last second in which an event named the shard, or a watched node had it open.
    :ivar group: its replicas.
    :ivar leadership: its elections and votes.
    :ivar stalled: the nodes whose engine of this shard has an open finding about a stall.
    :ivar leaderless: the position of the log since which no node can be leading the shard; ``None`` unless its
        ``writes_reason`` is ``electing`` or ``no-leader``.
    :ivar due_ms: when the shard has to be judged again even without new evidence; ``None``: never.
    :ivar trouble_ms: since when the shard has taken no writes or has been at risk; ``None`` if neither holds.
    :ivar recovery: the count of its fsyncs after an outage; ``None`` unless its ``writes_reason`` is ``recovering``.
    :ivar noticed_ms: when the daemon noticed the trouble. This can be some seconds after ``trouble_ms``.
    :ivar progress: its recent writes and elections.
    :ivar move: the last move of one of its replicas; ``None`` if none was reported.
    """

    seen_s: int
    group: Group = msgspec.field(default_factory=Group)
    leadership: RaftEvidence = msgspec.field(default_factory=RaftEvidence)
    stalled: frozenset[int] = frozenset()
    leaderless: Position | None = None
    due_ms: int | None = None
    trouble_ms: int | None = None
    recovery: Recovery | None = None
    noticed_ms: int = 0
    progress: Progress = msgspec.field(default_factory=Progress)
    move: Move | None = None

    @property
    def nodes(self) -> set[int]:
        """The nodes that its verdict depends on: its replicas, and the node of its last election."""
        nodes = set(self.group.replicas)
        if self.leadership.election is not None:
            nodes.add(self.leadership.election.node)
        return nodes

    @property
    def reports_commits(self) -> bool:
        """Whether its writes are known directly. Fsyncs do not tell them from votes and empty entries."""
        return self.leadership.committed_s > 0

    @property
    def stopped_since_ms(self) -> int:
        """Since when a shard in trouble has taken no writes, or probably none."""
        trouble_ms = self.trouble_ms or 0
        progress = self.progress
        if self.is_stalled_in_trouble:
            return trouble_ms
        # After an election, the verdict can be "yes" for a moment although no write follows.
        if self.reports_commits and progress.is_used and 0 < trouble_ms - progress.first_trouble_ms <= _SAME_STOP_MS:
            return progress.first_trouble_ms
        # A short recovery may end before the verdict can follow, and show only as a write.
        return max(trouble_ms, progress.written_ms)

    def has_written_throughout(self, from_ms: int, to_ms: int) -> bool:
        """Return whether it has kept its leader in this time, and a replica has applied writes as steadily as usual."""
        last_due_ms = max(from_ms, to_ms - self.progress.steady_pause_ms)
        steady = (replica for replica in self.group.replicas.values() if replica.steady_since_ms <= from_ms)
        return self.progress.elected_ms < from_ms and any(replica.applied_ms > last_due_ms for replica in steady)

    @property
    def stalled_ms(self) -> int:
        """Since when one of its replicas stalls; 0 if none does. Unlike ``stalled``, this needs no finding."""
        return min((each.stall_from_ms for each in self.group.replicas.values() if each.is_stalled), default=0)

    @property
    def stopped_by_stall_ms(self) -> int:
        """Since when that stall can have stopped it. While a majority writes without it, this is about now."""
        return max(self.stalled_ms, self.progress.worked_ms)

    @property
    def last_stall_ms(self) -> int:
        """When one of its replicas last reported a stall; 0 if none has."""
        return max((each.last_stall_ms for each in self.group.replicas.values()), default=0)

    @property
    def is_stalled_in_trouble(self) -> bool:
        """Whether it is in trouble, and one of its engines stalls. A few writes still end then, and are no recovery."""
        return self.trouble_ms is not None and bool(self.stalled)

    def judge_again(self, at_ms: int) -> None:
        """Ask for a new verdict at this time, unless one is already due earlier."""
        if self.due_ms is None or at_ms < self.due_ms:
            self.due_ms = at_ms
