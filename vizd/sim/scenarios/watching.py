"""Scenarios with the events of a watcher, which asks nodes from outside: request counts, and its own trouble."""

from collections.abc import Callable, Mapping
from functools import partial
from random import Random

from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, schedule_text, time_text
from vizd.wire.vizd_pb2 import RequestsEvt, VizEvent, WatchEvt

__all__ = ["SCENARIOS"]

_FIRST_FAULT_MS = 5_000
_FAULT_MS = 20_000
_RARELY_MS = 10 * MINUTE_MS
_REPORT_INTERVAL_MS = 1_000
_REQUESTS_TEXT = f"all nodes report their requests; {schedule_text(_FIRST_FAULT_MS, MINUTE_MS)}"
_RARELY_TEXT = f"all nodes report their requests; {schedule_text(_FIRST_FAULT_MS, _RARELY_MS)}"
_ADDRESS = "192.0.2.1:7447"
"""An address that is reserved for documentation (RFC 5737)."""

_DrawRequests = Callable[[Random, bool], RequestsEvt]
"""Returns the request counts of one node and interval. The second argument is whether the node has the fault."""


def _start_requests(cluster: ScenarioCluster, draw_requests: _DrawRequests, every_ms: int = MINUTE_MS) -> None:
    """Let all nodes report their requests each second, and give one of them a fault again and again."""
    start_healthy_activity(cluster)
    context = cluster.context
    faulty_nodes: set[int] = set()

    def report(_: ScenarioCluster) -> None:
        for node in cluster.nodes:
            requests = draw_requests(context.rng, node in faulty_nodes)
            requests.node = node
            requests.interval_ms = _REPORT_INTERVAL_MS
            context.report(node, VizEvent(requests=requests))

    def start_fault(_: ScenarioCluster) -> None:
        faulty_nodes.add(cluster.busiest_leader())
        context.scheduler.after(_FAULT_MS, faulty_nodes.clear)

    cluster.schedule_repeatedly(first_ms=_REPORT_INTERVAL_MS, every_ms=_REPORT_INTERVAL_MS, act=report)
    cluster.schedule_repeatedly(first_ms=_FIRST_FAULT_MS, every_ms=every_ms, act=start_fault)


def _failing_requests(rng: Random, is_faulty: bool) -> RequestsEvt:
    count = rng.randint(180, 220)
    if is_faulty:
        failed = count // 3
        mean_ms = 400.0
    else:
        failed = 0
        mean_ms = 4.0
    return RequestsEvt(succeeded=count - failed, failed=failed, total_ms=count * mean_ms)


def _draw_writes(rng: Random, is_faulty: bool, *, failed_percent: int = 0, unanswered_percent: int = 0) -> RequestsEvt:
    writes = rng.randint(100, 140)
    reads = rng.randint(900, 1_100)
    failed = writes * failed_percent // 100 if is_faulty else 0
    unanswered = writes * unanswered_percent // 100 if is_faulty else 0
    succeeded = writes - failed - unanswered
    mean_ms = 2.0
    return RequestsEvt(
        succeeded=succeeded + reads,
        failed=failed,
        total_ms=(succeeded + reads) * mean_ms,
        writes_succeeded=succeeded,
        writes_failed=failed,
        writes_unanswered=unanswered,
        reads_succeeded=reads,
    )


def _refuse_connections(cluster: ScenarioCluster) -> None:
    # The simulation has no watcher, so a node publishes in its place.
    report = partial(cluster.context.report, cluster.nodes[0])
    trouble = WatchEvt(trouble=WatchEvt.Trouble(address=_ADDRESS, reason="refuses connections"))
    trouble_over = WatchEvt(trouble_over=WatchEvt.TroubleOver(address=_ADDRESS))
    report(VizEvent(watch=trouble))
    cluster.context.scheduler.after(_FAULT_MS, lambda: report(VizEvent(watch=trouble_over)))


SCENARIOS: Mapping[str, Scenario] = {
    "failing-requests": Scenario(
        f"{_REQUESTS_TEXT}, a third of those of one node fail for {time_text(_FAULT_MS)}",
        partial(_start_requests, draw_requests=_failing_requests),
        findings=("requests-failing",),
        needs_planned_nodes=True,
    ),
    "hanging-writes": Scenario(
        f"{_REQUESTS_TEXT}, half the writes to one node time out with an error for {time_text(_FAULT_MS)}",
        partial(_start_requests, draw_requests=partial(_draw_writes, failed_percent=50)),
        findings=("writes-failing", "requests-failing", "shard-at-risk"),
        needs_planned_nodes=True,
    ),
    "rare-errors": Scenario(
        f"{_RARELY_TEXT}, 1 % of the writes to one node fail for {time_text(_FAULT_MS)}",
        partial(_start_requests, draw_requests=partial(_draw_writes, failed_percent=1), every_ms=_RARELY_MS),
        findings=("write-errors",),
        needs_planned_nodes=True,
    ),
    "unanswered-writes": Scenario(
        f"{_REQUESTS_TEXT}, no write to one node has an outcome for {time_text(_FAULT_MS)}",
        partial(_start_requests, draw_requests=partial(_draw_writes, unanswered_percent=100)),
        findings=("writes-unanswered",),
        needs_planned_nodes=True,
        min_nodes=2,
    ),
    "wrong-address": repeated_fault(
        _refuse_connections,
        f"a watcher reports for {time_text(_FAULT_MS)} that an address refuses connections",
        first_ms=_FIRST_FAULT_MS,
        every_ms=MINUTE_MS,
        findings=("watch-failing",),
        needs_planned_nodes=True,
    ),
}
