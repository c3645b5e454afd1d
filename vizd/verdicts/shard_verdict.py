"""The status of one shard: who leads it, whether it takes writes, and whether it is at risk if that is not known.

Each of the three answers builds on the one before. This module finds the leader, and asks ``shard_writes`` and
``shard_risk`` for the other two. ``docs/reference/verdicts.md`` has the tables of verdicts, and the reasons for them.
"""

from typing import NamedTuple

from msgspec.structs import replace

from vizd.eventlog.window import Position
from vizd.verdicts.client_writes import ClientWrites
from vizd.verdicts.disks import Disks
from vizd.verdicts.event import LogTime
from vizd.verdicts.leaders import Election
from vizd.verdicts.members import GONE, VOUCHED, Members
from vizd.verdicts.quorum import Quorum, Quorums
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_risk import RiskJudge
from vizd.verdicts.shard_writes import Writes, WritesJudge, majority_lost_ms
from vizd.verdicts.status import WRITES_REASONS, ShardStatus, Statuses
from vizd.verdicts.write_failures import NOT_LEADER

__all__ = ["ShardJudge"]

_UNKNOWN_LEADER_REASONS = ("restarted", "disconnected", "unreported")
"""The only reasons that the API has for the state ``unknown``. Any other becomes ``disconnected``."""


class _LeaderStatus(NamedTuple):
    """The fields of ``ShardStatus`` about the leader. ``_add_history`` sets ``last_leader`` and ``since_ms``."""

    state: str
    reason: str
    leader: int | None = None
    last_leader: int | None = None
    since_ms: int = 0


