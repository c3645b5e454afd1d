"""The leader of each shard, as far as the log shows it.

- *led*: the process that won the newest election is still connected.
- *none*: there is evidence that no node leads the shard: a StepDown, votes without an election, or a leader that Swim
  has reported as dead or as having left.
- *unknown*: the last leader has restarted or disconnected, or no election was ever reported. A shard that opens only
  when a client first uses it stays in this state, and is healthy.

``state.leadership`` decides which election or StepDown is the newest.
"""

from collections.abc import Callable, Iterable, Iterator

import msgspec
from msgspec.structs import replace

from vizd.insight.cluster import Cluster, Event
from vizd.insight.status import FORGOTTEN, ShardStatus
from vizd.state.leadership import Leadership, ShardTerm

__all__ = ["MAX_CANDIDATES", "Leaders", "ShardLeadership"]

MAX_CANDIDATES = 8
"""The number of candidates of a shard that are counted."""
_MAX_REPORTERS = 16
"""The number of nodes of a shard whose events could contradict a finding about it."""


class ShardLeadership(msgspec.Struct, array_like=True, frozen=True):
    """What is known of one shard.

    :ivar witness: the node whose process the status depends on: the leader, or the publisher of a StepDown.
    :ivar candidates: the nodes that have requested or granted votes since the shard had a leader.
    :ivar reporters: the nodes that have reported events of its Raft group.
    :ivar lead: the newest term, with which the next election or StepDown is compared.
    """

    status: ShardStatus
    witness: int | None = None
    candidates: frozenset[int] = frozenset()
    reporters: frozenset[int] = frozenset()
    lead: ShardTerm | None = None


