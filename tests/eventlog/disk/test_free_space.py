"""Tests with a nearly full filesystem: the oldest windows are trimmed early. If that is not enough, nothing is stored.

They use a small filesystem of their own if it can be mounted, otherwise the one of the test directory.
"""

import os
import subprocess
from contextlib import closing
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.small_blocks import seal_early
from tests.support.eventlog.state_machine import Wanted, now
from tests.support.events.decoded import draft, fsyncs
from tests.support.programs import program
from vizd.eventlog.disk.free_space import MAX_RELEASED_PAGES
from vizd.eventlog.disk.log import RETRY_S, DiskLog
from vizd.eventlog.disk.store import Store
from vizd.eventlog.segment import Segment

MIB = 1 << 20
HOUR_MS = 3_600_000


def with_random_field(fragment: bytes) -> bytes:
    """Return the JSON of an event with one more field, which compresses badly."""
    noise = os.urandom(64).hex().encode()
    return fragment.removesuffix(b"}") + b',"x":"%s"}' % noise


class ReleasePagesTests(SynchronousTestCase):
    def test_a_transaction_releases_as_many_pages_as_it_may(self) -> None:
        with closing(Store(Path(self.mktemp()))) as store, closing(store.connect()) as connection:
            free_space = store.free_space(min_free_bytes=1 << 62, monotonic=Clock().seconds)
            free_space.measure_if_due(connection)
            connection.execute("BEGIN")
            connection.execute("INSERT INTO keyframes VALUES (1, 'state', 0, zeroblob(?))", (2 * MIB,))
            connection.execute("DELETE FROM keyframes")
            [unused_before] = connection.execute("PRAGMA freelist_count").fetchone()
            free_space.release_pages(connection)
            [unused_after] = connection.execute("PRAGMA freelist_count").fetchone()
        self.assertEqual(unused_before - unused_after, MAX_RELEASED_PAGES)


class FreeSpaceTests(SynchronousTestCase):
    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 1_000)
        self.mount_point = Path(self.mktemp()).absolute()
        self.mount_point.mkdir()
        mounted = subprocess.run(
            [program("mount"), "-t", "tmpfs", "-o", "size=64m", "vizd-test", str(self.mount_point)],
            capture_output=True,
            timeout=60,
            check=False,
        )
        if mounted.returncode == 0:
            self.addCleanup(subprocess.run, ["umount", "--lazy", str(self.mount_point)], check=True)
        self.clock = Clock()
        self.log = DiskLog(
            self.mount_point / "data",
            origin="here",
            max_age_ms=HOUR_MS,
            max_bytes=1 << 30,
            reactor=self.clock,
            parts=tuple,
            monotonic=self.clock.seconds,
            min_free_bytes=self.free_bytes() - 24 * MIB,
        )
        self.log._start(InlineWorker(), [InlineWorker()])

    def tearDown(self) -> None:
        now(self.log.close())

    def free_bytes(self) -> int:
        filesystem = os.statvfs(self.mount_point)
        return filesystem.f_bavail * filesystem.f_frsize

    def use_space(self, size_bytes: int) -> None:
        """Write another file of this size."""
        with (self.mount_point / "ballast").open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, size_bytes)

    def release_space(self) -> None:
        """Delete the file of ``use_space``."""
        (self.mount_point / "ballast").unlink()

    def append(self, windows: int) -> None:
        """Append large windows, one every 50 ms."""
        for _ in range(windows):
            number = self.log._waiting.end.seq
            events = [(facet, with_random_field(fragment)) for facet, fragment in fsyncs(150, 1, number * 150)]
            self.log.append(draft(50 * number, events))
            self.clock.advance(0.05)

    def file_bytes(self) -> int:
        return (self.mount_point / "data" / "log.sqlite3").stat().st_size

    def test_with_enough_space_nothing_is_trimmed_early(self) -> None:
        self.append(200)
        self.assertEqual((self.log.oldest.seq, self.log.head.seq, self.log.stall), (0, 200, None))

    def test_with_little_space_the_oldest_windows_are_trimmed_and_the_file_shrinks(self) -> None:
        self.append(400)
        before = self.file_bytes()
        self.use_space(self.free_bytes() - self.log._min_free_bytes + MIB)
        self.append(300)
        self.assertIsNone(self.log.stall)
        self.assertEqual(self.log.head.seq, 700)
        self.assertGreater(self.log.oldest.seq, 100)
        self.assertTrue(self.log.is_trimmed_by_size)
        self.assertLess(self.file_bytes(), before)
        kept = self.log.oldest
        self.append(40)
        self.assertLess(self.log.oldest.seq, self.log.head.seq - 100, "no more than necessary is trimmed")
        page = now(self.log.read_excerpt(kept, self.log.head, Wanted(empty=True)))
        self.assertTrue(page.windows)

    def test_without_space_nothing_is_stored_until_there_is_some(self) -> None:
        self.append(100)
        self.use_space(40 * MIB)
        self.append(100)
        stall = self.log.stall
        assert stall is not None
        self.assertRegex(stall.reason, r"\d+ MiB are free on the filesystem of .*/data, but \d+ MiB are required")
        stored = self.log.head.seq
        self.append(20)
        self.assertEqual(self.log.head.seq, stored)
        self.assertEqual(self.log.waiting_count, self.log._waiting.end.seq - stored)
        self.release_space()
        self.clock.advance(RETRY_S)
        self.assertEqual((self.log.stall, self.log.head.seq), (None, 220))
