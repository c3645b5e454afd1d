"""Tests of ``vizd.client.publisher`` whose calls a signal handler interrupts, or whose thread is blocked."""

import asyncio
import contextlib
import logging
import math
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import count
from queue import SimpleQueue
from random import Random
from types import FrameType
from typing import Any

from tests.support.events.protobuf import alive, reading
from tests.support.grpc.scripted_peer import PATIENCE_S, QUICK, PeerTestCase
from vizd.client import life_cycle
from vizd.client.buffer import SendBuffer
from vizd.client.fork_lock import holds_fork_lock
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread

REMEDY = "In a signal handler, only set a flag, and call flush or close after the handler has returned"


class Lines(logging.Handler):
    """Keeps the errors of its logger. ``is_needed`` is set when a line is about to take the lock."""

    def __init__(self) -> None:
        super().__init__()
        self.errors: list[str] = []
        self.logger = logging.Logger("test")
        self.logger.addHandler(self)
        self.is_needed = threading.Event()

    def handle(self, record: logging.LogRecord) -> bool:
        self.is_needed.set()
        return super().handle(record)

    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno >= logging.ERROR:
            self.errors.append(record.getMessage())


class SignalTests(PeerTestCase):
    def setUp(self) -> None:
        self.lines = Lines()
        self._previous_handler = signal.getsignal(signal.SIGUSR1)

    def tearDown(self) -> None:
        signal.signal(signal.SIGUSR1, self._previous_handler)

    def create(self, target: str, **options: Any) -> Publisher:
        options = {"timing": QUICK, "log": self.lines.logger} | options
        publisher = Publisher(target, 1, "node-1", **options)
        self.addCleanup(publisher.close, 0)
        return publisher

    def interrupt_emit(self, publisher: Publisher, number: int, handler: Callable[[], object]) -> list[object]:
        """Emit an event, with a signal while it is added to the buffer. Return the result of the handler in a list."""
        results = []

        def raise_signal(frame: FrameType, _event: str, _argument: object) -> None:
            if frame.f_code is SendBuffer.add.__code__:
                sys.setprofile(None)
                signal.raise_signal(signal.SIGUSR1)

        signal.signal(signal.SIGUSR1, lambda *_: results.append(handler()))
        sys.setprofile(raise_signal)
        publisher.emit(alive(number))
        return results

    def test_flush_and_close_return_false_without_a_wait_and_a_later_close_loses_nothing(self) -> None:
        peer = self.converse()
        publisher = self.create(peer.target)
        publisher.start()
        self.assertEqual(self.interrupt_emit(publisher, 1, lambda: publisher.flush(math.inf)), [False])
        self.assertEqual(self.interrupt_emit(publisher, 2, lambda: publisher.close(math.inf)), [False])
        self.assertEqual([REMEDY in error for error in self.lines.errors], [True, True])
        publisher.emit(alive(3))
        self.assertIs(publisher.close(math.inf), True)
        self.assertEqual([event.ts_ms for event in peer.stored], [1, 2, 3])
        self.assertFalse(publisher.connected)

    def test_a_shared_thread_keeps_running_for_a_later_close(self) -> None:
        thread = PublisherThread()
        self.addCleanup(thread.stop)
        publisher = self.create(self.converse().target, thread=thread)
        publisher.start()
        self.assertEqual(self.interrupt_emit(publisher, 1, thread.stop), [None])
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual(publisher.stats.events.acked, 1)

    def test_emit_works_in_a_handler(self) -> None:
        peer = self.converse()
        publisher = self.create(peer.target)
        publisher.start()
        self.interrupt_emit(publisher, 1, lambda: publisher.emit(alive(2)))
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual(sorted(event.ts_ms for event in peer.stored), [1, 2])

    def test_close_gives_up_if_the_thread_needs_the_lock_of_an_interrupted_log_call(self) -> None:
        peer = self.converse()
        publisher = self.create(peer.target)
        publisher.emit(alive(1))
        shortened = self.patch(life_cycle, "_OVERTIME_S", 0.1)
        with self.lines.lock:
            publisher.start()
            # The thread logs that it has connected.
            self.assertTrue(self.lines.is_needed.wait(PATIENCE_S))
            self.assertEqual([publisher.flush(0), publisher.close(0)], [False, False])
        shortened.restore()
        self.assertEqual([REMEDY in error for error in self.lines.errors], [True, True])
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual([event.ts_ms for event in peer.stored], [1])

    def test_a_close_that_gives_up_on_a_slow_token_function_takes_effect_later(self) -> None:
        threads = SimpleQueue()
        may_return = threading.Event()

        def token() -> str:
            threads.put(threading.current_thread())
            may_return.wait(PATIENCE_S)
            return "secret"

        self.patch(life_cycle, "_OVERTIME_S", 0.05)
        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", PATIENCE_S)
        peer = self.converse()
        publisher = self.create(peer.target, token=token)
        publisher.emit(alive(1))
        publisher.start()
        thread = threads.get(timeout=PATIENCE_S)
        self.assertFalse(publisher.close(0))
        may_return.set()
        thread.join(PATIENCE_S)
        self.assertEqual((thread.is_alive(), publisher.connected, peer.stored), (False, False, [alive(1)]))
        [error] = self.lines.errors
        self.assertIn("waits for the token function", error)
        self.assertNotIn("signal", error)

    def give_up_closing(self, publisher: Publisher) -> None:
        """Start a publisher with one event, and close it while its thread waits for the lock of the log handler."""
        publisher.emit(alive(1))
        shortened = self.patch(life_cycle, "_OVERTIME_S", 0.05)
        with self.lines.lock:
            publisher.start()
            self.assertTrue(self.lines.is_needed.wait(PATIENCE_S))
            self.assertFalse(publisher.close(0))
        shortened.restore()

    def close_late_without_sending(self, target: str) -> Publisher:
        """Return a publisher whose late close has left one event, because it had no token. Now it has one."""
        threads = SimpleQueue()
        is_available = False

        def token() -> str:
            threads.put(threading.current_thread())
            if not is_available:
                raise ValueError("no token yet")
            return "secret"

        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", 0)
        publisher = self.create(target, token=token)
        self.give_up_closing(publisher)
        thread = threads.get(timeout=PATIENCE_S)
        thread.join(PATIENCE_S)
        self.assertFalse(thread.is_alive())
        is_available = True
        return publisher

    def test_a_further_close_sends_what_a_late_one_has_left(self) -> None:
        peer = self.converse()
        publisher = self.close_late_without_sending(peer.target)
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual((peer.stored, publisher.connected), ([alive(1)], False))

    def test_two_further_closes_at_the_same_time_send_it_once(self) -> None:
        peer = self.converse()
        publisher = self.close_late_without_sending(peer.target)
        with ThreadPoolExecutor(2) as pool:
            results = list(pool.map(publisher.close, [PATIENCE_S, PATIENCE_S]))
        self.assertEqual((results, peer.stored, publisher.connected), ([True, True], [alive(1)], False))

    def test_a_further_close_sends_nothing_after_cancel(self) -> None:
        peer = self.converse()
        publisher = self.close_late_without_sending(peer.target)
        publisher.cancel()
        self.assertFalse(publisher.close(PATIENCE_S))
        self.assertEqual(peer.stored, [])

    def test_cancel_during_the_wait_for_a_late_close_keeps_a_further_close_from_connecting(self) -> None:
        is_cancelled = threading.Event()
        calls = SimpleQueue()

        def token() -> str:
            is_first = not is_cancelled.is_set()
            calls.put(None)
            if is_first:
                is_cancelled.wait(PATIENCE_S)
                raise ValueError("no token yet")
            return "secret"

        def cancel_in_wait(frame: FrameType, _event: str, _argument: object) -> None:
            if frame.f_code is Future.result.__code__:
                sys.setprofile(None)
                publisher.cancel()
                is_cancelled.set()

        self.patch(life_cycle, "_OVERTIME_S", 0.05)
        peer = self.converse()
        publisher = self.create(peer.target, token=token)
        publisher.emit(alive(1))
        publisher.start()
        calls.get(timeout=PATIENCE_S)
        self.assertFalse(publisher.close(0))
        sys.setprofile(cancel_in_wait)
        self.assertFalse(publisher.close(PATIENCE_S))
        self.assertEqual((is_cancelled.is_set(), calls.qsize(), peer.stored), (True, 0, []))

    def test_a_further_close_from_its_own_thread_is_refused_and_leaves_the_late_one_running(self) -> None:
        async def close_on_thread() -> None:
            publisher.close(PATIENCE_S)

        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", PATIENCE_S)
        may_send = asyncio.Event()
        peer = self.converse()
        thread = PublisherThread()
        self.addCleanup(thread.stop)
        publisher = self.create(peer.target, thread=thread, cleared=may_send.wait)
        self.give_up_closing(publisher)
        with self.assertRaisesRegex(RuntimeError, "cannot wait for itself"):
            thread.submit(close_on_thread()).result(PATIENCE_S)
        thread.call_soon(may_send.set)
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual((peer.stored, publisher.stats.streams), ([alive(1)], 1))

    def test_a_further_close_without_time_does_not_cut_a_late_one_short(self) -> None:
        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", PATIENCE_S)
        peer = self.converse()
        publisher = self.create(peer.target)
        self.give_up_closing(publisher)
        publisher.close(0)
        self.assertTrue(publisher.close(PATIENCE_S))
        self.assertEqual(peer.stored, [alive(1)])

    def test_the_stop_of_a_shared_thread_waits_for_a_late_close(self) -> None:
        self.patch(life_cycle, "_MIN_LATE_FLUSH_S", PATIENCE_S)
        peer = self.converse()
        thread = PublisherThread()
        self.give_up_closing(self.create(peer.target, thread=thread))
        thread.stop()
        self.assertEqual(peer.stored, [alive(1)])

    def test_all_buffered_events_are_sent_wherever_a_handler_raises_in_emit(self) -> None:
        for max_buffered_events in (100, 2):
            peer = self.converse()
            publisher = self.create(peer.target, max_buffered_events=max_buffered_events)
            for call_number in count():
                if not emit_with_interrupt(publisher, call_number):
                    break
                # This drops what the interrupted call has not, so that the next one has as many calls.
                publisher.emit(reading(call_number))
            publisher.start()
            self.assertTrue(publisher.flush(PATIENCE_S))
            publisher.emit(alive(1))
            self.assertEqual(publisher.close(PATIENCE_S), max_buffered_events == 100)
            self.assertEqual((peer.stored[-1], self.lines.errors), (alive(1), []))
            self.assertEqual(publisher.stats.events.waiting, 0)

    def test_emit_never_keeps_its_lock_if_the_handler_of_a_real_signal_raises(self) -> None:
        publisher = self.create(self.converse().target, max_buffered_events=100)
        event = reading(1)
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        choose = Random(1)
        for _ in range(3_000):
            try:
                signal.setitimer(signal.ITIMER_REAL, choose.uniform(0.000_01, 0.000_05))
                while True:
                    publisher.emit(event)
            except KeyboardInterrupt:
                self.assertFalse(holds_fork_lock())


def emit_with_interrupt(publisher: Publisher, call_number: int) -> bool:
    """Emit an event, and raise as Ctrl-C does at one of its calls. Return whether it has so many calls."""
    event = reading(call_number)
    call_numbers = count()

    def interrupt(frame: FrameType, kind: str, function: object) -> None:
        # Python runs a handler when a function begins, and when one in C has returned. After the ``__enter__`` of a
        # ``with``, it does so only within the block, but the profiler runs before it.
        runs_handler = kind == "call" or (kind == "c_return" and function.__name__ != "__enter__")
        is_in_emit = frame.f_code is not emit_with_interrupt.__code__
        if is_in_emit and runs_handler and next(call_numbers) == call_number:
            raise KeyboardInterrupt

    with contextlib.suppress(KeyboardInterrupt):
        sys.setprofile(interrupt)
        publisher.emit(event)
        sys.setprofile(None)
        return False
    return True
