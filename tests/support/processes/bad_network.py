"""A daemon behind a bad network, another client with a good one, and what must hold at the end."""

import resource
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.durations import record_duration
from tests.support.log_lines import unexplained
from tests.support.processes.daemon import Daemon, hear
from tests.support.tcp_proxy import Proxy
from vizd.wire.vizd_pb2 import VizEvent

MORE_MB = 60.0
"""Additional memory: for what a test publishes itself, and for the buffers of gRPC."""
SPARE_DESCRIPTORS = 3
"""Additional file descriptors, for requests at that moment."""


def numbered(first: int, count: int) -> list[VizEvent]:
    """Return events with consecutive numbers."""
    return [VizEvent(ts_ms=1, wal={"node": 1, "seg": 7, "fsync": {"ms": ms}}) for ms in range(first, first + count)]


def numbers(events: Sequence[Any]) -> list[int]:
    """Return the numbers of received events."""
    return [event["event"]["data"]["kind"]["ms"] for event in events]


class FaultCase(SynchronousTestCase):
    """Each test has a daemon, and creates the proxies that it needs.

    At the end, the other client must have received all its answers, no connection may have been left open, and
    every line of the daemon's log must be an expected one.
    """

    def setUp(self) -> None:
        self.daemon = Daemon("--coalesce-ms", "10")
        self.addCleanup(self.daemon.kill)
        # The daemon keeps what it opens for its first clients, so these connect before the measurement.
        with self.daemon.watch():
            pass
        warm = self.daemon.publisher(99, "before")
        warm.close()
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 0)
        self._descriptors, self._rss_mb = descriptors(self.daemon), rss_mb(self.daemon)
        self._steady = Steady(self.daemon)
        self.addCleanup(self._steady.end)

    def proxy(self, target: int) -> Proxy:
        """Return a proxy in front of a port of the daemon."""
        proxy = Proxy(target)
        self.addCleanup(proxy.close)
        return proxy

    def assert_unharmed(self) -> None:
        """Check the daemon after the clients behind the proxies have disconnected."""
        self._steady.end()
        self.assertGreater(self._steady.pongs, 0)
        record_duration("bad-network", self._steady.slowest_s)
        most = self._descriptors + SPARE_DESCRIPTORS
        self.daemon.wait_until(lambda: descriptors(self.daemon) <= most)
        self.assertLess(rss_mb(self.daemon) - self._rss_mb, MORE_MB)
        self.assertEqual(self.daemon.end(), 0)
        self.assertEqual(unexplained(self.daemon.lines[:-1]), [])

    def stored(self) -> list[int]:
        """Return the numbers of all events in the daemon's history."""
        status, answer = self.daemon.get(f"/api/history?from=0&to={time.time_ns() // 1_000_000 + 60_000}&types=wal")
        self.assertEqual(status, 200)
        return [number for batch in answer["batches"] for number in numbers(batch["events"])]


class Steady:
    """A client that sends pings continuously, in a thread.

    :ivar slowest_s: the longest time until a pong.
    :ivar pongs: the number of answered pings.
    """

    def __init__(self, daemon: Daemon, **options: Any) -> None:
        self._socket = daemon.watch(**options)
        hear(self._socket)
        self._is_over = False
        self.slowest_s = 0.0
        self.pongs = 0
        self._failure: Exception | None = None
        self._thread = threading.Thread(target=self._look)
        self._thread.start()

    def _look(self) -> None:
        try:
            while not self._is_over or not self.pongs:
                self._ping()
                time.sleep(0.02)  # 50 a second, below the limit of a client.
        except Exception as failure:
            self._failure = failure

    def _ping(self) -> None:
        began_s = time.monotonic()
        self._socket.send('{"type":"ping"}')
        while hear(self._socket)["type"] != "pong":
            pass
        self.slowest_s = max(self.slowest_s, time.monotonic() - began_s)
        self.pongs += 1

    def end(self) -> None:
        """Disconnect. Raise the error if the connection has ended before, or a ping was not answered."""
        self._is_over = True
        self._thread.join()
        self._socket.close()
        if self._failure is not None:
            raise self._failure


def rss_mb(daemon: Daemon) -> float:
    """Return the memory of the process."""
    pages = int(Path(f"/proc/{daemon.process.pid}/statm").read_text().split()[1])
    return pages * resource.getpagesize() / 1e6


def descriptors(daemon: Daemon) -> int:
    """Return the number of files that the process has open."""
    return sum(1 for _ in Path(f"/proc/{daemon.process.pid}/fd").iterdir())
