"""Tests of ``vizd.client.publisher`` over several streams: which events arrive, and how dropped events are counted."""

import asyncio
import logging
import os
import socket
import subprocess
import sys
import threading
from random import Random
from typing import Any

import grpc

from tests.support.durations import timed
from tests.support.events.protobuf import alive, reading
from tests.support.grpc.scripted_peer import (
    PATIENCE_S,
    QUICK,
    Conversation,
    PeerTestCase,
    ScriptedPeer,
    aborting,
    store_all,
)
from tests.support.ports import reserved_port
from vizd.client.backoff import Backoff
from vizd.client.encode import event_class_of
from vizd.client.publisher import Publisher
from vizd.client.stats import PublisherStats
from vizd.client.thread import PublisherThread
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import CacheEvt, RaftEvt, VizEvent


def elected(number: int, shard: int) -> VizEvent:
    """Return a transition. Each shard has its own key."""
    return VizEvent(ts_ms=number, raft=RaftEvt(shard=shard, term=number, leader_elected=RaftEvt.LeaderElected(node=1)))


async def hang(talk: Conversation) -> None:
    """A script that sends a ``Welcome``, and then neither reads nor sends anything."""
    await talk.welcome()
    await asyncio.Event().wait()


class Signal(logging.Handler):
    """A log handler that lets a test wait for the first line."""

    def __init__(self) -> None:
        super().__init__()
        self.seen = threading.Event()
        self.logger = logging.Logger("test")  # It has no parent, so nothing is printed.
        self.logger.addHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        self.seen.set()


class ProxyTests(PeerTestCase):
    """Variables such as ``http_proxy`` must not send a token to a proxy."""

    def setUp(self) -> None:
        self.proxy = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.proxy.settimeout(PATIENCE_S)
        self.url = f"http://127.0.0.1:{self.proxy.getsockname()[1]}"

    def test_a_proxy_of_the_environment_is_not_used(self) -> None:
        for name in ("http_proxy", "grpc_proxy"):
            self.addCleanup(os.environ.pop, name, None)
            os.environ[name] = self.url
        peer = self.converse()
        publisher = Publisher(peer.target, 1, "node-1", token="secret")
        publisher.start()
        publisher.emit(alive(1))
        self.assertTrue(publisher.close(PATIENCE_S))
        self.proxy.setblocking(False)
        self.assertRaises(BlockingIOError, self.proxy.accept)

    def test_a_proxy_that_is_passed_is_used(self) -> None:
        peer = self.converse()
        publisher = Publisher(peer.target, 1, "node-1", proxy=self.url, log=Signal().logger)
        publisher.start()
        self.addCleanup(publisher.close, 0)
        connection, _ = self.proxy.accept()
        with connection:
            connection.settimeout(PATIENCE_S)
            self.assertTrue(connection.recv(1_000).startswith(f"CONNECT {peer.target} ".encode()))


FORKING_PROGRAM = """
import os, sys
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

def fork_and_publish(number):
    if os.fork():
        os.wait()
        return
    publisher.start()
    publisher.emit(VizEvent(ts_ms=number, swim={"node": 1}))
    print(publisher.close(60), flush=True)
    os._exit(0)

publisher = Publisher(sys.argv[1], 1, "node-1")
publisher.emit(VizEvent(ts_ms=1, swim={"node": 1}))
"""
"""The start of a program. The process of the tests cannot fork, because it has threads of gRPC."""

FORK_DURING_EMIT = """
import signal, threading
from vizd.client.encode import event_class_of, framed_event

is_adding, is_forking = threading.Event(), threading.Event()
os.register_at_fork(before=is_forking.set)

def events_that_wait_for_the_fork():
    is_adding.set()
    is_forking.wait()
    event = VizEvent(ts_ms=2, swim={"node": 1})
    yield framed_event(event), event_class_of(event)

publisher.start()
publisher.flush(60)
threading.Thread(target=publisher._outbox.add, args=[events_that_wait_for_the_fork()]).start()
is_adding.wait()
os.register_at_fork(after_in_child=lambda: signal.alarm(30))
fork_and_publish(3)
print(publisher.close(60))
"""
"""The outbox reads the generator while it has its lock. The alarm ends a child that hangs."""

