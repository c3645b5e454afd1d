"""Scenarios in which nodes report on their own storage: with a probe of the disk, and with the counters of engines."""

from collections.abc import Mapping
from functools import partial

from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.raft import RaftGroup
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, schedule_text, time_text
from vizd.wire.vizd_pb2 import LsmEvt, VizEvent

__all__ = ["SCENARIOS", "report_probes_and_counters"]

_FIRST_FAULT_MS = 5_000
_EVERY_MS = 2 * MINUTE_MS
_FAULT_S = 20
_FAULT_TEXT = time_text(_FAULT_S * 1_000)
_PROBES_TEXT = f"all nodes probe their disks; {schedule_text(_FIRST_FAULT_MS, _EVERY_MS)}"
_GIB = 1 << 30
_NO_SPACE = "No space left on device"
_USUAL_MS = 2
"""The duration of a probe or an fsync on a normal disk."""
_KEPT_ENTRIES = 1_000
"""A leader of NoriKV keeps so many Raft entries."""
_WRITES_PER_S = 100
_COUNTED_BEFORE_S = 15


def _success(free_gib: int = 60, slowness: float = 1) -> LsmEvt:
    probe = LsmEvt.DiskProbe(ms=round(_USUAL_MS * slowness), free_bytes=free_gib * _GIB, total_bytes=100 * _GIB)
    return LsmEvt(disk_probe=probe)


def _failures(error: str, *, is_full: bool = False) -> list[LsmEvt]:
    return [LsmEvt(disk_probe_failed=LsmEvt.DiskProbeFailed(error=error, full=is_full))] * _FAULT_S


def _report(cluster: ScenarioCluster, node: int, content: LsmEvt, shard: int | None = None) -> None:
    event = VizEvent(owner_shard=shard, lsm=content)
    event.lsm.node = node
    cluster.context.report(node, event)


def report_probes_and_counters(cluster: ScenarioCluster) -> None:
    """Report one second of the probe of each running node, and of the counters of its engines."""
    stopped_nodes = cluster.membership.frozen_nodes | cluster.membership.down_nodes
    for node in cluster.nodes:
        if node not in stopped_nodes:
            _report(cluster, node, _probe_result(cluster, node))
    for group in cluster.groups:
        # A few shards receive most of the writes.
        requested = 300 // (1 + group.shard * 7 % 24) + cluster.context.rng.randrange(10)
        writes = requested if cluster.are_clients_writing() and group.takes_writes else 0
        for node in group.replicas:
            engine = cluster.engines[node, group.shard]
            is_in_majority = node in group.majority
            if is_in_majority and engine.has_missed_writes:
                # It catches up, even if the clients have stopped since.
                cluster.context.report(node, VizEvent.FromString(engine.encode_fsync(_USUAL_MS)))
            engine.has_missed_writes = not is_in_majority and (engine.has_missed_writes or writes > 0)
            if not is_in_majority:
                let_through = _let_through(cluster, group, writes)
                engine.owed_writes += let_through
                engine.held_writes += writes - let_through
            if node not in stopped_nodes:
                _report_counters(cluster, group, engine, writes if is_in_majority else 0)


def _report_applied(cluster: ScenarioCluster, node: int, shard: int, writes: int) -> None:
    _report(cluster, node, LsmEvt(operations=LsmEvt.Operations(writes_begun=writes, writes_ended=writes)), shard)


def _probe_result(cluster: ScenarioCluster, node: int) -> LsmEvt:
    hung_ms = cluster.membership.hung_since_ms.get(node)
    if hung_ms is not None:
        return LsmEvt(disk_probe_pending=LsmEvt.DiskProbePending(ms=cluster.context.scheduler.now_ms - hung_ms))
    if node in cluster.membership.full_disk_nodes:
        return LsmEvt(disk_probe_failed=LsmEvt.DiskProbeFailed(error=_NO_SPACE, full=True))
    return _success(free_gib=40 + node % 10 * 5, slowness=cluster.disks[node].slowness)


def _let_through(cluster: ScenarioCluster, group: RaftGroup, writes: int) -> int:
    """Return how many writes of a second pass the stalled replicas of a shard."""
    if cluster.takes_writes(group.shard):
        return writes
    limits = (cluster.engines[node, group.shard].max_writes for node in group.replicas)
    return min([writes, *(limit for limit in limits if limit is not None)])


def _report_counters(cluster: ScenarioCluster, group: RaftGroup, engine: StorageEngine, writes: int) -> None:
    """Report the counters of a replica that could get so many writes. The leader also serves reads."""
    node = engine.node
    caught_up = 0
    # A replica applies its log in order, so what it has missed comes before any new write.
    if node in group.majority:
        caught_up, engine.owed_writes = engine.owed_writes, 0
    if engine.max_writes is None and not cluster.takes_writes(group.shard):
        let_through = _let_through(cluster, group, writes)
        engine.held_writes += writes - let_through
        writes = let_through
    elif node in group.majority:
        caught_up += engine.held_writes
        engine.held_writes = 0
    begun, ended, overdue = engine.write_counter.count_second(writes, engine.max_writes)
    begun += caught_up
    ended += caught_up
    if begun or ended:
        reads = 3 * begun if node == group.leader else 0
        counts = LsmEvt.Operations(reads_begun=reads, reads_ended=reads, writes_begun=begun, writes_ended=ended)
        _report(cluster, node, LsmEvt(operations=counts), group.shard)
    if overdue:
        _report(cluster, node, LsmEvt(writes_overdue=LsmEvt.WritesOverdue(count=overdue)), group.shard)


