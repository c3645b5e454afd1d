"""Decides by applied writes whether a restated confirmation of a talking node still holds.

The node may have died and come back, or may have restarted inside a partition. Swim reports the same in both cases, but
only in the second do its shards write without it. ``replica_fsyncs`` draws the same conclusion from fsyncs.
"""

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore
from vizd.diagnosis.verdicts.storage.disks import Disks

__all__ = ["judge_old_confirmations"]

_EARLY_MS = 2_000
"""A node can report a write this long before its leader does, and so before the daemon observed the node."""
_LATE_MS = SILENCE_MS + 1_000
"""A node has this time to report a write of its leader. If it is frozen, its stream is silent by then."""
_IDLE_MS = 60_000
"""After this time without a write, the shards have no new evidence, and are not examined."""


def judge_old_confirmations(time: LogTime, members: Members, store: ShardStore, disks: Disks) -> None:
    """Renew the confirmations of each node that has missed a write. Call it once a second."""
    if all(time.now_ms - member.written_ms > _IDLE_MS for member in members.evidence.values()):
        return
    for node, member in members.evidence.items():
        if not members.may_be_partitioned(node) or disks.has_bad_probe(node):
            continue
        from_ms = time.now_ms - member.observed_ms(time, member.process_ms)
        to_ms = time.now_ms - _LATE_MS - member.lag_ms
        shards = (store.evidence[number] for number in store.index.of_node(node))
        if any(_has_missed_write(members, shard, node, from_ms, to_ms) for shard in shards):
            members.renew_confirmations(node)


def _has_missed_write(members: Members, shard: Shard, node: int, from_ms: int, to_ms: int) -> bool:
    """Return whether a shard has surely applied a new write in a time range, while a node had it open."""
    replica = shard.group.replicas.get(node)
    if replica is None:
        return False
    from_ms = max(from_ms, replica.first_s * 1_000) + _EARLY_MS
    has_room_for_pause = to_ms - from_ms >= shard.progress.steady_pause_ms
    for writer in _writers(members, shard):
        # Only the times of the first and the last of its steady writes are known.
        is_last_within = from_ms <= writer.applied_ms <= to_ms
        has_kept_writing = writer.steady_since_ms <= to_ms < writer.applied_ms and has_room_for_pause
        if is_last_within or has_kept_writing:
            return True
    return False


def _writers(members: Members, shard: Shard) -> list[ReplicaEvidence]:
    """Return the replicas whose applied writes are new. A follower that has just started may apply old ones."""
    replicas = shard.group.replicas
    if shard.leadership.winner in replicas:
        return [replicas[shard.leadership.winner]]
    return [replica for node, replica in replicas.items() if node in members and not members[node].is_new]
