"""Compares the reactor delay and the lateness of live windows with the log on disk and with the log in memory."""

import asyncio
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from bench.accounting.measured import spread
from bench.durability.writing import RATE
from bench.harness.daemon import Daemon
from bench.lag import lateness

__all__ = ["late_with"]

WARM_UP_S = 3.0


def late_with(seconds: float, directory: Path) -> Iterator[str]:
    """Yield the rows of the table, each measured with its own daemon, simulated cluster and live client."""
    for name, options in (("in memory", []), ("on disk", [f"--data-dir={directory / 'beside'}"])):
        daemon = Daemon(directory, *options)
        cluster = subprocess.Popen(
            [sys.executable, "-m", "vizd.sim", "--grpc", f"127.0.0.1:{daemon.grpc_port}", "--rate", str(RATE)],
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
        yield (
            f"| live at 10,000 events/s, {name}: reactor's lag p99; a window late p50, p99 | {too_long.p99:.1f} ms;"
            f" {late.p50:.1f} ms, {late.p99:.1f} ms |"
        )
