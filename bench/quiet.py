"""Measures what the daemon costs while a cluster sends few events.

``python -m bench.quiet`` prints its memory, and the delay of an event. Its CPU time is a row of ``python -m bench``.
"""

import argparse
import random
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from websockets.sync.client import connect

from bench.harness.cores import CLIENTS, on
from bench.harness.daemon import Daemon, cpu_s, rss_bytes
from bench.harness.figures import MIB, Spread, spread
from bench.speed.servers import daemon, reference
from bench.speed.table import Row
from tests.support.processes.vizctl import VIZCTL
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["CONNECT_TIMEOUT_S", "SETTLE_S", "STEADY_AFTER_S", "cpu_row", "temporary_daemon"]

NODES = 3
EVENTS_PER_S = 25
CONNECT_TIMEOUT_S = 30.0
SETTLE_S = 2.0
"""Time between the first events of all nodes and the measurement. It excludes what happens once, such as imports."""
STEADY_AFTER_S = 15.0
"""After this time the log also compresses windows."""
MEMORY_AFTER_S = 30.0
DELAY_EVENTS = 300
"""Three of them are beyond the p99."""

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


@contextmanager
def temporary_daemon() -> Iterator[Daemon]:
    """Run a daemon with the default options."""
    with TemporaryDirectory(prefix="vizd-quiet-") as directory, daemon(Path(directory)) as running:
        yield running


@contextmanager
def _quiet_cluster(port: int) -> Iterator[None]:
    """Simulate a cluster on the cores of clients. Its nodes send only the events that real nodes send today."""
    command = [VIZCTL, "simulate", f"--grpc=127.0.0.1:{port}", "--seed=1"]
    command += [f"--nodes={NODES}", f"--rate={EVENTS_PER_S}", "--as-of-today"]
    with on(CLIENTS):
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def _wait_for_nodes(running: Daemon) -> None:
    """Wait until all nodes have sent events.

    :raises RuntimeError: they did not within ``CONNECT_TIMEOUT_S``.
    """
    give_up_s = time.monotonic() + CONNECT_TIMEOUT_S
    while time.monotonic() < give_up_s:
        stats = running.stats()
        if len(stats["publishers"]) >= NODES and stats["total_events_received"] >= NODES:
            return
        time.sleep(0.2)
    raise RuntimeError(f"{NODES} simulated nodes did not connect within {CONNECT_TIMEOUT_S:g} s")


def cpu_row(rounds: int, seconds: float, settle_s: float = SETTLE_S) -> Row:
    """Compare the daemon's CPU time with that of a handler that decodes, acks and drops the same events.

    The two are measured at the same time, so that changes of the machine affect both.

    :param seconds: duration of a round.
    :param settle_s: the time before the first round.
    """
    daemon_shares = []
    handler_shares = []
    with ExitStack() as stack:
        running = stack.enter_context(temporary_daemon())
        handler = stack.enter_context(reference("grpc_drop", "gRPC handler"))
        stack.enter_context(_quiet_cluster(running.grpc_port))
        stack.enter_context(_quiet_cluster(handler.port))
        _wait_for_nodes(running)
        time.sleep(settle_s)
        for _ in range(rounds):
            started_s = time.monotonic()
            daemon_before_s = cpu_s(running.pid)
            handler_before_s = handler.cpu_s
            time.sleep(seconds)
            elapsed_s = time.monotonic() - started_s
            daemon_shares.append((cpu_s(running.pid) - daemon_before_s) / elapsed_s)
            handler_shares.append((handler.cpu_s - handler_before_s) / elapsed_s)
    ours, theirs = median(daemon_shares), median(handler_shares)
    return Row("quiet", f"{ours:.1%} of a core", f"{theirs:.1%}", ours / theirs, by_round=tuple(daemon_shares))


def _daemon_mib() -> float:
    with temporary_daemon() as running, _quiet_cluster(running.grpc_port):
        _wait_for_nodes(running)
        time.sleep(MEMORY_AFTER_S)
        return rss_bytes(running.pid) / MIB


def _libraries_mib() -> float:
    with subprocess.Popen([sys.executable, "-c", _LIBRARIES], stdout=subprocess.PIPE) as libraries:
        assert libraries.stdout is not None
        libraries.stdout.readline()
        size_bytes = rss_bytes(libraries.pid)
        libraries.kill()
    return size_bytes / MIB


def _delays_ms() -> Spread | None:
    """Measure the time from ``emit`` to a client with the query of the page, for single events at random times."""
    chance = random.Random(1)
    delays_ms = []
    with temporary_daemon() as running, on(CLIENTS), ExitStack() as stack:
        url = f"ws://127.0.0.1:{running.http_port}/ws/events?json=true&max_kbps=150&incidents=true"
        publisher = Publisher(f"127.0.0.1:{running.grpc_port}", 1, "node-1")
        publisher.start()
        stack.callback(publisher.close, 0)
        with connect(url, compression=None) as client:
            for _ in range(1 + DELAY_EVENTS):
                time.sleep(chance.expovariate(EVENTS_PER_S))
                emitted_s = time.monotonic()
                publisher.emit(VizEvent(wal={"node": 1, "fsync": {"ms": 2}}))
                while "Fsync" not in client.recv(CONNECT_TIMEOUT_S):
                    pass
                delays_ms.append((time.monotonic() - emitted_s) * 1000)
    # The first event has waited for the connection.
    return spread(delays_ms[1:])


def main() -> None:
    """Print the memory and the delay."""
    argparse.ArgumentParser(prog="python -m bench.quiet", description=__doc__).parse_args()
    print(f"memory with {NODES} nodes: {_daemon_mib():.0f} MiB; the libraries alone: {_libraries_mib():.0f} MiB")
    print(f"from emit to a dashboard: {_delays_ms()} ms")


if __name__ == "__main__":
    main()
