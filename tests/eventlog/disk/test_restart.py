"""Tests of ``vizd.eventlog.disk.log``: what a log keeps when it is closed and opened again."""

import random
import shutil
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import Directories, InlineWorker
from tests.support.eventlog.drafts import draft
from tests.support.eventlog.small_blocks import numbered_draft, seal_early
from tests.support.eventlog.state_machine import now
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Window
from vizd.stream.position import parse_and_check_against_log, position_to_text

HOUR_MS = 3_600_000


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
        position = again.tail
        while (window := again.window_after(position)) is not None:
            windows.append(window)
            position = window.position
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
        directory = self.directory()
        copy = self.directory()
        before_the_copy = await self.run_once(directory, start_ms=0, windows=5)
        shutil.copytree(directory, copy)
        only_in_the_original = await self.run_once(directory, start_ms=HOUR_MS, windows=20)
        only_in_the_copy = await self.run_once(copy, start_ms=2 * HOUR_MS, windows=50)
        restored = await self.opened(copy)
        self.assertEqual(parse_and_check_against_log(restored, before_the_copy).position.seq, 5)
        self.assertEqual(parse_and_check_against_log(restored, only_in_the_copy).position, restored.head)
        with self.assertRaisesRegex(ValueError, "restored from a copy"):
            parse_and_check_against_log(restored, only_in_the_original)

    async def run_once(self, directory: Path, start_ms: int, windows: int) -> str:
        """Open the log, append windows and close it. Return the position of its head, as a client receives it."""
        log = await self.opened(directory)
        for number in range(windows):
            log.append(draft(start_ms + 50 * number, 1))
        await log.flush()
        await self.shut(log)
        return position_to_text(log.epoch, log.head)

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
        self.max_bytes = 1 << 30
        self.large_parts: list[tuple[str, bytes]] = []

    def open(self) -> DiskLog:
        log = DiskLog(
            self.directory,
            origin="here",
            max_age_ms=HOUR_MS,
            max_bytes=self.max_bytes,
            reactor=Clock(),
            parts=self.parts,
            part_retention_ms={"newest": 0, "minute": 3_000},
        )
        log.listen(lambda window: self.folded.append(window.seq))
        return log

    def parts(self) -> list[tuple[str, bytes]]:
        """Return the seqs of all windows as the state, and the newest seq as each other part."""
        newest = b"%d" % self.folded[-1]
        state_pieces = [(STATE, b" ".join(b"%d" % seq for seq in self.folded[part::2])) for part in range(2)]
        return [*state_pieces, ("newest", newest), ("minute", newest), *self.large_parts]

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
            with log.open_restored_history() as history:
                state = sorted(int(seq) for piece in history.newest_pieces(STATE) for seq in piece.split())
                later_seqs = [window.seq for window in history.windows()]
                self.assertEqual(state + later_seqs, list(range(1, head.seq + 1)))
                self.assertEqual(state[-1], history.position.seq)
                self.assertLess(len(later_seqs), 60, "only a few windows have to be processed")
            now(log.close())

    def test_a_part_that_each_keyframe_replaces_does_not_trim_the_log(self) -> None:
        self.max_bytes = 1 << 20
        self.large_parts = [("newest", random.Random(0).randbytes(2 << 20))]
        self.assertEqual(self.append_and_close(100).oldest.seq, 0)
        self.assertEqual(self.append_and_close(5).oldest.seq, 0)

    def test_parts_of_keyframes_are_kept_for_their_time(self) -> None:
        self.append_and_close(300)
        log = self.open()
        with log.open_restored_history() as history:
            position = history.position
            self.assertEqual([int(piece) for piece in history.newest_pieces("newest")], [position.seq])
            minutes = [[int(piece) for piece in pieces] for pieces in history.pieces_by_keyframe("minute")]
            self.assertEqual(len(list(history.pieces_by_keyframe("newest"))), 1)
            self.assertGreater(len(list(history.pieces_by_keyframe(STATE))), len(minutes))
        self.assertEqual(minutes[-1], [position.seq])
        self.assertGreater(len(minutes), 1)
        self.assertGreater(minutes[0][0] * 50, position.end_ms - 3_000 - 50)
        now(log.close())

    def test_an_empty_log_has_no_history(self) -> None:
        log = self.open()
        with log.open_restored_history() as history:
            self.assertEqual((history.position, list(history.windows())), (START, []))
        now(log.close())
