"""The shards of the cluster: decides which of them need a new verdict, and answers questions about them.

A cluster has thousands of shards. So a shard is judged again only if its verdict has expired, or if the evidence about
the shard, about one of its nodes, or about the contact between two of them has changed. In this module, a ``number`` is
the number of a shard.
"""

from collections.abc import Callable, Collection, Iterable

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.nodes.members import GONE, Members, NodeChanges
from vizd.diagnosis.verdicts.nodes.voting import Voting
from vizd.diagnosis.verdicts.shards.departures import Departures, last_reports_s
from vizd.diagnosis.verdicts.shards.old_confirmations import judge_old_confirmations
from vizd.diagnosis.verdicts.shards.quorum import Quorums
from vizd.diagnosis.verdicts.shards.replicas import Group
from vizd.diagnosis.verdicts.shards.shard_events import NewLeader, ShardEvents
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore
from vizd.diagnosis.verdicts.shards.shard_verdict import ShardJudge
from vizd.diagnosis.verdicts.status import FORGOTTEN, ShardStatus, Statuses
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disk_pauses import PauseJudge
from vizd.diagnosis.verdicts.storage.disks import Disks, NodeFsyncs
from vizd.diagnosis.verdicts.storage.replica_fsyncs import ReplicaFsyncs
from vizd.diagnosis.verdicts.storage.span import Engine
from vizd.diagnosis.verdicts.timings import ENGINE_REPORT_MS
from vizd.eventlog.window import Position
from vizd.state.timeline.fold import Timeline

__all__ = ["Shards"]

_SWEEP_S = 60
"""The interval of the search for ``Departures``. It visits all shards, and finds only what is minutes old."""
_REFRESH_S = ENGINE_REPORT_MS // 1_000
"""An engine reports at least this often. The open shards of a watched node count as reported at this interval."""
_NEW_GROUP_CHECK_MS = 5_000
"""A new group that may count a moved replica is examined at this interval."""
_UNDECIDED_MS = 9_000
"""Swim and elections decide a doubt about a shard within this time, if they ever do."""
_UNDECIDED = ("electing", "leader-unseen", "majority-unseen", "quiet")
"""The values of ``writes_reason`` that a shard has in the first seconds of an outage."""
_CAUSED_BY_ANY_MEMBER = ("no-majority", "majority-unseen", "leader-unseen")
"""The values of ``writes_reason`` that a node can cause even if it is not known as a replica."""


