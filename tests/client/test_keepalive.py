"""A ``Publisher`` whose daemon hangs, or is only slow. The times of its pings are shortened."""

import logging
import signal
from contextlib import closing

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.protobuf import fsyncs
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.tcp_proxy import Proxy
from vizd.client import sender
from vizd.client.publisher import Publisher
from vizd.ingest.publish_call import SLOW_LINK_IN_FLIGHT


class KeepaliveTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = Daemon()
        self.addCleanup(self.daemon.kill)

    def connect(self, port: int) -> Publisher:
        publisher = Publisher(f"127.0.0.1:{port}", 1, "node-1", log=logging.Logger("test", logging.ERROR))
        self.addCleanup(publisher.close, 0)
        publisher.start()
        self.daemon.wait_until(lambda: publisher.connected)
        return publisher

    def test_it_leaves_a_frozen_daemon_and_loses_no_event(self) -> None:
        self.patch(sender, "_PING_AFTER_MS", 500)
        self.patch(sender, "_PONG_TIMEOUT_MS", 500)
        publisher = self.connect(self.daemon.grpc_port)
        self.daemon.process.send_signal(signal.SIGSTOP)
        publisher.emit_all(fsyncs(1, 2))
        # This wait ends before gRPC's default timeout for a ping would.
        self.daemon.wait_until(lambda: "ping timeout" in str(publisher.stats.last_error), timeout_s=30)
        self.daemon.process.send_signal(signal.SIGCONT)
        self.assertTrue(publisher.close(TIMEOUT_S))
        self.assertEqual(self.daemon.get("/api/stats")[1]["total_events_received"], 2)

    def test_a_backlog_drains_over_a_slow_link_in_small_parts_on_one_connection(self) -> None:
        self.patch(sender, "_PING_AFTER_MS", 500)
        proxy = Proxy(self.daemon.grpc_port)
        self.addCleanup(proxy.close)
        publisher = self.connect(proxy.port)
        proxy.slow(proxy.up, delay_s=0.1, piece_bytes=800)  # 64 kbit/s
        publisher.emit_all(fsyncs(*[1] * (SLOW_LINK_IN_FLIGHT + 10)))
        self.assertTrue(publisher.close(TIMEOUT_S))
        self.assertEqual(publisher.stats.streams, 1)
        with closing(self.daemon.publisher(2, "node-2")) as other:
            self.assertLessEqual(other.welcome.advised_in_flight, SLOW_LINK_IN_FLIGHT)


class TimesTests(SynchronousTestCase):
    def test_it_leaves_before_20_s_and_waits_for_a_pong_as_long_as_the_daemon_does(self) -> None:
        self.assertLess(sender._PING_AFTER_MS + sender._PONG_TIMEOUT_MS, 20_000)
        self.assertGreaterEqual(sender._PONG_TIMEOUT_MS, 10_000)
