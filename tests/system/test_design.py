"""The design that the daemon must keep:

A Twisted service hierarchy runs Autobahn WebSocket and twisted.web resources on the reactor, with a LoopingCall
coalescer and gRPC ingest bridged in via a thread. ``twistd -n vizd`` starts it.
"""

import json
import sys

import msgpack
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.paths import ROOT
from tests.support.processes.daemon import TIMEOUT_S, Daemon

OBSERVED_TWISTD = [sys.executable, "-P", str(ROOT / "tests/support/processes/observed_twistd.py"), "-n"]


class DesignTests(SynchronousTestCase):
    def test_the_running_daemon_has_its_design(self) -> None:
        daemon = Daemon("--coalesce-ms", "70", twistd=OBSERVED_TWISTD)
        self.addCleanup(daemon.kill)
        with daemon.watch("?state=false") as ws:
            self.assertEqual(msgpack.unpackb(ws.recv(TIMEOUT_S))["type"], "connected")
            node = daemon.publisher()
            self.addCleanup(node.close)
            node.send([event_of(event_json("Wal.Fsync", ts=1, node=1, ms=2))])
            design = json.loads(daemon.wait_for("design: (.*)")[1])
            self.assertEqual(msgpack.unpackb(ws.recv(TIMEOUT_S))["type"], "batch")

        self.assertEqual(design["root"], "vizd", "the application of the twistd plugin")
        self.assertEqual(
            design["services"],
            ["log", "pages", "sessions", "budget waker", "coalescer", "staleness", "memory release", "ingest", "http",
             "stop questions"],
        )  # fmt: skip
        self.assertIn("twisted.web.server.Site", design["on_reactor"])
        self.assertIn("autobahn.twisted.websocket.WebSocketServerProtocol", design["on_reactor"])
        self.assertEqual(design["loop_intervals"], [0.07], "a running LoopingCall has appended the window")
        self.assertEqual((design["receiving_threads"], design["appending_thread"]), (["grpc"], "MainThread"))
        self.assertLessEqual({"autobahn.twisted", "grpc", "msgpack", "zope.interface"}, set(design["modules"]))
        self.assertEqual(set(design["modules"]) & {"rich", "sqlite3", "txredisapi", "vizd.sim"}, set(), "unused")
