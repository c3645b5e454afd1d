"""The aggregator: appends the received events to the log every ``--coalesce-ms``.

One such step is a tick, and the events of a tick form a window. All that the daemon sends is made from windows.

Ticks are due on a fixed grid, at the multiples of ``--coalesce-ms``. The loop returns to this grid after a late tick,
and after it has slept because no node was sending. Health checks and metrics ask whether ticks are late or fail.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from math import ceil
from typing import NamedTuple

from prometheus_client import Histogram
from twisted.application.service import Service
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.eventlog.open_range import MAX_CLIENT_AHEAD_MS, OpenRange
from vizd.eventlog.requests import Carried
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.ingest.allowance import Allowance, CpuTimes
from vizd.ingest.inbox import Inbox

__all__ = ["Coalescer"]

_logger = Logger("vizd.ticker")

FAILURE_REPORTED_S = 60.0
"""How long ``/health`` reports a failed tick: long enough for a probe to see it."""
TICKS_BEFORE_SLEEP = 4
"""Ticks without messages before the loop sleeps. To wake it costs more than a few ticks."""
ROUNDING_S = 1e-9
"""Rounding errors can make a tick early by this much. It must not count as the end of the previous window."""
_MAX_OFFERED = 1_000
"""So many records wait while the log accepts no windows. That is half a day of retries to one receiver."""
_BUCKETS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""The longest duration in each bucket: from that of a usual tick to one that makes the daemon unhealthy."""

_Messages = Sequence[ReceivedMessage]


class _FailedTick(NamedTuple):
    """When a tick has failed, by the monotonic clock, and its error as text."""

    at_s: float
    error: str


class _TickLoop:
    """A ``LoopingCall`` that keeps to the grid of the ticks, and can skip some of them."""

    def __init__(
        self, iterate: Callable[[], None], window_s: float, reactor: IReactorTime, monotonic: Callable[[], float]
    ) -> None:
        """:param iterate: is called for each tick. It has to call ``plan_next_tick``, unless the loop was stopped."""
        self._window_s = window_s
        self._reactor = reactor
        self._monotonic = monotonic
        self._grid_s = monotonic()
        """A time at which a tick was due. All others are due whole windows later."""
        self._due_s = self._grid_s + window_s
        """When the next tick is due."""
        self._looping_call = LoopingCall(iterate)
        self._looping_call.clock = reactor
        self._delayed_start: IDelayedCall | None = None

    @property
    def is_running(self) -> bool:
        """False while the loop is stopped, and from ``start``, ``wake`` or ``sleep_until`` to the next tick."""
        return self._looping_call.running

    @property
    def seconds_to_next_tick(self) -> float:
        """The time until the next point of the grid, even if the loop skips that."""
        passed_s = (self._monotonic() - self._grid_s + ROUNDING_S) % self._window_s
        return self._window_s - passed_s

    @property
    def skips_next_tick(self) -> bool:
        """Whether the loop sleeps beyond the end of the current window."""
        return self._due_s - self._monotonic() > self._window_s

    def late_s(self, now_s: float) -> float:
        """Return how long the next tick is overdue; 0 or less if it is not."""
        return now_s - self._due_s

    def start(self, window_age_s: float) -> None:
        """Set the grid so that the current window began ``window_age_s`` ago, and tick from its end on."""
        self._grid_s = self._monotonic() - window_age_s
        self.wake()

    def note_tick(self, ended_s: float) -> None:
        """Note that no tick is overdue, since one has just ended. It may have been made outside of the loop."""
        self._due_s = max(self._due_s, ended_s)

    def plan_next_tick(self) -> None:
        """Make the next tick due at the end of the current window."""
        after_s = self.seconds_to_next_tick
        self._due_s = self._monotonic() + after_s
        # A LoopingCall counts its intervals from ``starttime``. After a late start, all its ticks would be late.
        window_age_s = self._window_s - after_s
        self._looping_call.starttime = self._reactor.seconds() - window_age_s

    def sleep_until(self, until_s: float) -> None:
        """Skip the ticks before this time of the monotonic clock."""
        next_tick_s = self.seconds_to_next_tick
        sleep_s = until_s - self._monotonic()
        skipped_ticks = max(0, ceil((sleep_s - next_tick_s) / self._window_s))
        self._restart_after(next_tick_s + skipped_ticks * self._window_s)

    def wake(self) -> None:
        """Tick from the end of the current window on."""
        self._restart_after(self.seconds_to_next_tick)

    def stop(self) -> None:
        if self._looping_call.running:
            self._looping_call.stop()
        if self._delayed_start is not None and self._delayed_start.active():
            self._delayed_start.cancel()

    def _restart_after(self, after_s: float) -> None:
        self.stop()
        self._due_s = self._monotonic() + after_s
        self._delayed_start = self._reactor.callLater(after_s, self._looping_call.start, self._window_s)


