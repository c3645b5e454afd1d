"""Tests of ``vizd.eventlog.memory``."""

from collections.abc import Callable, Iterable
from itertools import pairwise

from hypothesis.stateful import run_state_machine_as_test
from twisted.trial.unittest import TestCase

from tests.support.eventlog.contract import LogContract
from tests.support.eventlog.drafts import draft
from tests.support.eventlog.small_blocks import RAFT, numbered_draft, seal_early
from tests.support.eventlog.state_machine import LogMachine, now
from tests.support.search import examples
from vizd.eventlog import base_log
from vizd.eventlog.block import PackedEvents, UnpackedEvents
from vizd.eventlog.excerpts import SealedWindow
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, ExcerptLimits, Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet


class MemoryLogContractTests(LogContract, TestCase):
    TRIMS_LATE_BY = base_log.BLOCK_WINDOWS_QUIET

    async def make(
        self,
        *,
        max_age_ms: int = 3_600_000,
        max_bytes: int = 1 << 30,
        keyframe: Callable[[], Iterable[bytes]] = tuple,
    ) -> ILog:
        return MemoryLog("here", max_age_ms, max_bytes, keyframe=keyframe)


class MemoryLogMachine(LogMachine):
    MAX_BYTES = 24_000
    OVERHEAD_BYTES = 2 * 5_000  # Two blocks with a table of a few facets each.

    def make(self) -> ILog:
        return MemoryLog("here", self.MAX_AGE_MS, self.MAX_BYTES)


