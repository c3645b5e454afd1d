"""A subclass of ``Publisher`` that overrides its public coroutines."""

import threading
from typing import Any

from tests.support.events.protobuf import alive
from tests.support.grpc.scripted_peer import PATIENCE_S, QUICK, PeerTestCase
from vizd.client import life_cycle
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import SWIM_KIND_LEAVE, VizEvent

LEAVE = VizEvent(ts_ms=1, swim={"node": 1, "kind": SWIM_KIND_LEAVE})


class LeavingPublisher(Publisher):
    """Announces at its close that the node leaves, and counts its flushes."""

    flush_count = 0

    async def wait_flushed(self, timeout_s: float) -> bool:
        self.flush_count += 1
        return await super().wait_flushed(timeout_s)

    async def wait_closed(self, timeout_s: float) -> bool:
        self.emit(LEAVE)
        return await super().wait_closed(timeout_s)


class SubclassTests(PeerTestCase):
    def start(self, **options: Any) -> LeavingPublisher:
        self.peer = self.converse()
        publisher = LeavingPublisher(self.peer.target, 1, "node-1", timing=QUICK, **options)
        self.addCleanup(publisher.close, 0)
        publisher.emit(alive(1))
        publisher.start()
        return publisher

    def test_close_sends_the_event_of_wait_closed(self) -> None:
        self.assertTrue(self.start().close(PATIENCE_S))
        self.assertEqual(self.peer.stored, [alive(1), LEAVE])

    def test_flush_and_close_each_call_wait_flushed(self) -> None:
        publisher = self.start()
        publisher.flush(PATIENCE_S)
        self.assertEqual(publisher.flush_count, 1)
        publisher.close(PATIENCE_S)
        self.assertEqual(publisher.flush_count, 2)

    def test_a_late_close_sends_the_event_too(self) -> None:
        is_blocked = threading.Event()
        may_continue = threading.Event()

        def token() -> str:
            is_blocked.set()
            may_continue.wait(PATIENCE_S)
            return "secret"

        publisher = self.start(token=token)
        self.assertTrue(is_blocked.wait(PATIENCE_S))
        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", PATIENCE_S)
        shortened = self.patch(life_cycle, "_OVERTIME_S", 0.05)
        with self.assertLogs("vizd.client", "ERROR"):
            self.assertFalse(publisher.close(0))
        shortened.restore()
        may_continue.set()
        publisher.close(PATIENCE_S)
        self.assertEqual(self.peer.stored, [alive(1), LEAVE])