class Coalescer(Service):
    """Moves events from the inbox to the log with a ``LoopingCall``.

    After each tick it renews the allowance: how many events the nodes may deliver until the next.

    While no messages arrive, the loop sleeps: it is stopped until the log or a reader needs an empty window, or until
    a message arrives.

    :ivar is_overloaded: nodes had used up their allowance before the last tick, and had to wait.
    :ivar failures: the number of ticks that raised an exception. Their events are lost, and the cause is logged.
    :ivar lateness: how long after its time each tick started.
    :ivar durations: how long each tick took.
    """

    name = "coalescer"

    def __init__(
        self,
        inbox: Inbox,
        builder: WindowBuilder,
        coalesce_ms: int,
        reactor: IReactorTime,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        *,
        can_append: Callable[[], bool],
        call_from_thread: Callable[[Callable[[], object]], object] | None,
        cpu_times: Callable[[], CpuTimes],
        divide_tick: Callable[[_Messages], Iterable[_Messages]] = lambda messages: [messages],
    ) -> None:
        """
        :param builder: makes windows of the messages, and appends them to the log.
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch.
        :param can_append: returns whether the log accepts windows. While it does not, events stay in the inbox.
        :param call_from_thread: calls a function in the reactor's thread, from any thread; ``None``: the loop never
            sleeps.
        :param cpu_times: measures what the daemon has used, for the allowance.
        :param divide_tick: returns what to append for the messages of a tick, in groups that must not share a window.
        """
        self._inbox = inbox
        self._builder = builder
        self._coalesce_ms = coalesce_ms
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._can_append = can_append
        self._call_from_thread = call_from_thread
        self._cpu_times = cpu_times
        self._divide_tick = divide_tick
        self._allowance = Allowance(coalesce_ms)
        self._loop = _TickLoop(self._run_iteration, coalesce_ms / 1000, reactor, monotonic)
        self._requests: list[Carried] = []
        """Those of operators, for the next window. They are not in the inbox, which only the gRPC thread may fill."""
        self._empty_ticks = 0
        """The ticks since the last one with messages."""

        # For health checks and metrics.
        self.is_overloaded = False
        self.failures = 0
        self.lateness = Histogram("lateness", "", buckets=_BUCKETS_S, registry=None)
        self.durations = Histogram("durations", "", buckets=_BUCKETS_S, registry=None)
        self._last_failure: _FailedTick | None = None

    def startService(self) -> None:
        """Start the loop.

        It ticks at multiples of ``coalesce_ms``, so that daemons that share a log append at the same time, and each of
        them reads all new windows at once.
        """
        super().startService()
        self._inbox.renew_allowance(self._allowance.events)
        since_multiple_ms = self._wall_ms() % self._coalesce_ms
        self._loop.start(window_age_s=since_multiple_ms / 1000)

    def stopService(self) -> None:
        """Stop the loop. ``tick`` can still be called."""
        super().stopService()
        self._inbox.on_appended = None
        # No node is read any more, so the dashboards need not give way during the shutdown.
        self.is_overloaded = False
        self._loop.stop()

    @property
    def seconds_to_next_tick(self) -> float:
        """How long the current window still lasts, in seconds, also while the loop sleeps. Any thread may read it."""
        return self._loop.seconds_to_next_tick

    @property
    def appended_count(self) -> int:
        """The number of windows that the ticks have appended. The log may not have stored all of them yet."""
        return self._builder.appended_count

    @property
    def late_s(self) -> float:
        """How many seconds the next tick is overdue; 0 or less if it is not."""
        return self._loop.late_s(self._monotonic())

    @property
    def recent_failure(self) -> str | None:
        """The error of a tick that failed within ``FAILURE_REPORTED_S``, or ``None``."""
        if self._last_failure is None:
            return None
        ago_s = self._monotonic() - self._last_failure.at_s
        if ago_s >= FAILURE_REPORTED_S:
            return None
        return f"a tick failed {ago_s:.0f} s ago: {self._last_failure.error}"

    def request_missing_windows(self, to_ms: int) -> OpenRange | None:
        """Arrange for the log to get all windows that start before ``to_ms``; return ``None`` if it has them.

        This may start the open window again, and wake the loop. The log's clock, which ignores a recent step, judges
        how far ``to_ms`` is ahead. A reader that waits has to call this again after each append.
        """
        builder = self._builder
        if to_ms <= builder.complete_before_ms:
            return None
        now_ms = self._wall_ms()
        monotonic_ms = int(self._monotonic() * 1000)
        ahead_ms = to_ms - builder.peek_log_ms(now_ms, monotonic_ms)

        # The open window has no events yet, so it can start now. It is up to a second old during a sleep.
        if not self._inbox.event_count:
            builder.restart_window(now_ms, monotonic_ms)
        if to_ms <= builder.complete_before_ms:
            return None

        # Readers continue after an append, so they need a window that reaches ``to_ms``, even an empty one. In a shared
        # log, only such a window proves that no other daemon adds to the range.
        if ahead_ms <= MAX_CLIENT_AHEAD_MS:
            builder.request_window(to_ms, due_ms=monotonic_ms + ahead_ms)
            if self.running and self._loop.skips_next_tick:
                self._loop.wake()
        return OpenRange(builder.complete_before_ms, ahead_ms)

    def submit(self, request: Carried) -> None:
        """Append a request with the next tick, however full the inbox is. The caller limits their number."""
        self._requests.append(request)
        self._empty_ticks = 0
        if self._call_from_thread is not None:
            # Not at once: waking appends a window, and the caller may be a listener of the log.
            self._call_from_thread(self._wake)

    def offer(self, record: Carried) -> bool:
        """As ``submit``, unless too much waits already. Return whether the record was taken."""
        if len(self._requests) >= _MAX_OFFERED:
            return False
        self.submit(record)
        return True

    def withdraw(self, request: Carried) -> bool:
        """Take back a request of ``submit``. Return false if it is in a window already."""
        if request not in self._requests:
            return False
        self._requests.remove(request)
        return True

    # One tick.

    def tick(self) -> None:
        """Append the received events to the log.

        Never raises: an exception would end the loop, so that nothing is stored any more, or interrupt a shutdown.
        """
        started_s = self._monotonic()
        self.lateness.observe(max(0.0, self._loop.late_s(started_s)))
        try:
            if self._can_append():
                self._move_messages()
        except Exception as why:
            self._report_failure(why)
        ended_s = self._monotonic()
        self._loop.note_tick(ended_s)
        self.durations.observe(ended_s - started_s)

    def _move_messages(self) -> None:
        messages = self._inbox.drain_messages()
        requests = self._requests
        self._requests = []
        if messages or requests:
            self._empty_ticks = 0
        else:
            self._empty_ticks += 1
        *earlier_groups, last_group = self._divide_tick(messages)
        for group in earlier_groups:
            self._build_window(group)
        self._build_window(last_group, requests)

    def _build_window(self, messages: _Messages, requests: Sequence[Carried] = ()) -> None:
        self._builder.tick(messages, self._wall_ms(), int(self._monotonic() * 1000), requests)

    def _report_failure(self, why: Exception) -> None:
        """Count and log the exception that is being handled."""
        self.failures += 1
        self._last_failure = _FailedTick(self._monotonic(), f"{type(why).__name__}: {why}")
        _logger.failure("a tick failed")

    def _renew_allowance(self) -> None:
        # If the inbox is full, the nodes wait for the log, and not because the daemon lacks CPU time.
        self.is_overloaded = self._inbox.is_awaited and not self._inbox.is_full
        self._allowance.adjust(self._cpu_times(), was_used_up=self.is_overloaded)
        self._inbox.renew_allowance(self._allowance.events)

    # The loop.

    def _run_iteration(self) -> None:
        """Tick, and schedule the next tick or go to sleep."""
        self.tick()
        self._renew_allowance()
        # If the service was stopped during the tick, ``_sleep`` must not start the loop again.
        if not self.running:
            return
        self._loop.plan_next_tick()
        if self._empty_ticks >= TICKS_BEFORE_SLEEP:
            self._sleep()

    def _sleep(self) -> None:
        """Stop the loop until a message arrives, or until the first tick at which the log needs an empty window."""
        if self._call_from_thread is None:
            return
        self._inbox.on_appended = partial(self._call_from_thread, self._wake)
        # A message that has arrived just before would not wake the loop.
        if self._inbox.event_count:
            self._inbox.on_appended = None
            return
        self._loop.sleep_until(self._builder.quiet_until_ms / 1000)

    def _wake(self) -> None:
        """Start the loop at the end of the current window, since a message has arrived."""
        if self.running and not self._loop.is_running:
            self._empty_ticks = 0
            self._loop.wake()
            # A window starts at the builder's previous tick. Without this empty one, it would include the whole sleep.
            try:
                if self._can_append():
                    self._build_window(())
            except Exception as why:
                self._report_failure(why)
