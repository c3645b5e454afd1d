"""``python -m bench.nodes``: measure how the cost of the daemon grows with the number of nodes.

Each node is a publisher of the client library. It reports that it is alive and leads one shard, and then sends only
heartbeats. All costs are for one node, so a row that does not rise means linear growth.

With ``--disconnects``, groups of nodes connect one after the other, send some events, and disconnect.
"""

import argparse
import resource
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

from bench.harness.cores import CLIENTS, on
from bench.harness.daemon import Daemon, cpu_s, cpu_share, rss_bytes
from bench.quiet import CONNECT_TIMEOUT_S, SETTLE_S, temporary_daemon
from tests.support.page.chromium import open_page
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.wire.vizd_pb2 import VizEvent

STATS_REQUESTS = 20
GROUPS = 7
GROUP_NODES = 100
EVENTS_OF_A_NODE = 500
SHARDS = 12
GROUP_S = 8.0
"""Each group gets the same time, which includes the waits of the rules about its nodes."""


def _cpu_us(running: Daemon, work: Callable[[], object]) -> float:
    before_s = cpu_s(running.pid)
    work()
    return (cpu_s(running.pid) - before_s) * 1e6


def _connect(publishers: list[Publisher]) -> None:
    for node, publisher in enumerate(publishers, 1):
        publisher.emit(VizEvent(swim={"node": node, "kind": "SWIM_KIND_ALIVE"}))
        publisher.emit(VizEvent(raft={"shard": node, "term": 1, "leader_elected": {"node": node}}))
        publisher.start()
    if not all(publisher.flush(CONNECT_TIMEOUT_S) for publisher in publishers):
        raise RuntimeError(f"{len(publishers)} nodes did not connect within {CONNECT_TIMEOUT_S:g} s")


def _costs(nodes: int, seconds: float) -> Iterator[tuple[str, float]]:
    """Yield the name of each row, and its value for all nodes together."""
    with temporary_daemon() as running, on(CLIENTS), ExitStack() as stack:
        target, thread = f"127.0.0.1:{running.grpc_port}", PublisherThread()
        stack.callback(thread.stop)
        publishers = [Publisher(target, at, f"node-{at}", thread=thread) for at in range(1, nodes + 1)]
        for publisher in publishers:
            stack.callback(publisher.close, 0)
        empty_bytes, began_s = rss_bytes(running.pid), time.monotonic()
        yield "all connect at once: us of CPU", _cpu_us(running, lambda: _connect(publishers))
        yield "the same: ms until all have an ack", (time.monotonic() - began_s) * 1e3
        time.sleep(SETTLE_S)
        yield "heartbeats: us of CPU per second", cpu_share(running.pid, seconds) * 1e6
        yield "memory: KiB", (rss_bytes(running.pid) - empty_bytes) / 1024
        stats_us = _cpu_us(running, lambda: [running.get("/api/stats") for _ in range(STATS_REQUESTS)])
        yield "`/api/stats`: us of CPU", stats_us / STATS_REQUESTS
        with closing(open_page(f"http://127.0.0.1:{running.http_port}/")) as page:
            yield "the page: ms until it shows data", page.first_data_ms()
            yield "heartbeats and the open page: us of CPU per second", cpu_share(running.pid, seconds) * 1e6


def _visit(target: str, node: int, thread: PublisherThread) -> None:
    """Connect as a node, send its events, and disconnect without a leave."""
    publisher = Publisher(target, node, f"node-{node}", thread=thread)
    publisher.emit(VizEvent(swim={"node": node, "kind": "SWIM_KIND_ALIVE"}))
    fsync = {"node": node, "seg": 1, "fsync": {"ms": 2}}
    publisher.emit_all(VizEvent(owner_shard=index % SHARDS, wal=fsync) for index in range(EVENTS_OF_A_NODE - 1))
    publisher.start()
    if not publisher.close(CONNECT_TIMEOUT_S):
        raise RuntimeError(f"the events of node {node} were not stored within {CONNECT_TIMEOUT_S:g} s")


def _measure_disconnects() -> None:
    """Print the daemon's CPU time for each group of nodes."""
    costs_s = []
    with temporary_daemon() as running, on(CLIENTS), ExitStack() as stack:
        target, thread = f"127.0.0.1:{running.grpc_port}", PublisherThread()
        stack.callback(thread.stop)
        for first_node in range(1, GROUPS * GROUP_NODES, GROUP_NODES):
            before_s, began_s = cpu_s(running.pid), time.monotonic()
            for index in range(GROUP_NODES):
                _visit(target, first_node + index, thread)
                due_s = began_s + GROUP_S * (index + 1) / GROUP_NODES
                time.sleep(max(0, due_s - time.monotonic()))
            costs_s.append(cpu_s(running.pid) - before_s)
            took_s = time.monotonic() - began_s
            print(
                f"{GROUP_NODES} nodes after {first_node - 1}: {costs_s[-1]:.2f} s of CPU in {took_s:.1f} s", flush=True
            )
    print(f"the last group, times the first: {costs_s[-1] / costs_s[0]:.2f}")


def main() -> None:
    """Run the measurements and print the table."""
    parser = argparse.ArgumentParser(prog="python -m bench.nodes", description=(__doc__ or "").partition(": ")[2])
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 300, 1_000], help="sizes (%(default)s)")
    parser.add_argument("--seconds", type=float, default=8.0, help="duration of a measurement (%(default)s)")
    parser.add_argument("--disconnects", action="store_true", help="measure nodes that come and disconnect instead")
    options = parser.parse_args()
    if options.disconnects:
        _measure_disconnects()
        return
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    costs_per_node: dict[str, list[float]] = {}
    for nodes in options.nodes:
        for name, cost in _costs(nodes, options.seconds):
            costs_per_node.setdefault(name, []).append(cost / nodes)
    print("| for each node |", *(f"{nodes:,} nodes |" for nodes in options.nodes))
    print("|---" * (len(options.nodes) + 1) + "|")
    for name, costs in costs_per_node.items():
        print(f"| {name} |", *(f"{cost:,.1f} |" for cost in costs))


if __name__ == "__main__":
    main()