class ShardJudge:
    """Judges shards from their evidence, and appends each status that has changed to ``Statuses``."""

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        client_writes: ClientWrites,
        disks: Disks,
        quorums: Quorums,
        election_ms: int,
    ) -> None:
        """
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self._time = time
        self._statuses = statuses
        self._members = members
        self._client_writes = client_writes
        self._quorums = quorums
        self._writes_judge = WritesJudge(time, statuses, members, disks, election_ms)
        self._risk_judge = RiskJudge(time, members, client_writes, disks)

    def clear_caches(self) -> None:
        """Forget what was computed from the evidence about nodes. Call it when that evidence has changed."""
        self._quorums.clear_cache()
        self._writes_judge.clear_cache()

    def update_status(self, number: int, shard: Shard, *, is_elected: bool) -> None:
        """Judge a shard, and store its status if this has changed.

        This also updates ``shard``: which election counts, what the verdict waits for, and when the verdict expires.

        :param number: the number of the shard.
        :param is_elected: the election that counts for the shard was reported in the current window.
        """
        before = self._statuses.shards.get(number)
        # Each step below whose result can expire sets this again, with ``judge_again``.
        shard.due_ms = None

        election_before = shard.leadership.election
        election = shard.leadership.update_election(self._members)
        is_new_election = is_elected or election is not election_before
        if shard.group.forgotten:
            self._drop_removed_replicas(shard)
        quorum = self._quorums.of(shard)
        leader_status = self._judge_leadership(shard, election, quorum)
        writes = self._judge_writes(shard, quorum, leader_status, before)
        # An election that does not come is evidence that there is no leader.
        if writes.reason == "no-leader":
            leader_status = leader_status._replace(state="none")
        leader_status = self._add_history(leader_status, election, before, is_new_election=is_new_election)
        is_at_risk = self._risk_judge.judge_risk(shard, quorum, leader_status.leader, writes.reason)

        term = election.term if election else None
        # The status first gets the time of the previous one, so that the two are equal if nothing else has changed.
        changed_ms = before.changed_ms if before else self._time.now_ms
        status = ShardStatus(
            shard=number,
            state=leader_status.state,
            reason=leader_status.reason,
            since_ms=leader_status.since_ms,
            leader=leader_status.leader,
            last_leader=leader_status.last_leader,
            term=term,
            candidates=len(shard.leadership.candidates),
            writes=WRITES_REASONS[writes.reason],
            writes_reason=writes.reason,
            writes_detail=writes.detail,
            replicas=tuple(sorted(shard.group.replicas.keys() - quorum.unopened)),
            changed_ms=changed_ms,
            at_risk=is_at_risk,
        )
        self._risk_judge.note_trouble(shard, quorum, status)
        if status != before:
            self._statuses.append_status(replace(status, changed_ms=self._time.now_ms))

    def _drop_removed_replicas(self, shard: Shard) -> None:
        """Stop counting the forgotten replicas of a shard, if it has elected a leader that would have needed them."""
        quorum = self._quorums.of(shard)
        group = shard.group
        if not quorum.is_possible and self._writes_judge.was_elected_without(shard, quorum):
            # Only a smaller group can have elected this leader, so an operator has removed the forgotten replicas.
            group.size = len(group.replicas)
            group.forgotten = 0

    # The leader.

    def is_led(self, shard: Shard) -> bool:
        """Return whether the winner of the last election still leads a shard."""
        return self._after_election(shard.leadership.election).leader is not None

    def _after_election(self, election: Election | None) -> _LeaderStatus:
        """Return what has become of the node of the last election. The first case that applies decides."""
        if election is None:
            return _LeaderStatus("unknown", "unreported")
        members = self._members
        node = election.node
        member = members.get(node)
        # An election that was reported before its node published has no incarnation, and can't show a restart.
        if member is not None and election.incarnation not in (None, member.incarnation):
            return _LeaderStatus("unknown", "restarted")
        if election.is_step_down:
            return _LeaderStatus("none", "stepped-down")
        if members.is_talking(node) or members.liveness(node) == VOUCHED:
            return _LeaderStatus("led", "elected", leader=node)
        if member is None or member.has_left:
            return _LeaderStatus("none", "left")
        status = self._statuses.nodes.get(node)
        if status is not None and status.state == "dead":
            return _LeaderStatus("none", "dead")
        if members.liveness(node) == GONE:
            return _LeaderStatus("none", "disconnected")
        return _LeaderStatus("unknown", "disconnected")

    def _judge_leadership(self, shard: Shard, election: Election | None, quorum: Quorum) -> _LeaderStatus:
        """Return who leads a shard, or why no leader is known. If it has a leader, also forget its candidates."""
        leader_status = self._after_election(election)
        if leader_status.leader is not None:
            # Votes are evidence of a lost leader only until there is one again.
            shard.leadership.candidates = frozenset()
            return leader_status
        # The loss of the last leader proves that the shard has none only if the daemon would see the next election.
        has_lost_leader = leader_status.state == "none" or bool(shard.leadership.candidates)
        if has_lost_leader and not quorum.may_have_unseen_leader:
            return leader_status._replace(state="none")
        if leader_status.reason in _UNKNOWN_LEADER_REASONS:
            return _LeaderStatus("unknown", leader_status.reason)
        return _LeaderStatus("unknown", "disconnected")

    def _add_history(
        self,
        leader_status: _LeaderStatus,
        election: Election | None,
        before: ShardStatus | None,
        *,
        is_new_election: bool,
    ) -> _LeaderStatus:
        """Return ``leader_status`` with the time since which it holds, and with the node that led before."""
        leader = leader_status.leader
        is_unchanged = before is not None and before.state == leader_status.state and before.leader == leader
        # A leader that is elected again has led all the time.
        if before is not None and is_unchanged and leader is not None:
            return leader_status._replace(
                reason=before.reason, last_leader=before.last_leader, since_ms=before.since_ms
            )

        # An election can be reported late, but a state does not start before the previous one.
        earliest_ms = before.since_ms if before else 0
        if election is not None and is_new_election:
            since_ms = max(election.at_ms, earliest_ms)
        elif is_unchanged:
            since_ms = earliest_ms
        else:
            since_ms = max(self._time.now_ms, earliest_ms)

        reason = leader_status.reason
        last_leader = before.latest_leader if before else None
        if leader is None:
            if election is not None:
                last_leader = election.node
        elif leader == last_leader and not is_new_election:
            # The same process leads again without an election, so it was only out of sight.
            reason = "returned"
        return leader_status._replace(reason=reason, last_leader=last_leader, since_ms=since_ms)

    # Writes.

    def _judge_writes(
        self, shard: Shard, quorum: Quorum, leader_status: _LeaderStatus, before: ShardStatus | None
    ) -> Writes:
        """Return whether a shard takes writes, and update its ``leaderless`` and ``recovery``."""
        # The waits for a leader and for a recovery end here, unless the new verdict continues one and stores it again.
        leaderless = shard.leaderless
        recovery = shard.recovery
        shard.leaderless = None
        shard.recovery = None

        if not quorum.is_possible:
            return self._writes_judge.without_majority(shard, quorum)
        if leader_status.leader is None:
            return self._writes_judge.without_leader(shard, quorum, leader_status.state, leaderless, before)
        writes = self._writes_judge.with_leader(shard, quorum, leader_status.leader)
        failing_nodes = self._failing_nodes(shard, leader_status.leader)
        if failing_nodes and _do_failures_outrank(writes, quorum):
            return self._writes_judge.failing(failing_nodes)
        if writes.reason == "majority" and self._risk_judge.has_outage(shard):
            return self._writes_judge.after_outage(shard, quorum, leader_status.leader, recovery)
        return writes

    def _failing_nodes(self, shard: Shard, leader: int) -> tuple[int, ...]:
        """Return the nodes of a shard on which writes fail that may have been meant for this shard."""
        failing = self._client_writes.failing
        if not failing:
            return ()
        nodes = sorted(shard.nodes.intersection(failing))
        # Only the leader can fail to store a write, but each replica can answer "not leader".
        return tuple(node for node in nodes if node == leader or failing[node].outcome == NOT_LEADER)

    def stopped_since(self, status: ShardStatus, shard: Shard) -> tuple[int, Position]:
        """Return since when a shard has taken no writes, and the position after the first window that shows it.

        :param status: its new status, with ``no-majority`` or ``no-leader``.
        """
        position = shard.leaderless or self._time.position
        if status.writes_reason == "no-leader":
            return self._leader_lost_ms(status, shard, position), position
        quorum = self._quorums.of(shard)
        # A shard whose nodes have all left has no problem. Its problem starts only when the first of them is back.
        first_return_ms = min(self._members.talking_since_ms(quorum.voters), default=0)
        since_ms = max(majority_lost_ms(shard, quorum), first_return_ms)
        return since_ms or status.changed_ms, position

    def _leader_lost_ms(self, status: ShardStatus, shard: Shard, leaderless: Position) -> int:
        """Return when a shard lost its leader. ``leaderless`` is where the log first shows that it has none."""
        election = shard.leadership.election
        # Writes stopped when the leader went away, and not when the daemon could be sure of it.
        if election is not None and not election.is_step_down:
            away_ms = self._members.last_away_ms([election.node])
            if away_ms:
                return away_ms
        if leaderless.end_ms:
            return min(status.since_ms, leaderless.end_ms)
        return status.since_ms


def _do_failures_outrank(writes: Writes, quorum: Quorum) -> bool:
    """Return whether failing writes of clients turn this verdict about a shard into ``failing``."""
    # If the shard has probably lost its majority, that is the better explanation.
    if writes.reason == "majority-unseen":
        return quorum.probable >= quorum.needed
    return writes.reason in ("majority", "quiet")
