"""``python -m bench.nodes``: measure how the cost of the daemon grows with the number of nodes.

Each node is a publisher of the client library. It reports that it is alive and leads one shard, and then sends only
heartbeats. All costs are for one node, so a row that does not rise means linear growth.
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


def main() -> None:
    """Run the measurements and print the table."""
    parser = argparse.ArgumentParser(prog="python -m bench.nodes", description=(__doc__ or "").partition(": ")[2])
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 300, 1_000], help="sizes (%(default)s)")
    parser.add_argument("--seconds", type=float, default=8.0, help="duration of a measurement (%(default)s)")
    options = parser.parse_args()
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
