"""Tests of ``vizd.eventlog.window_builder``."""

from itertools import pairwise

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import mark, received
from tests.support.search import given
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder

WALL_MS = 1_764_547_200_000
HOUR_MS = 3_600_000


class Bench:
    """A window builder with a log and two simulated clocks."""

    def __init__(self, now_ms: int = WALL_MS, monotonic_ms: int = 500) -> None:
        self.log = MemoryLog("here", 24 * HOUR_MS, 1 << 30)
        self.windows: list[Window] = []
        self.log.listen(self.windows.append)
        self.now_ms = now_ms
        self.monotonic_ms = monotonic_ms
        self.suspended_ms = 70_000
        self.builder = WindowBuilder(self.log, now_ms, monotonic_ms, lambda: self.suspended_ms)

    def tick(self, *messages: ReceivedMessage, after_ms: int = 50, jump_ms: int = 0) -> list[Window]:
        """Tick ``after_ms`` after the last one, and return the new windows.

        :param jump_ms: a step of the wall clock in the meantime.
        """
        self.monotonic_ms += after_ms
        self.now_ms += after_ms + jump_ms
        known = len(self.windows)
        self.builder.tick(messages, self.now_ms, self.monotonic_ms)
        return self.windows[known:]

    def spans(self) -> list[tuple[int, int]]:
        """Return the start and the end of each window, in milliseconds since the start of the test."""
        return [(window.start_ms - WALL_MS, window.end_ms - WALL_MS) for window in self.windows]


