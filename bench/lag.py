"""Measure how late live windows arrive while the log seals blocks, trims segments and is read.

    python -m bench.lag [--rate 10000] [--seconds 20]

Each row has its own daemon, simulated cluster and live client of all events, as separate processes. Lateness is the
time of receipt minus ``window_end``, by the same clock. ``tick`` is how much longer than 50 ms the windows were.
"""

import argparse
import asyncio
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import websockets

from bench.accounting.measured import Spread, spread
from bench.harness.daemon import Daemon

NEVER_SEAL = "import vizd.eventlog.base as log; log.PLAIN_MS = 10**12"
READ_FOR_EVER = """
import sys, urllib.request
while True:
    with urllib.request.urlopen(sys.argv[1]) as answer:
        while answer.read(1 << 20):
            pass
"""
ROWS: list[tuple[str, list[str], str, str]] = [
    ("no sealing, trimming or reading", [], NEVER_SEAL, ""),
    ("sealing", [], "", ""),
    ("sealing and trimming", ["--buffer-mb=16"], "", ""),
    ("sealing, and continuous reads of all of /api/history", [], "", "/api/history"),
    ("sealing, and continuous reads of one type", [], "", "/api/history?types=raft"),
]
"""Each row: name, options of the daemon, Python code that its process runs first, and the path that is read."""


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


KEYS = ('"window_start":', '"window_end":')


def row(options: list[str], first: str, read: str, rate: int, seconds: float) -> tuple[Spread | None, Spread | None]:
    """Return lateness and excess length of windows, measured after the log has begun to seal and trim."""
    with tempfile.TemporaryDirectory() as directory:
        daemon = Daemon(Path(directory), *options, before=first)
        others = [
            subprocess.Popen(
                [sys.executable, "-m", "vizd.sim", "--grpc", f"127.0.0.1:{daemon.grpc_port}", "--rate", str(rate)],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
        ]
        try:
            asyncio.run(lateness(daemon.http_port, seconds / 2))
            if read:
                url = f"http://127.0.0.1:{daemon.http_port}{read}"
                others.append(subprocess.Popen([sys.executable, "-c", READ_FOR_EVER, url]))
            late_ms, long_ms = asyncio.run(lateness(daemon.http_port, seconds))
        finally:
            for other in others:
                other.kill()
                other.wait()
            daemon.kill()
    return spread(late_ms), spread(long_ms)


def main() -> None:
    """Measure and print all rows."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=10_000)
    parser.add_argument("--seconds", type=float, default=20.0)
    options = parser.parse_args()
    for name, daemon_options, first, read in ROWS:
        late, long = row(daemon_options, first, read, options.rate, options.seconds)
        print(f"{name}: late {late} ms; tick {long} ms", flush=True)


if __name__ == "__main__":
    main()
