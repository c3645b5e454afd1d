"""Whether a shard has recovered from an outage.

A leader and a majority are not enough for that: the replicas first have to store the same writes again. Their fsyncs
show this. ``replica_fsyncs`` counts them in the ``Recovery`` of the shard.
"""

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.shard_evidence import Recovery, Shard

__all__ = ["MAX_RECOVERY_MS", "RecoveryJudge", "is_catching_up"]

_COUNTING_MS = 2_000
"""The fsyncs of a recovering shard are counted in periods of this length. A shorter period could be misled by a leader
that was frozen: after it continues, it still claims its shards for up to this time."""
_UNUSED_MS = 6_000
"""If no replica of a recovering shard has an fsync after this time, none has anything to catch up on."""
MAX_RECOVERY_MS = 60_000
"""A shard is ``recovering`` for at most this time. After it, unequal fsyncs are taken to be usual for its replicas."""
_CATCHING_UP_FACTOR = 2
"""A follower is still catching up if it has more than this many times the fsyncs of its leader."""
_EXTRA_FSYNCS = 3
"""A follower may have this many fsyncs beyond that factor, so that small counts do not decide by chance."""


def is_catching_up(of_follower: int, of_leader: int) -> bool:
    """Return whether a follower stores old writes, from the numbers of fsyncs or writes that both have in one time."""
    return of_follower > _CATCHING_UP_FACTOR * of_leader + _EXTRA_FSYNCS


class RecoveryJudge:
    """Decides when the recovery of a shard is over."""

    def __init__(self, time: LogTime) -> None:
        self._time = time

    def continue_recovery(
        self, shard: Shard, quorum: Quorum, leader: int, recovery: Recovery | None
    ) -> Recovery | None:
        """Return the recovery of a shard that has a leader and a majority again; ``None`` if it is over.

        If it goes on, also ask for a new verdict at the end of its period of counting.

        :param recovery: what was counted up to the last verdict; ``None``: the recovery starts now.
        """
        now_ms = self._time.now_ms
        # If its nodes report no fsyncs, no better evidence will come.
        if not shard.group.last_fsync_s:
            return None
        if recovery is None:
            recovery = Recovery(since_ms=now_ms, counting_ms=now_ms)
        if now_ms - recovery.counting_ms >= _COUNTING_MS:
            if self._has_recovered(recovery, quorum, leader):
                return None
            # Count from zero, so that the fsyncs of a follower that has caught up by now do not count against it.
            recovery = Recovery(since_ms=recovery.since_ms, counting_ms=now_ms)
        shard.judge_again(recovery.counting_ms + _COUNTING_MS)
        return recovery

    def _has_recovered(self, recovery: Recovery, quorum: Quorum, leader: int) -> bool:
        """Return whether a recovery is over: a majority has caught up, the shard is unused, or the time is up."""
        waited_ms = self._time.now_ms - recovery.since_ms
        if waited_ms >= MAX_RECOVERY_MS:
            return True
        if not recovery.fsyncs:
            return waited_ms >= _UNUSED_MS
        leader_fsyncs = recovery.fsyncs.get(leader, 0)
        caught_up = [node for node, fsyncs in recovery.fsyncs.items() if not is_catching_up(fsyncs, leader_fsyncs)]
        return leader_fsyncs > 0 and quorum.is_majority(caught_up)
