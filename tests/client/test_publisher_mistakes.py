"""A ``Publisher`` that gets invalid events, or whose methods are called in an order that loses events."""

from tests.support.events.protobuf import alive
from tests.support.grpc.scripted_peer import PATIENCE_S, QUICK, PeerTestCase
from tests.support.processes.daemon import Daemon
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import VizEvent


class OrderOfCallsTests(PeerTestCase):
    def setUp(self) -> None:
        self.node = Publisher(self.converse().target, 1, "node-1", timing=QUICK)
        self.addCleanup(self.node.close, 0)

    def only_warning(self, *calls: str) -> str:
        """Emit an event before each of these calls, and return what the publisher has warned about."""
        with self.assertLogs("vizd.client", "WARNING") as logs:
            for name in calls:
                self.node.emit(alive(1))
                arguments = () if name == "start" else (PATIENCE_S,)
                getattr(self.node, name)(*arguments)
        [record] = logs.records
        return record.getMessage()

    def test_close_names_a_missing_start(self) -> None:
        self.assertIn("node-1: no event is sent, because start() was not called", self.only_warning("close"))

    def test_flush_names_it_once(self) -> None:
        self.assertIn("start() was not called", self.only_warning("flush", "flush"))

    def test_a_start_after_close_is_named_once(self) -> None:
        self.assertIn(
            "after close() or cancel() are dropped", self.only_warning("start", "close", "start", "start", "close")
        )

    def test_flush_names_events_after_close(self) -> None:
        self.assertIn("after close() or cancel() are dropped", self.only_warning("start", "close", "flush"))

    def test_a_shared_thread_that_was_stopped_too_early_is_named(self) -> None:
        thread = PublisherThread()
        self.node = Publisher(self.converse().target, 1, "node-1", thread=thread)
        self.node.start()
        thread.stop()
        self.assertIn("the PublisherThread was stopped", self.only_warning("flush", "close"))

    def test_events_before_the_start_are_stored_without_a_warning(self) -> None:
        with self.assertNoLogs("vizd.client", "WARNING"):
            self.assertTrue(self.node.flush(0))
            self.node.emit(alive(1))
            self.node.start()
            self.node.start()
            self.assertTrue(self.node.close(PATIENCE_S))


class InvalidEventTests(PeerTestCase):
    def test_an_event_that_no_daemon_can_store_is_rejected_and_the_others_arrive(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        node = Publisher(f"127.0.0.1:{daemon.grpc_port}", 1, "node-1")
        self.addCleanup(node.close, 0)
        unknown_kind = VizEvent(swim={"node": 1, "kind": 99})
        unknown_reason = VizEvent(lsm={"node": 1, "flush_triggered": {"reason": 99}})
        whole = alive(1).SerializeToString()
        encoded = [whole, whole[:-1], unknown_kind.SerializeToString(), whole]
        with self.assertLogs("vizd.client", "WARNING"):
            node.emit_encoded((each, EventClass.TRANSITION) for each in encoded)
            node.emit(unknown_kind)
            node.emit_all([unknown_reason, alive(2)])
            node.start()
            self.assertTrue(node.flush(PATIENCE_S))
        self.assertEqual((node.close(PATIENCE_S), node.stats.rejected, node.stats.streams), (False, 4, 1))
        self.assertEqual(daemon.get("/api/stats")[1]["total_events_received"], 3)
