"""Tests of ``vizd.stream.gaps``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import memory_log
from tests.support.stream.conversation import append
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Gap, Position
from vizd.stream.gaps import gap_fields, skipped_gap, trimmed_gap


class GapTests(SynchronousTestCase):
    """Gaps in a log of 50 ms windows with two events each."""

    def log(self, windows: int, max_age_ms: int = 3_600_000) -> MemoryLog:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        log = memory_log(max_age_ms)
        for number in range(windows):
            append(log, 2 * number, 2)
        return log

    def test_its_fields_are_as_documented_with_null_for_unknown_values(self) -> None:
        self.assertEqual(
            list(gap_fields(Gap(None, 7, None, None, "restart")).items()),
            [("from_ms", None), ("to_ms", 7), ("windows", None), ("events", None), ("reason", "restart")],
        )

    def test_a_gap_before_the_head_lasts_until_the_end_of_the_newest_window(self) -> None:
        log = self.log(10)
        left = Position(4, 8, 1_200)
        self.assertEqual(skipped_gap(log, left, log.head, "paused"), Gap(1_200, 1_500, 6, 12, "paused"))

    def test_a_gap_before_the_oldest_window_lasts_until_its_start(self) -> None:
        log = self.log(200, max_age_ms=2_000)
        oldest = log.oldest
        self.assertGreater(oldest.seq, 100)
        gap = skipped_gap(log, Position(4, 8, 1_200), oldest, "budget")
        self.assertEqual(gap, Gap(1_200, log.oldest_start_ms, oldest.seq - 4, 2 * (oldest.seq - 4), "budget"))

    def test_there_is_no_gap_if_the_reader_is_already_there(self) -> None:
        log = self.log(3)
        self.assertIsNone(skipped_gap(log, log.head, log.head, "paused"))
        self.assertIsNone(skipped_gap(log, log.head, START, "paused"))

    def test_a_range_has_a_gap_for_what_was_trimmed_before_the_request(self) -> None:
        log = self.log(200, max_age_ms=2_000)
        oldest_ms = log.oldest_start_ms
        self.assertEqual(trimmed_gap(log, 1_000, None), Gap(1_000, oldest_ms, None, None, "trimmed"))
        self.assertEqual(trimmed_gap(log, 1_000, 1_500), Gap(1_000, 1_500, None, None, "trimmed"))
        self.assertIsNone(trimmed_gap(log, log.oldest.end_ms or 0, None))
        self.assertIsNone(trimmed_gap(log, 1_000, 1_000))

    def test_a_range_has_no_gap_if_the_log_has_trimmed_nothing(self) -> None:
        self.assertIsNone(trimmed_gap(self.log(10), 0, None))
        self.assertIsNone(trimmed_gap(memory_log(), 0, None))
