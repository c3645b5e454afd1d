"""Turns events into evidence about shards.

Storage events show the replicas of a shard and whether they write. Raft events show its leader. For nodes that are
watched from outside, Watch events show the replicas and the leader. In this module, a ``number`` is the number of a
shard.
"""

from collections.abc import Sequence
from itertools import filterfalse
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.shards.commit_indexes import risen_after_ms, with_index
from vizd.diagnosis.verdicts.shards.leaders import Election, read_claim, read_election
from vizd.diagnosis.verdicts.shards.moves import Step, after_step
from vizd.diagnosis.verdicts.shards.new_writes import may_be_refuted
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_leader import LeaderJudge
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore
from vizd.diagnosis.verdicts.shards.stalls import note_stall, note_stored, note_working
from vizd.diagnosis.verdicts.status import Statuses
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.replica_fsyncs import FSYNC, ReplicaFsyncs
from vizd.events.catalogue import KINDS, OWNER_SHARD
from vizd.events.facet import Facet

__all__ = ["NewLeader", "ShardEvents"]

_ENGINE_REPORT = next(kind for kind in KINDS if str(kind) == "Lsm.WritePressureUpdate")
"""Each open engine of NoriKV sends this every 10 s."""
_WAL_RECOVERY = next(kind for kind in KINDS if str(kind) == "Wal.CorruptionTruncated")
"""An engine reports this while it is still opening: in a recording, 46 s before it was open."""
_TOGETHER_MS = 2_000
"""The replicas of a shard receive a write, apply it and report it within this time."""
_CHANGED_BY_COMMITS = ("majority-unseen", "stalled", "quiet", "recovering", "electing", "no-leader")
"""The values of ``writes_reason`` that can end because the leader commits a write."""


class NewLeader(NamedTuple):
    """An election that is reported for the first time. ``is_first``: the shard had no known leader before."""

    shard: int
    election: Election
    is_first: bool


