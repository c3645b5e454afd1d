"""``python -m bench.quiet``: measure what the daemon costs while little happens.

It prints a table with CPU time, memory, the duration of ``twistd vizd --check``, the cost of the page, the delay of
events, and the memory that remains after a burst.
"""

import argparse
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from statistics import median

from websockets.sync.client import connect

from bench.harness.cores import CLIENTS, SERVER, on
from bench.harness.daemon import cpu_share, rss_bytes, rss_peak_bytes, twistd
from bench.harness.figures import MIB, spread
from bench.speed.publisher import Publisher as FastPublisher
from bench.speed.quiet import (
    CONNECT_TIMEOUT_S,
    IDLE_CLUSTER,
    SETTLE_S,
    STEADY_AFTER_S,
    Cluster,
    cpu_shares,
    publishing,
    temporary_daemon,
    wait_connected,
)
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

CLUSTERS = (
    ("no nodes", None, 0.004),
    ("3 nodes, 25 events/s", IDLE_CLUSTER, 0.034),
    ("5 nodes, 500 events/s", Cluster(5, 500), 0.06),
    ("100 nodes, 100 events/s", Cluster(100, 100), 0.08),
)
"""The name of each row, its cluster, and its target as a share of a core."""
MEMORY_TARGET_MIB = 95
CHECK_TARGET_S = 0.8
DELAY_TARGET_MS = 70
DELAY_EVENTS = 300
BURST_RATE, BURST_EVENTS = 100_000, 1_000_000
AFTER_BURST_S = 45.0
"""The newest 40 windows are not compressed, and a cluster without events has one window a second."""

_LIBRARIES = """
import twisted.scripts.twistd, twisted.internet.reactor, twisted.web.server, autobahn.twisted.websocket
import asyncio, grpc, msgpack, msgspec, prometheus_client, vizd.wire.vizd_pb2, zstandard
async def serve():
    server = grpc.aio.server()
    server.add_insecure_port("127.0.0.1:0")
    await server.start()
    print(flush=True)
    await server.wait_for_termination()
asyncio.run(serve())
"""
"""A program that imports the libraries of the daemon, starts a gRPC server without methods, and prints a line."""


def _clusters(rounds: int, seconds: float) -> Iterator[str]:
    for name, cluster, target in CLUSTERS:
        found = cpu_shares(cluster, rounds, seconds, STEADY_AFTER_S if cluster else SETTLE_S)
        yield f"| {name} | {median(found.daemon):.1%} of a core | handler: {median(found.handler):.1%} | {target:.1%} |"


def _memory(rounds: int, seconds: float) -> Iterator[str]:
    with ExitStack() as stack:
        running = stack.enter_context(temporary_daemon())
        stack.enter_context(publishing(IDLE_CLUSTER, running.grpc_port))
        wait_connected(running, IDLE_CLUSTER)
        time.sleep(rounds * seconds)
        ours = rss_bytes(running.pid) / MIB
    with subprocess.Popen([sys.executable, "-c", _LIBRARIES], stdout=subprocess.PIPE) as libraries:
        assert libraries.stdout is not None
        libraries.stdout.readline()
        theirs = rss_bytes(libraries.pid) / MIB
        libraries.kill()
    yield f"| memory with 3 nodes | {ours:.0f} MiB | the libraries alone: {theirs:.0f} MiB | {MEMORY_TARGET_MIB} MiB |"


def _check(rounds: int, _: float) -> Iterator[str]:
    times_s = []
    with on(SERVER):
        for _round in range(rounds + 1):  # The first one compiles the modules if that has not been done yet.
            before = os.times()
            subprocess.run([twistd(), "vizd", "--check"], check=True, stdout=subprocess.DEVNULL)
            after = os.times()
            times_s.append(sum(after[2:4]) - sum(before[2:4]))
    yield f"| `twistd vizd --check`, CPU time | {median(times_s[1:]):.2f} s | | {CHECK_TARGET_S:g} s |"


