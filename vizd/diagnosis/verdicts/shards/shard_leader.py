"""Who leads a shard, or why no leader is known.

``leaders`` decides which election counts. This module finds out what has become of its winner.
"""

from typing import NamedTuple

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import GONE, VOUCHED, Members
from vizd.diagnosis.verdicts.shards.leaders import Election
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import ShardStatus, Statuses

__all__ = ["LeaderJudge", "LeaderState", "LeaderStatus"]

_UNKNOWN_LEADER_REASONS = ("restarted", "disconnected", "unreported")
"""The only reasons that the API has for the state ``unknown``. Any other becomes ``disconnected``."""
_COUNTED_LATE_MS = 2_000
"""The writes that a leader reports up to this long after it has left may be from before."""


class LeaderState(NamedTuple):
    """What the present evidence says about the leader of a shard. The fields have the values of ``ShardStatus``."""

    state: str
    reason: str
    leader: int | None = None


class LeaderStatus(NamedTuple):
    """All fields of ``ShardStatus`` about the leader, including those that depend on the previous status."""

    state: str
    reason: str
    leader: int | None
    last_leader: int | None
    since_ms: int


class LeaderJudge:
    """Decides who leads a shard, and since when."""

    def __init__(self, time: LogTime, statuses: Statuses, members: Members) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members

    def is_led(self, shard: Shard) -> bool:
        """Return whether the winner of the last election still leads a shard."""
        return self._after_election(shard).leader is not None

    def _after_election(self, shard: Shard) -> LeaderState:
        """Return what has become of the node of the last election. The first case that applies decides."""
        election = shard.leadership.election
        if election is None:
            return LeaderState("unknown", "unreported")
        members = self._members
        node = election.node
        member = members.get(node)
        # An election that was reported before its node published has no incarnation, and can't show a restart.
        if member is not None and election.incarnation not in (None, member.incarnation):
            return LeaderState("unknown", "restarted")
        if election.is_step_down:
            return LeaderState("none", "stepped-down")
        # NoriKV closes its ports when it leaves, and publishes for about 30 s more.
        if member is not None and member.left_ms is not None and not self._writes_after(shard, member.left_ms):
            return LeaderState("none", "left")
        if members.is_talking(node) or members.liveness(node) == VOUCHED:
            return LeaderState("led", "elected", leader=node)
        if member is None or member.has_left:
            return LeaderState("none", "left")
        status = self._statuses.nodes.get(node)
        if status is not None and status.state == "dead":
            return LeaderState("none", "dead")
        if members.liveness(node) == GONE:
            return LeaderState("none", "disconnected")
        return LeaderState("unknown", "disconnected")

    def _writes_after(self, shard: Shard, left_ms: int) -> bool:
        """Return whether a shard still writes although its leader has left. If so, ask for a verdict at their end."""
        progress = shard.progress
        ends_ms = progress.written_ms + progress.longest_pause_ms
        if progress.written_ms <= left_ms + _COUNTED_LATE_MS or self._time.now_ms >= ends_ms:
            return False
        shard.judge_again(ends_ms)
        return True

    def judge_leader(self, shard: Shard, quorum: Quorum) -> LeaderState:
        """Return who leads a shard, or why no leader is known. If it has a leader, also forget its candidates."""
        current = self._after_election(shard)
        if current.leader is not None:
            # Votes are evidence of a lost leader only until there is one again.
            shard.leadership.candidates = frozenset()
            return current
        # The loss of the last leader proves that the shard has none only if the daemon would see the next election.
        has_lost_leader = current.state == "none" or bool(shard.leadership.candidates)
        if has_lost_leader and not quorum.may_have_unseen_leader:
            return current._replace(state="none")
        if current.reason in _UNKNOWN_LEADER_REASONS:
            return LeaderState("unknown", current.reason)
        return LeaderState("unknown", "disconnected")

    def with_history(
        self,
        current: LeaderState,
        election: Election | None,
        before: ShardStatus | None,
        *,
        is_new_election: bool,
    ) -> LeaderStatus:
        """Return ``current`` with the time since which it holds, and with the node that led before.

        :param before: the previous status of the shard.
        :param is_new_election: ``election`` was reported, or has started to count, since that status.
        """
        leader = current.leader
        is_unchanged = before is not None and before.state == current.state and before.leader == leader
        # A leader that is elected again has led all the time.
        if before is not None and is_unchanged and leader is not None:
            return LeaderStatus(current.state, before.reason, leader, before.last_leader, before.since_ms)

        # An election can be reported late, but a state does not start before the previous one.
        earliest_ms = before.since_ms if before else 0
        if election is not None and is_new_election:
            since_ms = max(election.at_ms, earliest_ms)
        elif is_unchanged:
            since_ms = earliest_ms
        else:
            since_ms = max(self._time.now_ms, earliest_ms)

        reason = current.reason
        last_leader = before.latest_leader if before else None
        if leader is None:
            if election is not None:
                last_leader = election.node
        elif leader == last_leader and not is_new_election:
            # The same process leads again without an election, so it was only out of sight.
            reason = "returned"
        return LeaderStatus(current.state, reason, leader, last_leader, since_ms)