class StateMachineTests(TestCase):
    def test_after_any_steps_the_log_is_the_end_of_the_list_of_all_windows(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        run_state_machine_as_test(MemoryLogMachine, settings=examples(15, steps=30))


class MemoryLogTests(TestCase):
    def test_windows_have_the_name_of_their_daemon(self) -> None:
        log = MemoryLog("here", 1_000, 1 << 20)
        log.append(draft())
        self.assertEqual(log.window_after(START).origin, "here")

    def test_trimming_is_spread_over_several_appends(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 1_000)
        log = MemoryLog("here", 100_000, 1 << 30)
        for number in range(2_000):
            log.append(draft(50 * number))
        kept = [log.head.seq - log.oldest.seq]
        while log.oldest.seq < 1_900 and len(kept) < 100:
            log.append(draft(10**6 + len(kept)))
            kept.append(log.head.seq - log.oldest.seq)
        self.assertLess(len(kept), 100, "all old windows are trimmed")
        self.assertLess(max(before - after for before, after in pairwise(kept)), 120)

    def test_a_small_log_is_trimmed_in_small_steps(self) -> None:
        log = MemoryLog("here", 3_600_000, 400_000)
        kept = []
        for number in range(3_000):
            log.append(draft(50 * number, 100))
            kept.append(log.memory_bytes)
        self.assertLess(max(kept), 400_000 + 20_000)
        self.assertGreater(min(kept[2_000:]), 200_000)

    def test_it_reports_its_length_and_whether_its_size_limits_it(self) -> None:
        log = MemoryLog("here", 3_600_000, 400_000)
        self.assertEqual((log.retention_ms, log.is_trimmed_by_size), (0, False))
        for number in range(10):
            log.append(draft(50 * number, 1))
        self.assertEqual((log.retention_ms, log.is_trimmed_by_size), (500, False))
        for number in range(10, 3_000):
            log.append(draft(50 * number, 100))
        self.assertEqual((log.retention_ms, log.is_trimmed_by_size), (3_000 * 50 - log.oldest_start_ms, True))
        for number in range(4_000):
            log.append(draft(10**7 + 5_000 * number, 0))
        self.assertFalse(log.is_trimmed_by_size, "trimmed by age again")

    def test_the_newest_windows_are_plain(self) -> None:
        log = MemoryLog("here", 3_600_000, 1 << 30)
        for number in range(500):
            log.append(draft(50 * number, 100))
            kept = log.head.seq - log.tail.seq
            self.assertGreaterEqual(kept, min(number + 1, base_log.PLAIN_MS // 50))
        self.assertLess(kept, base_log.PLAIN_MS // 50 + base_log.BLOCK_WINDOWS)
        for number in range(500):
            log.append(draft(10**6 + 1_000 * number, 100))
            self.assertGreaterEqual(log.head.seq - log.tail.seq, base_log.PLAIN_WINDOWS)

    def test_an_hour_of_silence_needs_little_memory(self) -> None:
        log = MemoryLog("here", 3_600_000, 1 << 30)
        for number in range(3_600):
            log.append(draft(1_000 * number, 0, 1_000))
        self.assertEqual(log.oldest, START)
        self.assertLess(log.memory_bytes, 1_000_000)

    def test_sealed_windows_are_equal_to_the_original_ones(self) -> None:
        seal_early(self.patch)
        log = MemoryLog("here", 3_600_000, 1 << 30)
        originals: list[Window] = []
        log.listen(originals.append)
        for number in range(60):
            log.append(numbered_draft(number))
        windows = windows_of(log)
        self.assertIsInstance(windows[0], SealedWindow)
        for original, window in zip(originals, windows, strict=True):
            self.check_same_content(original, window)
            for names in (["Wal.Fsync"], ["Raft.LeaderElected"], ["Wal.Fsync", "Raft.LeaderElected"], []):
                self.check_same_selection(original, window, KindFilter(names))

    def check_same_content(self, original: Window, window: Window) -> None:
        for name in ("seq", "start_ms", "end_ms", "origin", "position", "counts", "types", "marks", "nodes", "shards"):
            self.assertEqual(getattr(original, name), getattr(window, name), name)
        self.assertEqual(list(original.fragments), list(window.fragments))
        self.assertEqual(b",".join(original.chunks), b",".join(window.chunks))
        self.assertEqual([str(facet.kind) for facet in original.facets], [str(facet.kind) for facet in window.facets])

    def check_same_selection(self, original: Window, window: Window, matches: KindFilter) -> None:
        events = zip(original.facets, original.fragments, strict=True)
        expected = [fragment for facet, fragment in events if matches[facet]]
        original_fragments, original_counts = original.select_events(matches)
        self.assertEqual((list(original_fragments), sum(original_counts)), (expected, len(expected)))
        fragments, counts = window.select_events(matches)
        self.assertEqual((list(fragments), list(counts)), (expected, list(original_counts)))
        self.assertEqual(list(original.count_events(matches)), list(original_counts))
        self.assertEqual(list(window.count_events(matches)), list(original_counts))

    def test_a_reader_of_rare_types_decompresses_only_their_events(self) -> None:
        seal_early(self.patch)
        log = MemoryLog("here", 3_600_000, 1 << 30)
        for number in range(60):
            log.append(numbered_draft(number))
        raft = 1 << KINDS[RAFT].type.index
        unpacked = self.record_unpacking()
        limits = ExcerptLimits(windows=60, scanned=100_000, memory_bytes=1 << 30)
        excerpt = now(log.read_excerpt(START, log.head, lambda contents: bool(contents.types & raft), limits))
        elections = [window for window in excerpt.windows if any(facet.kind is KINDS[RAFT] for facet in window.facets)]
        self.assertEqual([window.seq for window in elections], [4, 14, 24, 34, 44, 54])
        self.assertTrue(unpacked)
        self.assertTrue(all(sum(packed.counts) <= 2 for packed in unpacked))

    def record_unpacking(self) -> list[PackedEvents]:
        """Return a list to which all events are added that are unpacked from now on."""
        unpacked: list[PackedEvents] = []
        unpack = PackedEvents.unpack

        def record_and_unpack(packed: PackedEvents) -> UnpackedEvents:
            unpacked.append(packed)
            return unpack(packed)

        self.patch(PackedEvents, "unpack", record_and_unpack)
        return unpacked


class KindFilter(dict[Facet, bool]):
    """The ``matches`` of a filter that passes the kinds with these names."""

    def __init__(self, names: list[str]) -> None:
        self._names = names

    def __missing__(self, facet: Facet) -> bool:
        return str(facet.kind) in self._names


def windows_of(log: MemoryLog) -> list[Window]:
    """Return all windows of a log whose sealed ones fit into one excerpt."""
    excerpt = now(log.read_excerpt(log.oldest, log.tail, lambda _: True))
    windows = list(excerpt.windows)
    position = excerpt.position
    while (window := log.window_after(position)) is not None:
        windows.append(window)
        position = window.position
    return windows
