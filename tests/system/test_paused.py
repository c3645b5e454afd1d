"""Daemons that are paused for longer than a node may be silent, as on a suspended machine."""

import signal
import time

from tests.support.processes.daemon import Daemon
from tests.support.processes.shared_case import SharedCase
from vizd.ingest.publish import SILENT_AFTER_S

SHORT_PINGS = f"""
from vizd.web.websocket import liveness
liveness.INACTIVITY_TIMEOUT_S, liveness.PING_EVERY_S = {SILENT_AFTER_S + 1}, 1
"""


class PausedTests(SharedCase):
    def disconnected(self, daemon: Daemon) -> dict[str, int]:
        """Return how often each node has disconnected, according to the daemon."""
        nodes = daemon.get("/api/coverage")[1]["nodes"]
        return {node["name"]: len(node["disconnected"]) for node in nodes}

    def test_nodes_clients_and_redis_are_not_blamed_for_the_pause(self) -> None:
        self.redis()
        shared, other, alone = self.daemon(), self.daemon(), Daemon(prelude=SHORT_PINGS)
        self.addCleanup(alone.kill)
        self.enterContext(alone.watch(max_queue=None))
        for number in (1, 2, 3):
            self.client(other, number, f"of-other-{number}")
            self.client(alone, number, f"of-alone-{number}")
        shared.wait_until(lambda: len(self.disconnected(shared)) == len(self.disconnected(alone)) == 3)
        for daemon in (shared, alone):
            daemon.process.send_signal(signal.SIGSTOP)
        time.sleep(SILENT_AFTER_S + 2)  # The pause itself.
        for daemon in (shared, alone):
            daemon.process.send_signal(signal.SIGCONT)
            resumed_ms = daemon.get("/api/stats")[1]["uptime_ms"]
            # It checks all nodes within a second.
            daemon.wait_for_stats(lambda stats, since_ms=resumed_ms: stats["uptime_ms"] > since_ms + 1_500)
        self.assertEqual(set(self.disconnected(other).values()), {0})
        self.assertEqual(set(self.disconnected(alone).values()), {0})
        self.assertFalse(other.has_said("ABORTED"))
        self.assertFalse(shared.has_said("Redis has not answered"))
        self.assertEqual(alone.get("/api/stats")[1]["connected_clients"], 1)
