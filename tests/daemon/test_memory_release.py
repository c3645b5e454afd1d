"""Tests of ``vizd.daemon.memory_release``."""

from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import draft
from vizd.daemon.memory_release import RELEASE_BYTES, SEAL_INTERVAL_S, MemoryRelease, find_malloc_trim
from vizd.eventlog.base_log import BLOCK_BYTES
from vizd.eventlog.memory import MemoryLog

BURST_MS = 10_000


class MemoryReleaseTests(TestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.log = MemoryLog("here", 3_600_000, 1 << 30)
        self.trimmed_at_bytes: list[int] = []
        self.service = MemoryRelease(self.log, self.clock, self.trim)
        self.service.startService()

    def trim(self, pad: int) -> None:
        self.assertEqual(pad, 0)
        self.trimmed_at_bytes.append(self.log.uncompressed_bytes)

    def append_burst(self) -> int:
        """Append windows of ten seconds, and return their size in memory."""
        for at_ms in range(0, BURST_MS, 50):
            self.log.append(draft(at_ms, 3_000))
        return self.log.uncompressed_bytes

    def test_one_window_after_a_burst_is_enough_to_compress_it(self) -> None:
        burst_bytes = self.append_burst()
        self.assertGreater(burst_bytes, 2 * RELEASE_BYTES)
        self.log.append(draft(60_000, 0))
        while self.clock.getDelayedCalls():
            before_bytes = self.log.uncompressed_bytes
            self.clock.advance(SEAL_INTERVAL_S)
            self.assertLess(before_bytes - self.log.uncompressed_bytes, 2 * BLOCK_BYTES, "one block at a time")
        self.assertLess(self.log.uncompressed_bytes, burst_bytes / 4, "only the newest windows are plain")

    def test_free_memory_is_returned_in_pieces(self) -> None:
        burst_bytes = self.append_burst()
        self.assertEqual(self.trimmed_at_bytes, [], "not while the burst needs more and more")
        self.log.append(draft(60_000, 0))
        while self.clock.getDelayedCalls():
            self.clock.advance(SEAL_INTERVAL_S)
        expected = (burst_bytes - self.log.uncompressed_bytes) // RELEASE_BYTES
        self.assertGreaterEqual(expected, 1)
        self.assertIn(len(self.trimmed_at_bytes), (expected, expected + 1))
        self.assertEqual(self.trimmed_at_bytes[-1], self.log.uncompressed_bytes, "also the last piece")

    def test_an_ordinary_load_needs_neither_timer_nor_trim(self) -> None:
        for at_ms in range(0, 60_000, 50):
            self.log.append(draft(at_ms, 100))
            self.assertEqual(self.clock.getDelayedCalls(), [])
        self.assertEqual(self.trimmed_at_bytes, [])

    def test_it_works_without_a_function_that_trims(self) -> None:
        log = MemoryLog("here", 3_600_000, 1 << 30)
        MemoryRelease(log, self.clock, None)
        log.append(draft(0, 200_000))
        for at_ms in range(60_000, 70_000, 50):
            log.append(draft(at_ms, 0))
        self.assertLess(log.uncompressed_bytes, RELEASE_BYTES)

    def test_it_ends_with_the_daemon(self) -> None:
        self.append_burst()
        self.log.append(draft(60_000, 0))
        self.assertTrue(self.clock.getDelayedCalls())
        self.service.stopService()
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.log.append(draft(60_050, 0))
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_the_function_of_this_system_can_be_called(self) -> None:
        trim = find_malloc_trim()
        if trim is not None:
            self.assertIn(trim(0), (0, 1))