FORK_AFTER_CLOSE = """
import gc, grpc.aio, signal
from vizd.client.thread import PublisherThread

async def leave_a_cycle():
    cycle = [grpc.aio.insecure_channel(sys.argv[1])]
    cycle.append(cycle)

gc.disable()
thread = PublisherThread()
first = Publisher(sys.argv[1], 2, "node-2", thread=thread)
first.start()
while not first.connected:
    os.sched_yield()
first.close(60)
thread.submit(leave_a_cycle()).result()
thread.stop()
os.register_at_fork(after_in_child=lambda: signal.alarm(30))
fork_and_publish(2)
"""
"""A read that ``close`` cancels sometimes leaves such a cycle."""

CLOSE_ONE_OF_TWO = """
import asyncio, gc, threading
from vizd.client.thread import PublisherThread

def other_threads():
    return [each for each in threading.enumerate() if each is not threading.main_thread()]

second = PublisherThread("second")
second.start()
second.submit(asyncio.sleep(0)).result()
publisher.start()
publisher.close(60)
del publisher
for thread in other_threads():
    if thread.name == "vizd-publisher-1":
        thread.join()
gc.collect()
print(any("poll" in thread.name for thread in other_threads()))
second.stop()
for thread in other_threads():
    thread.join()
print(threading.active_count())
"""


class ForkTests(PeerTestCase):
    def run_program(self, steps: str) -> tuple[list[str], list[int]]:
        """Return the words that it prints, and the numbers of the stored events."""
        peer = self.converse(store_all)
        command = [sys.executable, "-c", FORKING_PROGRAM + steps, peer.target]
        # A publisher of an earlier test has set it in this process.
        variables = {name: text for name, text in os.environ.items() if name != "GRPC_ENABLE_FORK_SUPPORT"}
        output = subprocess.check_output(
            command, env=variables, text=True, stderr=subprocess.DEVNULL, timeout=PATIENCE_S
        )
        return output.split(), [event.ts_ms for event in peer.stored]

    def test_a_publisher_from_before_a_fork_starts_in_the_child(self) -> None:
        self.assertEqual(self.run_program("fork_and_publish(2)"), (["True"], [1, 2]))

    def test_after_the_start_only_the_parent_sends_and_the_child_can_close(self) -> None:
        steps = "publisher.start(); publisher.flush(60); fork_and_publish(2); print(publisher.close(60))"
        self.assertEqual(self.run_program(steps), (["False", "True"], [1]))

    def test_grpc_starts_no_threads_in_the_child_because_they_can_crash_it(self) -> None:
        count_threads = "os.wait() if os.fork() else print(len(os.listdir('/proc/self/task')), flush=True)"
        steps = f"publisher.start(); publisher.flush(60); {count_threads}; os._exit(0)"
        self.assertEqual(self.run_program(steps), (["1"], [1]))

    def test_a_child_can_publish_directly_after_its_parent_has_closed_a_publisher(self) -> None:
        self.assertEqual(self.run_program(FORK_AFTER_CLOSE), (["True"], [1, 2]))

    def test_a_child_can_emit_and_close_although_another_thread_was_emitting(self) -> None:
        self.assertEqual(self.run_program(FORK_DURING_EMIT), (["False", "True"], [1, 2]))

    def test_the_poller_of_grpc_outlives_the_channels_and_ends_with_the_threads(self) -> None:
        self.assertEqual(self.run_program(CLOSE_ONE_OF_TWO), (["True", "1"], [1]))


