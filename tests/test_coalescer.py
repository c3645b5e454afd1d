"""Tests of ``vizd.coalescer``."""

from prometheus_client import Histogram
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.coalescer import some_coalescer
from tests.support.eventlog.drafts import received
from tests.support.events.decoded import memory_log
from vizd.eventlog.window import Window
from vizd.eventlog.window_builder import WindowBuilder
from vizd.ingest.inbox import Inbox


def samples(histogram: Histogram) -> dict[str, float]:
    """Return the counts of a histogram by their upper bound, and its other values by their name."""
    [family] = histogram.collect()
    return {sample.labels.get("le", sample.name): sample.value for sample in family.samples}


class CoalescerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.inbox = Inbox()
        self.log = memory_log()
        self.windows: list[Window] = []
        self.log.listen(self.windows.append)
        self.wall_ms = 1_000_000
        self.builder = WindowBuilder(self.log, self.wall_ms, 0)
        self.coalescer = some_coalescer(self.inbox, self.builder, 50, self.clock, lambda: self.wall_ms)

    def start_sleeping(self) -> None:
        """Start a coalescer that sleeps, and let it pass 10 s without a message."""
        self.coalescer = some_coalescer(self.inbox, self.builder, 50, self.clock, lambda: self.wall_ms, sleeps=True)
        self.coalescer.startService()
        self.pass_time(200)

    def pass_time(self, ticks: int = 1) -> None:
        for _ in range(ticks):
            self.wall_ms += 50
            self.clock.advance(0.05)

    def test_received_events_are_in_the_log_after_the_next_tick(self) -> None:
        self.coalescer.startService()
        self.inbox.append_message(received(1))
        self.assertEqual(self.windows, [])
        self.pass_time()
        [window] = self.windows
        self.assertEqual((window.start_ms, window.end_ms, len(window.fragments)), (1_000_000, 1_000_050, 1))

    def test_waiting_nodes_continue_after_the_tick_with_a_new_allowance(self) -> None:
        self.coalescer.startService()
        allowance = self.inbox.allowance
        stored_when_woken = []
        self.inbox.on_drained = lambda: stored_when_woken.append(len(self.windows))
        self.inbox.append_message(received(1))
        self.inbox.is_awaited = True
        self.pass_time()
        self.assertEqual((stored_when_woken, self.coalescer.is_overloaded), ([1], True))
        self.assertGreater(self.inbox.allowance, allowance, "the tick has taken no time")
        self.pass_time()
        self.assertFalse(self.coalescer.is_overloaded)

    def test_it_ticks_every_coalesce_ms_until_it_is_stopped(self) -> None:
        self.coalescer.startService()
        for number in range(1, 5):
            self.inbox.append_message(received(number))
            self.pass_time()
        self.assertEqual(len(self.windows), 4)
        self.coalescer.stopService()
        self.inbox.append_message(received(5))
        self.pass_time(3)
        self.assertEqual((len(self.windows), self.clock.getDelayedCalls()), (4, []))
        self.coalescer.tick()
        self.assertEqual(len(self.windows), 5)

    def test_it_ticks_at_multiples_of_coalesce_ms(self) -> None:
        self.wall_ms = 1_000_020
        self.coalescer.startService()
        ticks_ms: list[int] = []
        self.log.listen(lambda _: ticks_ms.append(self.wall_ms))
        for number in range(1, 200):
            self.inbox.append_message(received(number))
            self.wall_ms += 1
            self.clock.advance(0.001)
        # A millisecond more or less is the rounding of this clock.
        self.assertEqual([round(each, -1) for each in ticks_ms], [1_000_050, 1_000_100, 1_000_150, 1_000_200])

    def test_a_late_first_tick_does_not_shift_the_later_ones(self) -> None:
        self.coalescer.startService()
        self.clock.advance(0.07)
        [next_tick] = self.clock.getDelayedCalls()
        self.assertAlmostEqual(next_tick.getTime(), 0.1)

    def test_a_failing_tick_is_logged_and_counted_and_the_next_one_ticks(self) -> None:
        self.coalescer.startService()

        def fail_once(_: Window) -> None:
            if len(self.windows) == 1:
                raise OSError("the disk is full")

        self.log.listen(fail_once)
        for number in range(1, 4):
            self.inbox.append_message(received(number))
            self.pass_time()
        self.assertEqual((len(self.windows), self.coalescer.failures), (3, 1))
        self.assertEqual(len(self.flushLoggedErrors(OSError)), 1)

    def test_a_failing_tick_does_not_raise(self) -> None:
        def fail(_: Window) -> None:
            raise OSError("the disk is full")

        self.log.listen(fail)
        self.inbox.append_message(received(1))
        self.coalescer.tick()
        self.assertEqual(self.coalescer.failures, 1)
        self.assertEqual(len(self.flushLoggedErrors(OSError)), 1)

    def test_it_reports_how_late_it_is(self) -> None:
        self.coalescer.startService()
        self.pass_time(3)
        self.assertAlmostEqual(self.coalescer.late_s, -0.05)
        self.clock.rightNow += 6
        self.assertAlmostEqual(self.coalescer.late_s, 5.95)
        self.clock.advance(0)
        self.assertAlmostEqual(self.coalescer.late_s, -0.05)

    def test_a_failing_tick_does_not_count_as_late(self) -> None:
        self.coalescer.startService()
        self.log.listen(lambda _: 1 / 0)
        self.pass_time(200)
        self.assertLess(self.coalescer.late_s, 0)
        self.assertGreater(self.coalescer.failures, 5)
        self.flushLoggedErrors(ZeroDivisionError)

    def test_the_lateness_and_duration_of_ticks_are_counted(self) -> None:
        self.coalescer.startService()
        self.pass_time(4)
        self.clock.advance(0.35)
        self.log.listen(lambda _: self.clock.advance(0.02))
        self.inbox.append_message(received(1))
        self.pass_time()
        lateness, durations = samples(self.coalescer.lateness), samples(self.coalescer.durations)
        self.assertEqual((lateness["0.001"], lateness["0.25"], lateness["0.5"], lateness["+Inf"]), (5, 5, 6, 6))
        self.assertEqual((durations["0.01"], durations["0.025"], durations["+Inf"]), (5, 6, 6))
        self.assertAlmostEqual(durations["durations_sum"], 0.02)

    def test_without_messages_it_ticks_only_for_the_empty_window_of_each_second(self) -> None:
        self.start_sleeping()
        self.assertIn([len(window.marks) for window in self.windows], ([0] * 9, [0] * 10))
        self.assertLess(samples(self.coalescer.lateness)["+Inf"], 10 + 10)
        self.assertLess(self.coalescer.late_s, 0)

    def test_a_message_wakes_it_and_is_in_a_window_of_usual_length(self) -> None:
        self.start_sleeping()
        self.windows.clear()
        self.wall_ms += 120
        self.clock.advance(0.12)
        self.inbox.append_message(received(1))
        self.wall_ms += 30
        self.clock.advance(0.03)
        [window] = self.windows
        self.assertEqual((len(window.fragments), window.end_ms - window.start_ms), (1, 30))
        self.inbox.append_message(received(2))
        self.pass_time()
        self.assertEqual([len(window.fragments) for window in self.windows], [1, 1])

    def test_a_failure_while_it_wakes_is_logged_and_counted(self) -> None:
        def fail(_: Window) -> None:
            raise ZeroDivisionError

        self.start_sleeping()
        self.log.listen(fail)
        self.clock.rightNow += 1  # An empty window is due, but the reactor has not run its timers yet.
        self.inbox.append_message(received(1))
        self.assertEqual((len(self.flushLoggedErrors(ZeroDivisionError)), self.coalescer.failures), (1, 1))

    def test_a_sleeping_coalescer_can_be_stopped(self) -> None:
        self.start_sleeping()
        self.coalescer.stopService()
        self.inbox.append_message(received(1))
        self.assertEqual(self.clock.getDelayedCalls(), [])
        self.coalescer.tick()
        self.assertEqual(len(self.windows[-1].fragments), 1)
