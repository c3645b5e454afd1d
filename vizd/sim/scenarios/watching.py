"""Scenarios with the events that a watcher adds to those of the nodes."""

from collections.abc import Mapping
from functools import partial

from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster
from vizd.wire.vizd_pb2 import RequestsEvt, VizEvent, WatchEvt

__all__ = ["SCENARIOS"]

_FAULT_MS = 20_000
_ADDRESS = "192.0.2.1:7447"


def _failing_requests(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    context, failing = cluster.context, set[int]()

    def report(_: ScenarioCluster) -> None:
        for node in cluster.nodes:
            count, is_failing = context.rng.randint(180, 220), node in failing
            failed, mean_ms = (count // 3, 400.0) if is_failing else (0, 4.0)
            requests = RequestsEvt(
                node=node, interval_ms=1_000, succeeded=count - failed, failed=failed, total_ms=count * mean_ms
            )
            context.report(node, VizEvent(requests=requests))

    def fail(_: ScenarioCluster) -> None:
        failing.add(cluster.busiest_leader())
        context.scheduler.after(_FAULT_MS, failing.clear)

    cluster.schedule_repeatedly(1_000, 1_000, report)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, fail)


def _hanging_writes(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    context = cluster.context
    hanging: set[int] = set()

    def report(_: ScenarioCluster) -> None:
        for node in cluster.nodes:
            writes = context.rng.randint(40, 60)
            reads = context.rng.randint(900, 1_100)
            unanswered = writes // 2 if node in hanging else 0
            succeeded = writes - unanswered + reads
            requests = RequestsEvt(
                node=node,
                interval_ms=1_000,
                succeeded=succeeded,
                total_ms=succeeded * 2.0,
                writes_succeeded=writes - unanswered,
                writes_unanswered=unanswered,
                reads_succeeded=reads,
            )
            context.report(node, VizEvent(requests=requests))

    def hang(_: ScenarioCluster) -> None:
        hanging.add(cluster.busiest_leader())
        context.scheduler.after(_FAULT_MS, hanging.clear)

    cluster.schedule_repeatedly(1_000, 1_000, report)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, hang)


def _wrong_address(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    report = partial(cluster.context.report, cluster.nodes[0])

    def refuse(_: ScenarioCluster) -> None:
        report(VizEvent(watch=WatchEvt(trouble=WatchEvt.Trouble(address=_ADDRESS, reason="refuses connections"))))
        over = VizEvent(watch=WatchEvt(trouble_over=WatchEvt.TroubleOver(address=_ADDRESS)))
        cluster.context.scheduler.after(_FAULT_MS, partial(report, over))

    cluster.schedule_repeatedly(5_000, MINUTE_MS, refuse)


SCENARIOS: Mapping[str, Scenario] = {
    "failing-requests": Scenario(
        "all nodes report their requests; after 5 s and then every minute, a third of those of one node fail for 20 s",
        _failing_requests,
        findings=("requests-failing",),
        needs_planned_nodes=True,
    ),
    "hanging-writes": Scenario(
        "all nodes report their requests; after 5 s and then every minute, half the writes to one node hang for 20 s",
        _hanging_writes,
        findings=("writes-failing", "shard-at-risk"),
        needs_planned_nodes=True,
    ),
    "wrong-address": Scenario(
        "after 5 s and then every minute, a watcher reports for 20 s that an address refuses connections",
        _wrong_address,
        findings=("watch-failing",),
        needs_planned_nodes=True,
    ),
}