def _page(rounds: int, seconds: float) -> Iterator[str]:
    """Measure in turn with and without the page, which receives the events of the same cluster."""
    from tests.support.page.chromium import open_page  # It needs Chromium, and the other rows do not.

    added = []
    with ExitStack() as stack:
        running = stack.enter_context(temporary_daemon())
        stack.enter_context(publishing(IDLE_CLUSTER, running.grpc_port))
        wait_connected(running, IDLE_CLUSTER)
        time.sleep(STEADY_AFTER_S)
        for _round in range(rounds):
            without = cpu_share(running.pid, seconds)
            with on(CLIENTS):
                page = open_page(f"http://127.0.0.1:{running.http_port}/")
            try:
                page.first_data_ms()
                time.sleep(STEADY_AFTER_S)
                added.append(cpu_share(running.pid, seconds) - without)
            finally:
                page.close()
    yield f"| the built-in page, open, with 3 nodes | +{median(added):.1%} of a core | | |"


def _delay(_rounds: int, _seconds: float) -> Iterator[str]:
    """Measure the time from ``emit`` to a client with the query of the page, for single events at random times."""
    chance, delays_ms = random.Random(1), []
    with temporary_daemon() as running, on(CLIENTS), ExitStack() as stack:
        url = f"ws://127.0.0.1:{running.http_port}/ws/events?json=true&max_kbps=150&incidents=true"
        publisher = Publisher(f"127.0.0.1:{running.grpc_port}", 1, "node-1")
        publisher.start()
        stack.callback(publisher.close, 0)
        with connect(url) as client:
            for _ in range(1 + DELAY_EVENTS):  # The first one waits for the connection.
                time.sleep(chance.expovariate(IDLE_CLUSTER.rate))
                began_s = time.monotonic()
                publisher.emit(VizEvent(wal={"node": 1, "fsync": {"ms": 2}}))
                while "Fsync" not in client.recv(CONNECT_TIMEOUT_S):
                    pass
                delays_ms.append((time.monotonic() - began_s) * 1000)
    late = spread(delays_ms[1:])
    assert late is not None
    yield f"| from `emit` to a dashboard | p50 {late.p50:.0f} ms, p99 {late.p99:.0f} ms | | {DELAY_TARGET_MS} ms |"


def _burst(_rounds: int, _seconds: float) -> Iterator[str]:
    with temporary_daemon() as running, FastPublisher(running.grpc_port) as publisher:
        before_bytes = rss_bytes(running.pid)
        publisher.publish(BURST_RATE)
        while publisher.sent().sent < BURST_EVENTS:
            time.sleep(0.1)
        publisher.finish(CONNECT_TIMEOUT_S)
        time.sleep(AFTER_BURST_S)
        kept, peak = ((read(running.pid) - before_bytes) / MIB for read in (rss_bytes, rss_peak_bytes))
    name = f"memory {AFTER_BURST_S:g} s after a burst of {BURST_EVENTS:,} events"
    yield f"| {name} | +{kept:.0f} MiB | during the burst: +{peak:.0f} MiB | |"


PARTS: dict[str, Callable[[int, float], Iterator[str]]] = {
    "cpu": _clusters,
    "memory": _memory,
    "check": _check,
    "page": _page,
    "delay": _delay,
    "burst": _burst,
}


def main() -> None:
    """Run the measurements and print the table."""
    parser = argparse.ArgumentParser(prog="python -m bench.quiet", description=(__doc__ or "").partition(": ")[2])
    parser.add_argument("--only", nargs="+", choices=PARTS, metavar="NAME", default=list(PARTS),
                        help=f"measure only some of {', '.join(PARTS)}")  # fmt: skip
    parser.add_argument("--rounds", type=int, default=3, help="results are medians of the rounds (%(default)s)")
    parser.add_argument("--seconds", type=float, default=10.0, help="duration of a round (%(default)s)")
    options = parser.parse_args()
    print("| | daemon | reference | target |\n|---|---|---|---|", flush=True)
    for name in options.only:
        for line in PARTS[name](options.rounds, options.seconds):
            print(line, flush=True)


if __name__ == "__main__":
    main()