class Leaders:
    """The leaders of all shards that have occurred in the log.

    :cvar MAX_SHARDS: beyond it the shard that has not changed for the longest time is removed.
    """

    MAX_SHARDS = 65_536

    def __init__(self, cluster: Cluster, changed: Callable[[ShardLeadership], None]) -> None:
        """
        :param changed: is called with each shard whose status has changed.
        """
        self._cluster = cluster
        self._on_change = changed
        self._leadership = Leadership(cluster.processes.incarnation)
        self._shards: dict[int, ShardLeadership] = {}
        self._shards_by_witness: dict[int, set[int]] = {}
        """The shards whose ``witness`` is the node."""

    def add_shards(self, numbers: Iterable[int | None]) -> None:
        """Add the shards of the newest window that are not known yet."""
        for number in sorted(each for each in numbers if each is not None and each not in self._shards):
            self._store_shard(ShardLeadership(ShardStatus(number, "unknown", "unreported", self._cluster.now_ms)))

    def process_raft_event(self, event: Event) -> None:
        """Process a Raft event."""
        number = event.data["shard"]
        shard = self._shards.get(number) or ShardLeadership(
            ShardStatus(number, "unknown", "unreported", self._cluster.event_time_ms(event))
        )
        if len(shard.reporters) < _MAX_REPORTERS and event.node not in shard.reporters:
            shard = replace(shard, reporters=shard.reporters | {event.node})
        if event.kind in ("VoteReq", "VoteGranted"):
            if event.is_from_replaced_process:
                self._shards[number] = shard
            else:
                self._process_vote(shard, event)
            return
        is_newest = self._leadership.fold_event(_key(number), event.facet, event.data["term"])
        shard = replace(shard, lead=self._leadership.get(_key(number)))
        if not is_newest:
            self._shards[number] = shard
        elif event.kind == "StepDown":
            # An event of a replaced process does not show which shards its successor leads.
            state, reason = ("unknown", "restarted") if event.is_from_replaced_process else ("none", "stepped-down")
            self._remove_leader(
                shard,
                state,
                reason,
                self._cluster.event_time_ms(event),
                witness=None if event.is_from_replaced_process else event.node,
                term=event.data["term"],
            )
        else:
            self._process_election(shard, event)

    def _process_election(self, shard: ShardLeadership, event: Event) -> None:
        before, term = shard.status, event.data["term"]
        leader = self._cluster.elected_node(event)
        if event.is_from_replaced_process and leader == event.node:  # The leader has restarted since.
            self._remove_leader(
                shard,
                "unknown",
                "restarted",
                self._cluster.event_time_ms(event),
                witness=None,
                term=term,
                leader=leader,
            )
        elif before.leader == leader:  # Elected again, or the election is reported again.
            self._store_shard(replace(shard, status=replace(before, term=term)))
        else:
            last = before.last_leader if before.leader is None else before.leader
            status = ShardStatus(
                shard.status.shard, "led", "elected", self._cluster.event_time_ms(event), leader, last, term
            )
            self._store_shard(replace(shard, status=status, witness=leader, candidates=frozenset()))

    def _process_vote(self, shard: ShardLeadership, event: Event) -> None:
        candidate = event.data["from"] if event.kind == "VoteReq" else event.node
        if shard.status.state == "led" or candidate in shard.candidates or len(shard.candidates) >= MAX_CANDIDATES:
            self._shards[shard.status.shard] = shard
            return
        candidates = shard.candidates | {candidate}
        since_ms = shard.status.since_ms if shard.status.state == "none" else self._cluster.event_time_ms(event)
        status = replace(shard.status, state="none", candidates=len(candidates), since_ms=since_ms)
        self._store_shard(replace(shard, status=status, candidates=candidates))

    def process_node_end(self, node: int, why: str) -> None:
        """See ``Rule``."""
        for number in sorted(self._shards_by_witness.get(node, ())):
            shard = self._shards[number]
            is_of_leader = shard.status.reason != "stepped-down"
            if why == "restarted":
                self._remove_leader(shard, "unknown", why, self._cluster.now_ms, witness=None)
            elif why == "disconnected" and shard.status.state == "led":
                self._remove_leader(shard, "unknown", why, self._cluster.now_ms, witness=node)
            elif why in ("dead", "left") and is_of_leader and shard.status.reason != why:
                self._remove_leader(shard, "none", why, self._cluster.now_ms, witness=node)

    def process_node_return(self, node: int) -> None:
        """Process the return of a node: the same process is connected again, or is alive after all. It leads its shards
        again.
        """
        for number in sorted(self._shards_by_witness.get(node, ())):
            shard = self._shards[number]
            if shard.status.reason in ("disconnected", "dead", "left"):
                term = shard.status.term
                status = ShardStatus(number, "led", "returned", self._cluster.now_ms, node, node, term)
                self._store_shard(replace(shard, status=status, candidates=frozenset()))

    def _remove_leader(
        self,
        shard: ShardLeadership,
        state: str,
        reason: str,
        at_ms: int,
        *,
        witness: int | None,
        term: int | None = None,
        leader: int | None = None,
    ) -> None:
        before = shard.status
        last = before.last_leader if before.leader is None else before.leader
        last = last if leader is None else leader
        status = ShardStatus(before.shard, state, reason, at_ms, None, last, before.term if term is None else term)
        self._store_shard(replace(shard, status=status, witness=witness, candidates=frozenset()))

    def _store_shard(self, shard: ShardLeadership) -> None:
        """Store a shard that is new or has changed."""
        number = shard.status.shard
        before = self._shards.pop(number, None)
        if before is None and len(self._shards) >= self.MAX_SHARDS:
            self._remove_shard(next(iter(self._shards)))
        if before is not None and before.witness != shard.witness:
            self._remove_witness(before)
        if shard.witness is not None:
            self._shards_by_witness.setdefault(shard.witness, set()).add(number)
        self._shards[number] = shard
        if before is None or before.status != shard.status:
            self._on_change(shard)

    def _remove_witness(self, shard: ShardLeadership) -> None:
        if shard.witness is not None:
            resting = self._shards_by_witness[shard.witness]
            resting.discard(shard.status.shard)
            if not resting:
                del self._shards_by_witness[shard.witness]

    def trim(self, before_ms: int) -> None:
        """Remove the shards that have no leader and do not occur in the log since ``before_ms``."""
        for number, shard in list(self._shards.items()):
            if shard.status.state != "led" and self._cluster.is_absent({"shard": number}, before_ms):
                self._remove_shard(number)

    def _remove_shard(self, number: int) -> None:
        shard = self._shards.pop(number)
        self._remove_witness(shard)
        self._leadership.delete_term(_key(number))
        self._on_change(replace(shard, status=ShardStatus(number, FORGOTTEN, "unreported", self._cluster.now_ms)))

    # Keyframes.

    def __iter__(self) -> Iterator[ShardLeadership]:
        """Iterate over the shards in the order of their last change."""
        return iter(list(self._shards.values()))

    def restore_old_shards(self, shards: Iterable[ShardLeadership]) -> None:
        """Restore shards from an old keyframe, and call ``changed`` for each of them, since it contains no statuses."""
        for shard in shards:
            self.restore([shard])
            self._on_change(shard)

    def restore(self, shards: Iterable[ShardLeadership]) -> None:
        """Restore shards from a keyframe. ``changed`` is not called."""
        for shard in shards:
            self._shards[shard.status.shard] = shard
            if shard.witness is not None:
                self._shards_by_witness.setdefault(shard.witness, set()).add(shard.status.shard)
            if shard.lead is not None:
                self._leadership.restore_term(_key(shard.status.shard), shard.lead)


def _key(shard: int) -> bytes:
    return b"%d" % shard