class ShardEvents:
    """Updates the evidence in a ``ShardStore``, and notes there which shards need a new verdict.

    :ivar new_leaders: all elections in the current window. The verdict about a shard shows only the newest.
    """

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        client_writes: ClientWrites,
        store: ShardStore,
        fsyncs: ReplicaFsyncs,
    ) -> None:
        self.new_leaders: list[NewLeader] = []
        self._time = time
        self._statuses = statuses
        self._members = members
        self._client_writes = client_writes
        self._store = store
        self._fsyncs = fsyncs
        self._leader_judge = LeaderJudge(time, statuses, members)
        self._facets_of_second: set[Facet] = set()
        """The facets that were already processed in the current second."""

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
            if facet.shard is not None and facet.kind is not _WAL_RECOVERY
        )
        for number, node, is_storage, is_fsync in occurrences:
            shard = self._store.note_occurrence(number)
            if shard is not None and is_storage and node not in self._members.former:
                self._process_storage(number, shard, node, is_fsync=is_fsync)
        for node in {facet.nodes[0] for facet in new_facets if facet.kind is _ENGINE_REPORT}:
            if node in self._members:
                self._members[node].reports_engines = True
        if self._store.index.recovering:
            self._fsyncs.count_recovery_fsyncs(facets)

    def forget_facets(self) -> None:
        """Make ``process_facets`` process each facet again, even if it has already occurred in the current second."""
        self._facets_of_second.clear()

    def _process_storage(self, number: int, shard: Shard, node: int, *, is_fsync: bool) -> None:
        """Process that a node reports the storage of a shard. This makes it a replica."""
        second = self._time.second
        replica = shard.group.replicas.get(node)
        if replica is None:
            replica = shard.group.add_replica(node, second)
            if replica is None:
                # The group is full.
                return
            self._store.to_judge.add(number)
        elif not self._members.has_open(node, replica.seen_s):
            # A new process of the node has opened the shard again.
            replica.first_s = second
            replica.counts_writes = False
            self._store.to_judge.add(number)
        self._note_report(replica, node)
        if is_fsync and replica.fsync_s != second:
            self._fsyncs.process_fsync(number, shard, node)

    def _note_report(self, replica: ReplicaEvidence, node: int) -> None:
        """Record that the newest process of a node has the shard of this replica open."""
        # A process is dated by the end of its first window, which can be in the next second. A report of that window
        # must not look like one of the previous process: it can be the only one.
        member = self._members.evidence.get(node)
        connected_s = member.process_ms // 1_000 if member else 0
        replica.seen_s = max(self._time.second, connected_s)

    def _open_replica(self, number: int, shard: Shard, node: int) -> ReplicaEvidence | None:
        """Return the replica that an event is from; ``None`` if the group has no place for it.

        ``process_facets`` notices a replica that has opened only at the end of the window. That would lose the event.
        """
        replica = shard.group.replicas.get(node)
        is_known = replica is not None and self._members.has_open(node, replica.seen_s)
        if not is_known and node not in self._members.former:
            self._process_storage(number, shard, node, is_fsync=False)
        return shard.group.replicas.get(node)

    def process_operations(self, event: Event) -> None:
        """Process the counters of an engine. It applies a write only after its shard has committed that."""
        number = event.shard
        if number is None or not event.data["writes_ended"] or event.restated:
            return
        shard = self._store.evidence.get(number)
        node = event.subject_node
        replica = None if shard is None else self._open_replica(number, shard, node)
        if shard is None or replica is None:
            return
        replica.counts_writes = True
        at_ms = event_time_ms(event, self._members, self._time.now_ms)
        if at_ms - replica.applied_ms > shard.progress.steady_pause_ms:
            replica.steady_since_ms = at_ms
        replica.applied_ms = at_ms
        if replica.is_stalled:
            note_stored(shard, node, at_ms, begun=event.data["writes_begun"], ended=event.data["writes_ended"])
        self._members.note_write(node, shard.leadership.current_winner(self._members), at_ms)
        status = self._statuses.shards.get(number)
        if status is not None and may_be_refuted(status):
            self._store.to_judge.add(number)
        # A follower may be catching up on old writes.
        if node == shard.leadership.winner:
            # A write from before the node's connect, or from a pause of the daemon, says nothing about the present.
            is_buffered = node in self._members and at_ms < self._members[node].stream_observed_from_ms(self._time)
            self._process_commit(number, shard, node, at_ms if is_buffered else self._time.now_ms)
            note_working(shard, node, at_ms)
        self._members.end_start(node)
        is_doubted = node in self._members and bool(self._members[node].missed_by)
        if self._members.reports or is_doubted or self._members.deaths.is_awaiting_work(node):
            self._note_contact(shard, at_ms)

    def process_stall(self, event: Event) -> None:
        """Process that an engine reports a stall."""
        shard = None if event.shard is None else self._store.evidence.get(event.shard)
        replica = None if shard is None else shard.group.replicas.get(event.subject_node)
        if shard is not None and replica is not None and not event.restated:
            now_ms = self._time.now_ms
            note_stall(shard, replica, event_time_ms(event, self._members, now_ms), now_ms)

    def _note_contact(self, shard: Shard, at_ms: int) -> None:
        """Process that the replicas which apply writes together with their leader reach each other."""
        applied_ms = {
            node: replica.applied_ms
            for node, replica in shard.group.replicas.items()
            if abs(at_ms - replica.applied_ms) <= _TOGETHER_MS
        }
        if shard.leadership.winner in applied_ms and len(applied_ms) > 1:
            for node in applied_ms.keys() & self._members.evidence.keys():
                self._members[node].note_contact()
                # The write of a replica may still be one of its previous process.
                if applied_ms[node] >= self._members[node].process_ms:
                    self._members.deaths.note_teamwork(node)
            self._members.overrule_reports(applied_ms.keys(), before_ms=min(applied_ms.values()) - _TOGETHER_MS)

    def _process_commit(self, number: int, shard: Shard, leader: int, at_ms: int) -> None:
        """Process direct evidence that a write got through at this time."""
        committed_s = min(at_ms // 1_000, self._time.second)
        shard.leadership.committed_s = max(committed_s, shard.leadership.committed_s)
        shard.progress.note_write(self._time.now_ms)
        self._client_writes.process_commit(leader)
        status = self._statuses.shards.get(number)
        if status is not None and (status.writes_reason in _CHANGED_BY_COMMITS or may_be_refuted(status)):
            self._store.to_judge.add(number)

    def process_move(self, event: Event) -> None:
        """Process a step of the move of a replica. It changes no verdict."""
        shard = self._store.note_occurrence(event.data["shard"])
        if shard is None:
            return
        at_ms = event_time_ms(event, self._members, self._time.now_ms)
        replicas = shard.group.replicas.keys()
        has_free_node = any(self._members.is_talking(node) and node not in replicas for node in self._members.evidence)
        shard.move = after_step(shard.move, Step(event.kind, at_ms, event.restated, replicas, has_free_node))

    # Evidence about leaders.

    def process_raft_event(self, event: Event) -> None:
        """Process a vote, an election or a step down. Those of a former member are ignored."""
        if event.node in self._members.former:
            return
        number = event.data["shard"]
        shard = self._store.note_occurrence(number)
        if shard is None:
            return
        self._store.to_judge.add(number)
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
        is_led = self._leader_judge.is_led(shard)
        shard.leadership.add_vote(candidate, at_ms, is_led=is_led)
        if is_led and event.kind == "VoteReq":
            shard.leadership.add_challenge(candidate, event.data["term"])

    def _process_election(self, number: int, shard: Shard, event: Event) -> None:
        known = shard.leadership.election
        election = read_election(event, self._members, self._time.now_ms, known=known)
        is_new = not election.is_step_down and shard.leadership.add_win(election, is_restated=event.restated)
        shard.leadership.add_election(election)
        if shard.leadership.election is election:
            self._store.elected.add(number)
            self._note_deposed(known, election)
            # A restated election can have happened at any earlier time.
            if not election.is_step_down and not event.restated:
                is_expected = self._has_gone(known)
                shard.progress.note_election(
                    event.data["term"], election.at_ms, self._time.now_ms, is_expected=is_expected
                )
        if self._members.is_watched(election.node):
            self._note_watched_leader(number, shard, known)
        elif is_new:
            self.new_leaders.append(NewLeader(number, election, is_first=known is None))

    def _note_deposed(self, before: Election | None, election: Election) -> None:
        """Record if the election that now counts has replaced the leader by another node."""
        if before is None or before.is_step_down or election.is_step_down:
            return
        deposed = self._members.get(before.node)
        if deposed is not None and before.node != election.node:
            deposed.deposed_ms = max(election.at_ms, deposed.deposed_ms)

    def _has_gone(self, election: Election | None) -> bool:
        """Return whether the node of an election has left or restarted since."""
        if election is None or election.node not in self._members:
            return False
        member = self._members[election.node]
        return member.has_left or election.incarnation not in (None, member.incarnation)

    # Evidence from watchers.

    def process_watch_event(self, event: Event) -> None:
        """Process the role or the commit index in a Watch event. ``process_facets`` makes its node a replica."""
        number = event.shard
        if number is None or event.node not in self._members:
            return
        shard = self._store.note_occurrence(number)
        if shard is None:
            return
        if event.kind == "Position":
            self._note_commit_index(number, shard, event)
            has_risen = shard.leadership.add_commit_index(event.node, event.data["commit_index"])
            if has_risen:
                self._process_commit(number, shard, event.node, self._time.now_ms)
                note_working(shard, event.node, event_time_ms(event, self._members, self._time.now_ms))
            if self._members.reports:
                self._note_watched_contact(shard)
        elif event.kind in ("Leads", "Follows"):
            self._process_claim(number, shard, event)

    def _note_commit_index(self, number: int, shard: Shard, event: Event) -> None:
        replica = self._open_replica(number, shard, event.node)
        if replica is not None:
            replica.commit_indexes = with_index(replica.commit_indexes, event.data["commit_index"], self._time.now_ms)

    def _note_watched_contact(self, shard: Shard) -> None:
        """Process that the replicas whose commit indexes rise with their leader's reach each other."""
        replicas = shard.group.replicas.items()
        advanced_ms = {node: at_ms for node, replica in replicas if (at_ms := self._advanced_after_ms(node, replica))}
        if shard.leadership.winner in advanced_ms and len(advanced_ms) > 1:
            self._members.overrule_reports(advanced_ms.keys(), before_ms=min(advanced_ms.values()))

    def _advanced_after_ms(self, node: int, replica: ReplicaEvidence) -> int:
        """Return a time after which a replica has got a write, if it has just reported one; else 0."""
        now_ms = self._time.now_ms
        member = self._members.get(node)
        if member is None:
            return 0
        if member.is_watched:
            polled_since_ms = member.stream_observed_from_ms(self._time)
            return risen_after_ms(replica.commit_indexes, now_ms, polled_since_ms=polled_since_ms)
        # Some nodes of a cluster can publish while the others are watched.
        return replica.applied_ms - _TOGETHER_MS if now_ms - replica.applied_ms <= _TOGETHER_MS else 0

    def _process_claim(self, number: int, shard: Shard, event: Event) -> None:
        claim = read_claim(event, self._members, self._time.now_ms)
        known = shard.leadership.election
        shard.leadership.add_claim(claim)
        self._store.to_judge.add(number)
        if shard.leadership.election is claim:
            self._store.elected.add(number)
            self._note_deposed(known, claim)
        self._note_watched_leader(number, shard, known)

    def _note_watched_leader(self, number: int, shard: Shard, before: Election | None) -> None:
        """Note an election if a watcher's report has changed the leader, or the known term of the same leader."""
        election = shard.leadership.election
        # A watcher only finds the first leader, which may have been elected long before.
        if before is None or election is None or election.is_step_down:
            return
        is_same_term = election.term is None or before.term in (None, election.term)
        if not (is_same_term and before.is_won_by(election.node, election.incarnation)):
            self.new_leaders.append(NewLeader(number, election, is_first=False))

    def refresh_watched(self) -> None:
        """Count the open shards of watched nodes as reported. A watcher reports only once that a shard is open."""
        members = self._members
        for node, numbers in self._store.index.by_node.items():
            if not (members.is_talking(node) and members.is_watched(node)):
                continue
            for number in numbers:
                shard = self._store.evidence[number]
                replica = shard.group.replicas.get(node)
                if replica is not None and members.has_open(node, replica.seen_s):
                    shard.seen_s = self._time.second
                    self._note_report(replica, node)
