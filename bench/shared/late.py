"""Measures the size of a cluster's history in Redis, and how long a daemon needs to start with it."""

import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

from bench.harness.daemon import Daemon, rss_bytes
from bench.harness.fresh import in_fresh_process
from bench.harness.logged import Filler
from bench.harness.simulated import NODES
from tests.support.processes.redis_server import RedisServer
from vizd.config.reading import read_config
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, STREAM

__all__ = ["late"]

ROUNDS = 3
MAX_MB = 4_096
MIB = 1 << 20


def late(server: RedisServer, minutes: int, rate: int) -> None:
    """Measure and print a row.

    :param rate: events per second.
    """
    server.ask("FLUSHALL")
    empty_s, _ = _started(server)
    server.ask("FLUSHALL")
    events = in_fresh_process(_fill, server.url, minutes, rate)
    stream, keyframes = _size_bytes(server, STREAM), _size_bytes(server, KEYFRAMES) + _size_bytes(server, FOLDS)
    start_s, rss = _started(server)
    print(
        f"{rate:>8,}{minutes:>9}{events:>13,}{stream / events:>15.1f}{keyframes / MIB:>15.1f}"
        f"{start_s:>9.1f}{empty_s:>8.1f}{rss / MIB:>9,.0f}",
        flush=True,
    )


def _size_bytes(server: RedisServer, key: str) -> int:
    return int(server.ask("MEMORY", "USAGE", key, "SAMPLES", "0").strip() or 0)


def _started(server: RedisServer) -> tuple[float, int]:
    """Return the time until a daemon listens, in seconds, and its memory at that moment."""
    took_s, rss = [], 0
    for _ in range(ROUNDS):
        with tempfile.TemporaryDirectory() as place:
            began_s = time.monotonic()
            daemon = Daemon(Path(place), f"--redis-url={server.url}", f"--buffer-mb={MAX_MB}")
            took_s.append(time.monotonic() - began_s)
            rss = rss_bytes(daemon.pid)
            daemon.kill()
    return median(took_s), rss


def _fill(url: str, minutes: int, rate: int) -> int:
    """Append events as a daemon does, with folds and keyframes, at full speed. Return the number of events."""
    from twisted.internet import reactor as global_reactor
    from twisted.internet.defer import ensureDeferred

    from vizd.daemon.shared_log import open_shared_log

    reactor: Any = global_reactor
    found: list[Any] = []

    async def work() -> int:
        config = read_config({"redis-url": url, "buffer-mb": str(MAX_MB), "coalesce-ms": "10"}, {})
        shared = await open_shared_log(config, reactor)
        for node in range(1, NODES + 1):
            await shared.log.nodes.claim(node)
        filler = Filler(shared.log, rate, time.time_ns() // 1_000_000 - minutes * 60_000)
        for second in range(5, minutes * 60 + 1, 5):
            filler.fill(second / 60)
            await shared.log.flush()
        await shared.log.close()
        return shared.log.head.total_events

    done: Callable[[Any], None] = found.append
    ensureDeferred(work()).addBoth(done).addBoth(lambda _: reactor.stop())
    reactor.run(installSignalHandlers=False)
    if not isinstance(found[0], int):
        raise found[0].value
    return found[0]
