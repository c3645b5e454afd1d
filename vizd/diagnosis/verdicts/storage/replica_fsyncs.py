"""Turns the fsyncs of replicas into evidence about shards and disks.

A follower has to store what its leader stores. So each second in which a leader has an fsync counts as missed for its
followers, until they have one too. ``Group`` keeps this count for each replica, and ``Disks`` for each node. In this
module, a ``number`` is the number of a shard.
"""

from collections import Counter
from collections.abc import Sequence

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS, Members
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore
from vizd.diagnosis.verdicts.shards.shard_writes import writing_replicas
from vizd.diagnosis.verdicts.shards.stalls import note_stored, note_working
from vizd.diagnosis.verdicts.status import Statuses
from vizd.diagnosis.verdicts.storage.disks import Disks
from vizd.diagnosis.verdicts.timings import CATCHING_UP_MS
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.util.rounding import divide_up

__all__ = ["FSYNC", "ReplicaFsyncs"]

FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_REOPENING_GRACE_MS = 20_000
"""A node that has restarted has this time to open its shards. After that, their writes count as missed."""
_ELECTION_FSYNCS_MS = 1_000
"""For this time after a vote or an election, fsyncs may store the vote, or the empty entry of the new leader."""
_CHANGED_BY_FSYNCS = ("leader-unseen", "majority-unseen", "stalled", "quiet", "electing", "no-leader")
"""The values of ``writes_reason`` that can end because replicas are seen writing."""