class PublisherTests(PeerTestCase):
    def publish_to(self, target: str, **options: Any) -> Publisher:
        """Return a started publisher for node 1. It is closed after the test."""
        options = {"timing": QUICK, "backoff": Backoff(0.01, 0.05, Random(1)), "log": Signal().logger} | options
        publisher = Publisher(target, 1, "node-1", **options)
        publisher.start()
        self.addCleanup(publisher.close, 0)
        return publisher

    def assert_counts_add_up(self, stats: PublisherStats) -> None:
        events = stats.events
        self.assertEqual(events.emitted, events.acked + events.in_flight + events.waiting + events.dropped_total)

    def assert_delivers_all_after(self, *scripts: Any) -> ScriptedPeer:
        """Check that a daemon receives all events once and in order, after the streams that ``scripts`` handle."""
        peer = self.converse(*scripts, store_all)
        publisher = self.publish_to(peer.target)
        for number in range(1, 200):
            publisher.emit_all([alive(number)] * 20)
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual([event.ts_ms for event in peer.stored], [n for n in range(1, 200) for _ in range(20)])
        self.assertEqual(len({talk.hello.incarnation for talk in peer.conversations}), 1)
        self.assertEqual(len(peer.conversations), len(scripts) + 1)
        self.assert_counts_add_up(publisher.stats)
        return peer

    def test_no_event_is_lost_when_a_stream_breaks(self) -> None:
        self.assert_delivers_all_after(
            aborting(grpc.StatusCode.UNAVAILABLE, after_batches=1),
            aborting(grpc.StatusCode.ABORTED, after_batches=1),
        )

    def test_events_that_are_stored_but_not_acked_are_not_sent_again(self) -> None:
        peer = self.assert_delivers_all_after(
            aborting(grpc.StatusCode.UNAVAILABLE, after_batches=1, store=True),
        )
        self.assertEqual(peer.duplicates, 0)

    def test_no_event_is_lost_after_temporary_errors(self) -> None:
        self.assert_delivers_all_after(
            aborting(grpc.StatusCode.ALREADY_EXISTS), aborting(grpc.StatusCode.UNAUTHENTICATED)
        )

    def test_the_next_hello_has_the_first_unacked_number(self) -> None:
        async def stores_two(talk: Conversation) -> None:
            await talk.welcome()
            batch = await talk.read_batch()
            batch = type(batch)(first_seq=1, events=batch.events[:2])
            talk.store(batch)
            await talk.ack(2)
            await talk.read()  # A heartbeat, so that the ack can arrive.
            while publisher.stats.events.acked < 2:
                await talk.read()
            await talk.abort(grpc.StatusCode.UNAVAILABLE)

        peer = self.converse(stores_two, store_all)
        publisher = Publisher(peer.target, 1, "node-1", timing=QUICK, log=Signal().logger)
        self.addCleanup(publisher.close, 0)
        publisher.emit_all([alive(1), alive(2), alive(3)])
        publisher.start()
        self.assertTrue(publisher.flush(PATIENCE_S))
        hello = peer.conversations[1].hello
        self.assertEqual((hello.next_seq, hello.acked_through), (3, 2))
        self.assertEqual(peer.conversations[1].messages[0].first_seq, 3)
        self.assertEqual(publisher.stats.reconnects, 1)

    def test_a_fenced_publisher_stops_permanently_and_logs_it(self) -> None:
        peer = self.converse(aborting(grpc.StatusCode.FAILED_PRECONDITION), store_all)
        signal = Signal()
        publisher = Publisher(peer.target, 1, "node-1", log=signal.logger)
        publisher.emit(alive(1))
        publisher.start()
        self.assertTrue(signal.seen.wait(PATIENCE_S))
        self.assertFalse(publisher.flush(PATIENCE_S))
        publisher.emit(alive(2))
        stats = publisher.stats
        self.assertTrue(stats.fenced)
        self.assertEqual(stats.last_error, "FAILED_PRECONDITION: as the script says")
        self.assertEqual((stats.events.waiting, stats.events.dropped[EventClass.TRANSITION]), (1, 1))
        self.assertFalse(publisher.close(PATIENCE_S))
        self.assertEqual(len(peer.conversations), 1)

    def test_after_an_error_that_needs_a_fix_the_publisher_reconnects_slowly(self) -> None:
        peer = self.converse(aborting(grpc.StatusCode.INVALID_ARGUMENT), store_all)
        delays_s: list[float] = []

        class RecordedBackoff(Backoff):
            def next_s(self) -> float:
                delays_s.append(super().next_s())
                return delays_s[-1]

        publisher = self.publish_to(peer.target, backoff=RecordedBackoff(0.001, 0.4, Random(1)))
        peer.until(lambda: len(peer.conversations) == 2)
        self.assertGreaterEqual(delays_s[0], 0.2)
        self.assertEqual(publisher.stats.last_error, "INVALID_ARGUMENT: as the script says")

    def test_a_daemon_that_starts_later_receives_earlier_events(self) -> None:
        port = reserved_port()
        signal = Signal()
        publisher = self.publish_to(f"127.0.0.1:{port}", log=signal.logger)
        publisher.emit_all([alive(1), alive(2)])
        self.assertTrue(signal.seen.wait(PATIENCE_S))
        self.assertRegex(publisher.stats.last_error or "", "^UNAVAILABLE: ")
        peer = self.converse(port=port)
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual(peer.stored, [alive(1), alive(2)])

    def test_no_event_is_missing_after_a_daemon_is_replaced(self) -> None:
        first = self.converse()
        publisher = self.publish_to(first.target)
        publisher.emit(alive(1))
        self.assertTrue(publisher.flush(PATIENCE_S))
        port = int(first.target.rpartition(":")[2])
        first.stop()
        publisher.emit(alive(2))

        async def knows_nothing(talk: Conversation) -> None:
            await talk.welcome(stored_through=talk.hello.acked_through)
            await talk.read_batch()
            await talk.ack(2)
            await talk.read()

        second = self.converse(knows_nothing, port=port)
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual(second.conversations[0].events, [(2, alive(2))])

    def test_a_daemon_that_lost_acked_events_receives_the_newest_transition_of_each_key(self) -> None:
        """Restated events have their original time and precede new events. Gauges are not sent again."""

        async def knows_nothing(talk: Conversation) -> None:
            await talk.welcome(stored_through=talk.hello.acked_through, restate=True)
            while (message := await talk.read()) is not None:
                await talk.ack(message.first_seq + len(message.events) - 1)

        first, signal = self.converse(), Signal()
        publisher = self.publish_to(first.target, log=signal.logger)
        publisher.emit_all([alive(1), elected(2, shard=7), elected(3, shard=8)])
        encoded = [alive(4), reading(5), elected(6, shard=7)]
        publisher.emit_encoded((event.SerializeToString(), event_class_of(event)) for event in encoded)
        self.assertTrue(publisher.flush(PATIENCE_S))
        signal.seen.clear()
        first.stop()
        self.assertTrue(signal.seen.wait(PATIENCE_S))  # Events emitted before the disconnect would arrive first.
        publisher.emit_all([elected(7, shard=8), reading(8)])
        peer = self.converse(knows_nothing, port=int(first.target.rpartition(":")[2]))
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual(
            [
                (message.first_seq, message.restated, [event.ts_ms for event in message.events])
                for message in peer.conversations[0].messages
                if message.events
            ],
            [(7, True, [4, 6]), (9, False, [7, 8])],
        )
        self.assertEqual((publisher.stats.events.restated, publisher.stats.events.acked), (2, 10))
        self.assert_counts_add_up(publisher.stats)

    def test_only_an_event_that_is_too_large_for_a_message_is_dropped(self) -> None:
        peer = self.converse()
        publisher = self.publish_to(peer.target)
        publisher.emit(VizEvent(cache=CacheEvt(name="x" * 1_200_000)))
        publisher.emit(alive(1))
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual((peer.stored, publisher.stats.events.dropped[EventClass.GAUGE]), ([alive(1)], 1))

    def test_without_a_daemon_gauges_are_dropped_and_transitions_are_kept(self) -> None:
        signal = Signal()
        publisher = self.publish_to("127.0.0.1:1", max_buffered_events=100, log=signal.logger)
        for number in range(50):
            publisher.emit(alive(number))
            publisher.emit_all([reading(number)] * 20)
        events = publisher.stats.events
        self.assertEqual((events.emitted, events.waiting), (1_050, 100))
        self.assertEqual(events.dropped, {each: 950 * (each is EventClass.GAUGE) for each in EventClass})
        self.assert_counts_add_up(publisher.stats)

    def test_events_that_are_already_encoded_arrive_like_others(self) -> None:
        peer = self.converse()
        publisher = self.publish_to(peer.target)
        events = [alive(1), reading(2), alive(3)]
        publisher.emit_encoded((event.SerializeToString(), event_class_of(event)) for event in events)
        self.assertTrue(publisher.flush(PATIENCE_S))
        self.assertEqual(peer.stored, events)

    def test_events_of_many_threads_arrive_in_the_order_of_each_thread(self) -> None:
        peer = self.converse()
        publisher = self.publish_to(peer.target)

        def emit(thread: int) -> None:
            for number in range(500):
                publisher.emit(alive(thread * 1_000 + number))

        threads = [threading.Thread(target=emit, args=(each,)) for each in range(8)]
        for each in threads:
            each.start()
        for each in threads:
            each.join(PATIENCE_S)
        self.assertTrue(publisher.flush(PATIENCE_S))
        for thread in range(8):
            mine = [event.ts_ms for event in peer.stored if event.ts_ms // 1_000 == thread]
            self.assertEqual(mine, [thread * 1_000 + number for number in range(500)])

    def test_flush_returns_false_after_its_timeout(self) -> None:
        publisher = self.publish_to(self.converse(hang).target)
        publisher.emit(alive(1))
        self.assertFalse(publisher.flush(0.05))

    def test_flush_without_events_returns_immediately_without_a_daemon(self) -> None:
        self.assertTrue(self.publish_to("127.0.0.1:1").flush(PATIENCE_S))

    def test_flush_does_not_wait_for_later_events(self) -> None:
        async def acks_one(talk: Conversation) -> None:
            await talk.welcome()
            await talk.read_batch()
            publisher.emit(alive(2))
            await talk.ack(1)
            await asyncio.Event().wait()

        publisher = self.publish_to(self.converse(acks_one).target)
        publisher.emit(alive(1))
        self.assertTrue(publisher.flush(PATIENCE_S))

    def test_close_delivers_events_ends_the_stream_and_accepts_no_more_events(self) -> None:
        peer = self.converse()
        publisher = self.publish_to(peer.target)
        publisher.emit_all([alive(1), alive(2)])
        self.assertTrue(publisher.close(PATIENCE_S))
        peer.until(lambda: peer.ended_cleanly)
        publisher.emit(alive(3))
        events = publisher.stats.events
        self.assertEqual((events.emitted, events.acked, events.dropped_total), (3, 2, 1))
        self.assertFalse(publisher.stats.connected)

    def test_a_cancelled_wait_leaves_no_task(self) -> None:
        publisher = Publisher(self.converse().target, 1, "node-1")
        self.addCleanup(publisher.close, 0)
        publisher.emit(alive(1))

        async def cancel_wait() -> None:
            with self.assertRaises(TimeoutError):
                async with asyncio.timeout(0):
                    await publisher.wait_received()
            others = asyncio.all_tasks() - {asyncio.current_task()}
            self.assertEqual([task for task in others if not task.cancelling()], [])

        asyncio.run(cancel_wait())

    def test_close_returns_false_if_an_event_was_rejected_or_dropped(self) -> None:
        async def rejects_the_first(talk: Conversation) -> None:
            await talk.welcome()
            batch = await talk.read_batch()
            await talk.ack(batch.first_seq + len(batch.events) - 1, rejected_count=1)
            while await talk.read():
                pass

        publisher = self.publish_to(self.converse(rejects_the_first).target)
        publisher.emit_all([VizEvent(ts_ms=1), alive(2)])
        self.assertTrue(publisher.flush(PATIENCE_S), "the daemon has processed them")
        self.assertEqual((publisher.close(PATIENCE_S), publisher.stats.rejected), (False, 1))
        publisher = self.publish_to(self.converse().target)
        publisher.emit_all([alive(1), VizEvent(cache=CacheEvt(name="x" * 1_200_000))])
        self.assertEqual((publisher.close(PATIENCE_S), publisher.stats.events.acked), (False, 1))

    def test_a_daemon_that_hangs_does_not_block_close(self) -> None:
        publisher = self.publish_to(self.converse(hang).target)
        publisher.emit_all(reading(number) for number in range(40_000))
        with timed("publisher-close"):
            self.assertFalse(publisher.close(0.1))
        self.assert_counts_add_up(publisher.stats)

    def test_close_without_a_daemon_returns_after_its_timeout(self) -> None:
        publisher = self.publish_to("127.0.0.1:1")
        publisher.emit(alive(1))
        self.assertFalse(publisher.close(0.05))
        self.assertEqual(publisher.stats.events.waiting, 1)

    def test_close_can_be_called_without_start_and_again(self) -> None:
        publisher = Publisher("127.0.0.1:1", 1, "node-1")
        publisher.emit(alive(1))
        self.assertFalse(publisher.close(PATIENCE_S))
        self.assertFalse(publisher.close(PATIENCE_S))

    def test_many_publishers_share_one_thread(self) -> None:
        peer = self.converse()
        thread = PublisherThread()
        self.addCleanup(thread.stop)
        publishers = [Publisher(peer.target, n, f"node-{n}", thread=thread) for n in range(1, 101)]
        for publisher in publishers:
            publisher.start()
            publisher.emit_all([alive(1), alive(2)])
        self.assertTrue(all(publisher.close(PATIENCE_S) for publisher in publishers))
        self.assertEqual({node: len(log) for node, log in peer.logs.items()}, dict.fromkeys(range(1, 101), 2))

    def test_the_address_the_name_and_the_number_of_the_node_are_checked(self) -> None:
        with self.assertRaisesRegex(ValueError, "'http://127.0.0.1:9091' is a URL: use HOST:PORT"):
            Publisher("http://127.0.0.1:9091", 1, "node-1")
        with self.assertRaisesRegex(ValueError, "node_name is empty"):
            Publisher("127.0.0.1:1", 1, "")
        with self.assertRaisesRegex(ValueError, "node 4294967296: an unsigned 32-bit number"):
            Publisher("127.0.0.1:1", 2**32, "node")
