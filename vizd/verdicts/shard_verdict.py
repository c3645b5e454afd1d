"""The verdict about one shard, from its evidence and that of its nodes: who leads it, and whether it takes writes.

``docs/reference/verdicts.md`` has the table of verdicts, and the reasons for it.
"""

from typing import Any

import msgspec

from vizd.eventlog.window import Position
from vizd.verdicts.event import LogTime
from vizd.verdicts.leaders import Election, RaftEvidence
from vizd.verdicts.members import GONE, SEEN, UNSEEN, VOUCHED, Members
from vizd.verdicts.quorum import Quorum, count_quorum
from vizd.verdicts.replicas import USUAL_SIZE, Disks, Group
from vizd.verdicts.status import LEFT, WRITES_REASONS, ShardStatus, Statuses

__all__ = ["Judge", "Shard"]

_FIRST_ELECTION_MS = 15_000
"""The time for the first election of a shard. Its nodes may start in turn, or be about to connect and restate it."""
_RESTART_ELECTION_MS = 7_000
"""The time for an election after the leader has restarted. The others first have to miss its heartbeats."""
_MAX_LAG_MS = 60_000
"""These times are longer by the lag of a replica's messages, up to this limit."""
_WRITING_S = 2
"""A replica is seen writing for this time after an fsync."""
_VOTING_MS = 5_000
"""For this time after a vote, fsyncs may store votes and not writes."""
_OPENING_S = 5
"""For this time after an engine has opened, its fsyncs may belong to its recovery."""
_VOTE_DELAY_MS = 2_000
"""A node can have voted in an election that is reported this long after its end."""
_NOT_KNOWN = ("restarted", "disconnected", "unreported")
"""The reasons that the released state ``unknown`` can have."""
_MAX_QUORUMS = 65_536
_NEVER_MS = 2**63


class Shard(msgspec.Struct, array_like=True):
    """The evidence about one shard.

    :ivar seen_s: the last second in which it occurred in the log.
    :ivar stalled: the nodes whose engine of this shard has an open finding about a stall.
    :ivar leaderless: the position since which no node can be leading it.
    :ivar due_ms: when it has to be judged again without new evidence.
    """

    seen_s: int
    group: Group = msgspec.field(default_factory=Group)
    leadership: RaftEvidence = msgspec.field(default_factory=RaftEvidence)
    stalled: frozenset[int] = frozenset()
    leaderless: Position | None = None
    due_ms: int | None = None

    @property
    def nodes(self) -> set[int]:
        """The nodes that its verdict depends on."""
        election = self.leadership.election
        return {*self.group.replicas, election.node} if election else set(self.group.replicas)


