"""Measures how long a crowd of dashboards that connect at once needs until the last one is live.

Each needs the state of 50 of 1,024 shards first. The reference is the same number of dashboards without a state, a
filter and a budget, at the same daemon.
"""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.harness.daemon import Daemon, cpu_s
from bench.speed.crowd import Crowd
from bench.speed.servers import daemon
from bench.speed.table import Row

__all__ = ["rows"]

SHARDS = 1_024
RATE = 2_000
FILTERS = 20
SHARDS_PER_FILTER = 50
CROWDS = (("joining-budget", 900, "&max_kbps=150"), ("joining-plain", 200, ""))
"""The key of each row, its number of dashboards, and their budget."""
FILL_S = 35.0
"""After this time, the state has about 55,000 keys."""
POLL_S = 0.2
SETTLE_S = 1.0
TIMEOUT_S = 120.0


@dataclass(frozen=True, slots=True)
class Joined:
    """How one crowd has joined.

    :ivar seconds: from the first connection until the last dashboard was live.
    :ivar cpu_s: the CPU time of the daemon meanwhile, and in up to ``POLL_S`` more.
    """

    seconds: float
    cpu_s: float


@contextmanager
def _cluster(running: Daemon) -> Iterator[None]:
    """Let a simulated cluster publish to the daemon."""
    vizctl = Path(sys.executable).with_name("vizctl")
    options = [f"--grpc=127.0.0.1:{running.grpc_port}", f"--shards={SHARDS}", f"--rate={RATE}", "--scenario=healthy"]
    with subprocess.Popen([vizctl, "simulate", *options], stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def _filtered_query(dashboard: int) -> str:
    first_shard = dashboard % FILTERS * SHARDS_PER_FILTER
    shards = ",".join(map(str, range(first_shard, first_shard + SHARDS_PER_FILTER)))
    return f"json=true&shards={shards}"


def _join(running: Daemon, crowd: Crowd, queries: Sequence[str]) -> Joined:
    """Connect a dashboard for each query, and disconnect them when all are live.

    :raises TimeoutError: some are not live after ``TIMEOUT_S``.
    """
    began_s = time.time()
    began_cpu_s = cpu_s(running.pid)
    crowd.connect(running.http_port, queries)
    while time.time() - began_s < TIMEOUT_S:
        live_at_ms = [at_ms for at_ms in crowd.counts().live_at_ms if at_ms is not None]
        if len(live_at_ms) == len(queries):
            joined = Joined(max(live_at_ms) / 1000 - began_s, cpu_s(running.pid) - began_cpu_s)
            crowd.leave()
            time.sleep(SETTLE_S)
            return joined
        time.sleep(POLL_S)
    raise TimeoutError(f"some of {len(queries)} dashboards are not live after {TIMEOUT_S:g} s")


def rows(tell: Callable[[str], None]) -> Iterator[Row]:
    """Measure the rows of the table."""
    with (
        TemporaryDirectory(prefix="vizd-joining-") as directory,
        daemon(Path(directory), "--max-clients=2000") as running,
        _cluster(running),
        Crowd() as crowd,
    ):
        time.sleep(FILL_S)
        for key, count, budget in CROWDS:
            reference = _join(running, crowd, ["json=true&state=false"] * count)
            measured = _join(running, crowd, [_filtered_query(at) + budget for at in range(count)])
            tell(f"  {count} dashboards: {measured}, reference: {reference}")
            note = f"CPU time: {measured.cpu_s:.1f} s; reference: {reference.cpu_s:.1f} s"
            ratio = measured.seconds / reference.seconds
            yield Row(key, f"{measured.seconds:.1f} s", f"{reference.seconds:.1f} s", ratio, note)
