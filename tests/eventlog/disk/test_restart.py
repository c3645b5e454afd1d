"""Tests of ``vizd.eventlog.disk.log``: slow and full disks, stalls and restarts."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any, TypeVar

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import Directories, HeldWorker, InlineWorker, opened_here
from tests.support.eventlog.drafts import draft
from tests.support.eventlog.small_blocks import numbered_draft, seal_early
from tests.support.eventlog.state_machine import Wanted, now
from tests.support.events.decoded import memory_log
from vizd.eventlog.disk import log as disk_log
from vizd.eventlog.disk.log import MAX_BATCH_WINDOWS, RETRY_S, DiskLog
from vizd.eventlog.interfaces import as_stalling
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Window
from vizd.stream.position import parse_position_of, position_to_text

T = TypeVar("T")
HOUR_MS = 3_600_000


class SlowDiskTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = DiskLog(Path(self.mktemp()), "here", HOUR_MS, 1 << 30, Clock())
        self.lane = HeldWorker()
        self.log._start(self.lane, [InlineWorker()])
        self.heard: list[int] = []
        self.log.listen(lambda window: self.heard.append(window.seq))

    def tearDown(self) -> None:
        while self.lane.jobs:
            self.lane.go()
        now(self.log.close())

    def test_a_window_is_not_visible_before_it_is_committed(self) -> None:
        self.log.append(draft(0))
        self.assertEqual((self.log.head, self.heard, self.log.window_after(START)), (START, [], None))
        self.lane.go()
        self.assertEqual((self.log.head.seq, self.heard), (1, [1]))

    def test_waiting_windows_are_committed_together(self) -> None:
        for number in range(10):
            self.log.append(draft(50 * number))
        self.lane.go()
        self.assertEqual(self.heard, [1])
        self.lane.go()
        self.assertEqual(self.heard, list(range(1, 11)))
        self.assertEqual(self.lane.jobs, [])

    def test_it_reports_when_too_much_waits(self) -> None:
        self.patch(disk_log, "MAX_WAITING_BYTES", 200_000)
        appended = 0
        while self.log.can_append:
            self.log.append(draft(50 * appended))
            appended += 1
        self.assertGreater(appended, MAX_BATCH_WINDOWS)
        self.lane.go()
        self.assertTrue(self.log.can_append)

    def test_waiting_windows_do_not_increase_the_number_of_plain_windows(self) -> None:
        seal_early(self.patch)
        self.patch(disk_log, "MAX_WAITING_BYTES", 200_000)
        appended = 0
        for _ in range(100):
            while self.log.can_append:
                self.log.append(draft(50 * appended, 5))
                appended += 1
            self.lane.go()
            self.assertLess(self.log.head.seq - self.log.tail.seq, 2 * MAX_BATCH_WINDOWS)

    def test_the_log_continues_after_a_listener_has_failed(self) -> None:
        def fail(window: Window) -> None:
            if window.seq == 2:
                raise ValueError(window.seq)

        self.log.listen(fail)
        for number in range(5):
            self.log.append(draft(50 * number))
        while self.lane.jobs:
            self.lane.go()
        self.assertEqual(self.heard, [1, 2, 3, 4, 5])
        self.assertEqual(len(self.flushLoggedErrors(ValueError)), 1)

    def test_it_waits_until_all_windows_are_committed(self) -> None:
        self.log.append(draft(0))
        self.log.append(draft(50))
        done: list[bool] = []
        settled = Deferred.fromCoroutine(self.log.flush())
        settled.addCallback(lambda _: done.append(True))
        self.lane.go()
        self.assertEqual(done, [])
        self.lane.go()
        self.assertEqual(done, [True])


class FullDiskTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.directory = Path(self.mktemp())
        self.log = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.heard: list[int] = []
        self.log.listen(lambda window: self.heard.append(window.seq))

    def bound(self, pages: int) -> None:
        self.log._log_writer._connection.execute(f"PRAGMA max_page_count = {pages}")

    def fill(self) -> int:
        """Append until a commit fails. Return the number of committed windows."""
        [pages] = self.log._log_writer._connection.execute("PRAGMA page_count").fetchone()
        self.bound(pages + 20)
        while self.log.write_error is None:
            self.log.append(numbered_draft(self.log.head.seq))
        return len(self.heard)

    def test_committed_windows_stay_readable_and_no_others_are_reported(self) -> None:
        committed = self.fill()
        self.assertIn("full", self.log.write_error)
        self.log.append(numbered_draft(committed + 1))
        self.assertEqual((len(self.heard), self.log.head.seq), (committed, committed))
        page = now(self.log.read_page(START, self.log.head, Wanted(empty=True)))
        self.assertGreater(len(page.windows), 0)
        now(self.log.close())
        again = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.assertEqual(again.head.seq, committed)
        now(again.close())

    def test_when_there_is_space_again_each_waiting_window_is_stored_once(self) -> None:
        committed = self.fill()
        for number in range(committed + 1, committed + 30):
            self.log.append(numbered_draft(number))
        self.clock.advance(RETRY_S)
        self.assertEqual(len(self.heard), committed)
        self.bound(1 << 20)
        self.clock.advance(RETRY_S)
        self.assertIsNone(self.log.write_error)
        self.assertEqual(self.heard, list(range(1, committed + 31)))
        now(self.log.close())
        again = opened_here(self.directory, self.clock, HOUR_MS, 1 << 30)
        self.assertEqual(again.head.seq, committed + 30)
        now(again.close())


class StallTests(SynchronousTestCase):
    """Windows that have to wait for a long time."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.log = DiskLog(Path(self.mktemp()), "here", HOUR_MS, 1 << 30, self.clock, monotonic=self.clock.seconds)
        self.lane = HeldWorker()
        self.log._start(self.lane, [InlineWorker()])
        self.told = 0
        self.log.listen_stalled(self.hear)

    def tearDown(self) -> None:
        while self.lane.jobs:
            self.lane.go()
        now(self.log.close())

    def hear(self) -> None:
        self.told += 1

    def wait(self, windows: int, seconds: float = 0.5) -> None:
        """Append ``windows`` windows, with a pause after each."""
        for _ in range(windows):
            self.log.append(draft(int(self.clock.seconds() * 1000)))
            self.clock.advance(seconds)

    def test_a_commit_that_takes_a_second_is_no_stall(self) -> None:
        self.wait(2)
        self.assertEqual((self.log.stall, self.log.waiting_window_after(0), self.told), (None, None, 0))
        self.assertEqual(self.log.waiting_count, 2)

    def test_after_more_than_a_second_the_waiting_windows_can_be_read_in_order(self) -> None:
        self.wait(4)
        stall = self.log.stall
        assert stall is not None
        self.assertEqual((stall.reason, stall.duration_s), ("the disk is slow", 2.0))
        shown = [window.seq for seq in range(6) if (window := self.log.waiting_window_after(seq))]
        self.assertEqual(shown, [1, 2, 3, 4])
        self.assertEqual(self.told, 1, "by the window that was appended during the stall")
        self.assertEqual(self.log.head, START)

    def test_a_commit_ends_the_stall_and_the_waiting_windows_are_late(self) -> None:
        self.wait(4)
        self.lane.go()
        self.assertEqual((self.log.stall, self.log.late_through_seq), (None, 4))
        self.lane.go()
        self.assertEqual(self.log.head.seq, 4)
        self.wait(1)
        self.lane.go()
        self.assertEqual((self.log.head.seq, self.log.late_through_seq), (5, 4))

    def test_without_waiting_windows_there_is_no_stall(self) -> None:
        self.wait(1)
        self.lane.go()
        self.clock.advance(60)
        self.assertIsNone(self.log.stall)
        self.wait(1)
        self.assertIsNone(self.log.stall)

    def test_a_failed_write_is_a_stall_immediately(self) -> None:
        self.log._log_writer._connection.execute("PRAGMA query_only = ON")
        self.wait(1)
        self.lane.go()
        assert self.log.stall is not None
        self.assertIn("readonly", self.log.stall.reason)
        self.assertEqual(self.told, 1)
        self.log._log_writer._connection.execute("PRAGMA query_only = OFF")
        self.clock.advance(RETRY_S)
        self.lane.go()
        self.assertEqual((self.log.stall, self.log.head.seq), (None, 1))

    def test_the_reason_for_a_damaged_database_has_a_solution(self) -> None:
        database = next(self.log._store._directory.glob("log.sqlite3"))
        with closing(sqlite3.connect(database)) as connection:
            connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        with database.open("r+b") as file:
            file.seek(4_096)
            file.write(b"\xff" * (database.stat().st_size - 4_096))
        self.log._log_writer._connection.execute("PRAGMA shrink_memory")
        self.wait(1)
        self.lane.go()
        assert self.log.stall is not None
        self.assertIn("restart the daemon", self.log.stall.reason)

    def test_a_log_in_memory_never_stalls(self) -> None:
        never = as_stalling(memory_log())
        self.assertEqual(
            (never.stall, never.waiting_count, never.late_through_seq, never.waiting_window_after(0)),
            (None, 0, 0, None),
        )
        self.assertIs(as_stalling(self.log), self.log)


