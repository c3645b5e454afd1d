"""Tests of ``vizd.ingest.inbox``."""

import threading

from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import mark, received
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.ingest.inbox import Inbox


class InboxTests(TestCase):
    def test_messages_are_drained_once_and_in_order(self) -> None:
        inbox = Inbox()
        messages = [received(seq) for seq in range(1, 6)]
        for each in messages[:3]:
            inbox.append_message(each)
        self.assertEqual(inbox.drain_messages(), messages[:3])
        for each in messages[3:]:
            inbox.append_message(each)
        self.assertEqual(inbox.drain_messages(), messages[3:])
        self.assertEqual(inbox.drain_messages(), [])

    def test_it_counts_queued_events_and_an_arrival_without_events_as_one(self) -> None:
        inbox = Inbox()
        inbox.append_message(received(5, 5))
        inbox.append_message(ReceivedMessage(mark(5, 0), [], [], 0))
        self.assertEqual(inbox.event_count, 6)
        inbox.drain_messages()
        self.assertEqual(inbox.event_count, 0)

    def test_it_is_full_at_its_limit_of_events(self) -> None:
        inbox = Inbox()
        inbox.MAX_EVENTS = 10
        inbox.append_message(received(9, 9))
        self.assertFalse(inbox.is_full)
        inbox.append_message(received(10))
        self.assertTrue(inbox.is_full)
        inbox.drain_messages()
        self.assertFalse(inbox.is_full)

    def test_it_is_full_at_its_limit_of_bytes(self) -> None:
        inbox = Inbox()
        inbox.MAX_BYTES = 1_000
        inbox.append_message(received(1, size_bytes=999))
        self.assertFalse(inbox.is_full)
        inbox.append_message(received(2, size_bytes=1))
        self.assertTrue(inbox.is_full)
        inbox.drain_messages()
        self.assertFalse(inbox.is_full)

    def test_marks_without_events_can_fill_it(self) -> None:
        inbox = Inbox()
        inbox.MAX_EVENTS = 10
        for _ in range(10):
            inbox.append_message(ReceivedMessage(mark(0, 0), [], [], 0))
        self.assertTrue(inbox.is_full)

    def test_on_drained_is_called_only_if_something_was_drained(self) -> None:
        inbox = Inbox()
        told: list[bool] = []
        inbox.on_drained = lambda: told.append(inbox.is_full)
        inbox.is_awaited = True
        inbox.drain_messages()
        self.assertEqual(told, [])
        inbox.append_message(received(1))
        inbox.drain_messages()
        self.assertEqual(told, [False])

    def test_on_drained_is_called_only_if_it_is_awaited(self) -> None:
        inbox = Inbox()
        inbox.on_drained = lambda: self.fail("nobody waits")
        inbox.append_message(received(1))
        inbox.drain_messages()

    def test_on_appended_is_called_for_one_message(self) -> None:
        inbox = Inbox()
        told: list[int] = []
        inbox.on_appended = lambda: told.append(inbox.event_count)
        inbox.append_message(received(1))
        inbox.append_message(received(2))
        self.assertEqual(told, [1])

    def test_two_threads_lose_nothing_and_keep_the_order(self) -> None:
        inbox = Inbox()
        inbox.MAX_EVENTS = 50
        count = 5_000
        room = threading.Semaphore(0)
        inbox.on_drained = room.release

        def put() -> None:
            for seq in range(1, count + 1):
                while True:
                    inbox.is_awaited = True
                    if not inbox.is_full:
                        break
                    assert room.acquire(timeout=30)
                inbox.append_message(received(seq))

        putter = threading.Thread(target=put)
        putter.start()
        drained: list[ReceivedMessage] = []
        while len(drained) < count:
            some = inbox.drain_messages()
            self.assertLessEqual(len(some), 50, "the limit is kept")
            drained += some
            if not some and not putter.is_alive() and not inbox.event_count:
                break
        putter.join(30)
        self.assertEqual([each.mark.last_seq for each in drained], list(range(1, count + 1)))
        self.assertEqual((inbox.event_count, inbox.is_full), (0, False))
