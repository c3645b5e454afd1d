"""The verdict about each node and shard. ``status_history`` has the earlier ones.

Findings, incidents, ``/api/state``, ``/api/cluster``, metrics, the page and ``vizctl`` all use these statuses.
``members`` and ``shards`` determine them; this module stores them. ``docs/reference/verdicts.md`` explains the values.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Literal

import msgspec

from vizd.eventlog.marks import CLOSED, FORGOTTEN, INTERRUPTED, SILENT

__all__ = [
    "ALIVE",
    "DEAD",
    "ENDED",
    "FORGOTTEN",
    "LEFT",
    "NEVER_OPENED",
    "NODE_STATES",
    "NOT_REPORTING",
    "PARTITIONED",
    "SHARD_REASONS",
    "SHARD_STATES",
    "STOPPED_REASONS",
    "STREAMS",
    "SUSPECT",
    "TALKING",
    "UNOPENED_REASONS",
    "UNREACHABLE",
    "UNUSED_REASONS",
    "UP",
    "VERDICTS",
    "WRITES",
    "WRITES_REASONS",
    "NodeStatus",
    "ShardStatus",
    "Statuses",
    "SubjectStatus",
    "WritesReason",
    "is_new_election",
    "status_fields",
]

# The verdicts about a node.
UP = "up"
PARTITIONED = "partitioned"
NOT_REPORTING = "not-reporting"
UNREACHABLE = "unreachable"
DEAD = "dead"
LEFT = "left"
VERDICTS = (UP, PARTITIONED, NOT_REPORTING, UNREACHABLE, DEAD, LEFT)

# The states of a node's stream, beside those that the log defines.
TALKING = "talking"
"""The stream is open, and not silent."""
ENDED = "ended"
"""An earlier version of the daemon has stored that the stream ended, but not which side ended it."""
NEVER_OPENED = "none"
"""The node is known only from other nodes."""
STREAMS = (TALKING, CLOSED, SILENT, INTERRUPTED, ENDED, NEVER_OPENED)

ALIVE = "alive"
SUSPECT = "suspect"
NODE_STATES = (ALIVE, "connected", "disconnected", SUSPECT, "dead", "left", FORGOTTEN)
"""``forgotten`` is the last status of a node, or of a shard, that is not a part of the cluster any more."""
SHARD_STATES = ("led", "none", "unknown", FORGOTTEN)
"""``none``: there is evidence that no node leads the shard. ``unknown``: no leader is known, but there may be one."""
SHARD_REASONS = ("elected", "returned", "stepped-down", "dead", "left", "restarted", "disconnected", "unreported")
"""Why a shard is in its state. A leader was ``elected``, or has ``returned`` with the same process. ``unreported``
means that no election was reported. The other values say what has happened to the last leader."""
WRITES = ("yes", "no", "unknown")
"""The answers to whether a shard takes writes."""

# With this type, mypy finds a misspelt reason in a comparison. When a status is decoded, any text has to be accepted: a
# newer daemon may have stored it.
if TYPE_CHECKING:
    WritesReason = Literal[
        "majority",
        "no-majority",
        "no-leader",
        "left",
        "electing",
        "leader-unseen",
        "majority-unseen",
        "stalled",
        "failing",
        "quiet",
        "recovering",
        "unreported",
        "partly-open",
        "not-open",
    ]
else:
    WritesReason = str

WRITES_REASONS: dict[WritesReason, str] = {
    "majority": "yes",
    "no-majority": "no",
    "no-leader": "no",
    "left": "no",
    "electing": "unknown",
    "leader-unseen": "unknown",
    "majority-unseen": "unknown",
    "stalled": "unknown",
    "failing": "unknown",
    "quiet": "unknown",
    "recovering": "unknown",
    "unreported": "unknown",
    "partly-open": "unknown",
    "not-open": "unknown",
}
"""Each ``writes_reason`` of a shard, with the value of ``writes`` that follows from it."""
STOPPED_REASONS: tuple[WritesReason, ...] = ("no-majority", "no-leader")
"""The reasons of shards that take no writes, except those whose nodes have all left in order."""
UNOPENED_REASONS: tuple[WritesReason, ...] = ("not-open", "partly-open")
"""The reasons of shards that too few nodes have open for an election. NoriKV opens a shard at its first request."""
UNUSED_REASONS: tuple[WritesReason, ...] = (*UNOPENED_REASONS, "left")
"""The reasons of shards that no client uses."""


class NodeStatus(msgspec.Struct, frozen=True, array_like=True, tag="node"):
    """The status of a node, as it is stored. ``vizd.messages.statuses`` describes the fields."""

    node: int
    name: str | None
    state: str
    since_ms: int
    verdict: str = NOT_REPORTING
    stream: str = NEVER_OPENED
    label: str = ""
    changed_ms: int = 0
    watched: bool = False

    @property
    def key(self) -> tuple[str, int]:
        """Equal for all statuses of this node, and for no other status."""
        return "node", self.node

    @property
    def is_down(self) -> bool:
        """Whether it serves no client. A node that only sends no data may, and so may one that has just left."""
        return self.verdict in (UNREACHABLE, DEAD, LEFT) and self.stream != TALKING


class ShardStatus(msgspec.Struct, frozen=True, array_like=True, tag="shard"):
    """The same for a shard."""

    shard: int
    state: str
    reason: str
    since_ms: int
    leader: int | None = None
    last_leader: int | None = None
    term: int | None = None
    candidates: int = 0
    writes: str = "unknown"
    writes_reason: WritesReason = "unreported"
    writes_detail: str = ""
    replicas: tuple[int, ...] = ()
    changed_ms: int = 0
    at_risk: bool = False

    @property
    def key(self) -> tuple[str, int]:
        """Equal for all statuses of this shard, and for no other status."""
        return "shard", self.shard

    @property
    def is_stopped(self) -> bool:
        """Whether it takes no writes, and this is a problem."""
        return self.writes_reason in STOPPED_REASONS

    @property
    def latest_leader(self) -> int | None:
        """Its leader, or else its last one."""
        return self.last_leader if self.leader is None else self.leader


SubjectStatus = NodeStatus | ShardStatus
"""The status of a subject: a node or a shard."""


def status_fields(status: SubjectStatus) -> dict[str, Any]:
    """Return the status as clients receive it."""
    return msgspec.structs.asdict(status)


def is_new_election(status: ShardStatus, before: ShardStatus) -> bool:
    """Return whether a shard has elected a leader between two of its statuses."""
    if status.leader is None:
        return False
    if status.term is not None and before.term is not None:
        # A leader may step down because it has seen the term in which the next one is then elected.
        follows_step_down = before.reason == "stepped-down" and status.reason == "elected"
        return status.term != before.term or follows_step_down
    # Without terms, as for most shards of watched nodes, only a change of the leader shows an election.
    return status.reason == "elected" and status.leader != before.leader and status.last_leader is not None


class Statuses:
    """The newest status of each node and shard. A *change* is a new status.

    :ivar nodes: the newest status of each node.
    :ivar shards: the newest status of each shard.
    :ivar shards_by_leader: the number of shards that each node leads; ``None`` counts those without a known leader.
    :ivar shards_by_reason: the number of shards by ``writes_reason``.
    :ivar shards_at_risk: the shards that are ``at_risk``.
    :ivar of_window: the changes in the current window, as pairs of the new status and the previous status of the same
        subject. For a new subject, the second is ``None``.
    """

    def __init__(self, on_change: Callable[[SubjectStatus], None]) -> None:
        """:param on_change: is called with each change."""
        self._on_change = on_change
        self.nodes: dict[int, NodeStatus] = {}
        self.shards: dict[int, ShardStatus] = {}
        self.shards_by_leader = Counter[int | None]()
        self.shards_by_reason = Counter[str]()
        self.shards_at_risk: set[int] = set()
        self.of_window: list[tuple[SubjectStatus, Any]] = []

    def append_status(self, status: SubjectStatus) -> None:
        """Make a status the newest of its subject, and add it to ``of_window``."""
        before = self._set_newest(status)
        self.of_window.append((status, before))
        self._on_change(status)

    def _set_newest(self, status: SubjectStatus) -> SubjectStatus | None:
        """Replace the status of a subject, and return the previous one."""
        if isinstance(status, NodeStatus):
            return self._set_node(status)
        return self._set_shard(status)

    def _set_node(self, status: NodeStatus) -> NodeStatus | None:
        # Removed first, so that the order of the dict is that of the last changes.
        before = self.nodes.pop(status.node, None)
        if status.state != FORGOTTEN:
            self.nodes[status.node] = status
        return before

    def _set_shard(self, status: ShardStatus) -> ShardStatus | None:
        # Removed first, as in ``_set_node``.
        before = self.shards.pop(status.shard, None)
        if before is not None:
            self.shards_by_reason[before.writes_reason] -= 1
            self.shards_by_leader[before.leader] -= 1
            if not self.shards_by_leader[before.leader]:
                del self.shards_by_leader[before.leader]
        self.shards_at_risk.discard(status.shard)
        if status.at_risk:
            self.shards_at_risk.add(status.shard)
        if status.state != FORGOTTEN:
            self.shards[status.shard] = status
            self.shards_by_reason[status.writes_reason] += 1
            self.shards_by_leader[status.leader] += 1
        return before

    def restore(self, statuses: Iterable[SubjectStatus]) -> None:
        """Replace all statuses, for a keyframe or an earlier instant. Of each subject, the last one counts."""
        for newest in (self.nodes, self.shards, self.shards_by_leader, self.shards_by_reason, self.shards_at_risk):
            newest.clear()
        for status in statuses:
            self._set_newest(status)

    # Answers.

    def count_shards(self, writes: str) -> int:
        """Return the number of shards with this value of ``ShardStatus.writes``."""
        return sum(self.shards_by_reason[reason] for reason, value in WRITES_REASONS.items() if value == writes)

    def has_trouble(self, shards: Iterable[int], *, counts_failing: bool = True) -> bool:
        """Return whether one of some shards elects a leader, takes no writes or is at risk.

        :param counts_failing: whether a risk counts that follows only from writes that fail.
        """
        if not (self.stopped_count or self.shards_at_risk or self.shards_by_reason["electing"]):
            return False
        for shard in shards:
            status = self.shards[shard]
            is_at_risk = status.at_risk and (counts_failing or status.writes_reason != "failing")
            if is_at_risk or status.is_stopped or status.writes_reason == "electing":
                return True
        return False

    def is_unknown_by_interruption(self, status: ShardStatus) -> bool:
        """Return whether a shard has no verdict about its writes while the daemon has ended the stream of a replica."""
        streams = (self.nodes[node].stream for node in status.replicas if node in self.nodes)
        return status.writes == "unknown" and INTERRUPTED in streams

    def count_unrecovered(self, shards: Iterable[int]) -> int:
        """Return how many of these shards are not known to take writes."""
        return sum(1 for shard in shards if shard in self.shards and self.shards[shard].writes != "yes")

    @property
    def stopped_count(self) -> int:
        """The number of shards that take no writes, except those whose nodes have all left in order."""
        return sum(self.shards_by_reason[reason] for reason in STOPPED_REASONS)

    def replicas_by_shard(self) -> dict[int, tuple[int, ...]]:
        """Return the replicas of each shard that has some; shards and replicas in the order of their numbers."""
        return {shard: status.replicas for shard, status in sorted(self.shards.items()) if status.replicas}

    def newest(self) -> list[SubjectStatus]:
        """Return the newest status of each node, then of each shard; both in the order in which they changed."""
        return [*self.nodes.values(), *self.shards.values()]