def _start_probes(cluster: ScenarioCluster, first_results: list[LsmEvt] | None = None) -> dict[int, list[LsmEvt]]:
    """Let all nodes report a probe each second. Return the next results of each node; when it has none, it succeeds.

    :param first_results: those of the first node.
    """
    start_healthy_activity(cluster)
    results = {cluster.nodes[0]: list(first_results or ())}

    def report(_: ScenarioCluster) -> None:
        for node in cluster.nodes:
            planned = results.get(node)
            _report(cluster, node, planned.pop(0) if planned else _success())

    cluster.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report)
    return results


def _disk_fault(text: str, fault: list[LsmEvt], findings: tuple[str, ...], *, hangs: bool = False) -> Scenario:
    """Return a scenario in which the probe of the busiest node has the results ``fault`` again and again."""

    def start(cluster: ScenarioCluster) -> None:
        results = _start_probes(cluster)

        def start_fault(_: ScenarioCluster) -> None:
            node = cluster.busiest_leader()
            results[node] = list(fault)
            if hangs:
                cluster.membership.hang_disk(node, for_ms=len(fault) * 1_000)

        cluster.schedule_repeatedly(first_ms=_FIRST_FAULT_MS, every_ms=_EVERY_MS, act=start_fault)

    return Scenario(
        f"{_PROBES_TEXT}, {text}", start, findings=findings, needs_planned_nodes=True, min_nodes=3 if hangs else 1
    )


def _start_with_wrong_directory(cluster: ScenarioCluster) -> None:
    _start_probes(cluster, _failures("No such file or directory"))


def _hang_write(cluster: ScenarioCluster) -> None:
    engine = cluster.random_engine()
    report = partial(_report, cluster, engine.node, shard=engine.shard)
    report(LsmEvt(writes_overdue=LsmEvt.WritesOverdue(count=1)))
    ended = LsmEvt(operations=LsmEvt.Operations(writes_ended=1))
    cluster.context.scheduler.after(_FAULT_S * 1_000 - 5_000, lambda: report(ended))


def _skip_write(cluster: ScenarioCluster) -> None:
    engine = cluster.random_engine()
    report = partial(_report, cluster, engine.node, shard=engine.shard)
    report(LsmEvt(operations=LsmEvt.Operations(writes_begun=1)))
    after = cluster.context.scheduler.after
    after(5_000, lambda: report(LsmEvt(writes_overdue=LsmEvt.WritesOverdue(count=1))))
    after(6_000, lambda: report(LsmEvt(operations=LsmEvt.Operations(writes_begun=1, writes_ended=1))))


def _miss_writes(cluster: ScenarioCluster) -> None:
    """Let two shards of one node count their writes for a minute. One would not do: a move can explain its counts."""
    absent = cluster.random_engine().node
    groups = [group for group in cluster.groups if absent in group.replicas][:2]

    def count(second: int) -> None:
        absent_s = second - _COUNTED_BEFORE_S
        for group in groups:
            for node in group.replicas:
                if node != absent or not 0 <= absent_s <= _FAULT_S:
                    _report_applied(cluster, node, group.shard, _WRITES_PER_S)
                elif absent_s == _FAULT_S:
                    _report_applied(cluster, node, group.shard, _KEPT_ENTRIES)

    for second in range(60):
        cluster.context.scheduler.after(second * 1_000, partial(count, second))


SCENARIOS: Mapping[str, Scenario] = {
    "hung-probe": _disk_fault(
        f"the disk of one node hangs for {_FAULT_TEXT}",
        [LsmEvt(disk_probe_pending=LsmEvt.DiskProbePending(ms=1_000 * second)) for second in range(1, _FAULT_S + 1)],
        ("disk-hanging",),
        hangs=True,
    ),
    "full-disk": _disk_fault(
        f"the disk of one node fills up, and stays full for {_FAULT_TEXT}",
        [*map(_success, range(10, 0, -1)), *_failures(_NO_SPACE, is_full=True)],
        ("disk-nearly-full", "disk-full", "shard-at-risk"),
    ),
    "low-space": _disk_fault(
        f"the disk of one node has almost no space for {_FAULT_TEXT}",
        [_success(free_gib=0)] * _FAULT_S,
        ("disk-running-out", "disk-nearly-full"),
    ),
    "read-only-disk": _disk_fault(
        f"the file system of one node is read-only for {_FAULT_TEXT}",
        _failures("Read-only file system"),
        ("disk-failing", "shard-at-risk"),
    ),
    "wrong-directory": Scenario(
        f"all nodes probe their disks; on one, the directory of the probe is missing for the first {_FAULT_TEXT}",
        _start_with_wrong_directory,
        findings=("probe-failing",),
        needs_planned_nodes=True,
    ),
    "skipped-write": repeated_fault(
        _skip_write,
        "the counters of one engine show a write that never ends, and a later one that does",
        first_ms=_FIRST_FAULT_MS,
        every_ms=10 * MINUTE_MS,
        findings=("writes-lost",),
        needs_planned_nodes=True,
    ),
    "missed-writes": repeated_fault(
        _miss_writes,
        f"two shards count their writes; after {_COUNTED_BEFORE_S} s one node applies none for {_FAULT_TEXT}, and then "
        f"only the last {_KEPT_ENTRIES:,} of those that it has missed",
        first_ms=_FIRST_FAULT_MS,
        every_ms=15 * MINUTE_MS,
        findings=("writes-missed",),
        min_nodes=3,
        needs_planned_nodes=True,
    ),
    "overdue-write": repeated_fault(
        _hang_write,
        f"the counters of one engine show a write that takes {_FAULT_TEXT}",
        first_ms=_FIRST_FAULT_MS,
        every_ms=10 * MINUTE_MS,
        findings=("writes-overdue",),
        needs_planned_nodes=True,
    ),
}
