"""Which writes of a shard show that it works. A stalled engine still ends a few, and these show nothing.

A stall counts here from its first report, whether or not it gets a finding. It lasts until writes disprove it: a
restart repairs no engine, and without clients, an engine reports no stall.
"""

from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard

__all__ = ["KEEPING_UP", "note_count", "note_fsync", "note_stall", "note_working"]

KEEPING_UP = 0.75
"""An engine keeps up with its clients if it ends this share of the writes that begin. Their number varies."""
_TOGETHER_MS = 2_000
"""The replicas of a shard report the same write within this time."""
_COUNTED_MS = 1_000
"""An engine counts its writes for this time."""
_UNFOUND_MS = 6_000
"""A stall that stops writes has a finding after this time."""
_SAME_STALL_MS = 60_000
"""A stall that is reported again after this time is a new one. By default, the incident of the last one has ended."""


def note_stall(replica: ReplicaEvidence, at_ms: int) -> None:
    """Record that an engine has reported a stall."""
    if not replica.stalled_ms or at_ms - replica.last_stall_ms > _SAME_STALL_MS:
        replica.stalled_ms = at_ms
    replica.last_stall_ms = at_ms


def note_count(shard: Shard, node: int, at_ms: int, *, begun: int, ended: int) -> None:
    """End the stall of a replica if a count of its writes shows that the stall is over, or only delays them."""
    replica = shard.group.replicas[node]
    if ended < KEEPING_UP * begun:
        return
    is_over = at_ms - replica.last_stall_ms >= _COUNTED_MS
    stalled_for_ms = at_ms - replica.stalled_ms
    has_left_none_waiting = 0 < stalled_for_ms <= _COUNTED_MS and ended >= begun
    # Clients that wait for their writes begin few new ones. So an engine can seem to keep up until it has a finding.
    is_only_delay = begun > 0 and node not in shard.stalled and (has_left_none_waiting or stalled_for_ms > _UNFOUND_MS)
    if is_over or is_only_delay:
        replica.stalled_ms = 0


def note_fsync(shard: Shard, node: int, at_ms: int) -> None:
    """Do the same for a replica that counts no writes. Its fsync shows a write, and not whether others wait."""
    replica = shard.group.replicas[node]
    is_only_delay = node not in shard.stalled and at_ms - replica.stalled_ms > _UNFOUND_MS
    if is_only_delay or at_ms - replica.last_stall_ms >= _COUNTED_MS:
        replica.stalled_ms = 0


def note_working(shard: Shard, leader: int | None, at_ms: int) -> None:
    """Record that a shard works, after one of its writes, unless that may be one of the few in a stall."""
    replicas = shard.group.replicas
    if shard.stalled_ms:
        storing = [node for node, replica in replicas.items() if _stores_without_stall(replica, at_ms)]
        if leader not in storing or 2 * len(storing) <= len(replicas):
            return
    shard.progress.worked_ms = max(at_ms, shard.progress.worked_ms)


def _stores_without_stall(replica: ReplicaEvidence, at_ms: int) -> bool:
    stored_ms = replica.applied_ms if replica.counts_writes else 1_000 * replica.fsync_s
    return not replica.stalled_ms and abs(at_ms - stored_ms) <= _TOGETHER_MS
