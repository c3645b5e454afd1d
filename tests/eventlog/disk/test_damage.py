"""Tests with damaged files. The log can be opened, and readers receive the original data or a gap."""

import os
import random
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock
from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog import killed_store
from tests.support.eventlog.disk import HeldWorker, InlineWorker, opened_here
from tests.support.eventlog.small_blocks import numbered_draft, seal_early
from tests.support.eventlog.state_machine import Wanted, now
from tests.support.processes import preloaded
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import ExcerptLimits, Gap, Position, Window, WindowDraft

WINDOWS = 120
ROUNDS = 60
everything = Wanted(empty=True)


class DamageCase(SynchronousTestCase):
    """A closed log with some blocks, segments and plain windows.

    Its first blocks have three windows each. So the row with ``seq = 4``, which most tests damage, is the second block.
    """

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 1_000)
        self.directory = Path(self.mktemp())
        log = self.open()
        self.epoch = log.epoch
        for number in range(WINDOWS):
            log.append(numbered_draft(number))
        self.head = log.head
        now(log.close())
        self.file = self.directory / "log.sqlite3"

    def open(self) -> DiskLog:
        return opened_here(self.directory, Clock(), 3_600_000, 1 << 30)

    def change(self, statement: str, *values: object) -> None:
        """Run a statement that changes exactly one row of the database."""
        with closing(sqlite3.connect(self.file)) as connection:
            self.assertEqual(connection.execute(statement, values).rowcount, 1)
            connection.commit()

    def read(self, log: DiskLog) -> tuple[list[Gap], list[Window]]:
        """Read the whole log, and check its windows and gaps."""
        gaps: list[Gap] = []
        windows: list[Window] = []
        position = log.oldest
        while position.seq < log.head.seq:
            excerpt = now(log.read_excerpt(position, log.head, everything))
            if excerpt.gap:
                gaps.append(excerpt.gap)
                self.assertEqual((excerpt.gap.reason, excerpt.gap.from_ms), ("corrupt", position.end_ms))
                self.assertEqual(list(excerpt.windows), [])
                self.assertEqual(excerpt.gap.windows, excerpt.position.seq - position.seq)
                self.assertEqual(excerpt.gap.events, excerpt.position.total_events - position.total_events)
            else:
                self.assertEqual(
                    [window.seq for window in excerpt.windows], list(range(position.seq + 1, excerpt.position.seq + 1))
                )
            self.assertGreater(excerpt.position.seq, position.seq)
            windows += excerpt.windows
            position = excerpt.position
        for window in windows:
            self.check(window)
        return gaps, windows

    def check(self, window: Window) -> None:
        """Check that the window has its original content."""
        draft: WindowDraft = numbered_draft(window.seq - 1)
        self.assertEqual(list(window.fragments), list(draft.fragments))
        self.assertEqual(list(window.marks), list(draft.marks))
        self.assertEqual([str(facet.kind) for facet in window.facets], [str(facet.kind) for facet in draft.facets])