class ReplicaFsyncs:
    """Records which replicas store the writes of their shards, and which miss them."""

    def __init__(self, time: LogTime, statuses: Statuses, members: Members, disks: Disks, store: ShardStore) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members
        self._disks = disks
        self._store = store

    def process_fsync(self, number: int, shard: Shard, node: int) -> None:
        """Process the first fsync of a replica in a second."""
        status = self._statuses.shards.get(number)
        may_end_doubt = status is not None and status.writes_reason in _CHANGED_BY_FSYNCS
        if may_end_doubt or shard.group.has_missed_writes(node):
            self._store.to_judge.add(number)
        replica = shard.group.replicas[node]
        replica.fsync_s = self._time.second
        replica.missed = 0
        if replica.is_stalled and not replica.counts_writes:
            note_stored(shard, node, self._time.now_ms)
        if shard.progress.written_ms // 1_000 != self._time.now_ms // 1_000 and self._shows_write(shard):
            shard.progress.note_write(self._time.now_ms)
            note_working(shard, shard.leadership.winner, self._time.now_ms)
        may_store_vote = self._time.now_ms - shard.leadership.voted_ms <= _ELECTION_FSYNCS_MS
        if not (replica.counts_writes or may_store_vote) and node in self._members.evidence:
            self._members.note_work(node, self._time.now_ms)
        is_doubted = node in self._members.evidence and self._members[node].is_unproven and not may_store_vote
        if is_doubted or self._members.deaths.is_awaiting_work(node):
            self._note_teamwork(shard, node)
        was_disk_doubted = self._disks.count_fsync(node)
        if was_disk_doubted:
            self._store.to_judge |= self._store.index.of_node(node)
        if status is not None and status.leader is not None and status.writes_reason == "majority-unseen":
            self._note_contacts(shard, status.leader)
        # No fsyncs are expected in an oversized group, where a follower without them may have been replaced.
        is_leader = status is not None and status.leader == node
        if is_leader and number not in self._store.index.oversized and self._members.is_up(node):
            self._expect_fsyncs(number, shard, node)

    def _shows_write(self, shard: Shard) -> bool:
        """Return whether a leader that counts no writes has just stored one together with a majority."""
        leadership = shard.leadership
        election = leadership.election
        if election is None or election.is_step_down:
            return False
        replicas = shard.group.replicas
        leader = replicas.get(election.node)
        # The fsyncs of an election arrive as late as its report.
        elected_ms = max(election.at_ms, leadership.voted_ms, shard.progress.reported_ms)
        # Fsyncs are known by their second. One that began just after the election may have only those of the votes.
        recent_s = max(self._time.second - 1, divide_up(elected_ms + _ELECTION_FSYNCS_MS // 2, 1_000))
        if leader is None or leader.counts_writes or leader.fsync_s < recent_s:
            return False
        if self._time.now_ms - elected_ms < _ELECTION_FSYNCS_MS:
            return False
        # The followers that send no data may have stored it too.
        lacking = [node for node, replica in replicas.items() if replica.fsync_s < recent_s]
        return not lacking or 2 * sum(not self._members.is_still_reached(node) for node in lacking) < len(replicas)

    def _note_teamwork(self, shard: Shard, node: int) -> None:
        """Record that a new process works, if it stores writes together with its leader long after its start.

        A start has fsyncs too, even one that fails.
        """
        members = self._members
        open_ms = self._time.now_ms - shard.group.replicas[node].first_s * 1_000
        if open_ms < CATCHING_UP_MS:
            return
        leader = shard.leadership.current_winner(members)
        if {node, leader} <= writing_replicas(shard, self._time):
            # The fsyncs of a duplicate may belong to another cluster. ``deaths`` judges that.
            members.deaths.note_teamwork(node)
            if node != leader and not members.deaths.is_intruder(node):
                members[node].note_contact()

    def _note_contacts(self, shard: Shard, leader: int) -> None:
        """Record that the replicas which store writes together with their leader have contact with the cluster."""
        writing = writing_replicas(shard, self._time)
        if leader in writing and len(writing) > 1:
            for node in writing & self._members.evidence.keys():
                self._members[node].note_contact()

    def _expect_fsyncs(self, number: int, shard: Shard, leader: int) -> None:
        """Expect an fsync of each follower, since its leader has had one. Misses count per node and per replica."""
        members = self._members
        group = shard.group
        has_written = self._time.now_ms - shard.progress.written_ms <= APPLYING_MS
        opened = []
        overdue = []
        for node, replica in group.replicas.items():
            # A leader without a majority applies nothing, so only its fsyncs can show that a follower is partitioned.
            if node != leader and members.may_be_partitioned(node) and not self._disks.has_bad_probe(node):
                replica.missed += 1
                if group.has_missed_writes(node):
                    members.renew_confirmations(node)
                    self._store.to_judge.add(number)
                continue
            if node == leader or not members.is_up(node) or not self._disks.expects_fsyncs(node):
                continue
            # A node that has never reported an fsync is compared only with writes that get through, and not with votes.
            if not (has_written or self._disks.has_reported_fsync(node)):
                continue
            if not self._disks.can_compare(leader, node):
                continue
            if members.has_open(node, replica.seen_s):
                opened.append(node)
            elif self._time.now_ms - members[node].process_ms >= _REOPENING_GRACE_MS:
                overdue.append(node)
        # A follower that has not opened the shard again misses its writes, but this says nothing about its disk.
        for node in self._disks.expect_fsyncs(opened):
            self._store.to_judge |= self._store.index.of_node(node)
        has_follower_stopped = group.expect_fsyncs(opened + overdue)
        if has_follower_stopped:
            self._store.to_judge.add(number)

    def count_recovery_fsyncs(self, facets: Sequence[Facet]) -> None:
        """Add the fsyncs of a window to the ``Recovery`` of each shard that has one."""
        for facet, count in Counter(facets).items():
            if facet.kind is FSYNC and facet.shard in self._store.index.recovering:
                shard = self._store.evidence[facet.shard]
                node = facet.nodes[0]
                if shard.recovery is not None and node in shard.group.replicas:
                    shard.recovery.fsyncs[node] = shard.recovery.fsyncs.get(node, 0) + count

    def excuse_missed_writes(self, node: int) -> None:
        """Reset the count of missed fsyncs of each replica of a node."""
        for number in self._store.index.of_node(node):
            replica = self._store.evidence[number].group.replicas.get(node)
            if replica is not None:
                replica.missed = 0
