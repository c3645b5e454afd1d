"""Tests of ``vizd.eventlog.disk.log`` with a disk that is slow, full or broken."""

import sqlite3
from contextlib import closing
from pathlib import Path

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import HeldWorker, InlineWorker, opened_here
from tests.support.eventlog.drafts import draft, mark
from tests.support.eventlog.small_blocks import numbered_draft, seal_early
from tests.support.eventlog.state_machine import Wanted, now
from tests.support.events.decoded import memory_log
from vizd.eventlog.disk import log as disk_log
from vizd.eventlog.disk.log import MAX_BATCH_WINDOWS, RETRY_S, DiskLog
from vizd.eventlog.interfaces import as_stalling
from vizd.eventlog.window import START, Window

HOUR_MS = 3_600_000


class SlowDiskTests(SynchronousTestCase):
    """Each transaction waits until the test calls ``writer_thread.go``."""

    def setUp(self) -> None:
        self.log = DiskLog(Path(self.mktemp()), "here", HOUR_MS, 1 << 30, Clock(), tuple)
        self.writer_thread = HeldWorker()
        self.log._start(self.writer_thread, [InlineWorker()])
        self.notified_seqs: list[int] = []
        self.log.listen(lambda window: self.notified_seqs.append(window.seq))

    def tearDown(self) -> None:
        while self.writer_thread.jobs:
            self.writer_thread.go()
        now(self.log.close())

    def test_a_window_is_not_visible_before_it_is_committed(self) -> None:
        self.log.append(draft(0))
        self.assertEqual((self.log.head, self.notified_seqs, self.log.window_after(START)), (START, [], None))
        self.writer_thread.go()
        self.assertEqual((self.log.head.seq, self.notified_seqs), (1, [1]))

    def test_waiting_windows_are_committed_together(self) -> None:
        for number in range(10):
            self.log.append(draft(50 * number))
        self.writer_thread.go()
        self.assertEqual(self.notified_seqs, [1])
        self.writer_thread.go()
        self.assertEqual(self.notified_seqs, list(range(1, 11)))
        self.assertEqual(self.writer_thread.jobs, [])

    def test_it_reports_when_too_much_waits(self) -> None:
        self.patch(disk_log, "MAX_WAITING_BYTES", 200_000)
        appended = 0
        while self.log.can_append:
            self.log.append(draft(50 * appended))
            appended += 1
        self.assertGreater(appended, MAX_BATCH_WINDOWS)
        self.writer_thread.go()
        self.assertTrue(self.log.can_append)

    def test_waiting_windows_do_not_increase_the_number_of_plain_windows(self) -> None:
        seal_early(self.patch)
        self.patch(disk_log, "MAX_WAITING_BYTES", 200_000)
        appended = 0
        for _ in range(100):
            while self.log.can_append:
                self.log.append(draft(50 * appended, 5))
                appended += 1
            self.writer_thread.go()
            self.assertLess(self.log.head.seq - self.log.tail.seq, 2 * MAX_BATCH_WINDOWS)

    def test_the_log_continues_after_a_listener_has_failed(self) -> None:
        def fail(window: Window) -> None:
            if window.seq == 2:
                raise ValueError(window.seq)

        self.log.listen(fail)
        for number in range(5):
            self.log.append(draft(50 * number))
        while self.writer_thread.jobs:
            self.writer_thread.go()
        self.assertEqual(self.notified_seqs, [1, 2, 3, 4, 5])
        self.assertEqual(len(self.flushLoggedErrors(ValueError)), 1)

    def test_a_listener_receives_a_window_although_an_earlier_listener_has_failed(self) -> None:
        received: list[Window] = []
        self.log.listen(lambda window: 1 / 0)
        self.log.listen(received.append)
        self.log.append(draft(0))
        self.writer_thread.go()
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.assertEqual([window.seq for window in received], [1])

    def test_a_flush_waits_until_all_windows_are_committed(self) -> None:
        self.log.append(draft(0))
        self.log.append(draft(50))
        done: list[bool] = []
        settled = Deferred.fromCoroutine(self.log.flush())
        settled.addCallback(lambda _: done.append(True))
        self.writer_thread.go()
        self.assertEqual(done, [])
        self.writer_thread.go()
        self.assertEqual(done, [True])