class Shards:
    """All shards that have occurred in the log, until they or their nodes are forgotten.

    :ivar evidence: what is known about each shard, by its number.
    :ivar events: turns the events of a window into this evidence.
    :ivar disks: the fsyncs of each node.
    :ivar quorums: counts the replicas of a shard for a majority.
    """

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
        self._time = time
        self._statuses = statuses
        self._members = members
        self._store = ShardStore(time)
        self.evidence = self._store.evidence
        self.disks = Disks(time, members)
        self.quorums = Quorums(members, self.disks, replication_factor)
        self._fsyncs = ReplicaFsyncs(time, statuses, members, self.disks, self._store)
        self.events = ShardEvents(time, statuses, members, client_writes, self._store, self._fsyncs)
        self._departures = Departures(time, statuses, members)
        self._pause_judge = PauseJudge(time, members, self.disks, timeline)
        self._judge = ShardJudge(
            time=time,
            statuses=statuses,
            members=members,
            client_writes=client_writes,
            disks=self.disks,
            quorums=self.quorums,
            shards=self.evidence,
            election_ms=election_ms,
        )

    @property
    def incomplete(self) -> set[int]:
        """The shards that may have replicas that are not known. Their verdicts depend on all members."""
        return self._store.index.incomplete

    @property
    def is_full(self) -> bool:
        """Whether further shards are ignored."""
        return self._store.is_full

    @property
    def has_unproven_writes(self) -> bool:
        """Whether a shard is ``quiet``, or a node's steady fsyncs have ended and no probe shows that its disk works."""
        if self._statuses.shards_by_reason["quiet"]:
            return True
        return any(disk.pause and self.has_replicas(node) for node, disk in self.disks.evidence.items())

    def of_node(self, node: int) -> set[int]:
        """Return the shards of which a node is a replica or the last leader. The result must not be changed."""
        return self._store.index.of_node(node)

    def has_replicas(self, node: int) -> bool:
        """Return whether a node is a replica or the last leader of any shard."""
        return node in self._store.index.by_node

    def reported_ms(self, engine: Engine) -> int:
        """Return the start of the second in which an engine last had an event; 0 if it is no replica."""
        node, number = engine
        shard = None if number is None else self.evidence.get(number)
        replica = shard.group.replicas.get(node) if shard else None
        return replica.seen_s * 1_000 if replica else 0

    def affected_by(self, nodes: Collection[int]) -> set[int]:
        """Return the shards whose majority can depend on these nodes, also if they are not known as replicas."""
        if not nodes:
            return set()
        statuses = self._statuses.shards
        affected = {number for number in self.incomplete if statuses[number].writes_reason in _CAUSED_BY_ANY_MEMBER}
        for node in nodes:
            affected |= self.of_node(node)
        return affected

    def explain_failures(self, node: int) -> bool:
        """Return whether writes to a node are expected to fail, because a shard lacks a leader or a majority."""
        return self._statuses.has_trouble(self.of_node(node), counts_failing=False)

    def count_threatened(self) -> int:
        """Return how many shards take no writes, are at risk, or have come into doubt within ``_UNDECIDED_MS``."""
        now_ms = self._time.now_ms
        due_ms = self._store.index.due_ms
        count = 0
        for number, status in self._statuses.shards.items():
            is_new_doubt = status.writes_reason in _UNDECIDED and now_ms - status.changed_ms <= _UNDECIDED_MS
            # Without a possible majority, a shard is unknown only if an election or a write has decided the doubt.
            is_new_doubt = is_new_doubt and self.quorums.of(self.evidence[number]).is_possible
            # A finding about one of its engines changes its verdict only in the next window.
            awaits_verdict = number in due_ms and due_ms[number] <= now_ms
            count += status.is_stopped or status.at_risk or is_new_doubt or awaits_verdict
        return count

    def find_troubled(self, nodes: Collection[int]) -> set[int]:
        """Return the shards that can depend on some nodes, and take no writes or are at risk."""
        statuses = self._statuses.shards
        return {number for number in self.affected_by(nodes) if statuses[number].is_stopped or statuses[number].at_risk}

    def has_further_failure(self, numbers: Iterable[int], node: int) -> bool:
        """Return whether one of some shards has a failed replica on another node than this one."""
        shards = [self.evidence[number] for number in numbers]
        others = {replica for shard in shards for replica in shard.nodes} - {node}
        return any(shard.stalled - {node} for shard in shards) or any(map(self._has_failed, others))

    def _has_failed(self, node: int) -> bool:
        members = self._members
        is_missing = members.deaths.is_held_dead(node) or not (members.is_up(node) or members.is_interrupted(node))
        return is_missing or self.disks.has_bad_probe(node) or self.disks.has_stopped(node)

    def led_by(self, node: int) -> list[int]:
        """Return the shards that a node leads, in order."""
        return sorted(number for number in self.of_node(node) if self._statuses.shards[number].leader == node)

    def stopped_since(self, status: ShardStatus) -> tuple[int, Position]:
        """Return since when a shard has taken no writes, and the position after the first window that shows it."""
        return self._judge.stopped_since(status, self.evidence[status.shard])

    def process_probe(self, event: Event) -> None:
        """Process an event of a disk probe."""
        node = event.subject_node
        is_explained = self.disks.has_stopped_with_disk(node)
        self.disks.probes.process_event(event, shard_count=len(self.of_node(node)))
        # The disk explains the writes that the node has missed so far. Without clients, nothing would clear it of them.
        if is_explained and not self.disks.has_bad_probe(node):
            self.disks.excuse_missed_writes(node)
            self._fsyncs.excuse_missed_writes(node)

    # Evidence from findings.

    def check_stalled(self, is_stalled: Callable[[int, int], bool]) -> None:
        """Ask again for each stalled engine, by its node and its shard, whether it stores no writes."""
        for number in list(self.evidence):
            for node in self.evidence[number].stalled:
                self.set_stalled(node, number, is_stalled=is_stalled(node, number))

    def set_stalled(self, node: int, number: int, *, is_stalled: bool) -> None:
        """Record whether the engine of a shard on a node stores no writes. The next window judges the shard."""
        shard = self.evidence.get(number)
        if shard is None or (node in shard.stalled) == is_stalled:
            return
        if is_stalled:
            shard.stalled |= {node}
        else:
            shard.stalled -= {node}
        # A keyframe may be made before the next window. It stores ``due_ms``, but would lose ``to_judge``.
        shard.due_ms = self._time.now_ms
        self._store.index.classify(number, shard, self.quorums.size_of(shard.group))

    # Evidence about nodes.

    def process_restart(self, node: int) -> None:
        """Process that a node has a new process, which has no shard open yet."""
        self.disks.probes.process_restart(node)
        # Reports are known by their second, and the old process can have sent one in this second.
        for number in self.of_node(node):
            replica = self.evidence[number].group.replicas.get(node)
            if replica is not None:
                replica.seen_s = min(replica.seen_s, self._time.second - 1)
        self.events.forget_facets()

    def process_earlier_wins(self, nodes: Iterable[int]) -> None:
        """Compare the elections of nodes that were awaited with the reports. The two are restated in any order."""
        for node in nodes:
            for number in self.led_by(node):
                election = self.evidence[number].leadership.election
                if election is not None and not election.is_step_down:
                    self.process_win(NewLeader(number, election, is_first=False))

    def process_missed_writes(self) -> None:
        """Let the old confirmations of the nodes count whose shards have applied writes without them."""
        judge_old_confirmations(self._time, self._members, self._store, self.disks)

    def process_win(self, leader: NewLeader) -> None:
        """Process that the winner of an election has reached a majority of its shard. That outranks older reports."""
        members = self._members
        election = leader.election
        winner = election.node
        if election.is_process_absent(members) or members.is_awaited(winner):
            return
        members.end_start(winner)
        member = members[winner]
        member.note_election(election.at_ms)
        members.deaths.note_activity(winner, election.at_ms)
        members.deaths.note_teamwork(winner)
        reports = [*members.reports.about(winner).values(), *members.reports.by(winner).values()]
        if not any(report.since_ms < election.at_ms for report in reports):
            return
        member.has_won = True
        members.reconsider_reported(winner)

        # ``quorums`` can't count before the nodes are judged. The replicas that are not known may all have voted.
        group = self.evidence[leader.shard].group
        known = {winner, *group.replicas}
        size = self.quorums.size_of(group)
        needed = size // 2 + 1 - max(0, size - len(known))
        running = {node for node in known if members.liveness(node) != GONE}
        same_side = {node for node in running if members.is_up(node) == members.is_up(winner)}
        unreported = {node for node in running if not members.has_report_between(node, winner)}
        if len(same_side) < needed and not members.is_up(winner):
            # It has needed a vote from the larger side, so it is not isolated any more.
            members.overrule_links(winner, set(filter(members.is_up, members.evidence)), election.at_ms)
        elif len(unreported) < needed:
            voters = same_side if len(same_side) >= needed else running
            members.overrule_links(winner, set(filter(members.is_talking, voters)), election.at_ms)

    def _process_changes(self, changes: NodeChanges) -> None:
        """Find the shards that need a new verdict because of their nodes."""
        if changes.nodes or changes.links:
            self._judge.clear_caches()
        if changes.nodes:
            self._process_nodes(changes.nodes)
        affected: set[int] = set()
        for node in changes.nodes:
            affected |= self.of_node(node)
        # A verdict that rests on recent writes can be outdated before it is due.
        for node in changes.reported:
            affected |= self._store.index.due_ms.keys() & self.of_node(node)
        for reporter, node in changes.links:
            affected |= self.of_node(reporter) & self.of_node(node)
        for number in affected - self._store.to_judge:
            if not self._keeps_writes(number, changes.nodes):
                self._store.to_judge.add(number)

    def _process_nodes(self, nodes: set[int]) -> None:
        """Process that the evidence about some nodes has changed."""
        members = self._members
        # A node may have restarted within this second, so that the same facet now shows an open shard.
        self.events.forget_facets()
        self._update_voting()
        # Whether a shard is at risk also depends on nodes that have none of its replicas.
        self._store.to_judge |= self.incomplete | self._statuses.shards_at_risk
        if members.are_all_down:
            self._store.to_judge.update(self.evidence)

        for node in sorted(nodes):
            self.disks.process_node(node)
            # A node that is away, cut off or has just restarted may not have got the writes of its leaders.
            if not members.is_up(node) or members[node].process_ms == self._time.now_ms:
                self._fsyncs.excuse_missed_writes(node)
            if node not in members:
                self._forget_node(node)

    def _forget_node(self, node: int) -> None:
        """Remove the replicas of a node that is no member any more, and the shards that have no other node."""
        former = self._members.former.get(node)
        away_ms = former.away_ms if former else self._time.now_ms
        self._store.to_judge |= self.of_node(node)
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
        if number in self._store.index.oversized or number in self._store.index.due_ms:
            return False
        if self.disks.probes.evidence and any(map(self.disks.has_errors, status.replicas)):
            return False
        shard = self.evidence[number]
        if shard.group.is_voting_refuted:
            return False
        if shard.progress.is_used and any(map(self._has_trouble, status.replicas)):
            return False
        return self.quorums.has_working_majority(shard)

    def _has_trouble(self, node: int) -> bool:
        """Return whether a node may block the writes of its shards, although they have a majority without it."""
        is_cut_off = self._members.is_talking(node) and not self._members.is_up(node)
        return is_cut_off or bool(self.disks.hanging_since_ms(node) or self.disks.probes.slow_since_ms(node))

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
            self.events.forget_facets()

    def _remove_moved_early(self, group: Group) -> None:
        """Remove the old replica of a move that happened while a group formed. It was taken for a further replica."""
        stopped = group.stopped_replicas()
        if len(stopped) != 1 or not all(map(self._members.is_up, group.replicas)):
            return
        [node] = stopped
        # Only a node that reports each open engine shows a move by its silence, and not just after its restart.
        if self._members[node].reports_engines and self._members.has_open(node, group.replicas[node].seen_s):
            group.remove_moved(node)
            self.events.forget_facets()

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
                self._store.to_judge.add(number)

    def forget_all(self) -> None:
        """Remove all shards, and what is known about the disks of their nodes."""
        for number in sorted(self.evidence):
            self._remove_shard(number)
        self.disks.evidence.clear()
        self.disks.probes.evidence.clear()

    def _remove_shard(self, number: int) -> None:
        self._store.remove(number)
        if number in self._statuses.shards:
            now_ms = self._time.now_ms
            status = ShardStatus(shard=number, state=FORGOTTEN, reason="unreported", since_ms=now_ms, changed_ms=now_ms)
            self._statuses.append_status(status)

    # Verdicts.

    def settle(self, changes: NodeChanges) -> None:
        """Update the statuses at the end of a window, after those of the nodes."""
        store = self._store
        for node in self.disks.probes.settle():
            self.reconsider_node(node)
        if changes.nodes or changes.reported:
            self._process_changes(changes)
        if self._time.is_new_second:
            self._process_second()
        if self._time.now_ms >= store.index.next_due_ms:
            store.to_judge.update(store.index.take_due(self._time.now_ms))
        if not (store.to_judge or changes.nodes or self._time.is_new_second):
            return

        # The verdicts depend on the usual size, so it has to include the new evidence first.
        for number in store.to_judge:
            store.index.place(number, self.evidence[number])
        self._update_usual_size()
        # Judging can change the size of a group. If that changes the usual size, all shards are judged again. The sizes
        # soon stop changing, because no replica is added meanwhile.
        while store.to_judge:
            numbers = sorted(store.to_judge)
            store.to_judge.clear()
            for number in numbers:
                self._judge_shard(number)
            store.elected.clear()
            self._update_usual_size()

    def _process_second(self) -> None:
        # In an oversized group, time alone can show which replica was replaced.
        self._store.to_judge |= self._store.index.oversized
        for node in self._pause_judge.judge_pauses(self._outages_ms):
            self.reconsider_node(node)
        if self._is_new_interval(_REFRESH_S):
            self.events.refresh_watched()
        if self._is_new_interval(_SWEEP_S):
            self._remove_departed()

    def _outages_ms(self) -> set[int]:
        """Return when shards have stopped, or have probably lost their majority through failures of nodes.

        A node that only sends no data is no such failure, and neither is one that its shards can do without.
        """
        statuses = self._statuses
        members = self._members
        if not (statuses.stopped_count or statuses.shards_at_risk):
            return set()
        reported = {node for node in members.evidence if members.reports.about(node)}
        outages_ms = set()
        for number, status in statuses.shards.items():
            lacks_majority = status.at_risk and 2 * len(reported.intersection(status.replicas)) >= len(status.replicas)
            if status.is_stopped:
                since_ms, _ = self.stopped_since(status)
                outages_ms.add(since_ms)
            elif lacks_majority:
                outages_ms.add(self.evidence[number].trouble_ms or status.changed_ms)
        return outages_ms

    def _is_new_interval(self, interval_s: int) -> bool:
        """Return whether the time has crossed a multiple of ``interval_s`` since the previous window."""
        return self._time.second // interval_s != self._time.previous_second // interval_s

    def _update_usual_size(self) -> None:
        """Tell the quorums which size most groups have. If it has changed, all shards need a new verdict."""
        usual_size = self._store.index.usual_size()
        if usual_size != self.quorums.usual_size:
            self.quorums.usual_size = usual_size
            self._store.to_judge.update(self.evidence)

    def _update_voting(self) -> None:
        """Tell the quorums what the members show about the size. If that has changed, all shards need a new verdict."""
        voting = Voting.of(self._members.evidence.values())
        if voting != self.quorums.voting:
            self.quorums.voting = voting
            self._store.to_judge.update(self.evidence)

    def _judge_shard(self, number: int) -> None:
        shard = self.evidence[number]
        self._remove_replaced(shard.group)
        may_count_a_move = shard.group.may_count_a_move(self._time.second)
        if may_count_a_move:
            self._remove_moved_early(shard.group)
        self._judge.update_status(number, shard, is_elected=number in self._store.elected)
        if may_count_a_move:
            shard.judge_again(self._time.now_ms + _NEW_GROUP_CHECK_MS)
        self._store.index.place(number, shard)
        self._store.index.classify(number, shard, self.quorums.size_of(shard.group))

    def reconsider_node(self, node: int) -> None:
        """Make the next ``settle`` judge the shards of a node."""
        self._store.to_judge |= self.of_node(node)

    def reconsider_all(self) -> None:
        """Make the next ``settle`` judge all shards."""
        self._store.to_judge.update(self.evidence)

    # Keyframes.

    def restore(self, evidence: Iterable[tuple[int, Shard]], disks: Iterable[tuple[int, NodeFsyncs]]) -> None:
        """Restore the shards from a keyframe, after the members."""
        self.evidence.update(evidence)
        self.disks.evidence.update(disks)
        for number, shard in self.evidence.items():
            self._store.index.place(number, shard)
        self._update_usual_size()
        self._update_voting()
        # The stored verdicts were made with these sizes, so they are no reason to judge them again.
        self._store.to_judge.clear()
        for number, shard in self.evidence.items():
            self._store.index.classify(number, shard, self.quorums.size_of(shard.group))
