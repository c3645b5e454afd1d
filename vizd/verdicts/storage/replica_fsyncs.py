"""Turns the fsyncs of replicas into evidence about shards and disks.

A follower has to store what its leader stores. So each second in which a leader has an fsync counts as missed for its
followers, until they have one too. ``Group`` keeps this count for each replica, and ``Disks`` for each node. Rare
writes would need minutes to reach that count, so a single write also counts if its fsync stays missing. In this module,
a ``number`` is the number of a shard.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.event import LogTime
from vizd.verdicts.nodes.members import Members
from vizd.verdicts.shards.replicas import Group
from vizd.verdicts.shards.shard_evidence import Shard
from vizd.verdicts.shards.shard_store import ShardStore
from vizd.verdicts.shards.shard_writes import writing_replicas
from vizd.verdicts.status import Statuses
from vizd.verdicts.storage.disks import SAME_WRITE_MS, Disks, ExpectedWrite

__all__ = ["FSYNC", "ReplicaFsyncs"]

FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_REOPENING_GRACE_MS = 20_000
"""A node that has restarted has this time to open its shards. After that, their writes count as missed."""
_SETTLED_LEADER_MS = 10_000
"""A single write counts only if its leader has led for this time. A new one may store what the others already have."""
_OVERDUE_MS = 5_000
"""A follower has missed a single write if its fsync has not arrived after this time. NoriKV gives it up by then."""
_CHANGED_BY_FSYNCS = ("leader-unseen", "majority-unseen", "stalled", "electing", "no-leader")
"""The values of ``writes_reason`` that can end because replicas are seen writing."""


class ReplicaFsyncs:
    """Records which replicas store the writes of their shards, and which miss them."""

    def __init__(
        self, time: LogTime, statuses: Statuses, members: Members, disks: Disks, store: ShardStore, timeline: Timeline
    ) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members
        self._disks = disks
        self._store = store
        self._timeline = timeline

    def process_fsync(self, number: int, shard: Shard, node: int) -> None:
        """Process the first fsync of a replica in a second."""
        status = self._statuses.shards.get(number)
        may_end_doubt = status is not None and status.writes_reason in _CHANGED_BY_FSYNCS
        if may_end_doubt or shard.group.has_missed_writes(node):
            self._store.to_judge.add(number)
        replica = shard.group.replicas[node]
        replica.fsync_s = self._time.second
        replica.missed = 0
        was_disk_doubted = self._disks.count_fsync(node)
        if was_disk_doubted:
            self._store.to_judge |= self._store.index.of_node(node)
        if status is not None and status.leader is not None and status.writes_reason == "majority-unseen":
            self._note_contacts(shard, status.leader)
        # No fsyncs are expected in an oversized group, where a follower without them may have been replaced.
        is_leader = status is not None and status.leader == node
        if is_leader and number not in self._store.index.oversized and self._members.is_up(node):
            self._expect_fsyncs(number, shard.group, node)

    def _note_contacts(self, shard: Shard, leader: int) -> None:
        """Record that the replicas which store writes together with their leader have contact with the cluster."""
        writing = writing_replicas(shard, self._time)
        if leader in writing and len(writing) > 1:
            for node in writing & self._members.evidence.keys():
                self._members[node].has_contact = True

    def _expect_fsyncs(self, number: int, group: Group, leader: int) -> None:
        """Expect an fsync of each follower, since its leader has had one. Misses count per node and per replica."""
        members = self._members
        opened = []
        overdue = []
        for node, replica in group.replicas.items():
            if node == leader or node not in self._disks.evidence or not members.is_up(node):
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
        if self._time.now_ms - self._statuses.shards[number].since_ms >= _SETTLED_LEADER_MS:
            self._disks.expect_write(opened, leader)
        has_follower_stopped = group.expect_fsyncs(opened + overdue)
        if has_follower_stopped:
            self._store.to_judge.add(number)

    def judge_expected_writes(self) -> None:
        """Decide which of the expected writes are missed, and drop those that prove nothing. Call it once a second."""
        waiting = [(node, disk.expected) for node, disk in self._disks.evidence.items() if disk.expected is not None]
        for node, write in waiting:
            if not self._must_have_received(node, write):
                judged = None
            elif write.is_missed or not self._is_overdue(node, write):
                continue
            elif self._may_have_stored_it_first(node, write):
                judged = None
            else:
                judged = replace(write, is_missed=True)
            self._disks.evidence[node].expected = judged
            if write.is_missed or judged is not None:
                self._store.to_judge |= self._store.index.of_node(node)

    def _must_have_received(self, node: int, write: ExpectedWrite) -> bool:
        """Return whether the same processes of a follower and its leader are up, and Swim reports no broken link."""
        members = self._members
        pair = (node, write.leader)
        if not all(members.is_up(each) and members[each].process_ms < write.at_ms for each in pair):
            return False
        return not members.has_report_between(node, write.leader)

    def _is_overdue(self, node: int, write: ExpectedWrite) -> bool:
        member = self._members[node]
        return member.observed_ms(self._time, write.at_ms) >= _OVERDUE_MS + member.lag_ms

    def _may_have_stored_it_first(self, node: int, write: ExpectedWrite) -> bool:
        """Return whether the follower's last fsync can be that write, because the leader's took so long.

        The same holds if the follower has lost events since: its fsync may be among them.
        """
        fsync_ms = self._disks.evidence[node].fsync_ms
        if self._members[node].lost_ms > fsync_ms:
            return True
        second = write.at_ms // 1_000
        reading = StorageReading()
        if write.leader in self._timeline.nodes:
            readings = self._timeline.nodes[write.leader].readings
            for _, record in readings.read(second - 1, second + 1, step_s=1):
                reading.add_packed(record)
        return write.at_ms - reading.longest_ms - fsync_ms <= SAME_WRITE_MS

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