class WindowBuilderTests(TestCase):
    def test_a_tick_makes_one_window_of_all_messages_in_order(self) -> None:
        [window] = Bench().tick(received(2, 2), received(5, 3), received(6))
        self.assertEqual(list(window.fragments), [b"1", b"2", b"3", b"4", b"5", b"6"])
        self.assertEqual(list(window.marks), [mark(2, 2), mark(5, 3), mark(6)])
        self.assertEqual(len(window.facets), 6)

    def test_a_window_spans_the_time_since_the_last_tick(self) -> None:
        bench = Bench()
        bench.tick(received(1))
        bench.tick(received(2), after_ms=70)
        bench.tick()
        bench.tick(received(3), after_ms=40)
        self.assertEqual(bench.spans(), [(0, 50), (50, 120), (170, 210)])

    def test_windows_do_not_overlap_because_of_rounded_clocks(self) -> None:
        bench = Bench()
        for number in range(60):
            bench.tick(received(1), after_ms=50, jump_ms=(1, -1, 0, 2, -2)[number % 5])
            bench.tick(after_ms=50, jump_ms=(0, 1, -1)[number % 3])
        for number in range(59):
            bench.tick(after_ms=49, jump_ms=number % 3 - 1)
        bench.tick(received(1), after_ms=49, jump_ms=1)
        spans = bench.spans()
        self.assertTrue(all(end <= start for (_, end), (start, _) in pairwise(spans)), spans)

    def test_windows_of_one_tick_share_its_time(self) -> None:
        bench = Bench()
        bench.tick(received(1, 9_000), received(9_001, 9_000), received(18_001, 9_000))
        bench.tick(received(27_001))
        self.assertEqual(bench.spans(), [(0, 16), (16, 33), (33, 50), (50, 100)])

    def test_a_tick_without_messages_makes_no_window(self) -> None:
        bench = Bench()
        for _ in range(19):
            self.assertEqual(bench.tick(), [])

    def test_a_silent_second_makes_one_empty_window(self) -> None:
        bench = Bench()
        for _ in range(20 * 3):
            bench.tick()
        self.assertEqual(bench.spans(), [(0, 1_000), (1_000, 2_000), (2_000, 3_000)])
        self.assertTrue(all(not window.fragments and not window.marks for window in bench.windows))

    def test_silence_is_counted_from_the_last_window(self) -> None:
        bench = Bench()
        bench.tick(received(1), after_ms=990)
        for _ in range(19):
            self.assertEqual(bench.tick(), [])
        [empty] = bench.tick()
        self.assertEqual((empty.start_ms - WALL_MS, empty.end_ms - WALL_MS), (990, 1_990))

    def test_there_is_never_more_than_a_second_and_a_tick_without_a_window(self) -> None:
        bench = Bench()
        for _ in range(100):
            bench.tick(after_ms=130)
        ends = [end for _start, end in bench.spans()]
        self.assertTrue(all(0 < after - before < 1_000 + 130 for before, after in pairwise([0, *ends])))

    def test_a_mark_without_events_makes_a_window(self) -> None:
        connected = ReceivedMessage(mark(0, 0), [], [], 0)
        [window] = Bench().tick(connected)
        self.assertEqual((list(window.marks), list(window.fragments)), ([connected.mark], []))

    def test_windows_have_real_time_after_a_step_of_the_clock(self) -> None:
        for jump_ms in (-HOUR_MS, HOUR_MS):
            bench = Bench()
            bench.tick(received(1))
            bench.tick(received(2), jump_ms=jump_ms)
            bench.tick(received(3))
            bench.tick(received(4))
            self.assertEqual(bench.spans(), [(0, 50), (50, 100), (100, 150), (150, 200)])

    def test_a_clock_that_stays_ahead_is_followed_after_a_minute(self) -> None:
        bench = Bench()
        bench.tick(received(1), jump_ms=HOUR_MS)
        for _ in range(61):
            bench.tick(after_ms=1_000)
        bench.tick(received(2))
        self.assertEqual(bench.spans()[-1], (HOUR_MS + 61_050, HOUR_MS + 61_100))

    def test_the_first_events_after_a_suspend_have_the_time_after_it(self) -> None:
        bench = Bench()
        night_ms = 8 * HOUR_MS
        bench.tick(received(1))
        bench.suspended_ms += night_ms
        bench.tick(received(2), jump_ms=night_ms)
        bench.tick(received(3))
        self.assertEqual(bench.spans(), [(0, 50), (night_ms + 50, night_ms + 100), (night_ms + 100, night_ms + 150)])

    def test_a_clock_that_is_wrong_after_a_suspend_is_still_ignored(self) -> None:
        bench = Bench()
        bench.suspended_ms += HOUR_MS
        bench.tick(received(1), jump_ms=5 * HOUR_MS)
        self.assertEqual(bench.spans(), [(HOUR_MS, HOUR_MS + 50)])

    def test_a_reading_of_the_suspended_time_that_is_too_low_changes_nothing(self) -> None:
        bench = Bench()
        bench.suspended_ms -= 5_000
        bench.tick(received(1))
        self.assertEqual(bench.spans(), [(0, 50)])

    def test_it_continues_at_the_end_of_a_log_that_is_ahead(self) -> None:
        bench = Bench()
        bench.tick(received(1))
        later = WindowBuilder(bench.log, WALL_MS - HOUR_MS, 0)
        later.tick([received(2)], WALL_MS - HOUR_MS + 50, 50)
        self.assertEqual(bench.spans(), [(0, 50), (50, 100)])

    def test_an_empty_window_has_its_true_length_after_a_step_of_the_clock(self) -> None:
        for jump_ms in (-HOUR_MS, HOUR_MS):
            bench = Bench()
            bench.tick(received(1))
            [empty] = bench.tick(after_ms=1_000, jump_ms=jump_ms)
            self.assertEqual(empty.end_ms - empty.start_ms, 1_000)

    def test_ticks_in_one_millisecond_make_consecutive_windows(self) -> None:
        bench = Bench()
        for seq in range(1, 4):
            bench.tick(received(seq), after_ms=0)
        self.assertEqual(bench.spans(), [(0, 1), (1, 2), (2, 3)])

    def test_more_than_10000_events_make_several_windows(self) -> None:
        windows = Bench().tick(*[received(4_000 * number, 4_000) for number in range(1, 6)])
        self.assertEqual([len(window.fragments) for window in windows], [8_000, 8_000, 4_000])
        self.assertEqual([len(window.marks) for window in windows], [2, 2, 1])

    def test_exactly_10000_events_are_one_window(self) -> None:
        [window] = Bench().tick(received(5_000, 5_000), received(10_000, 5_000))
        self.assertEqual(len(window.fragments), 10_000)

    def test_more_than_992_kib_make_several_windows(self) -> None:
        windows = Bench().tick(*[received(number, size_bytes=496 << 10) for number in range(1, 6)])
        self.assertEqual([len(window.fragments) for window in windows], [2, 2, 1])

    def test_a_message_is_never_divided(self) -> None:
        windows = Bench().tick(received(1), received(10_001, 10_000), received(10_002))
        self.assertEqual([len(window.fragments) for window in windows], [1, 10_000, 1])
        windows = Bench().tick(received(1), received(2, size_bytes=5 << 20), received(3))
        self.assertEqual([len(window.fragments) for window in windows], [1, 1, 1])

    def test_no_empty_window_follows_a_full_tick(self) -> None:
        windows = Bench().tick(received(10_000, 10_000), received(20_000, 10_000), after_ms=5_000)
        self.assertEqual([len(window.fragments) for window in windows], [10_000, 10_000])

    @given(
        st.lists(
            st.tuples(
                st.integers(0, 1_500),
                st.sampled_from([0, 0, 0, -HOUR_MS, HOUR_MS, -1, 7]),
                st.lists(st.integers(0, 6_000), max_size=4),
            ),
            max_size=15,
        )
    )
    def test_any_messages_with_any_clock(self, ticks: list[tuple[int, int, list[int]]]) -> None:
        """All events and marks are stored once and in order, and the time of the log stays near the true time."""
        bench = Bench()
        seq = 0
        sent: list[ReceivedMessage] = []
        for after_ms, jump_ms, sizes in ticks:
            messages = []
            for events in sizes:
                seq += events
                messages.append(received(seq, events))
            sent += messages
            new_windows = bench.tick(*messages, after_ms=after_ms, jump_ms=jump_ms)
            self.assertTrue(new_windows or not messages, "messages are in the log immediately")
        windows = bench.windows
        fragments = [fragment for window in windows for fragment in window.fragments]
        self.assertEqual(fragments, [b"%d" % number for number in range(1, seq + 1)])
        stored_marks = [stored for window in windows for stored in window.marks]
        self.assertEqual(stored_marks, [message.mark for message in sent])
        for window in windows:
            self.assertEqual(len(window.fragments), sum(stored.events for stored in window.marks))
            self.assertLessEqual(len(window.fragments), 10_000)
        starts = [window.start_ms for window in windows]
        self.assertEqual(sorted(set(starts)), starts)
        if windows:
            # No step of an hour lasts for a minute here, and the small steps are at most 7 ms.
            passed_ms = sum(after_ms for after_ms, _, _ in ticks)
            self.assertLess(abs(windows[-1].end_ms - WALL_MS - passed_ms), 1_000 + 1_500 + 7 * 15 + len(windows))
