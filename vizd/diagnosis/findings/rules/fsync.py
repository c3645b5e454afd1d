"""Rules about fsyncs that are slow, or have stopped. An fsync is the call with which a node makes a write durable.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from vizd.diagnosis.findings.rule import Guidance, NodeRule, Threshold, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.disk_probes import WORKING
from vizd.diagnosis.verdicts.storage.disks import BLOCKED
from vizd.diagnosis.verdicts.storage.span import COMPACTION, RUNNING
from vizd.state.timeline.readings import StorageReading

__all__ = ["FsyncStopped", "SlowFsync"]

_MAX_READ_S = 10
"""If the log has paused, only this many seconds before its next window are checked, which limits the work."""
_MAX_PAUSE_MS = 5_000
"""A case without a finding expires after this time without a slow fsync. The default of ``after_s`` is longer, so that
a single slow fsync opens no finding by default."""
_EXPIRES_AFTER_MS = 60_000
"""A finding closes if the node has no fsync at all for this time. So it outlasts a short pause of the writes."""


class FsyncStopped(NodeRule):
    """A node that is up stores no writes.

    An fsync is reported when it ends, so a disk that hangs reports nothing. Neither does a node whose clients are idle.
    ``verdicts.disks`` distinguishes the two.
    """

    name = "fsync-stopped"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=20, explains_shards=True, stops_node=True)
    wording = Wording(
        title="fsyncs have stopped on {node}",
        ended="fsyncs had stopped on {node}",
        rest="<[its disk works|their disks work], but|[its disk|their disks] may hang, or> [it does|they do] not follow"
        " [its|their] leaders",
        began="fsyncs stopped on {node}",
        over="fsyncs continued on {node}",
    )
    advice = Guidance(
        action=(
            "Check whether <{node} [reaches its|reach their]|the [disk|disks] of {node} [hangs|hang],"
            " and whether [it reaches its|they reach their]> leaders."
        ),
        check="Look for I/O errors in the kernel [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "A node that is up has reported no fsync for `after_s`, while other nodes report fsyncs. The daemon has [ruled"
        " out](verdicts.md#disks) that the node is only idle."
    )
    closes_when = (
        "The node reports an fsync, or is no longer up. If it has never reported an fsync, an applied write is enough."
        " The finding also closes if the node's probe hangs, or finds the disk full or failing: other rules report"
        " that."
    )
    limitations = "The rule finds nothing if the fsyncs of all nodes have stopped. `disk-hanging` covers this case."
    inputs = ("Wal.Fsync",)
    # After 7 s, a node that sends nothing at all no longer counts as up, and so gets no finding from this rule.
    thresholds = (after_s(7),)
    adds_up = True

    def process_second(self) -> None:
        cluster = self.cluster
        do_others_write = bool(cluster.shards.disks.writing_nodes())
        for node, disk in cluster.shards.disks.evidence.items():
            subject = {"node": node}
            if self._has_stopped(node, do_others_write=do_others_write):
                detail = f"{cluster.node_text(node)} reports no fsyncs, while other nodes do."
                # The time in which the node was not up does not count.
                since_ms = max(disk.fsync_ms, cluster.statuses.nodes[node].changed_ms)
                # Neither does the time in which its disk is known to have hung. It has to catch up first.
                probe = cluster.shards.disks.probes.evidence.get(node)
                if probe is not None:
                    since_ms = max(since_ms, probe.since_ms)
                values = {"disk": WORKING} if probe and probe.state == WORKING else {}
                self.cases.report_condition(subject, detail, values=values, witnesses=(node,), since_ms=since_ms)
            # Usually no node has a case, and there is nothing to end.
            elif not self.cases.is_idle:
                self._end_case(node, disk.fsync_ms)

    def _end_case(self, node: int, last_fsync_ms: int) -> None:
        """End the case of a node, if it has one.

        Only a new fsync is a recovery. Without one, just the evidence has ended, as when the node goes away.
        """
        has_new_fsync = last_fsync_ms >= self.cluster.time.previous_second * 1_000
        if has_new_fsync:
            self.cases.end_condition({"node": node})
        else:
            self.cases.close_case({"node": node})

    def _has_stopped(self, node: int, *, do_others_write: bool) -> bool:
        """Return whether a node that is up has no fsyncs, although it should have some."""
        shards = self.cluster.shards
        # The rules about the probe say more.
        if shards.disks.has_bad_probe(node) or not self.cluster.members.is_up(node):
            return False
        if not shards.disks.has_missed_writes(node) and shards.disks.evidence[node].pause != BLOCKED:
            return False
        # Writes that others have stored without the node are proof. A problem that is already open needs no new proof.
        if shards.disks.has_missed_writes(node) or self.cases.is_current_problem({"node": node}):
            return True
        # A node whose shards have all lost their majority has nothing to store, and its disk is not to blame.
        return do_others_write and any(self._is_majority_up(shard) for shard in shards.of_node(node))

    def _is_majority_up(self, shard: int) -> bool:
        shards = self.cluster.shards
        quorum = shards.quorums.of(shards.evidence[shard])
        up_voters = [node for node in quorum.voters if self.cluster.members.is_up(node)]
        return quorum.is_majority(up_voters)


class SlowFsync(NodeRule):
    """The fsyncs of a node take too long. This includes the time that the node waited for a CPU.

    Fsyncs are too many to decode. So the rule uses the *readings* of the timeline, each a histogram of one second.
    """

    name = "fsync-slow"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=21, explains_shards=True, delays_leader=True)
    wording = Wording(
        title="fsync is slow on {node}",
        ended="fsync was slow on {node}",
        rest="<fsync p99 was {p99} in one second|>",
        began="fsync became slow on {node}",
        over="fsync is fast again on {node}",
    )
    advice = Guidance(
        action="Check the disk and CPU load of {node}.",
        check=(
            "Look <at the lanes of {node} around {since}. {compaction} ran when its fsyncs became slow, which may be a"
            " coincidence|for compactions or other disk load on {node} around {since}>."
        ),
        event_types="compaction",
    )
    closes_after_ms = 10_000
    opens_when = (
        "For `after_s`, the p99 of a node's fsync times is above `objective_ms` in each second that has an fsync."
        f" After {duration_text(_MAX_PAUSE_MS)} without an fsync, this wait starts again. On a node without fsyncs, the"
        " probes of its disk count instead."
    )
    closes_when = (
        f"The p99 stays at or below `objective_ms` for {duration_text(closes_after_ms)}; or there is no fsync for"
        f" {duration_text(_EXPIRES_AFTER_MS)}."
    )
    limitations = "The percentiles are computed from bins, and can be wrong by up to 1/16."
    kinds = ("Lsm.DiskProbe",)
    inputs = ("Wal.Fsync",)
    thresholds = (
        Threshold(
            "objective_ms",
            default=100,
            minimum=1,
            maximum=3_600_000,
            meaning="99th percentile in ms above which a finding opens",
        ),
        after_s(10),
    )
    named_after_ms = 3_000

    def process_event(self, event: Event) -> None:
        """Count the probe of an idle node like an fsync."""
        node = event.subject_node
        disk = self.cluster.shards.disks.evidence.get(node)
        probe_ms = event.data["ms"]
        # The next probe of a slow disk takes as long again.
        pause_ms = probe_ms + _MAX_PAUSE_MS
        if event.is_from_replaced_process or (disk and self.cluster.time.now_ms - disk.fsync_ms < pause_ms):
            return
        if probe_ms <= self.threshold_values["objective_ms"]:
            self.cases.end_condition({"node": node})
        else:
            detail = f"Fsyncs of {self.cluster.node_text(node)} are slow: the probe of its disk took {probe_ms:,} ms."
            self.cases.report_condition({"node": node}, detail, witnesses=(node,), expires_after_ms=pause_ms)

    def process_second(self) -> None:
        second = self.cluster.time.second
        from_s = max(self.cluster.time.previous_second, second - _MAX_READ_S)
        for node, node_timeline in self.cluster.timeline.nodes.items():
            member = self.cluster.members.get(node)
            # The finding has closed when the node went away, and its last readings must not open another one.
            if member is not None and member.away_ms is not None:
                continue
            for _, record in node_timeline.readings.read(from_s, second, step_s=1):
                self._check_reading(node, record)

    def _check_reading(self, node: int, record: bytes) -> None:
        """Report whether the fsyncs of a node were slow in one second. ``record`` is its packed ``StorageReading``."""
        reading = StorageReading()
        reading.add_packed(record)
        # A second without an fsync shows neither a slow disk nor a fast one.
        if not reading.bins:
            return
        subject = {"node": node}
        objective_ms = self.threshold_values["objective_ms"]
        # Usually even the longest fsync is fast enough, and the percentile need not be computed.
        if reading.longest_ms <= objective_ms:
            self.cases.end_condition(subject)
            return
        [p99_ms] = reading.percentiles(99)
        if p99_ms <= objective_ms:
            self.cases.end_condition(subject)
            return
        expires_after_ms = _EXPIRES_AFTER_MS if self.cases.is_problem(subject) else _MAX_PAUSE_MS
        self.cases.report_condition(
            subject,
            f"Fsyncs of {self.cluster.node_text(node)} are slow: 1% of them take {p99_ms} ms or longer.",
            values=self._coinciding_compaction(node) | {"p99": f"{p99_ms} ms"},
            witnesses=(node,),
            expires_after_ms=expires_after_ms,
        )

    def _coinciding_compaction(self, node: int) -> dict[str, str]:
        """Return the value that names the newest compaction that has run in all slow seconds until a finding opens."""
        case = self.cases.get({"node": node})
        if case is None or self.cases.is_problem(case.subject):
            return case.values if case else {}
        engines = [(node, shard) for shard in (None, *self.cluster.shards.of_node(node))]
        spans = [opened.span for engine in engines for opened in self.cluster.spans.of_engine(engine, COMPACTION)]
        running = [span for span in spans if span.end == RUNNING and span.from_ms <= case.since_ms]
        if not running:
            return {}
        newest = max(running, key=lambda span: span.from_ms)
        of_shard = "" if newest.shard is None else f" of shard {newest.shard}"
        return {"compaction": f"An L{newest.level} compaction{of_shard}"}
