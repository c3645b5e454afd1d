"""A daemon behind a bad network, another client with a good one, and what must hold at the end."""

import time
from collections.abc import Sequence
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from bench.proxy import Proxy
from bench.soak import unexplained
from bench.speed.durations import record_duration
from tests.system.process import Daemon
from tests.web.test_limits import Steady, descriptors, rss_mb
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
