"""Tests of ``vizd.ingest.service``."""

import socket
import threading

from twisted.internet import reactor
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import draft, mark
from tests.support.grpc.server import PATIENCE_S, Node, ingest_service
from vizd.eventlog.marks import PublisherId
from vizd.eventlog.window import Window
from vizd.ingest import ack_pacer
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.ingest.service import IngestService

HOUR_S = 3_600


def can_connect(port: int) -> bool:
    """Return whether the port is open."""
    try:
        socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S).close()
    except ConnectionRefusedError:
        return False
    return True


class IngestTests(TestCase):
    timeout = 2 * PATIENCE_S

    def ingest(self, port: int = 0) -> IngestService:
        self.inbox = Inbox()
        return ingest_service(Registry(), self.inbox, reactor, port)

    async def end(self, ingest: IngestService) -> None:
        await ingest.stop_reading()
        await ingest.end_streams()

    async def test_it_listens_while_it_runs(self) -> None:
        ingest = self.ingest()
        self.assertFalse(ingest.is_listening)
        ingest.startService()
        self.assertTrue(ingest.is_listening)
        self.assertTrue(can_connect(ingest.port))
        await ingest.stop_reading()
        self.assertFalse(ingest.is_listening)
        await ingest.end_streams()
        self.assertFalse(can_connect(ingest.port))

    async def test_no_thread_of_grpc_runs_before_the_start(self) -> None:
        before = set(threading.enumerate())
        ingest = self.ingest()
        ingest.acknowledge_window(Window(1, 0, "here", draft(), 0))
        await self.end(ingest)
        new = {thread.name for thread in set(threading.enumerate()) - before}
        self.assertNotIn("grpc", new)

    async def test_a_port_in_use_is_an_os_error_and_stopping_still_works(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as stranger:
            ingest = self.ingest(stranger.getsockname()[1])
            self.assertRaises(OSError, ingest.startService)
            self.assertFalse(ingest.is_listening)
            await self.end(ingest)

    async def test_the_events_of_stored_windows_are_acked_at_intervals(self) -> None:
        self.patch(ack_pacer, "ACK_INTERVAL_S", HOUR_S)
        ingest = self.ingest()
        ingest.startService()
        node = Node(ingest.port)
        self.addCleanup(node.close)
        node.hello()
        node.send(3)
        while self.inbox.event_count < 4:  # The connect counts as one.
            await deferLater(reactor, 0.005)
        ingest.acknowledge_window(Window(1, 0, "here", draft(marks=[mark(3, 3, PublisherId(1, "one", 0xA))]), 0))
        await deferLater(reactor, 0)
        self.assertEqual(node.ack().stored_through, 3)
        ingest.acknowledge_window(Window(2, 50, "here", draft(marks=[mark(4, 4, PublisherId(1, "one", 0xA))]), 3))
        [next_ack] = (call for call in reactor.getDelayedCalls() if call.getTime() > reactor.seconds() + HOUR_S / 2)
        self.assertFalse(node.has_answer)
        next_ack.reset(0)
        while not node.has_answer:
            await deferLater(reactor, 0.005)
        self.assertEqual(node.ack().stored_through, 4)
        node.no_more()
        await self.end(ingest)
