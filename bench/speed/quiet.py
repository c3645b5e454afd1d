"""Measures the CPU time of the daemon while a cluster sends few events.

The reference is a handler that decodes the same messages, acknowledges them and drops their events. Each server has its
own simulated cluster, with the same events. The two are measured at the same time, so that changes of the machine
affect both.
"""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.harness.cores import CLIENTS, on
from bench.harness.daemon import Daemon
from bench.speed.servers import Server, daemon, reference
from bench.speed.table import Row

__all__ = [
    "IDLE_CLUSTER",
    "Cluster",
    "CpuShares",
    "cpu_shares",
    "publishing",
    "row",
    "temporary_daemon",
    "wait_connected",
]

CONNECT_TIMEOUT_S = 30.0
SETTLE_S = 2.0
"""Time between the first events of all nodes and the measurement. It excludes what happens once, such as imports."""
STEADY_AFTER_S = 15.0
"""After this time the log also compresses windows, and the page sends its requests at the rate of a calm cluster."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """A simulated cluster.

    :ivar rate: events per second of all nodes together.
    :ivar as_of_today: the nodes send only the events that real nodes send today.
    """

    nodes: int
    rate: int
    as_of_today: bool = False

    @property
    def options(self) -> list[str]:
        """The options for ``python -m vizd.sim``."""
        return [f"--nodes={self.nodes}", f"--rate={self.rate}", *(["--as-of-today"] if self.as_of_today else [])]


IDLE_CLUSTER = Cluster(3, 25, as_of_today=True)


@dataclass(slots=True)
class CpuShares:
    """Shares of a core, by round."""

    daemon: list[float] = field(default_factory=list)
    handler: list[float] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The median of the ratios of the rounds."""
        return median(ours / theirs for ours, theirs in zip(self.daemon, self.handler, strict=True))


@contextmanager
def temporary_daemon() -> Iterator[Daemon]:
    """Run a daemon with the default options."""
    with TemporaryDirectory(prefix="vizd-quiet-") as directory, daemon(Path(directory)) as running:
        yield running


@contextmanager
def publishing(cluster: Cluster, port: int) -> Iterator[None]:
    """Run the cluster on the cores of clients."""
    command = [sys.executable, "-m", "vizd.sim", f"--grpc=127.0.0.1:{port}", "--seed=1", *cluster.options]
    with on(CLIENTS):
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def cpu_shares(cluster: Cluster | None, rounds: int, seconds: float, settle_s: float = SETTLE_S) -> CpuShares:
    """Measure the daemon and the handler.

    :param cluster: ``None``: no node is connected.
    :param seconds: duration of a round.
    :param settle_s: the time before the first round.
    """
    found = CpuShares()
    with ExitStack() as stack:
        running = stack.enter_context(temporary_daemon())
        handler = stack.enter_context(reference("grpc_drop", "gRPC handler"))
        if cluster is not None:
            for port in (running.grpc_port, handler.port):
                stack.enter_context(publishing(cluster, port))
            wait_connected(running, cluster)
        time.sleep(settle_s)
        ours = Server("the daemon", running.pid, running.grpc_port)
        for _ in range(rounds):
            began_s, *before = time.monotonic(), ours.cpu_s, handler.cpu_s
            time.sleep(seconds)
            lasted_s = time.monotonic() - began_s
            found.daemon.append((ours.cpu_s - before[0]) / lasted_s)
            found.handler.append((handler.cpu_s - before[1]) / lasted_s)
    return found


def wait_connected(running: Daemon, cluster: Cluster) -> None:
    """Wait until all nodes have sent events.

    :raises RuntimeError: they did not within ``CONNECT_TIMEOUT_S``.
    """
    give_up_s = time.monotonic() + CONNECT_TIMEOUT_S
    while time.monotonic() < give_up_s:
        stats = running.stats()
        if len(stats["publishers"]) >= cluster.nodes and stats["total_events_received"] >= cluster.nodes:
            return
        time.sleep(0.2)
    raise RuntimeError(f"{cluster.nodes} simulated nodes did not connect within {CONNECT_TIMEOUT_S:g} s")


def row(shares: CpuShares) -> Row:
    """Return the row of the table for ``IDLE_CLUSTER``."""
    ours, theirs = median(shares.daemon), median(shares.handler)
    return Row("quiet", f"{ours:.1%} of a core", f"{theirs:.1%}", shares.ratio)