class Judge:
    """Makes the statuses of shards.

    :ivar usual_size: the size that most groups have.
    """

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        disks: Disks,
        replication_factor: int | None,
        election_ms: int,
    ) -> None:
        """
        :param replication_factor: the size of all groups; ``None``: it is inferred.
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self.usual_size = 0
        self._time = time
        self._statuses = statuses
        self._members = members
        self._disks = disks
        self._replication_factor = replication_factor
        self._election_ms = election_ms
        self._quorums: dict[tuple[Any, ...], Quorum] = {}
        self._details: dict[tuple[str, tuple[int, ...]], str] = {}

    def clear_caches(self) -> None:
        """Call this when the evidence about a node has changed."""
        self._quorums.clear()
        self._details.clear()

    def size_of(self, group: Group) -> int:
        """Return the number of replicas that a group should have."""
        return self._replication_factor or max(group.size, self.usual_size)

    def update_status(self, number: int, shard: Shard, *, is_elected: bool) -> None:
        """Judge a shard, and store its status if this has changed.

        :param is_elected: the current window has its newest election.
        """
        before, now_ms = self._statuses.shards.get(number), self._time.now_ms
        known, election = shard.leadership.election, shard.leadership.current(self._members)
        state, reason = self._leader_state(election)
        leader = election.node if election and state == "led" else None
        if leader is not None:
            shard.leadership.candidates = frozenset()
        quorum, group = self.quorum_of(shard), shard.group
        if group.forgotten and quorum.possible < quorum.needed and self._was_elected_without(shard, quorum):
            group.size, group.forgotten = len(group.replicas), 0  # An operator has made the group smaller.
            quorum = self.quorum_of(shard)
        if leader is None:
            has_evidence = state == "none" or bool(shard.leadership.candidates)
            state = "none" if has_evidence and not quorum.may_have_unseen_leader else "unknown"
            reason = reason if state == "none" or reason in _NOT_KNOWN else "disconnected"
        leaderless, shard.leaderless, shard.due_ms = shard.leaderless, None, None
        why, detail = self._judge_majority(shard, quorum) or (
            self._judge_leader(shard, quorum, leader)
            if leader is not None
            else self._judge_leaderless(shard, quorum, state, leaderless, before)
        )
        state = "none" if why == "no-leader" else state
        last = None if before is None else before.last_leader if before.leader is None else before.leader
        is_event = election is not None and (is_elected or election is not known)
        if before is not None and (before.state, before.leader) == (state, leader) and (state == "led" or not is_event):
            since_ms = before.since_ms
            reason, last = (before.reason, before.last_leader) if leader is not None else (reason, last)
        else:
            since_ms = max(election.at_ms if election and is_event else now_ms, before.since_ms if before else 0)
            reason = "returned" if leader is not None and leader == last and not is_event else reason
        if leader is None and election:
            last = election.node
        status = ShardStatus(
            number, state, reason, since_ms, leader, last, election.term if election else None,
            len(shard.leadership.candidates), WRITES_REASONS[why], why, detail, tuple(sorted(shard.group.replicas)),
            before.changed_ms if before else now_ms,
        )  # fmt: skip
        if status != before:
            self._statuses.append_status(msgspec.structs.replace(status, changed_ms=now_ms))

    def is_led(self, shard: Shard) -> bool:
        """Return whether the winner of the last election still leads a shard."""
        return self._leader_state(shard.leadership.election)[0] == "led"

    def _leader_state(self, election: Election | None) -> tuple[str, str]:
        """Return the state of a shard and its reason, as far as the node of its last election shows them."""
        if election is None:
            return "unknown", "unreported"
        member, status = self._members.get(election.node), self._statuses.nodes.get(election.node)
        if member is not None and election.incarnation not in (None, member.incarnation):
            return "unknown", "restarted"
        if election.is_step_down:
            return "none", "stepped-down"
        if self._members.is_talking(election.node) or self._members.standing(election.node) == VOUCHED:
            return "led", "elected"
        if member is None or member.has_left:
            return "none", "left"
        if status is not None and status.state == "dead":
            return "none", "dead"
        return "none" if self._members.standing(election.node) == GONE else "unknown", "disconnected"

    def quorum_of(self, shard: Shard) -> Quorum:
        """Return the count of the replicas of a shard."""
        members, group, election = self._members, shard.group, shard.leadership.election
        leader = election.node if election and not election.is_step_down and election.node in members else None
        voters = self._voters_of(group, leader)
        # A leader that reports no storage is a replica, unless others have taken its place.
        size = self.size_of(group)
        has_room = len(voters) < max(size, USUAL_SIZE)
        if leader is not None and leader not in voters and (has_room or members.is_up(leader)):
            voters = tuple(sorted((*voters, leader)))
        if not self._replication_factor and size < USUAL_SIZE:
            room = len(voters) + len(members.unpublished) if group.is_formed else len(members)
            size = max(size, min(USUAL_SIZE, room))
        stalled = tuple(node for node in voters if node in shard.stalled or self._disks.has_stopped(node))
        key = (voters, max(size, 1), group.forgotten, leader, stalled)
        if key not in self._quorums:
            if len(self._quorums) >= _MAX_QUORUMS:
                self._quorums.clear()
            self._quorums[key] = count_quorum(members, *key)
        return self._quorums[key]

    def _voters_of(self, group: Group, leader: int | None) -> tuple[int, ...]:
        """Return the replicas, without those that may have moved to a node that sends no data."""
        members, voters = self._members, sorted(group.replicas)
        for standing in (UNSEEN, GONE):
            count = members.standing_counts[standing]
            if count and count > sum(members.standing(node) == standing for node in group.replicas):
                # A replica that has moved to a dead node is lost. This matters only if the old one is talking.
                doubtful = [node for node in voters if standing == UNSEEN or members.is_talking(node)]
                for node in doubtful:
                    if node != leader and group.lags(node, (members.last_away_ms([node]) or 2**63) // 1_000):
                        voters.remove(node)
        return tuple(voters)

    def _judge_majority(self, shard: Shard, quorum: Quorum) -> tuple[str, str] | None:
        """Return why a shard can't have a majority, as a reason and a sentence; ``None`` if it can."""
        if quorum.possible >= quorum.needed:
            return None
        nodes, away = self._statuses.nodes, (*quorum.gone, *quorum.unseen)
        if self._was_elected_without(shard, quorum):
            return "majority-unseen", self._detail("it has elected a leader, but too few replicas can be seen")
        replicas = quorum.voters if shard.group.replicas else nodes  # Any member may be one that is not known.
        if replicas and all(each in nodes and nodes[each].verdict == LEFT for each in replicas):
            return "left", self._detail("all its replicas have left")
        counts = f"it has {quorum.possible} of {quorum.size} replicas, and needs {quorum.needed}"
        return "no-majority", self._detail(f"{counts}: {{node}} [is|are] missing" if away else counts, away)

    def _was_elected_without(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether the leader was elected after the replicas went away. Then it has a majority without them."""
        election = shard.leadership.election
        if election is None or election.is_step_down or self._members.standing(election.node) != SEEN:
            return False
        return election.at_ms > _majority_lost_ms(shard, quorum) + _VOTE_DELAY_MS

    def stopped_since(self, status: ShardStatus, shard: Shard) -> tuple[int, Position]:
        members = self._members
        quorum, election = self.quorum_of(shard), shard.leadership.election
        position = shard.leaderless or self._time.position
        if status.writes_reason != "no-leader":
            # After all its nodes had left, the problem begins when the first one is back.
            talking = (members[node].stream_ms for node in quorum.voters if members.is_talking(node))
            return max(_majority_lost_ms(shard, quorum), min(talking, default=0)) or status.changed_ms, position
        is_of_leader = election is not None and not election.is_step_down
        away_ms = members.last_away_ms([election.node]) if election and is_of_leader else 0
        return away_ms or min(status.since_ms, position.end_ms or status.since_ms), position

    def _judge_leader(self, shard: Shard, quorum: Quorum, leader: int) -> tuple[str, str]:
        """Return whether a leader has a majority, as a reason and a sentence."""
        if self._members.standing(leader) != SEEN:
            return "leader-unseen", self._detail("its leader, {node}, sends no data", (leader,))
        if leader in quorum.stalled:
            return "stalled", self._detail("its leader, {node}, stores no writes", (leader,))
        if quorum.is_majority(quorum.working):
            return "majority", ""
        time = self._time
        if time.second - shard.leadership.committed_s <= _WRITING_S:
            shard.due_ms = time.now_ms + 1_000
            return "majority", ""
        if time.now_ms - shard.leadership.voted_ms > _VOTING_MS:
            replicas = shard.group.replicas.items()
            writing = {node for node, each in replicas if time.second - each.fsync_s <= _WRITING_S}
            if leader in writing and quorum.is_majority(quorum.working | writing.difference(quorum.stalled)):
                shard.due_ms = time.now_ms + 1_000
                return "majority", ""
        if quorum.stalled:
            return "stalled", self._detail("{node} [stores|store] no writes", quorum.stalled)
        if quorum.unseen:
            return "majority-unseen", self._detail(
                "its majority needs {node}, which [sends|send] no data", quorum.unseen
            )
        return "majority-unseen", self._detail("its leader, {node}, may not reach a majority", (leader,))

    def _judge_leaderless(
        self, shard: Shard, quorum: Quorum, state: str, since: Position | None, before: ShardStatus | None
    ) -> tuple[str, str]:
        """Return whether a shard without a known leader has none, as a reason and a sentence.

        :param since: ``Shard.leaderless``, as of the last verdict.
        """
        if quorum.may_lead:
            return "leader-unseen", self._detail("{node} [sends|send] no data, and may lead it", quorum.may_lead)
        if quorum.may_have_unseen_leader:
            return "leader-unseen", self._detail("a node that sends no data may lead it")
        election, members, time = shard.leadership.election, self._members, self._time
        replicas = shard.group.replicas.items()
        opened = [each for node, each in replicas if node not in quorum.gone and members.has_open(node, each.seen_s)]
        if state == "unknown":  # No event shows that the shard needs a leader.
            if len(opened) < quorum.needed:
                reason = "partly-open" if opened else "not-open"
                return reason, self._detail(
                    f"{'too few nodes report that they have' if opened else 'no node reports that it has'} it open"
                )
            if election is None and sum(each.fsync_s >= each.first_s + _OPENING_S for each in opened) >= quorum.needed:
                return "unreported", self._detail("its replicas store writes, but no election was reported")
        shard.leaderless = since or time.position
        if before is None or before.writes_reason != "no-leader":
            wait_ms = _FIRST_ELECTION_MS if election is None else _RESTART_ELECTION_MS if state == "unknown" else 0
            seen = [members[node] for node in quorum.voters if members.standing(node) == SEEN]
            due_ms = max(shard.leaderless.end_ms or 0, time.listening_ms, *(each.lost_ms for each in seen))
            due_ms += max(wait_ms, self._election_ms) + min(max((each.lag_ms for each in seen), default=0), _MAX_LAG_MS)
            if time.now_ms < due_ms:
                shard.due_ms = due_ms
                return "electing", self._detail("no new leader has been reported yet")
        return "no-leader", self._detail("it has no leader" if election else "it has never elected a leader")

    def _detail(self, template: str, nodes: tuple[int, ...] = ()) -> str:
        """Return a sentence. All shards with the same sentence share one object."""
        if (template, nodes) not in self._details:
            labels = self._members.labels
            self._details[template, nodes] = labels.sentence(labels.clause(template, nodes))
        return self._details[template, nodes]


def _majority_lost_ms(shard: Shard, quorum: Quorum) -> int:
    """Return when the last replica went away, also if it has been forgotten since."""
    return max(quorum.away_ms, shard.group.forgotten_ms if shard.group.forgotten else 0)
