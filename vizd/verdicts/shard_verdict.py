"""The status of one shard: who leads it, whether it takes writes, and whether it is at risk if that is not known.

``docs/reference/verdicts.md`` has the tables of verdicts, and the reasons for them.
"""

from typing import NamedTuple

import msgspec

from vizd.eventlog.window import Position
from vizd.verdicts.client_writes import NOT_LEADER, ClientWrites
from vizd.verdicts.disks import Disks
from vizd.verdicts.event import LogTime
from vizd.verdicts.leaders import Election
from vizd.verdicts.members import GONE, VOUCHED, Members
from vizd.verdicts.quorum import Quorum, Quorums
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_writes import MAX_RECOVERY_MS, Writes, WritesJudge, majority_lost_ms
from vizd.verdicts.status import WRITES_REASONS, ShardStatus, Statuses

__all__ = ["Judge"]

_NOT_KNOWN = ("restarted", "disconnected", "unreported")
"""The reasons that the released state ``unknown`` can have."""
_OUTAGE_MS = 10_000
"""A shard that was without writes or at risk for this time needs evidence of its recovery. After a shorter time, a
doubt that never ends would turn each quick restart into an alarm."""
_REOPENING_MS = 10_000
"""Each open engine reports at least this often. After it, a shard that a new process has not reported is not in use."""


class _Leadership(NamedTuple):
    """The fields of ``ShardStatus`` about the leader."""

    state: str
    reason: str
    leader: int | None = None
    last_leader: int | None = None
    since_ms: int = 0


