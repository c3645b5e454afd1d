"""Tests of ``vizd.ingest.receiver`` without gRPC. ``test_publish`` has those with real streams."""

import asyncio

from twisted.trial.unittest import SynchronousTestCase

from tests.support.grpc.server import fsync
from vizd.eventlog.marks import PublisherId
from vizd.ingest.inbox import Inbox
from vizd.ingest.publish_call import PublishCall, WindowTimes
from vizd.ingest.receiver import EventReceiver
from vizd.ingest.registry import Registry
from vizd.ingest.turns import Turns
from vizd.wire.vizd_pb2 import Events


def failing_clock() -> int:
    """For a message without ``sent_ms``, the clock is read only to decode it."""
    raise RuntimeError("a bug")


class InternalErrorTests(SynchronousTestCase):
    def test_events_that_the_daemon_fails_to_decode_are_marked_as_lost(self) -> None:
        registry = Registry()
        inbox = Inbox()
        turns = Turns(inbox)
        receiver = EventReceiver(registry, inbox, turns, failing_clock)
        stream, _marks = registry.connect(PublisherId(1, "one", 0xA), 1, 0, self.fail)
        call = PublishCall(None, WindowTimes(), turns)
        after_two_skipped_seqs = Events(first_seq=3, events=[fsync(1), fsync(2), fsync(3)])

        with self.assertRaises(RuntimeError):
            asyncio.run(receiver.receive_message(call, stream, after_two_skipped_seqs, 100, receiver.make_decoder(1)))

        marks = [message.mark for message in inbox.drain_messages()]
        self.assertEqual([(mark.last_seq, mark.events, mark.lost) for mark in marks], [(5, 0, 5)])
        self.assertEqual(registry.totals.lost, 5)