class RestartTests(Directories):
    async def test_a_clock_that_is_set_back_before_a_restart_does_not_change_the_order(self) -> None:
        directory = self.directory()
        log = await self.opened(directory)
        for number in range(100):
            log.append(draft(HOUR_MS + 50 * number))
        await self.shut(log)
        again = await self.opened(directory)
        for number in range(100):
            again.append(draft(50 * number))
        await again.flush()
        windows: list[Window] = []
        while (window := again.window_after(windows[-1].position if windows else again.tail)) is not None:
            windows.append(window)
        starts = [window.start_ms for window in windows]
        self.assertEqual(starts, sorted(set(starts)))
        self.assertEqual(windows[-1].seq, 200)
        self.assertEqual(again.position_before_ms(starts[150]).seq, windows[149].seq)

    async def test_positions_totals_and_the_epoch_are_kept(self) -> None:
        directory = self.directory()
        log = await self.opened(directory)
        for number in range(500):
            log.append(draft(50 * number, number % 4))
        await self.shut(log)
        again = await self.opened(directory)
        for name in ("epoch", "head", "tail", "oldest", "oldest_start_ms", "oldest_event_ms", "newest_event_ms"):
            self.assertEqual(getattr(again, name), getattr(log, name), name)
        again.append(draft(50 * 500, 7))
        await again.flush()
        self.assertEqual((again.head.seq, again.head.total_events), (501, log.head.total_events + 7))

    async def test_a_position_after_the_end_of_a_restored_copy_is_refused_later_too(self) -> None:
        directory, copy = self.directory(), self.directory()
        lives = []
        for life, windows in enumerate((5, 20, 50)):
            if life == 1:
                shutil.copytree(directory, copy)
            log = await self.opened(copy if life == 2 else directory)
            for number in range(windows):
                log.append(draft(HOUR_MS * life + 50 * number, 1))
            await log.flush()
            lives.append(position_to_text(log.epoch, log.head))
            await self.shut(log)
        restored = await self.opened(copy)
        self.assertEqual(parse_position_of(restored, lives[0]).seq, 5)
        self.assertEqual(parse_position_of(restored, lives[2]), restored.head)
        with self.assertRaisesRegex(ValueError, "restored from a copy"):
            parse_position_of(restored, lives[1])

    async def test_smaller_limits_apply_after_a_restart(self) -> None:
        directory = self.directory()
        log = await self.opened(directory)
        for number in range(4_000):
            log.append(draft(50 * number, 5))
            if not log.can_append:
                await log.flush()
        await self.shut(log)
        again = await self.opened(directory, max_age_ms=60_000)
        again.append(draft(50 * 4_000))
        await again.flush()
        self.assertGreater(again.oldest.seq, 1_000)
        await self.shut(again)
        third = await self.opened(directory, max_age_ms=60_000)
        self.assertEqual(third.oldest, again.oldest)


