"""When a shard was seen to work, by the times of the events. The bound of an outage is made of the gaps.

Each replica keeps the spans in which it has applied writes, and those in which its engine has stalled. Only the events
of its own node change them, and ``find_gaps`` combines them when it is asked. So it does not matter in which order the
nodes deliver their buffers after a pause of the daemon.
"""

from itertools import pairwise

from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS
from vizd.diagnosis.verdicts.shards.leaders import Election
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence, TimeSpan
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard

__all__ = [
    "KEEPING_UP",
    "STEADY_MS",
    "find_gaps",
    "note_count",
    "note_fsync",
    "note_leader",
    "note_stall",
    "note_write",
]

KEEPING_UP = 0.75
"""An engine keeps up with its clients if it ends this share of the writes that begin. Their number varies."""
STEADY_MS = 2 * COUNTED_MS
"""Two reports of a replica that are at most this far apart belong to one span."""
_SAME_STALL_MS = 60_000
"""A stall that is reported again after this time is a new one. By default, the incident of the last one has ended."""
_MAX_SPANS = 8
"""A replica keeps this many spans of each kind. What is dropped becomes a gap, so a bound only gets longer."""
_MAX_LEADERS = 8
"""A shard keeps this many elections, with the same effect."""


def note_count(replica: ReplicaEvidence, at_ms: int, *, begun: int, ended: int) -> None:
    """Record the writes of one count, if the engine has kept up with them. That also ends its stall.

    Nothing else ends one: a restart repairs no engine, and without clients, an engine reports no stall.
    """
    if ended < KEEPING_UP * begun:
        return
    # A stalled engine still ends a few of the writes that wait, also when no new ones begin.
    if replica.is_stalled and (begun or at_ms - replica.last_stall_ms >= COUNTED_MS):
        _end_stall(replica, at_ms)
    note_write(replica, at_ms)


def note_fsync(replica: ReplicaEvidence, at_ms: int, written_ms: int) -> None:
    """Record an fsync of a replica without counters. It stands for a write if the shard has just had one."""
    if replica.is_stalled and at_ms - replica.last_stall_ms >= COUNTED_MS:
        _end_stall(replica, at_ms)
    if at_ms - written_ms <= COUNTED_MS:
        note_write(replica, written_ms)


def note_write(replica: ReplicaEvidence, at_ms: int) -> None:
    """Record that a replica has applied a write, at most ``COUNTED_MS`` before an instant."""
    spans = replica.work
    from_ms, to_ms = spans.pop() if spans else (at_ms, at_ms)
    if at_ms - to_ms <= STEADY_MS:
        spans.append((from_ms, max(to_ms, at_ms)))
        return
    # A single write shows no time of work, and must not displace the spans that do.
    if to_ms - from_ms > COUNTED_MS:
        spans.append((from_ms, to_ms))
    spans.append((at_ms, at_ms))
    del spans[:-_MAX_SPANS]


def note_stall(replica: ReplicaEvidence, at_ms: int) -> None:
    """Record that an engine has reported a stall."""
    if replica.is_stalled and at_ms - replica.last_stall_ms > _SAME_STALL_MS:
        _end_stall(replica, replica.last_stall_ms)
    elif replica.ended_stalls and not replica.is_stalled and at_ms - replica.last_stall_ms <= STEADY_MS:
        # Clients that wait for their writes begin few new ones. So the engine has only seemed to keep up.
        replica.ended_stalls = replica.ended_stalls[:-1]
        replica.is_stalled = True
    if not replica.is_stalled:
        replica.stall_from_ms = at_ms
    replica.is_stalled = True
    replica.last_stall_ms = at_ms


def _end_stall(replica: ReplicaEvidence, at_ms: int) -> None:
    stalls = [*replica.ended_stalls, (replica.stall_from_ms, at_ms)]
    # The two oldest become one. Without a stall, its few writes would count as work.
    if len(stalls) > _MAX_SPANS:
        stalls[:2] = [(stalls[0][0], stalls[1][1])]
    replica.ended_stalls = tuple(stalls)
    replica.is_stalled = False


def note_leader(shard: Shard, election: Election) -> None:
    """Record who has led a shard from some time on, even if a newer election is known."""
    if election.is_step_down:
        return
    leaders = sorted({*shard.leaders, (election.at_ms, election.node)})
    if len(leaders) > _MAX_LEADERS:
        # A storm of elections must not displace the leader under which the shard has last worked.
        worked_ms = max((each.work[-1][1] for each in shard.group.replicas.values() if each.work), default=0)
        del leaders[-2 if leaders[-2][0] > worked_ms else 0]
    shard.leaders = tuple(leaders)


def find_gaps(shard: Shard) -> list[TimeSpan]:
    """Return the spans in which a shard was not seen to work, in order. The last one ends at ``NEVER_MS``.

    It works while its leader applies writes. A follower alone may be replaying or catching up, so its writes count only
    if they continue those of the leader, whose last events can be lost. While an engine stalls, the other replicas keep
    up with the few writes that it lets through. Then the leader and a majority have to apply writes without a stall.
    """
    replicas = shard.group.replicas
    # The last write of a span can be as old as the interval of its count.
    work = [(start, end - COUNTED_MS, node) for node, each in replicas.items() for start, end in each.work]
    stalls = [(start, end, node) for node, each in replicas.items() for start, end in each.stalls]
    leaders = dict(shard.leaders)
    changes_ms = {0, NEVER_MS, *leaders, *(at_ms for start, end, _ in work + stalls for at_ms in (start, end))}

    gaps: list[TimeSpan] = []
    leader = None
    witnesses: set[int] = set()
    for from_ms, to_ms in pairwise(sorted(changes_ms)):
        leader = leaders.get(from_ms, leader)
        stalled = {node for start, end, node in stalls if start <= from_ms < end}
        writing = {node for start, end, node in work if start <= from_ms < end} - stalled
        witnesses = writing if leader in writing else witnesses & writing
        has_majority = leader in writing and 2 * len(writing) > len(replicas)
        if has_majority if stalled else witnesses:
            continue
        continues_gap = bool(gaps) and gaps[-1][1] == from_ms
        gaps.append((gaps.pop()[0] if continues_gap else from_ms, to_ms))
    return gaps
