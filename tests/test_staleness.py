"""Tests of ``vizd.staleness``, with a log on disk in simulated time."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.coalescer import some_coalescer
from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.drafts import received
from tests.support.eventlog.state_machine import now
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.ingest.inbox import Inbox
from vizd.staleness import Staleness, StalenessMonitor

START_MS = 1_700_000_000_000
HOUR_MS = 3_600_000


class SlowDisk(InlineWorker):
    """A writer thread whose next writes take ``delay_s``."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.delay_s = 0.0

    def run(self, job: Callable[[], Any]) -> Deferred[Any]:
        written = super().run(job)
        if not self.delay_s:
            return written
        late: Deferred[Any] = Deferred()
        self._clock.callLater(self.delay_s, written.chainDeferred, late)
        return late


class StalenessTests(SynchronousTestCase):
    """A monitor with a real coalescer and log. ``changes`` has its ``current`` at each call of a listener."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.directory = Path(self.mktemp())
        self.changes: list[Staleness | None] = []
        self.start()

    def start(self, min_free_bytes: int = 0) -> None:
        """Start the log, the coalescer and the monitor, as a daemon does. The directory keeps its earlier content."""
        clock = self.clock
        self.log = DiskLog(
            self.directory,
            "here",
            HOUR_MS,
            1 << 30,
            clock,
            tuple,
            monotonic=clock.seconds,
            min_free_bytes=min_free_bytes,
        )
        self.disk = SlowDisk(clock)
        self.log._start(self.disk, [InlineWorker()])
        self.inbox = Inbox()
        builder = WindowBuilder(self.log, self.wall_ms(), int(clock.seconds() * 1_000))
        self.coalescer = some_coalescer(
            self.inbox, builder, 250, clock, self.wall_ms, can_append=lambda: not self.monitor.holds_log
        )
        self.monitor = StalenessMonitor(self.log, self.coalescer, clock, clock.seconds, self.wall_ms)
        self.monitor.listen(lambda: self.changes.append(self.monitor.current))
        self.coalescer.startService()
        self.monitor.startService()

    def tearDown(self) -> None:
        self.monitor.stopService()
        self.coalescer.stopService()
        self.disk.delay_s = 0.0
        self.pass_time(60)
        now(self.log.close())

    def wall_ms(self) -> int:
        return START_MS + int(self.clock.seconds() * 1_000)

    def pass_time(self, seconds: int) -> None:
        """Advance the clock in steps of one tick."""
        self.clock.pump([0.25] * (4 * seconds))

    def stale(self) -> Staleness:
        """Check that the daemon is stale, and return how."""
        assert self.monitor.current is not None
        return self.monitor.current

    def test_a_daemon_without_nodes_is_never_stale(self) -> None:
        self.pass_time(30)
        self.assertEqual(self.changes, [])

    def test_a_disk_that_takes_two_seconds_for_each_write_changes_nothing(self) -> None:
        self.disk.delay_s = 2.0
        self.pass_time(30)
        self.assertEqual(self.changes, [])

    def test_a_pause_of_the_process_changes_nothing(self) -> None:
        self.pass_time(3)
        self.disk.delay_s = 0.25
        self.clock.advance(600)
        self.pass_time(10)
        self.assertEqual(self.changes, [])

    def watch_thread(self, delay_s: float) -> None:
        """Watch a thread that makes each call after this time."""
        self.monitor.watch_thread("gRPC thread", lambda call: self.clock.callLater(delay_s, call))

    def test_a_thread_that_is_slow_changes_nothing(self) -> None:
        self.watch_thread(delay_s=4.5)
        self.pass_time(30)
        self.assertEqual(self.changes, [])

    def test_nor_does_a_pause_of_the_process_before_a_thread_has_answered(self) -> None:
        self.watch_thread(delay_s=600.5)
        self.pass_time(1)
        self.clock.advance(600)
        self.assertFalse(self.monitor.holds_log)
        self.pass_time(1)
        self.assertEqual(self.changes, [])

    def test_a_stuck_thread_holds_the_log_after_2_s_and_is_reported_after_5_s(self) -> None:
        self.watch_thread(delay_s=20.5)
        self.pass_time(2)
        self.assertFalse(self.monitor.holds_log)
        self.pass_time(3)
        self.assertEqual((self.monitor.holds_log, self.changes), (True, []))
        self.pass_time(1)
        self.assertEqual(self.stale().reason, "its gRPC thread is stuck; restart the daemon")
        self.assertTrue(self.stale().needs_restart)
        self.pass_time(16)
        self.assertEqual((self.monitor.holds_log, self.changes[-1]), (False, None))

    def test_a_stuck_thread_does_not_hold_the_log_during_the_drain(self) -> None:
        self.watch_thread(delay_s=20)
        self.pass_time(10)
        self.monitor.stopService()
        self.assertFalse(self.monitor.holds_log)

    def test_a_writer_that_hangs_is_reported_each_second_until_it_continues(self) -> None:
        self.pass_time(3)
        self.disk.delay_s = 30.0
        self.pass_time(20)
        stale = self.stale()
        self.assertApproximates(stale.since_ms, START_MS + 3_000, 1_000)
        self.assertEqual(stale.since_ms + stale.duration_ms, self.wall_ms())
        self.assertRegex(stale.sentence, r"^The daemon has stored no new events for (19|20) s: the disk is slow\.$")
        durations = [change.duration_ms for change in self.changes if change]
        self.assertEqual(durations, list(range(5_000, stale.duration_ms + 1, 1_000)))
        self.disk.delay_s = 0.0
        self.pass_time(13)
        self.assertIsNone(self.changes[-1])

    def test_a_disk_that_stays_far_behind_stays_stale(self) -> None:
        self.disk.delay_s = 6.0
        self.pass_time(60)
        self.assertGreater(self.stale().duration_ms, 50_000)
        self.assertNotIn(None, self.changes)

    def test_ticks_that_lose_their_events_are_reported_although_empty_windows_are_stored(self) -> None:
        # ``None`` in place of an event's facet makes each tick with this message raise an AttributeError.
        unreadable: Any = [None]
        for _ in range(8):
            self.inbox.append_message(ReceivedMessage(received(1).mark, unreadable, [b"{}"], 2))
            self.pass_time(1)
        self.assertGreater(self.log.head.seq, 0)
        self.assertRegex(self.stale().reason, "^a tick failed . s ago: AttributeError")
        self.assertEqual(len(self.flushLoggedErrors(AttributeError)), 8)
        self.pass_time(3)
        self.assertIsNone(self.monitor.current)

    def test_a_stopped_monitor_reports_nothing(self) -> None:
        self.monitor.stopService()
        self.coalescer.stopService()
        self.pass_time(20)
        self.assertEqual(self.changes, [])

    def test_a_tick_that_does_not_run_is_reported(self) -> None:
        self.coalescer.stopService()
        self.pass_time(5)
        self.assertEqual(self.stale().reason, "the tick, which stores events, does not run")

    def test_after_a_restart_on_a_full_disk_the_first_failure_reports_the_age_of_the_log(self) -> None:
        self.pass_time(3)
        self.tearDown()
        # No disk has this much free space.
        self.start(min_free_bytes=1 << 60)
        self.pass_time(1)
        self.assertEqual(self.stale().since_ms, self.log.head.end_ms)
        self.assertIn("free some disk space", self.stale().reason)
