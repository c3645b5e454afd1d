"""The status of one shard: who leads it, whether it takes writes, and whether it is at risk if that is not known.

Each of the three answers builds on the one before. They come from ``shard_leader``, ``shard_writes`` and
``shard_risk``. ``docs/reference/verdicts.md`` has the tables of verdicts, and the reasons for them.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.shards.new_writes import REFUTED_BY_WRITES, NewWritesJudge
from vizd.diagnosis.verdicts.shards.quorum import Quorum, Quorums
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_leader import LeaderJudge, LeaderState
from vizd.diagnosis.verdicts.shards.shard_risk import RiskJudge
from vizd.diagnosis.verdicts.shards.shard_writes import Writes, WritesJudge, majority_lost_ms
from vizd.diagnosis.verdicts.status import WRITES_REASONS, ShardStatus, Statuses
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disks import Disks
from vizd.eventlog.window import Position

__all__ = ["ShardJudge"]

_MAJORITY_UNSEEN = Writes("majority-unseen", "Too few replicas can be seen, but an unknown node may have one.")
_UNREPORTED = Writes("unreported", "Its replicas store writes, but no election was reported.")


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
        shards: Mapping[int, Shard],
        election_ms: int,
    ) -> None:
        """
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self._time = time
        self._statuses = statuses
        self._members = members
        self._quorums = quorums
        self._leader_judge = LeaderJudge(time, statuses, members)
        self._writes_judge = WritesJudge(time, statuses, members, client_writes, disks, election_ms)
        self._new_writes = NewWritesJudge(time, members, quorums, shards)
        self._risk_judge = RiskJudge(time, members, client_writes, disks, self._new_writes)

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
        quorum = self._count_replicas(shard, before)
        leader_state = self._leader_judge.judge_leader(shard, quorum)
        has_outage = self._risk_judge.has_outage(shard)
        writes = self._writes_judge.judge_writes(shard, quorum, leader_state, before, has_outage=has_outage)
        was_stopped = before is not None and before.writes == "no"
        may_be_refuted = writes.reason in REFUTED_BY_WRITES and not shard.is_stalled_in_trouble
        if may_be_refuted and self._new_writes.are_applied(shard, quorum, was_stopped=was_stopped):
            writes = _UNREPORTED if quorum.is_possible else _MAJORITY_UNSEEN
            shard.leaderless = None
            if leader_state.state == "none":
                leader_state = LeaderState("unknown", "unreported")
        # An election that does not come is evidence that there is no leader.
        if writes.reason == "no-leader":
            leader_state = leader_state._replace(state="none")
        leader_status = self._leader_judge.with_history(leader_state, election, before, is_new_election=is_new_election)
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

    def _count_replicas(self, shard: Shard, before: ShardStatus | None) -> Quorum:
        """Return the quorum of a shard; by its inferred size, if new writes refute the size of ``Voting``.

        That size can be too high. A node that was added later is no seed of the others, and a replaced one stays a
        member.
        """
        group = shard.group
        group.is_voting_refuted = False
        quorum = self._quorums.of(shard)
        has_too_few = not quorum.is_possible or quorum.probable < quorum.needed
        if not (has_too_few and self._quorums.rests_on_voting(group)):
            # A node that has just returned counts as working until it has listed its shards.
            if group.sufficient_count and all(self._members[node].has_listed_shards for node in quorum.voters):
                group.sufficient_count = 0
            return quorum
        # A change that costs no node, such as the return of one, is no fault.
        if 0 < group.sufficient_count <= quorum.probable:
            until_ms = NEVER_MS
        else:
            was_stopped = before is not None and (before.writes == "no" or before.at_risk)
            until_ms = self._new_writes.size_refuted_until_ms(shard, quorum, was_stopped=was_stopped)
        group.is_voting_refuted = self._time.now_ms < until_ms
        group.sufficient_count = quorum.probable if until_ms == NEVER_MS else 0
        return self._quorums.of(shard)

    def _drop_removed_replicas(self, shard: Shard) -> None:
        """Stop counting the forgotten replicas of a shard, if it has elected a leader that would have needed them."""
        quorum = self._quorums.of(shard)
        group = shard.group
        if not quorum.is_possible and self._writes_judge.was_elected_without(shard, quorum):
            # Only a smaller group can have elected this leader, so an operator has removed the forgotten replicas.
            group.size = len(group.replicas)
            group.forgotten = 0

    # When writes have stopped.

    def stopped_since(self, status: ShardStatus, shard: Shard) -> tuple[int, Position]:
        """Return since when a shard has taken no writes, and the position after the first window that shows it.

        :param status: its new status, with ``no-majority`` or ``no-leader``.
        """
        position = shard.leaderless or self._time.position
        if status.writes_reason == "no-leader":
            return self._leader_lost_ms(status, shard, position), position
        since_ms = majority_lost_ms(shard, self._quorums.of(shard))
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