class Judge:
    """Makes the statuses of shards."""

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
        self._disks = disks
        self._quorums = quorums
        self._writes = WritesJudge(time, statuses, members, disks, election_ms)

    def clear_caches(self) -> None:
        """Call this when the evidence about a node has changed."""
        self._quorums.clear_cache()
        self._writes.clear_cache()

    def update_status(self, number: int, shard: Shard, *, is_elected: bool) -> None:
        """Judge a shard, and store its status if this has changed.

        :param is_elected: the current window has its newest election.
        """
        before = self._statuses.shards.get(number)
        known_election = shard.leadership.election
        election = shard.leadership.current(self._members)  # An earlier election may count from now on.
        is_new_election = is_elected or election is not known_election
        shard.due_ms = None

        quorum = self._count_replicas(shard)
        leadership = self._judge_leadership(shard, election, quorum)
        writes = self._judge_writes(shard, quorum, leadership, before)
        if writes.reason == "no-leader":
            leadership = leadership._replace(state="none")
        leadership = self._add_history(leadership, election, before, is_new_election=is_new_election)
        status = ShardStatus(
            shard=number,
            state=leadership.state,
            reason=leadership.reason,
            since_ms=leadership.since_ms,
            leader=leadership.leader,
            last_leader=leadership.last_leader,
            term=election.term if election else None,
            candidates=len(shard.leadership.candidates),
            writes=WRITES_REASONS[writes.reason],
            writes_reason=writes.reason,
            writes_detail=writes.detail,
            replicas=tuple(sorted(shard.group.replicas.keys() - quorum.unopened)),
            changed_ms=before.changed_ms if before else self._time.now_ms,
            at_risk=self._is_at_risk(shard, quorum, leadership.leader, writes.reason),
        )
        self._note_trouble(shard, quorum, status)
        if status != before:
            self._statuses.append_status(msgspec.structs.replace(status, changed_ms=self._time.now_ms))

    def _count_replicas(self, shard: Shard) -> Quorum:
        quorum = self._quorums.of(shard)
        group = shard.group
        if group.forgotten and quorum.possible < quorum.needed and self._writes.was_elected_without(shard, quorum):
            # Only a smaller group can have elected it, so an operator has removed the forgotten replicas.
            group.size = len(group.replicas)
            group.forgotten = 0
            return self._quorums.of(shard)
        return quorum

    # The leader.

    def is_led(self, shard: Shard) -> bool:
        """Return whether the winner of the last election still leads a shard."""
        return self._after_election(shard.leadership.election).leader is not None

    def _after_election(self, election: Election | None) -> _Leadership:
        """Return what has become of the node of the last election."""
        if election is None:
            return _Leadership("unknown", "unreported")
        node = election.node
        member = self._members.get(node)
        status = self._statuses.nodes.get(node)
        if member is not None and election.incarnation not in (None, member.incarnation):
            return _Leadership("unknown", "restarted")
        if election.is_step_down:
            return _Leadership("none", "stepped-down")
        if self._members.is_talking(node) or self._members.liveness(node) == VOUCHED:
            return _Leadership("led", "elected", leader=node)
        if member is None or member.has_left:
            return _Leadership("none", "left")
        if status is not None and status.state == "dead":
            return _Leadership("none", "dead")
        if self._members.liveness(node) == GONE:
            return _Leadership("none", "disconnected")
        return _Leadership("unknown", "disconnected")

    def _judge_leadership(self, shard: Shard, election: Election | None, quorum: Quorum) -> _Leadership:
        leadership = self._after_election(election)
        if leadership.leader is not None:
            shard.leadership.candidates = frozenset()
            return leadership
        # The end of the last leader shows that there is none only if the daemon would see the next election.
        has_lost_leader = leadership.state == "none" or bool(shard.leadership.candidates)
        if has_lost_leader and not quorum.may_have_unseen_leader:
            return leadership._replace(state="none")
        return _Leadership("unknown", leadership.reason if leadership.reason in _NOT_KNOWN else "disconnected")

    def _add_history(
        self, now: _Leadership, election: Election | None, before: ShardStatus | None, *, is_new_election: bool
    ) -> _Leadership:
        """Add since when a leadership holds, and who led before."""
        is_same = before is not None and (before.state, before.leader) == (now.state, now.leader)
        if before is not None and is_same and now.leader is not None:
            # A leader that is elected again has led all the time.
            return now._replace(reason=before.reason, last_leader=before.last_leader, since_ms=before.since_ms)

        earliest_ms = before.since_ms if before else 0
        if election is not None and is_new_election:
            since_ms = max(election.at_ms, earliest_ms)
        elif is_same:
            since_ms = earliest_ms
        else:
            since_ms = max(self._time.now_ms, earliest_ms)

        last_leader = before.latest_leader if before else None
        if now.leader is None:
            return now._replace(last_leader=election.node if election else last_leader, since_ms=since_ms)
        has_returned = now.leader == last_leader and not is_new_election
        return now._replace(
            reason="returned" if has_returned else now.reason, last_leader=last_leader, since_ms=since_ms
        )

    # Writes.

    def _judge_writes(
        self, shard: Shard, quorum: Quorum, leadership: _Leadership, before: ShardStatus | None
    ) -> Writes:
        # These two waits continue only if the verdict that needs them is made again.
        leaderless = shard.leaderless
        recovery = shard.recovery
        shard.leaderless = None
        shard.recovery = None
        if quorum.possible < quorum.needed:
            return self._writes.without_majority(shard, quorum)
        if leadership.leader is None:
            return self._writes.without_leader(shard, quorum, leadership.state, leaderless, before)
        writes = self._writes.with_leader(shard, quorum, leadership.leader)
        failing = self._failing_nodes(shard, leadership.leader)
        if failing and self._says_less_than_failures(writes, quorum):
            return self._writes.failing(failing)
        if writes.reason == "majority" and self._has_outage(shard):
            return self._writes.after_outage(shard, quorum, leadership.leader, recovery)
        return writes

    def _failing_nodes(self, shard: Shard, leader: int) -> tuple[int, ...]:
        """Return the nodes whose failing writes may be those to a shard. Only its leader can fail to store them."""
        failing = self._client_writes.failing
        if not failing:
            return ()
        nodes = sorted(shard.nodes.intersection(failing))
        return tuple(node for node in nodes if node == leader or failing[node].outcome == NOT_LEADER)

    def _says_less_than_failures(self, writes: Writes, quorum: Quorum) -> bool:
        if writes.reason == "majority-unseen":  # Replicas that have probably failed are the better explanation.
            return quorum.probable >= quorum.needed
        return writes.reason in ("majority", "quiet")

    def stopped_since(self, status: ShardStatus, shard: Shard) -> tuple[int, Position]:
        """Return since when a shard has taken no writes that has just got this verdict, and the position after the
        first window that shows it.
        """
        members = self._members
        position = shard.leaderless or self._time.position
        if status.writes_reason != "no-leader":
            quorum = self._quorums.of(shard)
            # After all its nodes had left, the problem begins when the first one is back.
            back_ms = min((members[node].stream_ms for node in quorum.voters if members.is_talking(node)), default=0)
            return max(majority_lost_ms(shard, quorum), back_ms) or status.changed_ms, position
        election = shard.leadership.election
        if election is not None and not election.is_step_down and (away_ms := members.last_away_ms([election.node])):
            return away_ms, position
        return min(status.since_ms, position.end_ms or status.since_ms), position

    # The risk.

    def _has_outage(self, shard: Shard) -> bool:
        """Counted as the rule counts it, so that the wait for evidence of a recovery never causes an alarm itself."""
        return shard.trouble_ms is not None and self._time.now_ms - shard.noticed_ms >= _OUTAGE_MS

    def _is_at_risk(self, shard: Shard, quorum: Quorum, leader: int | None, reason: str) -> bool:
        """Return whether a shard probably takes no writes, although this is not known."""
        if WRITES_REASONS[reason] != "unknown":
            return False
        if reason in ("stalled", "failing", "recovering") or self._members.are_all_down:
            return True
        if quorum.possible < quorum.needed:  # Only a later election keeps it from being `no`, and that speaks for it.
            return False
        if reason in ("leader-unseen", "majority-unseen"):
            return self._lacks_probable_majority(shard, quorum) or self._continues_outage(shard, quorum, leader)
        if reason == "electing":  # An election is no risk by itself, and does not end one.
            return shard.trouble_ms is not None
        if reason in ("not-open", "partly-open"):
            return self._has_outage(shard) and self._is_soon_after_return(shard, quorum, _REOPENING_MS)
        return False

    def _lacks_probable_majority(self, shard: Shard, quorum: Quorum) -> bool:
        if quorum.stalled and all(node in quorum.stalled for node in filter(self._members.is_talking, quorum.voters)):
            return True  # All that the daemon can see of the shard has stopped.
        if quorum.probable >= quorum.needed:
            return False
        # Without Swim, nothing speaks for a node that sends no data, except a follower that still gets its writes.
        is_reported = any(self._members.reports.about(node) for node in quorum.voters)
        election = shard.leadership.election
        followers = self._writes.writing_replicas(shard) - {election.node if election else None}
        if not is_reported and any(map(self._members.is_talking, followers)):
            shard.judge_again(self._time.now_ms + 1_000)
            return False
        return True

    def _continues_outage(self, shard: Shard, quorum: Quorum, leader: int | None) -> bool:
        """After an outage, it is not enough that nothing speaks against a majority: something has to speak for it."""
        if not self._has_outage(shard):
            return False
        members = self._members
        vouched = members.still_reached.intersection(quorum.unseen)
        storing = {node for node in quorum.voters if members.is_talking(node)}.difference(quorum.stalled)
        if leader is None or not members.is_talking(leader):
            # Without a known leader, only a replica that the daemon can't see may have a majority.
            return not (vouched and quorum.is_majority(storing | vouched))
        if quorum.is_majority(quorum.working | vouched):
            return False
        # If only doubts from restarts are left, they may never end: the Swim of NoriKV does not withdraw them.
        return not quorum.is_majority(storing | vouched) or self._is_soon_after_return(shard, quorum, MAX_RECOVERY_MS)

    def _is_soon_after_return(self, shard: Shard, quorum: Quorum, within_ms: int) -> bool:
        """Return whether the last replica has come back within a time. If so, the verdict expires after that time."""
        members = self._members
        back_ms = max((members[node].stream_ms for node in quorum.voters if members.is_talking(node)), default=0)
        if self._time.now_ms >= back_ms + within_ms:
            return False
        shard.judge_again(back_ms + within_ms)
        return True

    def _note_trouble(self, shard: Shard, quorum: Quorum, status: ShardStatus) -> None:
        """Note when a shard ceased to take writes. That is some seconds before the daemon can know it."""
        if not (status.at_risk or status.is_stopped):
            shard.trouble_ms = None
        elif shard.trouble_ms is None:
            causes_ms = [quorum.away_ms]
            causes_ms += [self._disks[node].fsync_ms for node in quorum.stalled if self._disks.has_stopped(node)]
            failing = self._client_writes.failing
            causes_ms += [failing[node].since_ms for node in quorum.voters if node in failing]
            # A node that went away long before has not stopped the shard.
            recent_ms = [each for each in causes_ms if self._time.now_ms - each < _OUTAGE_MS]
            shard.trouble_ms = max(recent_ms, default=self._time.now_ms)
            shard.noticed_ms = self._time.now_ms
