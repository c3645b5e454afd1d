"""A watcher whose daemon is frozen. The times of its checks are shortened."""

import signal

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import Daemon
from tests.support.tcp_proxy import Proxy
from tests.support.watch.answers import events, wait_for_stream
from tests.support.watch.server import VIEW, NodeServer
from vizd.client import sender
from vizd.ingest.publish_call import WATCHER_ACK_S
from vizd.watch import hang_check
from vizd.watch.watcher import Watcher


class FrozenDaemonTests(SynchronousTestCase):
    def setUp(self) -> None:
        # With these times, the publisher of a node would leave the daemon before the watcher warns.
        self.patch(sender, "_PING_AFTER_MS", 500)
        self.patch(sender, "_PONG_TIMEOUT_MS", 500)
        self.node = NodeServer("db-1", {0: True}).start()
        self.addCleanup(self.node.stop)
        self.daemon = self.start_daemon()
        self.proxy = Proxy(self.daemon.grpc_port)
        self.addCleanup(self.proxy.close)
        watcher = Watcher([self.node.address], f"127.0.0.1:{self.proxy.port}")
        watcher.start()
        self.addCleanup(watcher.stop)
        self.daemon.wait_until(lambda: events(self.daemon, "raft"))

    def start_daemon(self) -> Daemon:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        return daemon

    def freeze_until_noticed(self) -> None:
        warning = f"waiting for the daemon at 127.0.0.1:{self.proxy.port} (no answer for"
        with self.assertLogs("vizd.watch") as logs:
            self.daemon.process.send_signal(signal.SIGSTOP)
            shortened = self.patch(hang_check, "_CHECK_S", 0.1)
            self.daemon.wait_until(lambda: any(warning in line for line in logs.output))
        shortened.restore()

    def test_what_is_observed_during_the_freeze_arrives_after_it(self) -> None:
        self.freeze_until_noticed()
        self.node.describe({0: False}, 100_010)
        questions = self.node.asked[VIEW]
        self.daemon.wait_until(lambda: self.node.asked[VIEW] >= questions + 2)
        self.node.describe({0: True}, 100_020)
        self.daemon.process.send_signal(signal.SIGCONT)
        self.daemon.wait_until(lambda: len(events(self.daemon, "raft")) == 3)
        self.assertIn("StepDown", str(events(self.daemon, "raft")[1]))
        self.assertFalse(self.daemon.has_said("disconnected"))

    def test_the_streams_move_if_another_daemon_answers_at_the_address(self) -> None:
        other = self.start_daemon()
        self.proxy.release(other.grpc_port)
        self.freeze_until_noticed()
        # This wait ends before gRPC would end the connections.
        other.wait_until(lambda: other.has_said("watcher of"), timeout_s=40)
        wait_for_stream(other, "talking")


class RuleTests(SynchronousTestCase):
    def test_a_hang_takes_three_missing_acks_and_the_streams_move_before_20_s(self) -> None:
        hung_after_s = hang_check._HUNG_AFTER_CHECKS * hang_check._CHECK_S
        self.assertGreater(hung_after_s, 3 * WATCHER_ACK_S)
        self.assertLess(hung_after_s + 2 * hang_check._CHECK_S, 20)
