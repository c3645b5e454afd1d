"""Collects the evidence about each shard, and decides which shards need a new verdict.

Storage events show the replicas of a shard and whether they write. Raft events show its leader. For nodes that are
watched from outside, Watch events show the replicas and the leader.

A cluster has thousands of shards. So a shard is judged again only if its verdict has expired, or if the evidence about
the shard or about one of its nodes has changed. In this module, a ``number`` is the number of a shard.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import filterfalse

from vizd.eventlog.window import Position
from vizd.events.catalogue import OWNER_SHARD
from vizd.events.facet import Facet
from vizd.state.snapshots import CopiedDict
from vizd.state.timeline.fold import Timeline
from vizd.verdicts.client_writes import ClientWrites
from vizd.verdicts.departures import Departures, last_reports_s
from vizd.verdicts.disk_pauses import PauseJudge
from vizd.verdicts.disks import Disks, NodeFsyncs
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.event_time import event_time_ms
from vizd.verdicts.leaders import read_claim, read_election
from vizd.verdicts.members import GONE, Members
from vizd.verdicts.quorum import Quorums
from vizd.verdicts.replica_fsyncs import FSYNC, ReplicaFsyncs
from vizd.verdicts.replicas import Group
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_index import ShardIndex
from vizd.verdicts.shard_leader import LeaderJudge
from vizd.verdicts.shard_verdict import ShardJudge
from vizd.verdicts.status import FORGOTTEN, ShardStatus, Statuses

__all__ = ["Shards"]

_SWEEP_S = 60
"""The interval of the search for ``Departures``. It visits all shards, and finds only what is minutes old."""
_REFRESH_S = 10
"""An engine reports at least this often. The open shards of a watched node count as reported at this interval."""
_CAUSED_BY_ANY_MEMBER = ("no-majority", "majority-unseen", "leader-unseen")
"""The values of ``writes_reason`` that a node can cause even if it is not known as a replica."""


class Shards:
    """All shards that have occurred in the log, until they or their nodes are forgotten.

    :ivar evidence: what is known about each shard, by its number.
    :ivar disks: the fsyncs of each node.
    :ivar quorums: counts the replicas of a shard for a majority.
    :cvar MAX_SHARDS: the most shards that are kept, 64 times as many as NoriKV has by default. Others are ignored.
    """

    MAX_SHARDS = 65_536

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        client_writes: ClientWrites,
        timeline: Timeline,
        replication_factor: int | None,
        election_ms: int,
    ) -> None:
        """
        :param replication_factor: the number of replicas of each shard; ``None``: it is inferred.
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self.evidence: CopiedDict[int, Shard] = CopiedDict(tuple[int, Shard])
        self.disks = Disks(time, members)
        self.quorums = Quorums(members, self.disks, replication_factor)
        self._time = time
        self._statuses = statuses
        self._members = members
        self._judge = ShardJudge(
            time=time,
            statuses=statuses,
            members=members,
            client_writes=client_writes,
            disks=self.disks,
            quorums=self.quorums,
            election_ms=election_ms,
        )
        self._to_judge: set[int] = set()
        """The shards whose verdict may change at the end of this window. ``ReplicaFsyncs`` shares this set."""
        self._elected: set[int] = set()
        """The shards with an election in this window."""
        self._facets_of_second: set[Facet] = set()
        """The facets that were already processed in the current second."""
        self._index = ShardIndex()
        self._fsyncs = ReplicaFsyncs(
            time=time,
            statuses=statuses,
            members=members,
            disks=self.disks,
            shards=self.evidence,
            index=self._index,
            to_judge=self._to_judge,
        )
        self._leader_judge = LeaderJudge(time, statuses, members)
        self._pause_judge = PauseJudge(time, statuses, members, self.disks, timeline)
        self._departures = Departures(time, statuses, members)

    @property
    def incomplete(self) -> set[int]:
        """The shards that may have replicas that are not known. Their verdicts depend on all members."""
        return self._index.incomplete

    @property
    def is_full(self) -> bool:
        """Whether further shards are ignored."""
        return len(self.evidence) >= self.MAX_SHARDS

    def of_node(self, node: int) -> set[int]:
        """Return the shards of which a node is a replica or the last leader. The result must not be changed."""
        return self._index.of_node(node)

    def has_replicas(self, node: int) -> bool:
        """Return whether a node is a replica or the last leader of any shard."""
        return node in self._index.by_node

    def affected_by(self, nodes: Collection[int]) -> set[int]:
        """Return the shards whose majority can depend on these nodes, also if they are not known as replicas."""
        if not nodes:
            return set()
        statuses = self._statuses.shards
        affected = {number for number in self.incomplete if statuses[number].writes_reason in _CAUSED_BY_ANY_MEMBER}
        for node in nodes:
            affected |= self.of_node(node)
        return affected

    def led_by(self, node: int) -> list[int]:
        """Return the shards that a node leads, in order."""
        return sorted(number for number in self.of_node(node) if self._statuses.shards[number].leader == node)

    def stopped_since(self, status: ShardStatus) -> tuple[int, Position]:
        """Return since when a shard has taken no writes, and the position after the first window that shows it."""
        return self._judge.stopped_since(status, self.evidence[status.shard])

    # Evidence from storage events.

    def process_facets(self, facets: Sequence[Facet]) -> None:
        """Process the facets of a window: the kind, the nodes and the shard of each of its events."""
        if self._time.is_new_second:
            self._facets_of_second.clear()
        # This is hot: a window can have thousands of events. They are filtered without a loop in Python, and each
        # different facet costs time only once in a second.
        new_facets = set(filterfalse(self._facets_of_second.__contains__, facets))
        self._facets_of_second |= new_facets
        # Sorted, because the order of a set differs between daemons, and their verdicts must not. Each tuple is
        # (number, node, is_storage, is_fsync). The types of events with an ``OWNER_SHARD`` come from a storage engine.
        occurrences = sorted(
            (facet.shard, facet.nodes[0], facet.kind.type.shard == OWNER_SHARD, facet.kind is FSYNC)
            for facet in new_facets
            if facet.shard is not None
        )
        for number, node, is_storage, is_fsync in occurrences:
            shard = self._note_occurrence(number)
            if shard is not None and is_storage and node not in self._members.former:
                self._process_storage(number, shard, node, is_fsync=is_fsync)
        if self._index.recovering:
            self._fsyncs.count_recovery_fsyncs(facets)

    def _note_occurrence(self, number: int) -> Shard | None:
        """Note that a shard occurs in the log. Return its evidence; ``None`` if it is ignored because of the limit."""
        shard: Shard | None = self.evidence.get(number)
        if shard is not None:
            shard.seen_s = self._time.second
        elif not self.is_full:
            shard = self.evidence[number] = Shard(seen_s=self._time.second)
            self._to_judge.add(number)
        return shard

    def _process_storage(self, number: int, shard: Shard, node: int, *, is_fsync: bool) -> None:
        """Process that a node reports the storage of a shard. This makes it a replica."""
        second = self._time.second
        replica = shard.group.replicas.get(node)
        if replica is None:
            replica = shard.group.add_replica(node, second)
            if replica is None:
                # The group is full.
                return
            self._to_judge.add(number)
        elif not self._members.has_open(node, replica.seen_s):
            # A new process of the node has opened the shard again.
            replica.first_s = second
            self._to_judge.add(number)
        replica.seen_s = second
        if is_fsync and replica.fsync_s != second:
            self._fsyncs.process_fsync(number, shard, node)

    def clear_stalled(self) -> None:
        """Forget which engines store no writes."""
        for number in list(self.evidence):
            for node in self.evidence[number].stalled:
                self.set_stalled(node, number, is_stalled=False)

    def set_stalled(self, node: int, number: int, *, is_stalled: bool) -> None:
        """Record whether the engine of a shard on a node stores no writes. The next window judges the shard."""
        shard = self.evidence.get(number)
        if shard is None or (node in shard.stalled) == is_stalled:
            return
        if is_stalled:
            shard.stalled |= {node}
        else:
            shard.stalled -= {node}
        # A keyframe may be made before the next window. It stores ``due_ms``, but would lose ``_to_judge``.
        shard.due_ms = self._time.now_ms
        self._index.classify(number, shard, self.quorums.size_of(shard.group))

    # Evidence about leaders.

    def process_raft_event(self, event: Event) -> None:
        """Process a vote, an election or a step down. Those of a former member are ignored."""
        if event.node in self._members.former:
            return
        number = event.data["shard"]
        shard = self._note_occurrence(number)
        if shard is None:
            return
        self._to_judge.add(number)
        if event.kind in ("VoteReq", "VoteGranted"):
            self._process_vote(shard, event)
        else:
            self._process_election(number, shard, event)

    def _process_vote(self, shard: Shard, event: Event) -> None:
        # A process that was replaced is no candidate any more.
        if event.is_from_replaced_process:
            return
        candidate = event.data["from"] if event.kind == "VoteReq" else event.node
        at_ms = event_time_ms(event, self._members, self._time.now_ms)
        shard.leadership.add_vote(candidate, at_ms, is_led=self._leader_judge.is_led(shard))

    def _process_election(self, number: int, shard: Shard, event: Event) -> None:
        election = read_election(event, self._members, self._time.now_ms, known=shard.leadership.election)
        shard.leadership.add_election(election)
        if shard.leadership.election is election:
            self._elected.add(number)

    # Evidence from watchers.

    def process_watch_event(self, event: Event) -> None:
        """Process the role or the commit index in a Watch event. ``process_facets`` makes its node a replica."""
        number = event.shard
        if number is None or event.node not in self._members:
            return
        shard = self._note_occurrence(number)
        if shard is None:
            return
        if event.kind == "Position":
            shard.leadership.add_commit_index(event.node, event.data["commit_index"], self._time.second)
            # A commit index that rises shows the majority that could not be seen.
            status = self._statuses.shards.get(number)
            if status is not None and status.writes_reason == "majority-unseen":
                self._to_judge.add(number)
        elif event.kind in ("Leads", "Follows"):
            self._process_claim(number, shard, event)

    def _process_claim(self, number: int, shard: Shard, event: Event) -> None:
        claim = read_claim(event, self._members, self._time.now_ms)
        shard.leadership.add_claim(claim)
        self._to_judge.add(number)
        if shard.leadership.election is claim:
            self._elected.add(number)

    def _refresh_watched(self) -> None:
        """Count the open shards of watched nodes as reported. A watcher reports only once that a shard is open."""
        members = self._members
        for node, numbers in self._index.by_node.items():
            if not (members.is_talking(node) and members.is_watched(node)):
                continue
            for number in numbers:
                shard = self.evidence[number]
                replica = shard.group.replicas.get(node)
                if replica is not None and members.has_open(node, replica.seen_s):
                    shard.seen_s = self._time.second
                    replica.seen_s = self._time.second

    # Evidence about nodes.

    def _process_nodes(self, nodes: set[int]) -> None:
        """Process that the evidence about some nodes has changed."""
        members = self._members
        self._judge.clear_caches()
        # A node may have restarted within this second, so that the same facet now shows an open shard.
        self._facets_of_second.clear()
        # Whether a shard is at risk also depends on nodes that have none of its replicas.
        self._to_judge |= self.incomplete | self._statuses.shards_at_risk
        if members.are_all_down:
            self._to_judge.update(self.evidence)

        for node in sorted(nodes):
            self.disks.process_node(node)
            # A node that is away, cut off or has just restarted may not have got the writes of its leaders.
            if not members.is_up(node) or members[node].process_ms == self._time.now_ms:
                self._fsyncs.excuse_missed_writes(node)
            if node not in members:
                self._forget_node(node)

        affected: set[int] = set()
        for node in nodes:
            affected |= self.of_node(node)
        for number in affected - self._to_judge:
            if not self._keeps_writes(number, nodes):
                self._to_judge.add(number)

    def _forget_node(self, node: int) -> None:
        """Remove the replicas of a node that is no member any more, and the shards that have no other node."""
        former = self._members.former.get(node)
        away_ms = former.away_ms if former else self._time.now_ms
        self._to_judge |= self.of_node(node)
        for number in sorted(self.of_node(node)):
            shard = self.evidence[number]
            shard.group.forget_replica(node, away_ms)
            if not any(other in self._members for other in shard.nodes):
                self._remove_shard(number)

    def _keeps_writes(self, number: int, changed_nodes: set[int]) -> bool:
        """Return whether a shard surely still takes writes after some nodes have changed. This saves a full verdict."""
        status = self._statuses.shards[number]
        if status.writes != "yes" or status.leader in changed_nodes:
            return False
        if number in self._index.oversized or number in self._index.due_ms:
            return False
        quorum = self.quorums.of(self.evidence[number])
        return quorum.is_majority(quorum.working)

    # Replicas that have moved, and shards that were deleted. No event reports either.

    def _remove_replaced(self, group: Group) -> None:
        """If a group has more replicas than its size, remove those that newer ones have clearly replaced."""
        size = self.quorums.size_of(group)
        if len(group.replicas) <= size:
            return
        away = [node for node in group.replicas if self._members.is_away(node)]
        gone = [node for node in away if self._members.liveness(node) == GONE]
        removed = group.remove_replaced(size, self._time.second, away=away, gone=gone)
        if removed:
            # If a removed replica reports again within this second, that has to be noticed.
            self._facets_of_second.clear()

    def _remove_departed(self) -> None:
        """Remove the shards and the replicas that have not been reported for a long time."""
        node_reports_s = last_reports_s(self.evidence.values())
        for number, shard in list(self.evidence.items()):
            if self._departures.is_deleted(number, shard):
                self._remove_shard(number)
                continue
            for node in self._departures.moved_replicas(shard, node_reports_s):
                # ``CopiedDict`` requires that a value is looked up by its key before it changes.
                self.evidence[number].group.remove_moved(node)
                self._to_judge.add(number)

    def _remove_shard(self, number: int) -> None:
        del self.evidence[number]
        self._index.remove(number)
        self._to_judge.discard(number)
        if number in self._statuses.shards:
            now_ms = self._time.now_ms
            status = ShardStatus(shard=number, state=FORGOTTEN, reason="unreported", since_ms=now_ms, changed_ms=now_ms)
            self._statuses.append_status(status)

    # Verdicts.

    def settle(self, nodes: set[int]) -> None:
        """Update the statuses at the end of a window, after those of the nodes.

        :param nodes: the nodes whose evidence has changed in this window.
        """
        if nodes:
            self._process_nodes(nodes)
        if self._time.is_new_second:
            self._process_second()
        if self._time.now_ms >= self._index.next_due_ms:
            self._to_judge.update(self._index.take_due(self._time.now_ms))
        if not (self._to_judge or nodes or self._time.is_new_second):
            return

        # The verdicts depend on the usual size, so it has to include the new evidence first.
        for number in self._to_judge:
            self._index.place(number, self.evidence[number])
        self._update_usual_size()
        # Judging can change the size of a group. If that changes the usual size, all shards are judged again. The sizes
        # soon stop changing, because no replica is added meanwhile.
        while self._to_judge:
            numbers = sorted(self._to_judge)
            self._to_judge.clear()
            for number in numbers:
                self._judge_shard(number)
            self._elected.clear()
            self._update_usual_size()

    def _process_second(self) -> None:
        # In an oversized group, time alone can show which replica was replaced.
        self._to_judge |= self._index.oversized
        for node in self._pause_judge.judge_pauses(self._fsyncs.peers):
            self.reconsider_node(node)
        if self._is_new_interval(_REFRESH_S):
            self._refresh_watched()
        if self._is_new_interval(_SWEEP_S):
            self._remove_departed()

    def _is_new_interval(self, interval_s: int) -> bool:
        """Return whether the time has crossed a multiple of ``interval_s`` since the previous window."""
        return self._time.second // interval_s != self._time.previous_second // interval_s

    def _update_usual_size(self) -> None:
        """Tell the quorums which size most groups have. If it has changed, all shards need a new verdict."""
        usual_size = self._index.usual_size()
        if usual_size != self.quorums.usual_size:
            self.quorums.usual_size = usual_size
            self._to_judge.update(self.evidence)

    def _judge_shard(self, number: int) -> None:
        shard = self.evidence[number]
        self._remove_replaced(shard.group)
        self._judge.update_status(number, shard, is_elected=number in self._elected)
        self._index.place(number, shard)
        self._index.classify(number, shard, self.quorums.size_of(shard.group))

    def reconsider_node(self, node: int) -> None:
        """Make the next ``settle`` judge the shards of a node."""
        self._to_judge |= self.of_node(node)

    def reconsider_all(self) -> None:
        """Make the next ``settle`` judge all shards."""
        self._to_judge.update(self.evidence)

    # Keyframes.

    def restore(self, evidence: Iterable[tuple[int, Shard]], disks: Iterable[tuple[int, NodeFsyncs]]) -> None:
        """Restore the shards from a keyframe, after the members."""
        self.evidence.update(evidence)
        self.disks.evidence.update(disks)
        for number, shard in self.evidence.items():
            self._index.place(number, shard)
        self._update_usual_size()
        # The stored verdicts were made with this size, so it is no reason to judge them again.
        self._to_judge.clear()
        for number, shard in self.evidence.items():
            self._index.classify(number, shard, self.quorums.size_of(shard.group))