class FullDiskTests(SynchronousTestCase):
    """A limit for the pages of the database causes the same error as a full disk."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.directory = Path(self.mktemp())
        self.log = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.notified_seqs: list[int] = []
        self.log.listen(lambda window: self.notified_seqs.append(window.seq))

    def limit_pages(self, pages: int) -> None:
        self.log._log_writer._connection.execute(f"PRAGMA max_page_count = {pages}")

    def fill(self) -> int:
        """Append until a commit fails. Return the number of committed windows."""
        [pages] = self.log._log_writer._connection.execute("PRAGMA page_count").fetchone()
        self.limit_pages(pages + 20)
        while self.log.write_error is None:
            self.log.append(numbered_draft(self.log.head.seq))
        return len(self.notified_seqs)

    def test_committed_windows_stay_readable_and_no_others_are_reported(self) -> None:
        committed = self.fill()
        self.assertIn("full", self.log.write_error)
        self.log.append(numbered_draft(committed + 1))
        self.assertEqual((len(self.notified_seqs), self.log.head.seq), (committed, committed))
        excerpt = now(self.log.read_excerpt(START, self.log.head, Wanted(empty=True)))
        self.assertGreater(len(excerpt.windows), 0)
        now(self.log.close())
        again = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.assertEqual(again.head.seq, committed)
        now(again.close())

    def test_a_closed_log_does_not_repeat_the_failed_write(self) -> None:
        self.fill()
        now(self.log.close())
        self.clock.advance(RETRY_S)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_when_there_is_space_again_each_waiting_window_is_stored_once(self) -> None:
        committed = self.fill()
        for number in range(committed + 1, committed + 30):
            self.log.append(numbered_draft(number))
        self.clock.advance(RETRY_S)
        self.assertEqual(len(self.notified_seqs), committed)
        self.limit_pages(1 << 20)
        self.clock.advance(RETRY_S)
        self.assertIsNone(self.log.write_error)
        self.assertEqual(self.notified_seqs, list(range(1, committed + 31)))
        now(self.log.close())
        again = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.assertEqual(again.head.seq, committed + 30)
        now(again.close())


class StallTests(SynchronousTestCase):
    """Windows that have to wait for a long time."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.log = DiskLog(
            Path(self.mktemp()), "here", HOUR_MS, 1 << 30, self.clock, tuple, monotonic=self.clock.seconds
        )
        self.writer_thread = HeldWorker()
        self.log._start(self.writer_thread, [InlineWorker()])
        self.notifications = 0
        self.log.listen_stalled(self.count_notification)

    def tearDown(self) -> None:
        while self.writer_thread.jobs:
            self.writer_thread.go()
        now(self.log.close())

    def count_notification(self) -> None:
        self.notifications += 1

    def wait(self, windows: int, seconds: float = 0.5) -> None:
        """Append ``windows`` windows, with a pause after each."""
        for _ in range(windows):
            self.log.append(draft(int(self.clock.seconds() * 1000)))
            self.clock.advance(seconds)

    def test_a_commit_that_takes_a_second_is_no_stall(self) -> None:
        self.wait(2)
        self.assertEqual((self.log.stall, self.log.waiting_window_after(0), self.notifications), (None, None, 0))
        self.assertEqual(self.log.waiting_count, 2)

    def test_after_more_than_a_second_the_waiting_windows_can_be_read_in_order(self) -> None:
        self.wait(4)
        stall = self.log.stall
        assert stall is not None
        self.assertEqual((stall.reason, stall.duration_s), ("the disk is slow", 2.0))
        waiting = [self.log.waiting_window_after(seq) for seq in range(6)]
        self.assertEqual([window.seq for window in waiting if window], [1, 2, 3, 4])
        self.assertEqual(self.notifications, 1, "by the window that was appended during the stall")
        self.assertEqual(self.log.head, START)

    def test_a_commit_ends_the_stall_and_the_waiting_windows_are_late(self) -> None:
        self.wait(4)
        self.writer_thread.go()
        self.assertEqual((self.log.stall, self.log.late_through_seq), (None, 4))
        self.writer_thread.go()
        self.assertEqual(self.log.head.seq, 4)
        self.wait(1)
        self.writer_thread.go()
        self.assertEqual((self.log.head.seq, self.log.late_through_seq), (5, 4))

    def test_without_waiting_windows_there_is_no_stall(self) -> None:
        self.wait(1)
        self.writer_thread.go()
        self.clock.advance(60)
        self.assertIsNone(self.log.stall)
        self.wait(1)
        self.assertIsNone(self.log.stall)

    def test_a_failed_write_is_a_stall_immediately(self) -> None:
        self.log._log_writer._connection.execute("PRAGMA query_only = ON")
        self.wait(1)
        self.writer_thread.go()
        assert self.log.stall is not None
        self.assertIn("readonly", self.log.stall.reason)
        self.assertEqual(self.notifications, 1)
        self.log._log_writer._connection.execute("PRAGMA query_only = OFF")
        self.clock.advance(RETRY_S)
        self.writer_thread.go()
        self.assertEqual((self.log.stall, self.log.head.seq), (None, 1))

    def test_a_failed_write_is_repeated_although_a_listener_has_failed(self) -> None:
        self.log.listen_stalled(lambda: 1 / 0)
        self.log._log_writer._connection.execute("PRAGMA query_only = ON")
        self.wait(1)
        self.writer_thread.go()
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.log._log_writer._connection.execute("PRAGMA query_only = OFF")
        self.clock.advance(RETRY_S)
        self.writer_thread.go()
        self.assertEqual(self.log.head.seq, 1)

    def test_an_unexpected_error_of_a_write_is_logged_once_with_its_traceback(self) -> None:
        unencodable = mark(last_seq=1 << 64, events=1 << 64)
        self.log.append(draft(0, marks=[unencodable]))
        self.writer_thread.go()
        self.clock.advance(RETRY_S)
        self.writer_thread.go()
        self.assertEqual(len(self.flushLoggedErrors(OverflowError)), 1)

    def damage_database(self) -> None:
        database = next(self.log._store._directory.glob("log.sqlite3"))
        with closing(sqlite3.connect(database)) as connection:
            connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        with database.open("r+b") as file:
            file.seek(4_096)
            file.write(b"\xff" * (database.stat().st_size - 4_096))
        # Drop the cache of SQLite, which still has the sound pages.
        self.log._log_writer._connection.execute("PRAGMA shrink_memory")

    def test_the_reason_for_a_damaged_database_has_a_solution(self) -> None:
        self.damage_database()
        self.wait(1)
        self.writer_thread.go()
        assert self.log.stall is not None
        self.assertIn("restart the daemon", self.log.stall.reason)

    def test_damage_that_cannot_be_marked_is_a_stall_and_is_marked_later(self) -> None:
        self.damage_database()
        suspect = self.log._store._directory / "log.sqlite3.suspect"
        # Not even root can create a file through this link.
        suspect.symlink_to("missing/file")
        self.wait(1)
        flushed = Deferred.fromCoroutine(self.log.flush())
        self.writer_thread.go()
        self.successResultOf(flushed)
        self.assertIn("log.sqlite3.suspect can't be created", self.log.stall.reason)
        suspect.unlink()
        self.clock.advance(RETRY_S)
        self.writer_thread.go()
        self.assertTrue(suspect.exists())

    def test_a_log_in_memory_never_stalls(self) -> None:
        never = as_stalling(memory_log())
        self.assertEqual(
            (never.stall, never.waiting_count, never.late_through_seq, never.waiting_window_after(0)),
            (None, 0, 0, None),
        )
        self.assertIs(as_stalling(self.log), self.log)
