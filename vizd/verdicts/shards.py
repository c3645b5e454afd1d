"""Collects the evidence about each shard, and has those judged whose verdict may have changed.

A shard is judged again only if its own evidence or that of one of its nodes has changed, or if a time that it waits for
has passed.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from itertools import filterfalse

from vizd.eventlog.window import INTERRUPTED, Position
from vizd.events.catalogue import KINDS, OWNER_SHARD
from vizd.events.facet import Facet
from vizd.state.snapshots import CopiedDict
from vizd.state.timeline.fold import Timeline
from vizd.verdicts.client_writes import ClientWrites
from vizd.verdicts.disks import Disks, NodeFsyncs, Surroundings
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.leaders import Election
from vizd.verdicts.members import GONE, Members
from vizd.verdicts.quorum import Quorums
from vizd.verdicts.replicas import USUAL_SIZE, Group
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_verdict import Judge
from vizd.verdicts.status import FORGOTTEN, LEFT, PARTITIONED, ShardStatus, Statuses

__all__ = ["Shards"]

[_FSYNC] = (kind for kind in KINDS if str(kind) == "Wal.Fsync")
_MOVED_S = 300
"""A node that reports other shards, and this one not for so long, has no replica of it any more."""
_SWEEP_S = 60
_REFRESH_S = 10
"""An engine reports at least this often. The open shards of a watched node count as reported at this interval."""
_REOPENING_MS = 20_000
"""A node that has restarted has this time to open its shards, before it misses their writes."""
_NEVER_MS = 2**63
_CHANGED_BY_FSYNCS = ("leader-unseen", "majority-unseen", "stalled", "electing", "no-leader")
"""The reasons that can end because replicas are seen writing."""
_NEED_ALL_MEMBERS = ("no-majority", "majority-unseen", "leader-unseen")
"""The reasons that a node can cause which is not known as a replica."""


class Shards:
    """All shards that have occurred in the log, until they or their nodes are forgotten.

    :ivar evidence: by shard.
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
        :param replication_factor: see ``Quorums``.
        :param election_ms: see ``Judge``.
        """
        self.evidence: CopiedDict[int, Shard] = CopiedDict(tuple[int, Shard])
        self.disks = Disks(time, members, timeline)
        self.quorums = Quorums(members, self.disks, replication_factor)
        members.has_replicas = lambda node: bool(self.of_node(node))
        self._time = time
        self._statuses = statuses
        self._members = members
        self._judge = Judge(time, statuses, members, client_writes, self.disks, self.quorums, election_ms)
        self._touched: set[int] = set()
        self._elected: set[int] = set()
        """The shards with an election in this window."""
        self._facets_of_second: set[Facet] = set()
        # Indexes of ``evidence``.
        self._by_node: dict[int, set[int]] = {}
        self._indexed: dict[int, tuple[set[int], int]] = {}
        """The nodes and the size with which each shard is in the indexes."""
        self._sizes = Counter[int]()
        self.incomplete: set[int] = set()
        self._oversized: set[int] = set()
        self._recovering: set[int] = set()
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

    def process_facets(self, facets: Sequence[Facet]) -> None:
        """Process the facets of a window. Each one costs time only once in a second."""
        time = self._time
        if time.is_new_second:
            self._facets_of_second.clear()
        new = set(filterfalse(self._facets_of_second.__contains__, facets))
        self._facets_of_second |= new
        for number, node, is_storage, is_fsync in sorted(
            (each.shard, each.nodes[0], each.kind.type.shard == OWNER_SHARD, each.kind is _FSYNC)
            for each in new
            if each.shard is not None
        ):
            shard = self._get_or_add(number)
            if shard is not None and is_storage and node not in self._members.former:
                self._process_storage(number, shard, node, is_fsync=is_fsync)
        if self._recovering:
            self._count_recovery_fsyncs(facets)

    def _count_recovery_fsyncs(self, facets: Sequence[Facet]) -> None:
        for facet, count in Counter(facets).items():
            if facet.kind is _FSYNC and facet.shard in self._recovering:
                recovery = self.evidence[facet.shard].recovery
                node = facet.nodes[0]
                if recovery is not None and node in self.evidence[facet.shard].group.replicas:
                    recovery.fsyncs[node] = recovery.fsyncs.get(node, 0) + count

    def _get_or_add(self, number: int) -> Shard | None:
        shard: Shard | None = self.evidence.get(number)
        if shard is None and not self.is_full:
            shard = self.evidence[number] = Shard(self._time.second)
            self._touched.add(number)
        if shard is not None:
            shard.seen_s = self._time.second
        return shard

    def _process_storage(self, number: int, shard: Shard, node: int, *, is_fsync: bool) -> None:
        members, second = self._members, self._time.second
        replica = shard.group.replicas.get(node)
        if replica is None or not members.has_open(node, replica.seen_s):
            replica = replica or shard.group.add_replica(node, second)
            if replica is None:
                return
            replica.first_s = second
            self._touched.add(number)
        replica.seen_s = second
        if is_fsync and replica.fsync_s != second:
            self._process_fsync(number, shard, node)

    def _process_fsync(self, number: int, shard: Shard, node: int) -> None:
        """Process the first fsync of a replica in a second."""
        status = self._statuses.shards.get(number)
        if shard.group.has_missed_writes(node) or (status is not None and status.writes_reason in _CHANGED_BY_FSYNCS):
            self._touched.add(number)
        replica = shard.group.replicas[node]
        replica.fsync_s = self._time.second
        replica.missed = 0
        if self.disks.count_fsync(node):
            self._touched |= self.of_node(node)
        if status is not None and status.leader == node and number not in self._oversized and self._members.is_up(node):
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
            elif self._time.now_ms - members[node].process_ms >= _REOPENING_MS:
                overdue.append(node)
        for node in self.disks.expect_fsyncs(opened):
            self._touched |= self.of_node(node)
        if group.expect_fsyncs(opened + overdue):
            self._touched.add(number)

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
                leadership.add_vote(candidate, at_ms, is_led=self._judge.is_led(shard))
            return
        # Real nodes send a hash instead of the number of the leader, and only report their own elections.
        is_step_down = event.kind == "StepDown"
        node = event.node if is_step_down or event.data["node"] not in members else event.data["node"]
        is_of_old_process = event.is_from_replaced_process and node == event.node
        incarnation = -1 if is_of_old_process else members.incarnation(node)
        known = leadership.election
        is_known = known is not None and known.is_same_leadership(node, incarnation, event.data["term"])
        if known is not None and is_known and not is_step_down and members.is_watched(node):
            at_ms = known.at_ms  # A watcher sees a term some time after the claim, and each new watcher sees it again.
        election = Election(event.data["term"], at_ms, node, incarnation, event.node, is_step_down)
        leadership.add_election(election)
        if leadership.election is election:
            self._elected.add(number)

    def process_watch_event(self, event: Event) -> None:
        """Process a Watch event of a stand-in. ``process_facets`` makes its node a replica."""
        number, members = event.shard, self._members
        shard = None if number is None or event.node not in members else self._get_or_add(number)
        if number is None or shard is None:
            return
        leadership, status = shard.leadership, self._statuses.shards.get(number)
        if event.kind == "Position":
            leadership.add_commit_index(event.node, event.data["commit_index"], self._time.second)
            if status is not None and status.writes_reason == "majority-unseen":
                self._touched.add(number)
        elif event.kind in ("Leads", "Follows"):
            at_ms, incarnation = members.event_time_ms(event), members.incarnation(event.node)
            claim = Election(None, at_ms, event.node, incarnation, event.node, event.kind == "Follows")
            leadership.add_claim(claim)
            self._touched.add(number)
            if leadership.election is claim:
                self._elected.add(number)

    def _refresh_watched(self) -> None:
        """A watcher reports only once that a shard is open. It stays open until the process ends."""
        members, second = self._members, self._time.second
        for node in [node for node in self._by_node if members.is_talking(node) and members[node].is_watched]:
            for number in self._by_node[node]:
                shard = self.evidence[number]
                replica = shard.group.replicas.get(node)
                if replica is not None and members.has_open(node, replica.seen_s):
                    shard.seen_s = replica.seen_s = second

    def set_stalled(self, node: int, shard: int, *, is_stalled: bool) -> None:
        """Record whether the engine of a shard on a node stores no writes. The next window judges the shard."""
        known = self.evidence.get(shard)
        if known is not None and (node in known.stalled) != is_stalled:
            known.stalled, known.due_ms = known.stalled ^ {node}, self._time.now_ms
            self._classify(shard, known)

    # The groups.

    def _is_away(self, node: int) -> bool:
        member = self._members.get(node)
        return member is not None and member.away_ms is not None and member.stream != INTERRUPTED

    def _has_failed(self, node: int) -> bool:
        return node in self._members.probably_down and not self._members[node].has_left

    def _process_nodes(self, nodes: set[int]) -> None:
        """Process changed evidence about nodes."""
        self._judge.clear_caches()
        self._facets_of_second.clear()
        # Whether a shard is at risk also depends on nodes that have none of its replicas.
        self._touched |= self.incomplete | self._statuses.shards_at_risk
        if self._members.are_all_down:
            self._touched.update(self.evidence)
        for node in sorted(nodes):
            self.disks.process_node(node)
            if not self._members.is_up(node) or self._members[node].process_ms == self._time.now_ms:
                self._excuse_missed_writes(node)
            if node not in self._members:
                self._touched |= self.of_node(node)
                for number in sorted(self.of_node(node)):
                    shard = self.evidence[number]
                    former = self._members.former.get(node)
                    shard.group.forget_replica(node, former.away_ms if former else self._time.now_ms)
                    if not any(each in self._members for each in shard.nodes):
                        self._remove_shard(number)
        shards = set[int]().union(*map(self.of_node, nodes)) - self._touched
        self._touched.update(each for each in shards if not self._keeps_writes(each, nodes))

    def _excuse_missed_writes(self, node: int) -> None:
        """A node that is away, cut off or has just restarted may not have got the writes of its leaders."""
        for number in self.of_node(node):
            replica = self.evidence[number].group.replicas.get(node)
            if replica is not None:
                replica.missed = 0

    def _keeps_writes(self, number: int, nodes: set[int]) -> bool:
        """Return whether a shard still takes writes after some followers have changed. Faster than a verdict."""
        status = self._statuses.shards[number]
        if status.writes != "yes" or status.leader in nodes or number in self._oversized or number in self._waiting:
            return False
        quorum = self.quorums.of(self.evidence[number])
        return quorum.is_majority(quorum.working)

    def _sweep(self) -> None:
        """Remove replicas that have moved away, and shards without a leader that have not occurred for long."""
        members, time, newest_s = self._members, self._time, dict[int, int]()
        for shard in self.evidence.values():
            for node, replica in shard.group.replicas.items():
                newest_s[node] = max(replica.seen_s, newest_s.get(node, 0))
        oldest_s = (time.now_ms - members.forget_after_ms) // 1_000
        for number, shard in list(self.evidence.items()):
            status = self._statuses.shards.get(number)
            is_old = max(shard.seen_s, time.listening_ms // 1_000) < oldest_s
            # A shard that waits for a failed node can't occur in the log, and has not been deleted.
            if status and status.leader is None and is_old and not any(map(self._has_failed, shard.nodes)):
                self._remove_shard(number)
                continue
            replicas = shard.group.replicas
            for node in [node for node, each in replicas.items() if shard.seen_s - each.seen_s > _MOVED_S]:
                # A replica that can't reach its leader stores nothing, and has not moved.
                if not (all(map(members.is_up, replicas)) and members.has_open(node, replicas[node].seen_s)):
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
            for index in (self._touched, self.incomplete, self._oversized, self._recovering):
                index.discard(number)
            self._indexed.pop(number, None)
            self._waiting.pop(number, None)

    def _classify(self, number: int, shard: Shard) -> None:
        """Update the indexes of a shard that depend on the usual size of groups."""
        missing = self.quorums.size_of(shard.group) - len(shard.group.replicas)
        is_incomplete = missing > 0 or len(shard.group.replicas) < USUAL_SIZE
        (self.incomplete.add if is_incomplete else self.incomplete.discard)(number)
        (self._oversized.add if missing < 0 else self._oversized.discard)(number)
        (self._recovering.discard if shard.recovery is None else self._recovering.add)(number)
        if shard.due_ms is None:
            self._waiting.pop(number, None)
        else:
            self._waiting[number] = shard.due_ms
            self._due_ms = min(self._due_ms, shard.due_ms)

    def _update_usual_size(self) -> None:
        _, size = max(((count, size) for size, count in self._sizes.items() if size and count), default=(0, 0))
        if size != self.quorums.usual_size:
            self.quorums.usual_size = size
            self._touched.update(self.evidence)

    def _remove_replaced(self, number: int) -> None:
        group: Group = self.evidence[number].group
        size = self.quorums.size_of(group)
        if len(group.replicas) > size:
            away = [node for node in group.replicas if self._is_away(node)]
            gone = [node for node in away if self._members.liveness(node) == GONE]
            for node in group.find_replaced(size, self._time.second, away, gone):
                del group.replicas[node]
                self._facets_of_second.clear()

    # Nodes without fsyncs.

    def _judge_disks(self) -> None:
        for node in self.disks.judge_pauses(Surroundings(self._failures_ms, self._peers)):
            self._touched |= self.of_node(node)

    def _failures_ms(self) -> list[int]:
        """Return when each failure of a node or shard began that lasts. A planned stop is none."""
        statuses = self._statuses
        # A node that Swim does not miss counts, too: writes that end together with its stream outweigh that.
        away = [node for node, each in statuses.nodes.items() if self._is_away(node) and each.verdict != LEFT]
        found = [self._members.last_away_ms([node]) for node in away]
        found += [each.since_ms for each in statuses.nodes.values() if each.verdict == PARTITIONED]
        if statuses.shards_by_reason["no-leader"]:
            found += {each.since_ms for each in statuses.shards.values() if each.writes_reason == "no-leader"}
        return found

    def _peers(self, node: int, from_ms: int) -> set[int]:
        """Return the replicas of the shards for which a node has had fsyncs since an instant."""
        peers: set[int] = set()
        for number in self.of_node(node):
            replicas = self.evidence[number].group.replicas
            if node in replicas and replicas[node].fsync_s >= from_ms // 1_000:
                peers.update(replicas)
        return peers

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
            self._judge_disks()
            if time.second // _REFRESH_S != time.previous_second // _REFRESH_S:
                self._refresh_watched()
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
                shard = self.evidence[number]
                self._judge.update_status(number, shard, is_elected=number in self._elected)
                self._index(number, shard)
                self._classify(number, shard)
            self._elected.clear()
            self._update_usual_size()

    def stopped_since(self, status: ShardStatus) -> tuple[int, Position]:
        """See ``Judge.stopped_since``."""
        return self._judge.stopped_since(status, self.evidence[status.shard])

    # Keyframes.

    def restore(self, evidence: Iterable[tuple[int, Shard]], disks: Iterable[tuple[int, NodeFsyncs]]) -> None:
        """Restore the shards from a keyframe, after the members."""
        self.evidence.update(evidence)
        self.disks.update(disks)
        for number, shard in self.evidence.items():
            self._index(number, shard)
        self._update_usual_size()
        self._touched.clear()
        for number, shard in self.evidence.items():
            self._classify(number, shard)

    def reconsider_node(self, node: int) -> None:
        """Make the next ``settle`` judge the shards of a node."""
        self._touched |= self.of_node(node)

    def reconsider(self) -> None:
        """Make the next ``settle`` judge all shards."""
        self._touched.update(self.evidence)
