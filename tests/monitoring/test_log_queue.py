"""Tests of ``vizd.monitoring.log_queue``."""

import threading
from collections.abc import Sequence
from unittest import mock

from twisted.logger import LogEvent, Logger, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S
from vizd.monitoring.log_queue import LogQueue


class LogQueueTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.written: list[str] = []
        self.error: Exception | None = None
        self.is_writing = threading.Event()
        self.is_open = threading.Event()
        self.is_open.set()
        self.addCleanup(self.is_open.set)
        self.queue = LogQueue(self.write)
        self.log = Logger(observer=self.queue)

    def write(self, events: Sequence[LogEvent]) -> None:
        self.is_writing.set()
        self.is_open.wait()
        if self.error is not None:
            raise self.error
        self.written += map(formatEvent, events)

    def block(self) -> None:
        self.is_open.clear()
        self.queue.start()
        self.log.info("first")
        self.assertTrue(self.is_writing.wait(TIMEOUT_S))

    def test_the_events_of_each_thread_are_written_in_their_order(self) -> None:
        def log_numbers(name: str) -> None:
            for number in range(500):
                self.log.info("{name} {number}", name=name, number=number)

        self.queue.start()
        threads = [threading.Thread(target=log_numbers, args=(name,)) for name in "abc"]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.queue.flush(TIMEOUT_S)
        for name in "abc":
            of_thread = [line for line in self.written if line.startswith(name)]
            self.assertEqual(of_thread, [f"{name} {number}" for number in range(500)])

    def test_a_flush_also_writes_the_events_of_a_queue_that_was_never_started(self) -> None:
        self.log.info("early")
        self.queue.flush(TIMEOUT_S)
        self.assertEqual(self.written, ["early"])

    def test_another_thread_can_log_while_the_start_waits_for_the_new_thread(self) -> None:
        start_thread = threading.Thread.start
        # It stands for a finalizer in the new thread, whose time a test can't choose.
        logging_thread = threading.Thread(target=self.log.info, args=("during the start",))

        def start_after_logging(thread: threading.Thread) -> None:
            start_thread(logging_thread)
            logging_thread.join(TIMEOUT_S)
            self.assertFalse(logging_thread.is_alive(), "the start holds the lock of the queue")
            start_thread(thread)

        with mock.patch.object(threading.Thread, "start", start_after_logging):
            self.queue.start()
        self.queue.flush(TIMEOUT_S)
        self.assertEqual(self.written, ["during the start"])

    def test_a_start_during_or_after_the_first_one_adds_no_thread(self) -> None:
        with mock.patch.object(threading.Thread, "start", side_effect=self.queue.start) as start_thread:
            self.queue.start()
            self.queue.start()
        self.assertEqual(start_thread.call_count, 1)

    def test_a_flush_starts_the_thread_if_the_system_has_refused_it_before(self) -> None:
        with mock.patch.object(threading.Thread, "start", side_effect=RuntimeError("can't start new thread")):
            self.assertRaises(RuntimeError, self.queue.start)
        self.log.info("the reason")
        self.queue.flush(TIMEOUT_S)
        self.assertEqual(self.written, ["the reason"])

    def test_events_that_do_not_fit_are_counted_in_their_place(self) -> None:
        self.block()
        for number in range(LogQueue.MAX_EVENTS + 3):
            self.queue({"log_format": str(number)})
        self.is_open.set()
        self.queue.flush(TIMEOUT_S)
        self.log.info("later")
        self.queue.flush(TIMEOUT_S)
        kept = [str(number) for number in range(LogQueue.MAX_EVENTS)]
        loss = "3 log lines are missing here: the output was blocked or too slow"
        self.assertEqual(self.written, ["first", *kept, loss, "later"])

    def test_a_flush_does_not_wait_longer_than_its_timeout(self) -> None:
        self.block()
        self.queue.flush(0.01)
        self.assertEqual(self.written, [])

    def test_events_that_could_not_be_written_are_counted_once_with_the_error(self) -> None:
        self.error = OSError("the disk is full")
        for text in ("one", "two"):
            self.log.info(text)
            self.queue.flush(TIMEOUT_S)
        self.error = None
        for text in ("three", "four"):
            self.log.info(text)
            self.queue.flush(TIMEOUT_S)
        loss = "2 log lines are missing here: they could not be written (the disk is full)"
        self.assertEqual(self.written, [loss, "three", "four"])

    def test_a_job_that_fails_is_reported_and_later_events_are_written(self) -> None:
        def job() -> None:
            raise OSError("Stale file handle")

        self.queue.call_before_next_write(job)
        self.queue.flush(TIMEOUT_S)
        self.log.info("later")
        self.queue.flush(TIMEOUT_S)
        self.assertEqual(self.written, ["the log output could not be reopened or rotated: Stale file handle", "later"])

    def test_a_job_that_waits_is_not_added_again(self) -> None:
        def job() -> None:
            self.written.append("job")

        self.block()
        self.queue.call_before_next_write(job)
        self.queue.call_before_next_write(job)
        self.log.info("next")
        self.is_open.set()
        self.queue.flush(TIMEOUT_S)
        self.assertEqual(self.written, ["first", "job", "next"])