class SingleDamageTests(DamageCase):
    def test_an_undamaged_log_has_no_gaps(self) -> None:
        log = self.open()
        gaps, windows = self.read(log)
        self.assertEqual((gaps, len(windows), log.head), ([], WINDOWS, self.head))
        now(log.close())

    def check_only_its_block_is_a_gap(self, column: str) -> None:
        """Damage one column of the second block, and check that all other windows are readable."""
        self.change(f"UPDATE blocks SET {column} = randomblob(500) WHERE seq = 4")
        log = self.open()
        gaps, windows = self.read(log)
        self.assertEqual(log.head, self.head)
        self.assertEqual([(gap.windows, gap.to_ms) for gap in gaps], [(3, windows[3].start_ms)])
        self.assertEqual(len(windows), WINDOWS - 3)
        now(log.close())

    def test_a_block_with_damaged_events_is_a_gap_and_the_others_are_readable(self) -> None:
        self.check_only_its_block_is_a_gap("whole")

    def test_a_block_with_damaged_facets_and_marks_is_a_gap_and_the_others_are_readable(self) -> None:
        self.check_only_its_block_is_a_gap("rest")

    def test_a_reader_with_small_excerpts_continues_after_the_gap(self) -> None:
        self.change("UPDATE blocks SET whole = x'00' WHERE seq = 4")
        log = self.open()
        for limits in (ExcerptLimits(scanned=1), ExcerptLimits(windows=1), ExcerptLimits(memory_bytes=1)):
            position = log.oldest
            gaps = 0
            while position.seq < log.head.seq:
                excerpt = now(log.read_excerpt(position, log.head, everything, limits))
                self.assertGreater(excerpt.position.seq, position.seq)
                if excerpt.gap is not None:
                    gaps += 1
                position = excerpt.position
            self.assertEqual(gaps, 1)
        now(log.close())

    def test_a_reader_that_does_not_want_the_block_receives_no_gap(self) -> None:
        self.change("UPDATE blocks SET whole = x'00' WHERE seq = 4")
        log = self.open()
        excerpt = now(log.read_excerpt(log.oldest, log.head, lambda _: False))
        self.assertIsNone(excerpt.gap)
        now(log.close())

    def test_a_block_with_a_damaged_header_is_a_gap_of_the_same_size(self) -> None:
        self.change("UPDATE blocks SET head = x'0011' WHERE seq = 4")
        log = self.open()
        gaps, windows = self.read(log)
        self.assertEqual((log.head, log.epoch), (self.head, self.epoch))
        self.assertEqual([gap.windows for gap in gaps], [3])
        at_ms = windows[3].start_ms - 1
        self.assertIn(log.position_before_ms(at_ms).seq, (3, 6))
        now(log.close())

    def test_data_of_another_row_is_detected(self) -> None:
        with closing(sqlite3.connect(self.file)) as connection:
            whole, *_ = connection.execute("SELECT whole FROM blocks WHERE seq = 7").fetchone()
        self.change("UPDATE blocks SET whole = ? WHERE seq = 4", whole)
        log = self.open()
        self.assertEqual([gap.windows for gap in self.read(log)[0]], [3])
        now(log.close())

    def test_a_damaged_newest_window_is_a_gap_and_the_head_is_kept(self) -> None:
        for seq in (WINDOWS, WINDOWS - 1):
            self.change("UPDATE blocks SET whole = x'00' WHERE seq = ?", seq)
            log = self.open()
            gaps, windows = self.read(log)
            self.assertEqual((log.head, log.epoch), (self.head, self.epoch))
            self.assertEqual(sum(gap.windows or 0 for gap in gaps), WINDOWS - len(windows))
            now(log.close())
        log = self.open()
        log.append(numbered_draft(WINDOWS))
        self.assertEqual(log.head.seq, WINDOWS + 1)
        self.assertEqual(len(self.read(log)[1]), WINDOWS - 1)
        now(log.close())

    def test_a_damaged_end_is_deleted_and_the_epoch_changes(self) -> None:
        self.change("UPDATE blocks SET head = x'00' WHERE seq = ?", WINDOWS)
        log = self.open()
        self.assertEqual(log.head.seq, WINDOWS - 1)
        self.assertNotEqual(log.epoch, self.epoch)
        log.append(numbered_draft(WINDOWS - 1))
        gaps, windows = self.read(log)
        self.assertEqual((gaps, len(windows)), ([], WINDOWS))
        now(log.close())

    def test_keyframes_after_a_missing_end_are_deleted_and_the_epoch_changes(self) -> None:
        with closing(sqlite3.connect(self.file)) as connection:
            connection.execute("DELETE FROM blocks WHERE seq > 4")
            connection.commit()
        log = self.open()
        self.assertNotEqual(log.epoch, self.epoch)
        for number in range(log.head.seq, WINDOWS):
            log.append(numbered_draft(number))
        self.assertEqual((log.write_error, log.head), (None, self.head))
        now(log.close())

    def test_a_missing_row_is_a_gap(self) -> None:
        self.change("DELETE FROM blocks WHERE seq = 4")
        log = self.open()
        self.assertEqual([gap.windows for gap in self.read(log)[0]], [3])
        now(log.close())

    def test_a_row_that_disappears_from_an_open_log_is_a_gap(self) -> None:
        log = self.open()
        self.change("DELETE FROM blocks WHERE seq = 4")
        self.assertEqual([gap.windows for gap in self.read(log)[0]], [3])
        now(log.close())

    def test_a_row_that_sqlite_cannot_read_is_a_gap(self) -> None:
        log = self.open()
        self.change("UPDATE blocks SET whole = CAST(x'ff' AS TEXT) WHERE seq = 4")
        self.assertEqual([gap.windows for gap in self.read(log)[0]], [3])
        now(log.close())

    def test_a_damaged_keyframe_is_not_used(self) -> None:
        log = self.open()
        keyframe = now(log.read_keyframe(self.head))
        now(log.close())
        self.change("UPDATE keyframes SET pieces = x'00' WHERE seq = ? AND part = 'state'", keyframe.position.seq)
        log = self.open()
        self.assertLess(now(log.read_keyframe(self.head)).position.seq, keyframe.position.seq)
        now(log.close())

    def test_an_earlier_keyframe_is_found_if_a_segment_starts_while_a_damaged_one_is_read(self) -> None:
        log = self.open()
        position = log.tail
        damaged = now(log.read_keyframe(position))
        now(log.close())
        self.change("UPDATE keyframes SET pieces = x'00' WHERE seq = ? AND part = 'state'", damaged.position.seq)
        log = DiskLog(self.directory, "here", 3_600_000, 1 << 30, Clock(), tuple)
        reader = HeldWorker()
        log._start(InlineWorker(), [reader])

        reading = ensureDeferred(log.read_keyframe(position))
        for number in range(WINDOWS, 2 * WINDOWS):
            log.append(numbered_draft(number))
        while reader.jobs:
            reader.go()
        self.assertLess(self.successResultOf(reading).position.seq, damaged.position.seq)
        now(log.close())

    def test_damage_that_a_restart_skips_is_logged(self) -> None:
        self.change("UPDATE blocks SET whole = x'00' WHERE seq = ?", WINDOWS)
        log = self.open()
        with closing(sqlite3.connect(self.file)) as connection:
            connection.execute("DROP TABLE keyframes")
        with capturedLogs() as lines, log.open_restored_history() as restored:
            self.assertEqual(list(restored.pieces_by_keyframe("state")), [])
            self.assertNotIn(WINDOWS, [window.seq for window in restored.windows()])
        keyframes_line, block_line = map(formatEvent, lines)
        self.assertIn("the part state of all keyframes is left out", keyframes_line)
        self.assertIn(f"history is damaged: row {WINDOWS}, whole", block_line)
        now(log.close())

    def hide_newest_rows(self) -> None:
        """Raise the last key in the root page of the blocks. A scan still finds all rows, but a search does not."""
        with closing(sqlite3.connect(self.file)) as connection:
            [root] = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = 'blocks'").fetchone()
            [page_bytes] = connection.execute("PRAGMA page_size").fetchone()
        content = bytearray(self.file.read_bytes())
        # The offsets are from https://www.sqlite.org/fileformat.html#b_tree_pages.
        page = memoryview(content)[(root - 1) * page_bytes :]
        self.assertEqual(page[0], 5, "an interior page of a table")
        cells = int.from_bytes(page[3:5])
        last_pointer = 12 + 2 * (cells - 1)
        last_cell = int.from_bytes(page[last_pointer : last_pointer + 2])
        page[last_cell + 4] = WINDOWS
        self.file.write_bytes(content)

    def test_a_table_with_a_wrong_key_is_repaired(self) -> None:
        self.hide_newest_rows()
        log = self.open()
        gaps, windows = self.read(log)
        self.assertEqual((gaps, len(windows)), ([], WINDOWS))
        self.assertTrue((self.directory / "log.sqlite3.damaged-1").exists())
        now(log.close())

    def test_a_repair_keeps_the_keyframes(self) -> None:
        log = self.open()
        keyframe = now(log.read_keyframe(self.head))
        now(log.close())
        (self.directory / "log.sqlite3.suspect").touch()
        log = self.open()
        self.assertGreater(keyframe.position.seq, 0)
        self.assertEqual(now(log.read_keyframe(self.head)).position, keyframe.position)
        now(log.close())


