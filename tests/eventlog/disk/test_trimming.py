"""Tests of ``vizd.eventlog.disk.trimming``: a limit deletes only what it must, and a restart keeps the state."""

import random
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from hypothesis.stateful import run_state_machine_as_test
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.drafts import sized_draft
from tests.support.eventlog.limits_machine import MAX_WINDOW_BYTES, LimitsMachine
from tests.support.eventlog.small_blocks import seal_early
from tests.support.eventlog.state_machine import now
from tests.support.search import examples
from vizd.eventlog import base_log
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.segment import Segment


class LimitTests(SynchronousTestCase):
    """The machine checks both rules after each transaction."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(base_log, "PLAIN_MS", 2_000)
        self.patch(Segment, "MAX_AGE_MS", 2_000)

    def machine(self, max_bytes: int) -> LimitsMachine:
        machine = LimitsMachine()
        self.addCleanup(machine.teardown)
        machine.restart(max_bytes)
        return machine

    def test_both_rules_hold_in_any_mix_of_bursts_stalls_low_space_and_restarts(self) -> None:
        run_state_machine_as_test(LimitsMachine, settings=examples(15, steps=20))

    def test_a_lower_limit_keeps_a_log_that_fits_when_it_is_compressed(self) -> None:
        machine = self.machine(2_000_000)
        machine.burst(60, stored_bytes=10)
        self.assertGreater(machine.log.memory_bytes, 300_000)
        machine.restart(150_000)
        self.assertEqual(machine.log.oldest.seq, 0)
        self.assertLessEqual(machine.log.memory_bytes, 150_000)

    def test_a_lower_limit_that_the_newest_segment_exceeds_keeps_the_state(self) -> None:
        machine = self.machine(2_000_000)
        machine.burst(30, stored_bytes=4_000)
        machine.restart(40_000)
        self.assertLessEqual(machine.log.memory_bytes, 40_000)
        machine.restart(40_000)

    def test_a_stall_keeps_the_history(self) -> None:
        machine = self.machine(150_000)
        machine.burst(60, stored_bytes=10, stalls=True)
        self.assertEqual((machine.log.oldest.seq, machine.log.head.seq), (0, 61))

    def test_the_excess_after_a_lower_limit_ends_although_a_flood_lasts(self) -> None:
        machine = self.machine(2_000_000)
        machine.burst(60, stored_bytes=10)
        machine.reopen(150_000)
        # The excess is 35 windows. A block has one, and half of its memory reduces the excess.
        for _ in range(15):
            head_before = machine.log.head
            for _ in range(20):
                machine.append_large(stored_bytes=10)
            for _ in range(5):
                machine.commit()
            self.assertNotEqual(machine.log.head, head_before, "events are acked meanwhile")
        self.assertLess(machine.log.uncompressed_bytes, 150_000 // 3 + MAX_WINDOW_BYTES)

    def test_a_full_disk_keeps_a_history_that_is_too_small_to_free_enough(self) -> None:
        machine = self.machine(2_000_000)
        machine.burst(150, stored_bytes=500)
        machine.fill_the_disk(missing_bytes=100 << 20, count=10)
        self.assertEqual((machine.log.oldest.seq, machine.log.head.seq), (0, 161))

    def test_a_disk_that_lacks_a_little_space_loses_one_segment(self) -> None:
        self.patch(Segment, "MAX_AGE_MS", 500)
        machine = self.machine(2_000_000)
        machine.burst(120, stored_bytes=4_000)
        second_keyframe = machine.log.next_keyframe_position(machine.log.oldest)
        machine.fill_the_disk(missing_bytes=30_000, count=1)
        self.assertEqual(machine.log.oldest, second_keyframe)


class UnusualKeyframeTests(SynchronousTestCase):
    MAX_BYTES = 50_000

    def largest_size(self, parts: Callable[[], Iterable[tuple[str, bytes]]]) -> int:
        """Append ten times the limit, and return the largest size of the log after an append."""
        seal_early(self.patch)
        log = DiskLog(Path(self.mktemp()), "here", 3_600_000, self.MAX_BYTES, Clock(), parts)
        log._start(InlineWorker(), [InlineWorker()])
        sizes = []
        for number in range(125):
            log.append(sized_draft(50 * number, plain_bytes=8_000, stored_bytes=4_000))
            sizes.append(log.memory_bytes)
        now(log.close())
        return max(sizes)

    def test_the_limit_holds_if_no_keyframe_can_be_made(self) -> None:
        def parts() -> Iterator[tuple[str, bytes]]:
            yield STATE, b"first"
            raise ValueError("a fold has failed")

        self.assertLessEqual(self.largest_size(parts), self.MAX_BYTES)

    def test_with_a_keyframe_above_the_limit_the_log_has_at_most_twice_its_size(self) -> None:
        state = random.Random(1).randbytes(60_000)
        self.assertLessEqual(self.largest_size(lambda: [(STATE, state)]), 2 * len(state))