class RestoredHistoryTests(SynchronousTestCase):
    """The history that a daemon processes after a restart: the newest keyframe and the windows after it."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 1_000)
        self.directory = Path(self.mktemp())
        self.folded: list[int] = []

    def open(self) -> DiskLog:
        log = DiskLog(self.directory, "here", HOUR_MS, 1 << 30, Clock(), self.parts, {"newest": 0, "minute": 3_000})
        log.listen(lambda window: self.folded.append(window.seq))
        return log

    def parts(self) -> Any:
        """Return the seqs of all windows as the state, and the newest seq as each other part."""
        newest = b"%d" % self.folded[-1]
        of_state = [(STATE, b" ".join(b"%d" % seq for seq in self.folded[part::2])) for part in range(2)]
        return [*of_state, ("newest", newest), ("minute", newest)]

    def append_and_close(self, windows: int) -> DiskLog:
        """Open the log, append windows, and close it."""
        log = self.open()
        log._start(InlineWorker(), [InlineWorker()])
        for _ in range(windows):
            log.append(numbered_draft(log.head.seq))
        now(log.close())
        return log

    def test_the_keyframe_and_the_windows_after_it_are_complete(self) -> None:
        for windows in (300, 1, 50, 7):
            head = self.append_and_close(windows).head
            log = self.open()
            with log.open_restored_history() as recalled:
                state = sorted(int(seq) for piece in recalled.newest_pieces(STATE) for seq in piece.split())
                behind = [window.seq for window in recalled.windows()]
                self.assertEqual(state + behind, list(range(1, head.seq + 1)))
                self.assertEqual(state[-1], recalled.position.seq)
                self.assertLess(len(behind), 60, "only a few windows have to be processed")
            now(log.close())

    def test_parts_of_keyframes_are_kept_for_their_time(self) -> None:
        self.append_and_close(300)
        log = self.open()
        with log.open_restored_history() as recalled:
            place = recalled.position
            self.assertEqual([int(piece) for piece in recalled.newest_pieces("newest")], [place.seq])
            minutes = [[int(piece) for piece in pieces] for pieces in recalled.pieces_by_keyframe("minute")]
            self.assertEqual(len(list(recalled.pieces_by_keyframe("newest"))), 1)
            self.assertGreater(len(list(recalled.pieces_by_keyframe(STATE))), len(minutes))
        self.assertEqual(minutes[-1], [place.seq])
        self.assertGreater(len(minutes), 1)
        self.assertGreater(minutes[0][0] * 50, place.end_ms - 3_000 - 50)
        now(log.close())

    def test_an_empty_log_has_no_history(self) -> None:
        log = self.open()
        with log.open_restored_history() as recalled:
            self.assertEqual((recalled.position, list(recalled.windows())), (START, []))
        now(log.close())
