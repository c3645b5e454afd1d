"""Rules about fsyncs that are slow, or have stopped."""

from vizd.insight.rule import Guidance, NodeRule, Threshold, Wording, after_s
from vizd.state.timeline.readings import StorageReading

__all__ = ["FsyncStopped", "SlowFsync"]

_MAX_SECONDS = 10
"""The number of seconds that are read at once after a pause of the log."""


class FsyncStopped(NodeRule):
    """An fsync is reported when it ends, so a disk that hangs reports nothing. ``Disks`` finds this."""

    name = "fsync-stopped"
    severity = "warning"
    symbol = "limit"
    precedence = 20
    explains_shards = True
    stops_node = True
    wording = Wording(
        "fsyncs have stopped on {node}",
        "fsyncs had stopped on {node}",
        rest="[its disk|their disks] may hang, or [it does|they do] not follow [its|their] leaders",
        began="fsyncs stopped on {node}",
        over="fsyncs continued on {node}",
    )
    advice = Guidance(
        "Check whether the [disk|disks] of {node} [hangs|hang], and whether [it reaches its|they reach their] leaders.",
        "Look for I/O errors in the kernel [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "A node that is up has reported no fsync for `after_s`, while other nodes go on, and its clients"
        " [are not the reason](verdicts.md#disks)."
    )
    closes_when = "It reports an fsync; or it is not up any more."
    limitations = "The rule finds nothing if the fsyncs of all nodes have stopped."
    inputs = ("Wal.Fsync",)
    thresholds = (after_s(7),)  # By then a node that sends nothing at all is silent.

    def process_second(self) -> None:
        cluster = self.cluster
        do_others_write = bool(cluster.shards.disks.writing_nodes())
        for node, disk in cluster.shards.disks.items():
            subject = {"node": node}
            if self._has_stopped(node, do_others_write=do_others_write):
                detail = f"{cluster.node_text(node)} reports no fsyncs, while other nodes do."
                since_ms = max(disk.fsync_ms, cluster.statuses.nodes[node].changed_ms)
                self.cases.report_condition(subject, detail, witnesses=(node,), since_ms=since_ms)
            elif self.cases and disk.fsync_ms >= cluster.time.previous_second * 1_000:
                self.cases.end_condition(subject)
            elif self.cases:
                self.cases.close_case(subject)

    def _has_stopped(self, node: int, *, do_others_write: bool) -> bool:
        shards = self.cluster.shards
        if not shards.disks.has_stopped(node) or not self.cluster.members.is_up(node):
            return False
        if shards.disks.has_missed_writes(node) or self.cases.is_problem({"node": node}):
            return True
        # A node whose shards have all lost their majority has nothing to store, and its disk is not to blame.
        return do_others_write and any(map(self._could_write, shards.of_node(node)))

    def _could_write(self, number: int) -> bool:
        quorum = self.cluster.shards.quorums.of(self.cluster.shards.evidence[number])
        return quorum.is_majority([node for node in quorum.voters if self.cluster.members.is_up(node)])


class SlowFsync(NodeRule):
    """Reads the timeline once in a second. The time of an fsync includes the time that the node waited for a CPU."""

    name = "fsync-slow"
    severity = "warning"
    symbol = "limit"
    precedence = 21
    explains_shards = True
    delays_leader = True
    wording = Wording(
        "fsync is slow on {node}",
        "fsync was slow on {node}",
        rest="<fsync p99 is {p99}|>",
        began="fsync became slow on {node}",
        over="fsync is fast again on {node}",
    )
    advice = Guidance(
        "Check the disk and CPU load of {node}.",
        "Look for compactions or other disk load on {node} around {since}.",
        event_types="compaction",
    )
    opens_when = (
        "The 99th percentile of a node's fsync times is above `objective_ms` in each second with an fsync,"
        " for `after_s`, and there is no pause of 5 s."
    )
    closes_when = (
        "It is not above `objective_ms` for 10 s; or there is no fsync for 60 s; or the node disconnects, restarts,"
        " leaves or dies."
    )
    limitations = "The percentiles are computed from bins, and can be wrong by up to 1/16."
    inputs = ("Wal.Fsync",)
    thresholds = (
        Threshold("objective_ms", 100, 1, 3_600_000, "99th percentile in ms above which a finding opens"),
        after_s(10),
    )
    closes_after_ms = 10_000
    named_after_ms = 3_000

    READING_LASTS_MS = 60_000
    PAUSE_MS = 5_000
    """Until a finding opens, a reading lasts only this long, so that one slow fsync opens none."""

    def process_second(self) -> None:
        second = self.cluster.time.second
        from_s = max(self.cluster.time.previous_second, second - _MAX_SECONDS)
        for node, subject in self.cluster.timeline.nodes.items():
            member = self.cluster.members.get(node)
            if member is None or member.away_ms is None:
                for _, record in subject.readings.read(from_s, second, 1):
                    self._check_reading(node, record)

    def _check_reading(self, node: int, record: bytes) -> None:
        reading = StorageReading()
        reading.add_packed(record)
        if not reading.bins:
            return
        objective_ms = self.threshold_values["objective_ms"]
        [p99_ms] = reading.percentiles(99) if reading.longest_ms > objective_ms else [reading.longest_ms]
        if p99_ms <= objective_ms:
            self.cases.end_condition({"node": node})
            return
        self.cases.report_condition(
            {"node": node},
            f"Fsyncs of {self.cluster.node_text(node)} are slow: 1% of them take {p99_ms} ms or longer.",
            values={"p99": f"{p99_ms} ms"},
            witnesses=(node,),
            lapses_after_ms=self.READING_LASTS_MS if self.cases.is_problem({"node": node}) else self.PAUSE_MS,
        )
