"""Measures the intended use of the daemon: many dashboards with a budget and a busy cluster, on one core.

The reference is the raw loop, which sends one of the daemon's frames to as many clients, and receives no events.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

import websockets.sync.client

from bench.harness.daemon import cpu_s
from bench.harness.figures import Spread, spread
from bench.speed.crowd import Crowd
from bench.speed.ingest import LEAST_WINDOWS_PER_S, STEADY_AFTER_S, WATCHING_QUERY
from bench.speed.publisher import Publisher
from bench.speed.servers import daemon, reference
from bench.speed.table import Row

__all__ = ["FILTERS", "row"]

DASHBOARDS = 1_000
KBPS = 150
RATES = (100_000, 40_000, 20_000, 10_000, 5_000)
"""Events per second. The first is that of the target; the others are tried until the daemon is fast enough."""
NODES = 10
OPTIONS = ("--buffer-mb=2000", "--max-clients=2000")
SECONDS = 10.0
JOIN_S = 4.0
"""The time in which the new clients join their streams."""
BEYOND_MS = 50
LEAST_RATE_SHARE = 0.99
FILTERS = (
    "", "types=raft,swim,shard", "types=wal", "types=lsm", "types=lsm,compaction", "types=compaction",
    *(f"nodes={node}" for node in range(1, 9)), "nodes=9,10", "shards=1,2,3", "shards=4,5,6,7", "shards=8&types=wal",
    "nodes=1,2&types=lsm,raft", "nodes=3&shards=1,2,9",
)  # fmt: skip
"""20 distinct filters that users typically have: all events, a type, a node, some shards."""
_QUERIES = [f"json=true&max_kbps={KBPS}&{FILTERS[at % len(FILTERS)]}".rstrip("&") for at in range(DASHBOARDS)]
CAUGHT_UP_MS, MAX_CATCH_UP_S = 1_000, 120


@dataclass(frozen=True, slots=True)
class Served:
    """The measurements.

    :ivar offered: events per second that the nodes try to send.
    :ivar rate: acked events per second.
    :ivar windows_per_s: windows per second of a client that reads without delay.
    :ivar frame: a batch for a dashboard without a filter.
    """

    offered: int
    cpu_share: float
    rate: float
    late: Spread
    windows_per_s: float
    gaps: int
    closed: int
    frame: bytes = field(repr=False)

    @property
    def faults(self) -> tuple[str, ...]:
        """The violated conditions."""
        faults = []
        if self.rate < LEAST_RATE_SHARE * self.offered:
            faults.append(f"{self.rate:,.0f} events/s were accepted instead of {self.offered:,}")
        if self.windows_per_s < LEAST_WINDOWS_PER_S:
            faults.append(f"{self.windows_per_s:.1f} windows/s instead of 20")
        if self.gaps or self.closed:
            faults.append(f"{self.gaps} gaps were declared, {self.closed} connections closed")
        return tuple(faults)


def _serve(rate: int) -> Served:
    with (
        TemporaryDirectory(prefix="vizd-dashboards-") as directory,
        daemon(Path(directory), *OPTIONS) as running,
        Publisher(running.grpc_port, nodes=NODES, is_real_mix=True) as publisher,
        Crowd() as crowd,
        Crowd() as watching,
    ):
        watching.connect(running.http_port, [WATCHING_QUERY])
        crowd.connect(running.http_port, _QUERIES)
        time.sleep(JOIN_S)
        publisher.publish(rate)
        time.sleep(STEADY_AFTER_S)
        watching.counts()
        before, used_s = publisher.sent(), cpu_s(running.pid)
        counts = crowd.over(SECONDS)
        after, used_s = publisher.sent(), cpu_s(running.pid) - used_s
        windows = watching.counts()
        late = spread(counts.late_ms)
        if late is None:
            raise RuntimeError(f"no batch for {DASHBOARDS} dashboards in {counts.seconds:.1f} s")
        lasted_s, windows_per_s = after.at_s - before.at_s, windows.batches[0] / windows.seconds
        crowd.leave()
        return Served(
            rate, used_s / lasted_s, (after.stored - before.stored) / lasted_s, late, windows_per_s, counts.gaps,
            counts.closed, _captured(running.http_port),
        )  # fmt: skip


def _catch_up_text(rate: int) -> str:
    """Measure how long dashboards that connect at once need for the state and the windows that arrive meanwhile."""
    with (
        TemporaryDirectory(prefix="vizd-dashboards-") as directory,
        daemon(Path(directory), *OPTIONS) as running,
        Publisher(running.grpc_port, nodes=NODES, is_real_mix=True) as publisher,
        Crowd() as crowd,
    ):
        publisher.publish(rate)
        time.sleep(JOIN_S)
        began_s, result = time.monotonic(), f"some are still behind after {MAX_CATCH_UP_S} s"
        crowd.connect(running.http_port, _QUERIES)
        while time.monotonic() - began_s < MAX_CATCH_UP_S:
            crowd.over(2)
            if max(each["lag_ms"] for each in running.stats()["clients"]) < CAUGHT_UP_MS:
                result = f"the last is live after {time.monotonic() - began_s:.0f} s"
                break
        crowd.leave()
    return f"at {rate:,} events/s, if all connect at once: {result}"


def _captured(port: int) -> bytes:
    """Return the next batch for a dashboard without a filter."""
    url = f"ws://127.0.0.1:{port}/ws/events?json=true&state=false&max_kbps={KBPS}"
    with websockets.sync.client.connect(url, compression=None) as client:
        return next(text for each in client if b'"window_end"' in (text := str(each).encode()))


def _raw_p99_ms(frame: bytes) -> float:
    """Return the lateness of the raw loop, when it sends this frame as often as the budget allows."""
    with TemporaryDirectory(prefix="vizd-dashboards-") as directory, Crowd() as crowd:
        path = Path(directory) / "frame"
        path.write_bytes(frame)
        with reference("raw_loop", "raw loop", f"--frame={path}", f"--per-second={KBPS * 125 / len(frame)}") as server:
            crowd.connect(server.port, [server.query] * DASHBOARDS)
            time.sleep(1)
            late = spread(crowd.over(SECONDS).late_ms)
    assert late is not None
    return late.p99


def row(tell: Callable[[str], None]) -> Row:
    """Measure the row of the table. Its note has the highest of ``RATES`` at which the target is met."""
    found, note = [], f"{BEYOND_MS} ms are also exceeded at {RATES[-1]:,} events/s"
    for rate in RATES:
        found.append(served := _serve(rate))
        tell(f"  {served}")
        if served.late.p99 <= BEYOND_MS and not served.faults:
            note = f"at {rate:,} events/s: p99 of {served.late.p99:.0f} ms, and {served.cpu_share:.0%} of the core"
            break
    note += f"; {_catch_up_text(RATES[-1])}"
    p99_ms, raw_ms = found[0].late.p99, _raw_p99_ms(found[-1].frame)
    return Row(
        "dashboards", f"{p99_ms:,.0f} ms", f"{raw_ms:.0f} ms", p99_ms / raw_ms, note, found[0].faults,
        p99_ms / BEYOND_MS,
    )  # fmt: skip
