"""The verdict about each shard: its leader, and whether it takes writes.

``docs/verdicts.md`` has the table of verdicts, and the reasons for it. A shard is judged again only if its own evidence
or that of one of its nodes has changed, or if a time that it waits for has passed.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from typing import Any

import msgspec

from vizd.events.catalogue import KINDS, OWNER_SHARD
from vizd.events.facet import Facet
from vizd.insight.event import Event, LogTime
from vizd.insight.leaders import Election, Leadership
from vizd.insight.members import GONE, SEEN, UNSEEN, VOUCHED, Members
from vizd.insight.quorum import Quorum, count_quorum
from vizd.insight.replicas import USUAL_SIZE, Disk, Disks, Group
from vizd.insight.status import FORGOTTEN, LEFT, UP, WRITES_REASONS, ShardStatus, Statuses
from vizd.log.window import INTERRUPTED, Position
from vizd.state.copied_dict import CopiedDict

__all__ = ["Shard", "Shards"]

[_FSYNC] = (kind for kind in KINDS if str(kind) == "Wal.Fsync")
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
_MOVED_S = 300
"""A node that reports other shards, and this one not for so long, has no replica of it any more."""
_SWEEP_S = 60
_NEVER_MS = 2**63
_CHANGED_BY_FSYNCS = ("majority-unseen", "stalled", "electing", "no-leader")
"""The reasons that can end because replicas are seen writing."""
_NEED_ALL_MEMBERS = ("no-majority", "majority-unseen", "leader-unseen")
"""The reasons that a node can cause which is not known as a replica."""
_NOT_KNOWN = ("restarted", "disconnected", "unreported")
"""The reasons that the released state ``unknown`` can have."""


class Shard(msgspec.Struct, array_like=True):
    """The evidence about one shard.

    :ivar seen_s: the last second in which it occurred in the log.
    :ivar stalled: the nodes whose engine of this shard has an open finding about a stall.
    :ivar leaderless: the position since which no node can be leading it.
    :ivar due_ms: when it has to be judged again without new evidence.
    """

    seen_s: int
    group: Group = msgspec.field(default_factory=Group)
    leadership: Leadership = msgspec.field(default_factory=Leadership)
    stalled: frozenset[int] = frozenset()
    leaderless: Position | None = None
    due_ms: int | None = None

    @property
    def nodes(self) -> set[int]:
        """The nodes that its verdict depends on."""
        election = self.leadership.election
        return {*self.group.replicas, election.node} if election else set(self.group.replicas)


class Shards:
    """All shards that have occurred in the log, until they or their nodes are forgotten.

    :ivar evidence: by shard.
    :ivar disks: the fsyncs of each node.
    :ivar incomplete: the shards of which not all replicas may be known. Their verdicts depend on all members.
    :cvar MAX_SHARDS: 64 times the default of NoriKV. Further shards are ignored.
    """

    MAX_SHARDS = 65_536

    def __init__(
        self, time: LogTime, statuses: Statuses, members: Members, replication_factor: int | None, election_ms: int
    ) -> None:
        """
        :param replication_factor: the size of all groups; ``None``: it is inferred.
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self.evidence: CopiedDict[int, Shard] = CopiedDict(tuple[int, Shard])
        self.disks = Disks()
        self._time = time
        self._statuses = statuses
        self._members = members
        self._replication_factor = replication_factor
        self._election_ms = election_ms
        self._touched: set[int] = set()
        self._elected: set[int] = set()
        """The shards with an election in this window."""
        self._facets_of_second: set[Facet] = set()
        self._quorums: dict[tuple[Any, ...], Quorum] = {}
        self._details: dict[tuple[str, tuple[int, ...]], str] = {}
        # Indexes of ``evidence``.
        self._by_node: dict[int, set[int]] = {}
        self._indexed: dict[int, tuple[set[int], int]] = {}
        """The nodes and the size with which each shard is in the indexes."""
        self._sizes = Counter[int]()
        self._usual_size = 0
        self.incomplete: set[int] = set()
        self._oversized: set[int] = set()
        self._waiting: dict[int, int] = {}
        self._due_ms = _NEVER_MS

    @property
    def is_full(self) -> bool:
        """Whether further shards are ignored."""
        return len(self.evidence) >= self.MAX_SHARDS

    def of_node(self, node: int) -> set[int]:
        """Return the shards of which a node is a replica or the last leader. The result must not be changed."""
        return self._by_node.get(node) or set()

    def affected_by(self, nodes: Collection[int]) -> set[int]:
        """Return the shards whose majority can depend on these nodes, also if they are not known as replicas."""
        statuses = self._statuses.shards
        unknown = (each for each in self.incomplete if statuses[each].writes_reason in _NEED_ALL_MEMBERS)
        return set(unknown if nodes else ()).union(*map(self.of_node, nodes))

    def led_by(self, node: int) -> list[int]:
        """Return the shards that a node leads, in order."""
        return sorted(each for each in self.of_node(node) if self._statuses.shards[each].leader == node)

    # Evidence.

    def process_facets(self, facets: set[Facet]) -> None:
        """Process the different facets of a window. Each one costs time only once in a second."""
        time = self._time
        if time.is_new_second:
            self._facets_of_second.clear()
        new = facets - self._facets_of_second
        self._facets_of_second |= new
        for number, node, is_storage, is_fsync in sorted(
            (each.shard, each.nodes[0], each.kind.type.shard == OWNER_SHARD, each.kind is _FSYNC)
            for each in new
            if each.shard is not None
        ):
            shard = self._get_or_add(number)
            if shard is not None and is_storage and node not in self._members.former:
                self._process_storage(number, shard, node, is_fsync=is_fsync)

    def _get_or_add(self, number: int) -> Shard | None:
        shard: Shard | None = self.evidence.get(number)
        if shard is None and not self.is_full:
            shard = self.evidence[number] = Shard(self._time.second)
            self._touched.add(number)
        if shard is not None:
            shard.seen_s = self._time.second
        return shard

    def _process_storage(self, number: int, shard: Shard, node: int, *, is_fsync: bool) -> None:
        second, status = self._time.second, self._statuses.shards.get(number)
        replica = shard.group.replicas.get(node)
        if replica is None or not self._has_open(node, replica.seen_s):
            replica = replica or shard.group.add_replica(node, second)
            if replica is None:
                return
            replica.first_s = second
            self._touched.add(number)
        replica.seen_s = second
        if is_fsync and replica.fsync_s != second:
            replica.fsync_s = second
            if status is not None and status.writes_reason in _CHANGED_BY_FSYNCS:
                self._touched.add(number)
            changed = [node] if self.disks.count_fsync(node, self._time.now_ms, second) else []
            if status is not None and status.leader == node and number not in self._oversized and self._is_up(node):
                followers = shard.group.replicas.items()
                changed += self.disks.expect_fsyncs(
                    (other for other, each in followers if self._has_open(other, each.seen_s) and self._is_up(other)),
                    second,
                )
            for each in changed:
                self._touched |= self.of_node(each)

    def _is_up(self, node: int) -> bool:
        status = self._statuses.nodes.get(node)
        return status is not None and status.verdict == UP

    def _has_open(self, node: int, seen_s: int) -> bool:
        """Return whether the current process of a node has reported the storage that was last seen in ``seen_s``."""
        member = self._members.get(node)
        return member is None or not member.is_restart or seen_s >= member.process_ms // 1_000

    def process_raft_event(self, event: Event) -> None:
        """Process a Raft event."""
        number, members = event.data["shard"], self._members
        shard = None if event.node in members.former else self._get_or_add(number)
        if shard is None:
            return
        self._touched.add(number)
        at_ms, leadership = members.event_time_ms(event), shard.leadership
        if event.kind in ("VoteReq", "VoteGranted"):
            if not event.is_from_replaced_process:
                candidate = event.data["from"] if event.kind == "VoteReq" else event.node
                leadership.add_vote(candidate, at_ms, is_led=self._leader_state(leadership.election)[0] == "led")
            return
        # Real nodes send a hash instead of the number of the leader, and only report their own elections.
        is_step_down = event.kind == "StepDown"
        node = event.node if is_step_down or event.data["node"] not in members else event.data["node"]
        is_of_old_process = event.is_from_replaced_process and node == event.node
        incarnation = -1 if is_of_old_process else members.incarnation(node)
        election = Election(event.data["term"], at_ms, node, incarnation, event.node, is_step_down)
        leadership.add_election(election)
        if leadership.election is election:
            self._elected.add(number)

    def set_stalled(self, node: int, shard: int, *, is_stalled: bool) -> None:
        """Record whether the engine of a shard on a node stores no writes. The next window judges the shard."""
        known = self.evidence.get(shard)
        if known is not None and (node in known.stalled) != is_stalled:
            known.stalled, known.due_ms = known.stalled ^ {node}, self._time.now_ms
            self._classify(shard, known)

    # The groups.

    def _size_of(self, group: Group) -> int:
        return self._replication_factor or max(group.size, self._usual_size)

    def _is_away(self, node: int) -> bool:
        member = self._members.get(node)
        return member is not None and member.away_ms is not None and member.stream != INTERRUPTED

    def _process_nodes(self, nodes: set[int]) -> None:
        """Process changed evidence about nodes."""
        self._quorums.clear()
        self._details.clear()
        self._facets_of_second.clear()
        self._touched |= self.incomplete
        for node in sorted(nodes):
            if node in self.disks and not self._is_up(node):
                self.disks[node].missed = 0
            if node not in self._members:
                self._touched |= self.of_node(node)
                self.disks.pop(node, None)
                for number in sorted(self.of_node(node)):
                    shard = self.evidence[number]
                    former = self._members.former.get(node)
                    shard.group.forget_replica(node, former.away_ms if former else self._time.now_ms)
                    if not any(each in self._members for each in shard.nodes):
                        self._remove_shard(number)
        shards = set[int]().union(*map(self.of_node, nodes)) - self._touched
        self._touched.update(each for each in shards if not self._keeps_writes(each, nodes))

    def _keeps_writes(self, number: int, nodes: set[int]) -> bool:
        """Return whether a shard still takes writes after some followers have changed. Faster than a verdict."""
        status = self._statuses.shards[number]
        if status.writes != "yes" or status.leader in nodes or number in self._oversized or number in self._waiting:
            return False
        quorum = self.quorum_of(self.evidence[number])
        return quorum.is_majority(quorum.working)

    def _sweep(self) -> None:
        """Remove replicas that have moved away, and shards without a leader that have not occurred for long."""
        time, newest_s = self._time, dict[int, int]()
        for shard in self.evidence.values():
            for node, replica in shard.group.replicas.items():
                newest_s[node] = max(replica.seen_s, newest_s.get(node, 0))
        oldest_s = (time.now_ms - self._members.forget_after_ms) // 1_000
        for number, shard in list(self.evidence.items()):
            status = self._statuses.shards.get(number)
            if status and status.leader is None and max(shard.seen_s, time.listening_ms // 1_000) < oldest_s:
                self._remove_shard(number)
                continue
            replicas = shard.group.replicas
            for node in [node for node, each in replicas.items() if shard.seen_s - each.seen_s > _MOVED_S]:
                # A replica that is cut off from its leader stores nothing, and has not moved.
                if not (all(map(self._is_up, replicas)) and self._has_open(node, replicas[node].seen_s)):
                    continue
                up_s = max(self._statuses.nodes[node].changed_ms, time.listening_ms) // 1_000
                if min(newest_s[node], shard.seen_s) - max(replicas[node].seen_s, up_s) > _MOVED_S:
                    group = self.evidence[number].group
                    del group.replicas[node]
                    group.size = min(group.size, len(group.replicas) + group.forgotten)
                    self._touched.add(number)

    def _remove_shard(self, number: int) -> None:
        del self.evidence[number]
        self._index(number, None)
        if number in self._statuses.shards:
            now_ms = self._time.now_ms
            self._statuses.append_status(ShardStatus(number, FORGOTTEN, "unreported", now_ms, changed_ms=now_ms))

    def _index(self, number: int, shard: Shard | None) -> None:
        """Update the indexes of a shard by node and by size; ``None``: it was removed."""
        nodes, size = (shard.nodes, shard.group.size) if shard else (set(), 0)
        old_nodes, old_size = self._indexed.get(number) or (set(), 0)
        if nodes != old_nodes or size != old_size:
            self._indexed[number] = nodes, size
            self._sizes[old_size] -= 1
            self._sizes[size] += 1
            for node in nodes - old_nodes:
                self._by_node.setdefault(node, set()).add(number)
            for node in old_nodes - nodes:
                self._by_node[node].remove(number)
                if not self._by_node[node]:
                    del self._by_node[node]
        if shard is None:
            for index in (self._touched, self.incomplete, self._oversized):
                index.discard(number)
            self._indexed.pop(number, None)
            self._waiting.pop(number, None)

    def _classify(self, number: int, shard: Shard) -> None:
        """Update the indexes of a shard that depend on the usual size of groups."""
        missing = self._size_of(shard.group) - len(shard.group.replicas)
        is_incomplete = missing > 0 or len(shard.group.replicas) < USUAL_SIZE
        (self.incomplete.add if is_incomplete else self.incomplete.discard)(number)
        (self._oversized.add if missing < 0 else self._oversized.discard)(number)
        if shard.due_ms is None:
            self._waiting.pop(number, None)
        else:
            self._waiting[number] = shard.due_ms
            self._due_ms = min(self._due_ms, shard.due_ms)

    def _update_usual_size(self) -> None:
        _, size = max(((count, size) for size, count in self._sizes.items() if size and count), default=(0, 0))
        if size != self._usual_size:
            self._usual_size = size
            self._touched.update(self.evidence)

    def _remove_replaced(self, number: int) -> None:
        group: Group = self.evidence[number].group
        size = self._size_of(group)
        if len(group.replicas) > size:
            away = [node for node in group.replicas if self._is_away(node)]
            gone = [node for node in away if self._members.standing(node) == GONE]
            for node in group.find_replaced(size, self._time.second, away, gone):
                del group.replicas[node]
                self._facets_of_second.clear()

    # Verdicts.

    def settle(self, nodes: set[int]) -> None:
        """Update the statuses at the end of a window, after those of the nodes.

        :param nodes: those whose evidence has changed.
        """
        time = self._time
        if nodes:
            self._process_nodes(nodes)
        if time.is_new_second:
            self._touched |= self._oversized
            if time.second // _SWEEP_S != time.previous_second // _SWEEP_S:
                self._sweep()
        if time.now_ms >= self._due_ms:
            self._touched.update(number for number, due_ms in self._waiting.items() if due_ms <= time.now_ms)
            self._due_ms = min((each for each in self._waiting.values() if each > time.now_ms), default=_NEVER_MS)
        if not (self._touched or nodes or time.is_new_second):
            return
        for number in self._touched:
            self._index(number, self.evidence[number])
        self._update_usual_size()
        while self._touched:  # A second time if the verdicts have changed the usual size.
            touched, self._touched = self._touched, set()
            for number in sorted(touched):
                self._remove_replaced(number)
                self._update_status(number, self.evidence[number])
            self._elected.clear()
            self._update_usual_size()

    def _update_status(self, number: int, shard: Shard) -> None:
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
        is_event = election is not None and (number in self._elected or election is not known)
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
        self._index(number, shard)
        self._classify(number, shard)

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
        """Return the count of the replicas of a shard, as of the last ``settle``."""
        members, group, election = self._members, shard.group, shard.leadership.election
        leader = election.node if election and not election.is_step_down and election.node in members else None
        voters = self._voters_of(group, leader)
        # A leader that reports no storage is a replica, unless others have taken its place.
        size = self._size_of(group)
        if leader is not None and leader not in voters and (len(voters) < max(size, USUAL_SIZE) or self._is_up(leader)):
            voters = tuple(sorted((*voters, leader)))
        if not self._replication_factor:
            room = len(voters) + len(members.unpublished) if group.replicas else len(members)
            size = max(size, min(USUAL_SIZE, room))
        stalled = tuple(node for node in voters if node in shard.stalled or self.disks.has_stopped(node))
        key = (voters, max(size, 1), group.forgotten, leader, stalled)
        if key not in self._quorums:
            if len(self._quorums) >= self.MAX_SHARDS:
                self._quorums.clear()
            self._quorums[key] = count_quorum(members, *key)
        return self._quorums[key]

    def _voters_of(self, group: Group, leader: int | None) -> tuple[int, ...]:
        """Return the replicas, without those that may have moved to a node that sends no data."""
        members, voters = self._members, sorted(group.replicas)
        unseen_count = members.standing_counts[UNSEEN]
        if unseen_count and unseen_count > sum(members.standing(node) == UNSEEN for node in voters):
            for node in [node for node in voters if node != leader and node in members]:
                if group.lags(node, (members[node].away_ms or _NEVER_MS) // 1_000):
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

    def stopped_since(self, status: ShardStatus) -> tuple[int, Position]:
        """Return since when a shard has taken no writes that has just got this verdict, and the position after the
        first window that shows it.
        """
        shard, members = self.evidence[status.shard], self._members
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
        election, time = shard.leadership.election, self._time
        replicas = shard.group.replicas.items()
        opened = [each for node, each in replicas if node not in quorum.gone and self._has_open(node, each.seen_s)]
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
            seen = [self._members[node] for node in quorum.voters if self._members.standing(node) == SEEN]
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

    # Keyframes.

    def restore(self, evidence: Iterable[tuple[int, Shard]], disks: Iterable[tuple[int, Disk]]) -> None:
        """Restore the shards from a keyframe, after the members."""
        self.evidence.update(evidence)
        self.disks.update(disks)
        for number, shard in self.evidence.items():
            self._index(number, shard)
        self._update_usual_size()
        self._touched.clear()
        for number, shard in self.evidence.items():
            self._classify(number, shard)

    def reconsider(self) -> None:
        """Make the next ``settle`` judge all shards."""
        self._touched.update(self.evidence)


def _majority_lost_ms(shard: Shard, quorum: Quorum) -> int:
    """Return when the last replica went away, also if it has been forgotten since."""
    return max(quorum.away_ms, shard.group.forgotten_ms if shard.group.forgotten else 0)
