"""Which writes of a shard show that it works. A stalled engine still ends a few, and these show nothing.

A stall counts here from its first report, whether or not it gets a finding. It lasts until writes disprove it: a
restart repairs no engine, and without clients, an engine reports no stall.

All times are those of the events. After a pause of the daemon, the nodes deliver theirs one after the other. So a stall
can be reported after the writes of another replica that it puts in doubt, or be over before these arrive.
"""

from vizd.diagnosis.verdicts.event import COUNTED_MS
from vizd.diagnosis.verdicts.pause import READING_MS
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard

__all__ = ["KEEPING_UP", "note_stall", "note_stored", "note_working"]

KEEPING_UP = 0.75
"""An engine keeps up with its clients if it ends this share of the writes that begin. Their number varies."""
_UNFOUND_MS = 6_000
"""A stall that stops writes has a finding after this time."""
_PAUSE_MS = 2 * COUNTED_MS
"""A busy shard that shows no work for longer than this has stopped."""
_SAME_STALL_MS = 60_000
"""A stall that is reported again after this time is a new one. By default, the incident of the last one has ended."""


def note_stall(shard: Shard, replica: ReplicaEvidence, at_ms: int, now_ms: int) -> None:
    """Record that an engine has reported a stall."""
    if not replica.is_stalled or at_ms - replica.last_stall_ms > _SAME_STALL_MS:
        replica.stall_from_ms = at_ms
    replica.is_stalled = True
    replica.last_stall_ms = at_ms
    progress = shard.progress
    is_late = now_ms - at_ms > READING_MS
    if not is_late or progress.worked_ms <= replica.stall_from_ms:
        return
    # The writes since the start of this stall were judged without it.
    if progress.worked_ms <= at_ms + COUNTED_MS:
        progress.worked_ms = replica.stall_from_ms
    elif at_ms > progress.stall_stop[1]:
        progress.stall_stop = (replica.stall_from_ms, at_ms)


def note_stored(shard: Shard, node: int, at_ms: int, *, begun: int = 1, ended: int = 1) -> None:
    """End the stall of a replica if its writes show that the stall is over, or only delays them.

    :param begun: with ``ended``, the writes of one count. An fsync shows one write, and not whether others wait.
    """
    replica = shard.group.replicas[node]
    if ended < KEEPING_UP * begun:
        return
    is_over = at_ms - replica.last_stall_ms >= COUNTED_MS
    stalled_for_ms = at_ms - replica.stall_from_ms
    has_left_none_waiting = replica.counts_writes and 0 < stalled_for_ms <= COUNTED_MS and ended >= begun
    # Clients that wait for their writes begin few new ones. So an engine can seem to keep up until it has a finding.
    is_only_delay = begun > 0 and node not in shard.stalled and (has_left_none_waiting or stalled_for_ms > _UNFOUND_MS)
    if is_over or is_only_delay:
        replica.is_stalled = False


def note_working(shard: Shard, leader: int | None, at_ms: int) -> None:
    """Record that a shard has written. During a stall, that counts as far as a majority has stored it without one."""
    replicas = shard.group.replicas
    unstalled = {node: replica for node, replica in replicas.items() if not replica.stalls_at(at_ms)}
    if len(unstalled) < len(replicas):
        stored_ms = sorted((_stored_until_ms(each, at_ms) for each in unstalled.values()), reverse=True)
        majority = len(replicas) // 2 + 1
        if leader not in unstalled or len(stored_ms) < majority:
            return
        at_ms = stored_ms[majority - 1]
    progress = shard.progress
    if at_ms - progress.worked_ms > _PAUSE_MS:
        _note_stall_stop(shard, at_ms)
    progress.worked_ms = max(at_ms, progress.worked_ms)


def _note_stall_stop(shard: Shard, resumed_ms: int) -> None:
    """Record the part of a pause in the work of a shard in which one of its engines has stalled."""
    progress = shard.progress
    stalled = [each for each in shard.group.replicas.values() if each.last_stall_ms > progress.worked_ms]
    if stalled:
        from_ms = max(progress.worked_ms, min(each.stall_from_ms for each in stalled))
        progress.stall_stop = (from_ms, min(resumed_ms, shard.last_stall_ms))


def _stored_until_ms(replica: ReplicaEvidence, at_ms: int) -> int:
    """Return when a replica last stored a write, up to an instant; 0 if only later ones are known."""
    if not replica.counts_writes:
        return min(at_ms, 1_000 * replica.fsync_s)
    return min(at_ms, replica.applied_ms) if replica.steady_since_ms <= at_ms else 0
