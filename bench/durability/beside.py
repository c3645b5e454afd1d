"""Compares the reactor delay and the lateness of live windows with the log on disk and with the log in memory."""

import asyncio
import json
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import websockets

from bench.durability.writing import RATE
from bench.harness.daemon import Daemon
from bench.harness.figures import Spread, spread
from tests.support.processes.vizctl import VIZCTL

__all__ = ["late_with"]

WARM_UP_S = 3.0
KEYS = ('"window_start":', '"window_end":')


def late_with(seconds: float, directory: Path) -> Iterator[str]:
    """Yield the rows of the table. Each column is measured with its own daemon, simulated cluster and live client."""
    late_in_memory, lag_in_memory = _measure(seconds, directory)
    late_on_disk, lag_on_disk = _measure(seconds, directory, f"--data-dir={directory / 'beside'}")
    rows = (
        ("time by which a window exceeds 50 ms, p99", lag_in_memory.p99, lag_on_disk.p99),
        ("delay of a batch, p50", late_in_memory.p50, late_on_disk.p50),
        ("delay of a batch, p99", late_in_memory.p99, late_on_disk.p99),
    )
    for name, in_memory_ms, on_disk_ms in rows:
        yield f"| at {RATE:,} events/s: {name} | {in_memory_ms:.1f} ms | {on_disk_ms:.1f} ms |"


def _measure(seconds: float, directory: Path, *options: str) -> tuple[Spread, Spread]:
    """Return the lateness and the excess length of the windows of a daemon with these options, in milliseconds."""
    daemon = Daemon(directory, *options)
    cluster = subprocess.Popen(
        [VIZCTL, "simulate", "--grpc", f"127.0.0.1:{daemon.grpc_port}", "--rate", str(RATE)],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        asyncio.run(lateness(daemon.http_port, WARM_UP_S))
        late, too_long = (spread(each) for each in asyncio.run(lateness(daemon.http_port, seconds)))
    finally:
        cluster.terminate()
        cluster.wait()
        daemon.kill()
    if late is None or too_long is None:
        raise RuntimeError("no window arrived")
    return late, too_long


async def lateness(port: int, seconds: float) -> tuple[list[float], list[float]]:
    """Return the lateness of each batch received in this time, and the excess length of its window, in milliseconds."""
    late_ms, long_ms = [], []
    give_up_s = time.monotonic() + seconds
    url = f"ws://127.0.0.1:{port}/ws/events?json=true&state=false"
    async with websockets.connect(url, max_size=None, compression=None, open_timeout=60) as client:
        await client.recv()
        while time.monotonic() < give_up_s or not late_ms:
            text = await client.recv()
            now_ms = time.time() * 1000
            if KEYS[0] not in text:  # A gap, if the machine is too busy for this client.
                continue
            start, end = (json.loads(text[text.index(key) + len(key) :].split(",", 1)[0]) for key in KEYS)
            late_ms.append(now_ms - end)
            long_ms.append(end - start - 50)
    return late_ms, long_ms