class RandomDamageTests(DamageCase):
    """Damage at random places, with fixed seeds."""

    def setUp(self) -> None:
        super().setUp()
        self.sound = Path(self.mktemp())
        shutil.copytree(self.directory, self.sound)
        self.size_bytes = self.file.stat().st_size

    def damage(self, chance: random.Random) -> None:
        """Restore the sound files. Then overwrite some bytes at random places, and sometimes cut off the end."""
        shutil.rmtree(self.directory)
        shutil.copytree(self.sound, self.directory)
        with self.file.open("r+b") as file:
            for _ in range(chance.choice((1, 1, 3, 30))):
                file.seek(chance.randrange(self.size_bytes))
                file.write(chance.randbytes(chance.choice((1, 8, 100, 4_096))))
            if chance.random() < 0.1:
                file.truncate(chance.randrange(self.size_bytes))

    def test_overwritten_bytes_never_become_wrong_data(self) -> None:
        kept_windows = 0
        unharmed_rounds = 0
        for seed in range(ROUNDS):
            self.damage(random.Random(seed))
            log = self.open()
            gaps, windows = self.read(log)
            kept_windows += len(windows)
            if not gaps and len(windows) == WINDOWS:
                unharmed_rounds += 1
            for number in range(log.head.seq, log.head.seq + 10):
                log.append(numbered_draft(number))
            if log.write_error is None:
                self.read(log)
            else:
                self.assertTrue((self.directory / "log.sqlite3.suspect").exists(), log.write_error)
            now(log.close())
            again = self.open()
            self.read(again)
            self.assertIsNone(again.write_error)
            now(again.close())
        self.assertGreater(kept_windows, ROUNDS * WINDOWS // 3)
        self.assertLess(unharmed_rounds, ROUNDS)


class KilledDuringRepairTests(DamageCase):
    def test_nothing_is_lost_whenever_the_process_is_killed(self) -> None:
        sound = Path(self.mktemp())
        shutil.copytree(self.directory, sound)
        (sound / "log.sqlite3.suspect").touch()
        lines = 0
        was_killed = True
        while was_killed:
            # Each attempt needs a process, so the steps get longer.
            lines += 1 + lines // 10
            shutil.rmtree(self.directory)
            shutil.copytree(sound, self.directory)
            was_killed = self.killed_after(lines)
            log = self.open()
            gaps, windows = self.read(log)
            self.assertEqual((gaps, len(windows)), ([], WINDOWS), f"killed after {lines} lines")
            self.assertNotEqual(log.epoch, self.epoch)
            now(log.close())
            self.assertEqual(
                sorted(path.name for path in self.directory.iterdir()),
                ["lock", "log.sqlite3", "log.sqlite3.damaged-1"],
            )
        self.assertGreater(lines, 100)

    def killed_after(self, lines: int) -> bool:
        """Open the log in another process that ends after ``lines`` lines. Return whether it ended early."""
        arguments = str(self.directory.absolute()), str(lines)
        child = preloaded.run(killed_store.__name__, *arguments, environment=os.environ, timeout=60)
        self.assertIn(child.returncode, (0, killed_store.KILLED), child.stderr)
        return child.returncode == killed_store.KILLED


class PositionTests(DamageCase):
    def test_a_position_inside_lost_windows_continues_after_them(self) -> None:
        self.change("UPDATE blocks SET head = x'00' WHERE seq = 4")
        log = self.open()
        excerpt = now(log.read_excerpt(Position(4, 0, 200), log.head, everything))
        self.assertIsNotNone(excerpt.gap)
        self.assertEqual((excerpt.gap.windows, excerpt.position.seq), (2, 6))
        now(log.close())
