"""Collects the evidence about each shard, and has those judged whose verdict may have changed.

A shard is judged again only if its own evidence or that of one of its nodes has changed, or if a time that it waits for
has passed.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from itertools import filterfalse

from vizd.eventlog.window import Position
from vizd.events.catalogue import KINDS, OWNER_SHARD
from vizd.events.facet import Facet
from vizd.state.snapshots import CopiedDict
from vizd.state.timeline.fold import Timeline
from vizd.verdicts.client_writes import ClientWrites
from vizd.verdicts.disks import Disks, NodeFsyncs, Surroundings
from vizd.verdicts.event import NEVER_MS, Event, LogTime
from vizd.verdicts.leaders import ENDED_PROCESS, Election
from vizd.verdicts.members import GONE, Members
from vizd.verdicts.quorum import Quorums
from vizd.verdicts.replicas import USUAL_SIZE, Group
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_verdict import ShardJudge
from vizd.verdicts.status import FORGOTTEN, LEFT, PARTITIONED, ShardStatus, Statuses

__all__ = ["Shards"]

[_FSYNC] = (kind for kind in KINDS if str(kind) == "Wal.Fsync")
_MOVED_S = 300
"""A node that reports other shards, and this one not for so long, has no replica of it any more."""
_SWEEP_S = 60
"""The interval of the search for such replicas. It visits all shards, and what it finds is minutes old anyway."""
_REFRESH_S = 10
"""An engine reports at least this often. The open shards of a watched node count as reported at this interval."""
_REOPENING_GRACE_MS = 20_000
"""A node that has restarted has this time to open its shards, before it misses their writes."""
_CHANGED_BY_FSYNCS = ("leader-unseen", "majority-unseen", "stalled", "electing", "no-leader")
"""The reasons that can end because replicas are seen writing."""
_CAUSED_BY_ANY_MEMBER = ("no-majority", "majority-unseen", "leader-unseen")
"""The reasons that a node can cause which is not known as a replica."""


class Shards:
    """All shards that have occurred in the log, until they or their nodes are forgotten.

    :ivar evidence: by the number of the shard.
    :ivar disks: the fsyncs of each node.
    :ivar quorums: counts the replicas.
    :ivar incomplete: the shards of which not all replicas may be known. Their verdicts depend on all members.
    :cvar MAX_SHARDS: 64 times the default of NoriKV. Further shards are ignored.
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
        self.disks = Disks(time, members, timeline)
        self.quorums = Quorums(members, self.disks, replication_factor)
        members.has_replicas = lambda node: bool(self.of_node(node))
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
        """The shards whose verdict may change at the end of this window."""
        self._elected: set[int] = set()
        """The shards with an election in this window."""
        self._facets_of_second: set[Facet] = set()
        """Those that are already processed in the current second."""

        # Indexes of ``evidence``, so that no window has to visit all shards.
        self._by_node: dict[int, set[int]] = {}
        self._indexed: dict[int, tuple[set[int], int]] = {}
        """The nodes and the size with which each shard is in the indexes."""
        self._size_counts = Counter[int]()
        self.incomplete: set[int] = set()
        self._oversized: set[int] = set()
        """The shards with more replicas than their size, until it is clear which ones were replaced."""
        self._recovering: set[int] = set()
        self._due_ms: dict[int, int] = {}
        """``Shard.due_ms`` of the shards that have one."""
        self._next_due_ms = NEVER_MS

    @property
    def is_full(self) -> bool:
        """Whether further shards are ignored."""
        return len(self.evidence) >= self.MAX_SHARDS

    def of_node(self, node: int) -> set[int]:
        """Return the shards of which a node is a replica or the last leader. The result must not be changed."""
        return self._by_node.get(node) or set()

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
        # Sorted, because the order of a set differs between daemons, and their verdicts must not.
        occurrences = sorted(
            (facet.shard, facet.nodes[0], facet.kind.type.shard == OWNER_SHARD, facet.kind is _FSYNC)
            for facet in new_facets
            if facet.shard is not None
        )
        for number, node, is_storage, is_fsync in occurrences:
            shard = self._note_occurrence(number)
            if shard is not None and is_storage and node not in self._members.former:
                self._process_storage(number, shard, node, is_fsync=is_fsync)
        if self._recovering:
            self._count_recovery_fsyncs(facets)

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
                return
            self._to_judge.add(number)
        elif not self._members.has_open(node, replica.seen_s):
            # A new process of the node has opened the shard again.
            replica.first_s = second
            self._to_judge.add(number)
        replica.seen_s = second
        if is_fsync and replica.fsync_s != second:
            self._process_fsync(number, shard, node)

    def _process_fsync(self, number: int, shard: Shard, node: int) -> None:
        """Process the first fsync of a replica in a second."""
        status = self._statuses.shards.get(number)
        may_end_doubt = status is not None and status.writes_reason in _CHANGED_BY_FSYNCS
        if may_end_doubt or shard.group.has_missed_writes(node):
            self._to_judge.add(number)
        replica = shard.group.replicas[node]
        replica.fsync_s = self._time.second
        replica.missed = 0
        if self.disks.count_fsync(node):
            self._to_judge |= self.of_node(node)
        # In an oversized group, a follower without fsyncs may have been replaced.
        is_leader = status is not None and status.leader == node
        if is_leader and number not in self._oversized and self._members.is_up(node):
            self._expect_fsyncs(number, shard.group, node)

    def _expect_fsyncs(self, number: int, group: Group, leader: int) -> None:
        """Expect an fsync of each follower, since its leader has had one: on its node, and for this shard."""
        members = self._members
        opened = []
        overdue = []
        for node, replica in group.replicas.items():
            if node == leader or node not in self.disks or not members.is_up(node):
                continue
            if not self.disks.can_compare(leader, node):
                continue
            if members.has_open(node, replica.seen_s):
                opened.append(node)
            elif self._time.now_ms - members[node].process_ms >= _REOPENING_GRACE_MS:
                overdue.append(node)
        # A follower that has not opened the shard again misses its writes, but this says nothing about its disk.
        for node in self.disks.expect_fsyncs(opened):
            self._to_judge |= self.of_node(node)
        if group.expect_fsyncs(opened + overdue):
            self._to_judge.add(number)

    def _count_recovery_fsyncs(self, facets: Sequence[Facet]) -> None:
        for facet, count in Counter(facets).items():
            if facet.kind is _FSYNC and facet.shard in self._recovering:
                shard = self.evidence[facet.shard]
                node = facet.nodes[0]
                if shard.recovery is not None and node in shard.group.replicas:
                    shard.recovery.fsyncs[node] = shard.recovery.fsyncs.get(node, 0) + count

    def set_stalled(self, node: int, shard: int, *, is_stalled: bool) -> None:
        """Record whether the engine of a shard on a node stores no writes. The next window judges the shard."""
        evidence = self.evidence.get(shard)
        if evidence is None or (node in evidence.stalled) == is_stalled:
            return
        if is_stalled:
            evidence.stalled |= {node}
        else:
            evidence.stalled -= {node}
        # The verdicts of this window are made. Unlike ``_to_judge``, this time is part of a keyframe.
        evidence.due_ms = self._time.now_ms
        self._classify(shard, evidence)

    # Evidence about leaders.

    def process_raft_event(self, event: Event) -> None:
        """Process a Raft event."""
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
        if event.is_from_replaced_process:
            return
        candidate = event.data["from"] if event.kind == "VoteReq" else event.node
        at_ms = self._members.event_time_ms(event)
        shard.leadership.add_vote(candidate, at_ms, is_led=self._judge.is_led(shard))

    def _process_election(self, number: int, shard: Shard, event: Event) -> None:
        """Process a LeaderElected or a StepDown."""
        members = self._members
        term = event.data["term"]
        is_step_down = event.kind == "StepDown"
        # Real nodes send a hash instead of the number of the leader, and only report their own elections.
        names_leader = not is_step_down and event.data["node"] in members
        node = event.data["node"] if names_leader else event.node
        is_about_ended_process = event.is_from_replaced_process and node == event.node
        incarnation = ENDED_PROCESS if is_about_ended_process else members.incarnation(node)

        at_ms = members.event_time_ms(event)
        known = shard.leadership.election
        # A watcher sees a term some time after the claim, and each new watcher sees it again. That is no new election.
        is_watched_election = not is_step_down and members.is_watched(node)
        if is_watched_election and known and known.is_won_by(node, incarnation) and known.term in (None, term):
            at_ms = known.at_ms

        election = Election(
            term=term, at_ms=at_ms, node=node, incarnation=incarnation, reporter=event.node, is_step_down=is_step_down
        )
        shard.leadership.add_election(election)
        if shard.leadership.election is election:
            self._elected.add(number)

    # Evidence from watchers.

    def process_watch_event(self, event: Event) -> None:
        """Process a Watch event. One about a shard also makes its node a replica, in ``process_facets``."""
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
        claim = Election(
            term=None,
            at_ms=self._members.event_time_ms(event),
            node=event.node,
            incarnation=self._members.incarnation(event.node),
            reporter=event.node,
            is_step_down=event.kind == "Follows",
        )
        shard.leadership.add_claim(claim)
        self._to_judge.add(number)
        if shard.leadership.election is claim:
            self._elected.add(number)

    def _refresh_watched(self) -> None:
        """Count the open shards of watched nodes as reported. A watcher reports only once that a shard is open."""
        members = self._members
        for node, numbers in self._by_node.items():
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
                self._excuse_missed_writes(node)
            if node not in members:
                self._forget_node(node)

        affected: set[int] = set()
        for node in nodes:
            affected |= self.of_node(node)
        for number in affected - self._to_judge:
            if not self._keeps_writes(number, nodes):
                self._to_judge.add(number)

    def _excuse_missed_writes(self, node: int) -> None:
        for number in self.of_node(node):
            replica = self.evidence[number].group.replicas.get(node)
            if replica is not None:
                replica.missed = 0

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
        """Return whether a shard surely still takes writes after some nodes have changed. Faster than a verdict."""
        status = self._statuses.shards[number]
        if status.writes != "yes" or status.leader in changed_nodes:
            return False
        if number in self._oversized or number in self._due_ms:
            return False
        quorum = self.quorums.of(self.evidence[number])
        return quorum.is_majority(quorum.working)

    def _is_away(self, node: int) -> bool:
        member = self._members.get(node)
        return member is not None and member.is_away

    # Nodes without fsyncs.

    def _judge_disks(self) -> None:
        for node in self.disks.judge_pauses(Surroundings(self._failures_ms, self._peers)):
            self._to_judge |= self.of_node(node)

    def _failures_ms(self) -> list[int]:
        """Return when each ongoing failure of a node or a shard started. A planned stop is none."""
        failures_ms = []
        for node, node_status in self._statuses.nodes.items():
            # A node that Swim does not miss counts, too: writes that end together with its stream outweigh that.
            if self._is_away(node) and node_status.verdict != LEFT:
                failures_ms.append(self._members.last_away_ms([node]))
            if node_status.verdict == PARTITIONED:
                failures_ms.append(node_status.since_ms)
        if self._statuses.shards_by_reason["no-leader"]:
            statuses = self._statuses.shards.values()
            failures_ms += {status.since_ms for status in statuses if status.writes_reason == "no-leader"}
        return failures_ms

    def _peers(self, node: int, from_ms: int) -> set[int]:
        """Return the replicas of the shards for which a node has had fsyncs since an instant."""
        peers: set[int] = set()
        for number in self.of_node(node):
            replicas = self.evidence[number].group.replicas
            if node in replicas and replicas[node].fsync_s >= from_ms // 1_000:
                peers.update(replicas)
        return peers

    # Replicas that have moved, and shards that were deleted. No event reports either.

    def _remove_replaced(self, group: Group) -> None:
        size = self.quorums.size_of(group)
        if len(group.replicas) <= size:
            return
        away = [node for node in group.replicas if self._is_away(node)]
        gone = [node for node in away if self._members.liveness(node) == GONE]
        if group.remove_replaced(size, self._time.second, away, gone):
            # If a removed replica reports again within this second, that has to be noticed.
            self._facets_of_second.clear()

    def _sweep(self) -> None:
        """Remove the shards and the replicas that have not been reported for a long time."""
        last_report_s: dict[int, int] = {}
        for shard in self.evidence.values():
            for node, replica in shard.group.replicas.items():
                last_report_s[node] = max(replica.seen_s, last_report_s.get(node, 0))

        for number, shard in list(self.evidence.items()):
            if self._is_deleted(number, shard):
                self._remove_shard(number)
                continue
            replicas = shard.group.replicas
            silent = [node for node, replica in replicas.items() if shard.seen_s - replica.seen_s > _MOVED_S]
            for node in silent:
                if self._has_moved(shard, node, last_report_s[node]):
                    # By its key, as ``CopiedDict`` requires for a change.
                    self.evidence[number].group.remove_moved(node)
                    self._to_judge.add(number)

    def _is_deleted(self, number: int, shard: Shard) -> bool:
        """Return whether a shard has no leader, and has not occurred for as long as it takes to forget a node."""
        members = self._members
        status = self._statuses.shards.get(number)
        if status is None or status.leader is not None:
            return False
        missing_since_s = max(shard.seen_s, self._time.listening_ms // 1_000)
        oldest_s = (self._time.now_ms - members.forget_after_ms) // 1_000
        if missing_since_s >= oldest_s:
            return False
        # A shard that waits for a failed node can't occur in the log, and has not been deleted.
        return not any(node in members.absent.probably_down and not members[node].has_left for node in shard.nodes)

    def _has_moved(self, shard: Shard, node: int, last_report_s: int) -> bool:
        """Return whether a node has long not reported a shard, while it reports others and others report the shard.

        :param last_report_s: when the node last reported any shard.
        """
        members = self._members
        replicas = shard.group.replicas
        # A replica that can't reach its leader stores nothing, and has not moved.
        if not all(members.is_up(other) for other in replicas):
            return False
        # Nor has one whose new process has not opened the shard yet.
        if not members.has_open(node, replicas[node].seen_s):
            return False
        up_since_s = max(self._statuses.nodes[node].changed_ms, self._time.listening_ms) // 1_000
        silent_from_s = max(replicas[node].seen_s, up_since_s)
        silent_until_s = min(last_report_s, shard.seen_s)
        return silent_until_s - silent_from_s > _MOVED_S

    def _remove_shard(self, number: int) -> None:
        del self.evidence[number]
        self._index(number, nodes=set(), size=0)
        self._indexed.pop(number, None)
        self._due_ms.pop(number, None)
        for numbers in (self._to_judge, self.incomplete, self._oversized, self._recovering):
            numbers.discard(number)
        if number in self._statuses.shards:
            now_ms = self._time.now_ms
            status = ShardStatus(shard=number, state=FORGOTTEN, reason="unreported", since_ms=now_ms, changed_ms=now_ms)
            self._statuses.append_status(status)

    # Indexes.

    def _index(self, number: int, nodes: set[int], size: int) -> None:
        """Update the indexes of a shard by its nodes and by the size of its group."""
        old_nodes, old_size = self._indexed.get(number) or (set(), 0)
        if nodes == old_nodes and size == old_size:
            return
        self._indexed[number] = (nodes, size)
        self._size_counts[old_size] -= 1
        self._size_counts[size] += 1
        for node in nodes - old_nodes:
            self._by_node.setdefault(node, set()).add(number)
        for node in old_nodes - nodes:
            self._by_node[node].remove(number)
            if not self._by_node[node]:
                del self._by_node[node]

    def _update_usual_size(self) -> None:
        """Find the size that most groups have; of two that are equally common, the larger one."""
        counts = self._size_counts
        sizes = [size for size, count in counts.items() if size and count]
        usual_size = max(sizes, key=lambda size: (counts[size], size), default=0)
        if usual_size != self.quorums.usual_size:
            self.quorums.usual_size = usual_size
            self._to_judge.update(self.evidence)

    def _classify(self, number: int, shard: Shard) -> None:
        """Update the indexes of a shard that depend on its verdict, or on the usual size of groups."""
        size = self.quorums.size_of(shard.group)
        replica_count = len(shard.group.replicas)
        if replica_count < max(size, USUAL_SIZE):
            self.incomplete.add(number)
        else:
            self.incomplete.discard(number)

        if replica_count > size:
            self._oversized.add(number)
        else:
            self._oversized.discard(number)

        if shard.recovery is not None:
            self._recovering.add(number)
        else:
            self._recovering.discard(number)

        if shard.due_ms is not None:
            self._due_ms[number] = shard.due_ms
            self._next_due_ms = min(self._next_due_ms, shard.due_ms)
        else:
            self._due_ms.pop(number, None)

    # Verdicts.

    def settle(self, nodes: set[int]) -> None:
        """Update the statuses at the end of a window, after those of the nodes.

        :param nodes: those whose evidence has changed.
        """
        if nodes:
            self._process_nodes(nodes)
        if self._time.is_new_second:
            self._process_second()
        if self._time.now_ms >= self._next_due_ms:
            self._collect_due()
        if not (self._to_judge or nodes or self._time.is_new_second):
            return

        # The verdicts depend on the usual size, so it has to include the new evidence first.
        for number in self._to_judge:
            shard = self.evidence[number]
            self._index(number, shard.nodes, shard.group.size)
        self._update_usual_size()
        # A second round follows if the verdicts have changed the usual size.
        while self._to_judge:
            numbers = sorted(self._to_judge)
            self._to_judge.clear()
            for number in numbers:
                self._judge_shard(number)
            self._elected.clear()
            self._update_usual_size()

    def _process_second(self) -> None:
        time = self._time
        # Time alone can show which of their replicas was replaced.
        self._to_judge |= self._oversized
        self._judge_disks()
        if time.second // _REFRESH_S != time.previous_second // _REFRESH_S:
            self._refresh_watched()
        if time.second // _SWEEP_S != time.previous_second // _SWEEP_S:
            self._sweep()

    def _collect_due(self) -> None:
        """Have the shards judged whose verdicts have expired."""
        now_ms = self._time.now_ms
        self._to_judge.update(number for number, due_ms in self._due_ms.items() if due_ms <= now_ms)
        self._next_due_ms = min((due_ms for due_ms in self._due_ms.values() if due_ms > now_ms), default=NEVER_MS)

    def _judge_shard(self, number: int) -> None:
        shard = self.evidence[number]
        self._remove_replaced(shard.group)
        self._judge.update_status(number, shard, is_elected=number in self._elected)
        self._index(number, shard.nodes, shard.group.size)
        self._classify(number, shard)

    def reconsider_node(self, node: int) -> None:
        """Make the next ``settle`` judge the shards of a node."""
        self._to_judge |= self.of_node(node)

    def reconsider(self) -> None:
        """Make the next ``settle`` judge all shards."""
        self._to_judge.update(self.evidence)

    # Keyframes.

    def restore(self, evidence: Iterable[tuple[int, Shard]], disks: Iterable[tuple[int, NodeFsyncs]]) -> None:
        """Restore the shards from a keyframe, after the members."""
        self.evidence.update(evidence)
        self.disks.update(disks)
        for number, shard in self.evidence.items():
            self._index(number, shard.nodes, shard.group.size)
        self._update_usual_size()
        # The stored verdicts were made with this size.
        self._to_judge.clear()
        for number, shard in self.evidence.items():
            self._classify(number, shard)
