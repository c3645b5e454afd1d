"""Detects that the log stores nothing, so that what the daemon knows about the cluster is old.

That knowledge is computed only from the windows that the log has stored. Without new ones its time stands still, and
the code that computes it can't notice that. This module therefore uses a timer and the monotonic clock. A working
daemon stores a window each second, even an empty one. A daemon that fails to do so, for any reason, is *stale*.

So is one in which a thread is stuck that brings events. Its log would go on with empty windows, which would say that
the nodes have fallen silent. So the monitor holds the log until the thread continues.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from twisted.application.service import Service
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.coalescer import Coalescer
from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.messages.incidents import RECORDING_ENDED
from vizd.messages.limits import Stale
from vizd.util.hang_detector import CHECK_INTERVAL_S, HangDetector
from vizd.util.time_units import duration_text

__all__ = ["Staleness", "StalenessMonitor"]

_logger = Logger("vizd.staleness")

STALE_AFTER_CHECKS = 5
"""The daemon is stale after this many checks in a row without progress. A slow commit or a new connection to Redis
takes less time. Checks are counted instead of seconds, so that a process that was paused is not stale at once."""
_STALE_AFTER_MS = int(STALE_AFTER_CHECKS * CHECK_INTERVAL_S * 1_000)
HOLD_AFTER_S = 2
"""The log is held when a thread has not answered for this time. That is before any rule blames a node for its silence,
and long after even an overloaded thread answers."""


@dataclass(frozen=True, slots=True)
class Staleness:
    """Since when, and why, the log has stored no new events.

    :ivar since_ms: when the log last made progress, in milliseconds since the Unix epoch. It is the same in each check.
    :ivar duration_ms: the time since then.
    :ivar reason: the cause as a clause, with the solution if one is known. It can differ from one check to the next.
    :ivar needs_restart: the cause is a thread that is stuck.
    """

    since_ms: int
    duration_ms: int
    reason: str
    needs_restart: bool = False

    @property
    def sentence(self) -> str:
        """The duration and the reason as a sentence."""
        return f"The daemon has stored no new events for {duration_text(self.duration_ms)}: {self.reason}."

    def fields(self) -> Stale:
        """Return the fields that clients receive."""
        return Stale(since_ms=self.since_ms, duration_ms=self.duration_ms, reason=self.reason, text=self.sentence)


@dataclass(frozen=True, slots=True)
class _WatchedThread:
    """A thread with an event loop. It shows its progress by calling a function at each check."""

    name: str
    call_in_thread: Callable[[Callable[[], object]], object]
    calls: HangDetector = field(default_factory=HangDetector)

    def check(self) -> None:
        """Look whether the thread has made the last call, and if so ask for another."""
        is_idle = not self.calls.is_busy
        if is_idle:
            self.calls.begin_job()
        self.calls.check()
        if is_idle:
            self.call_in_thread(self.calls.end_job)


class StalenessMonitor(Service):
    """Checks regularly whether the windows that this daemon appends are stored.

    A check fails if an awaited window is still not stored, or if a tick of the coalescer has failed. The daemon becomes
    stale after ``STALE_AFTER_CHECKS`` failed checks in a row. It recovers only when all windows that waited at the
    previous check are stored. So a log that is always seconds behind stays stale, and does not flap.

    Windows of other daemons do not count: they lack the events of the nodes that are connected to this one.

    :ivar current: the staleness as of the last check; ``None``: the daemon is not stale.
    """

    name = "staleness"

    def __init__(
        self,
        log: ILog,
        coalescer: Coalescer,
        reactor: IReactorTime,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        has_recording_ended: Callable[[], bool] = lambda: False,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch.
        :param has_recording_ended: returns whether the log stands still at the end of ``--demo-file``.
        """
        self.current: Staleness | None = None
        self._log = log
        self._stalling = as_stalling(log)
        self._coalescer = coalescer
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._has_recording_ended = has_recording_ended
        self._listeners: list[Callable[[], object]] = []
        self._threads: list[_WatchedThread] = []
        self._loop = LoopingCall(self._check)
        self._loop.clock = reactor
        self._awaited_count = 1
        """The next check sees progress if this many windows are stored."""
        self._seen_tick_failures = 0
        """The coalescer's count of failed ticks, as of the last check."""
        self._failed_checks = 0
        """The number of checks since the last one that saw progress."""
        self._progress_s = monotonic()
        """When a check last saw progress, by the monotonic clock."""
        self._stalling.listen_stalled(self._check_stall_at_start)

    def listen(self, listener: Callable[[], object]) -> None:
        """Call ``listener`` when the daemon becomes stale, then after each check, and when it has recovered."""
        self._listeners.append(listener)

    def watch_thread(self, name: str, call_in_thread: Callable[[Callable[[], object]], object]) -> None:
        """Let the daemon be stale while a thread does not run its event loop.

        :param name: follows "its" in a sentence for users.
        :param call_in_thread: lets that loop call a function soon.
        """
        self._threads.append(_WatchedThread(name, call_in_thread))

    @property
    def holds_log(self) -> bool:
        """Whether no window may be appended now, because it would say something untrue about the nodes."""
        return self._has_recording_ended() or self._find_stuck_thread(HOLD_AFTER_S) is not None

    def _find_stuck_thread(self, for_s: float) -> _WatchedThread | None:
        # The drain ends the threads, and has to store their last events.
        if not self.running:
            return None
        return next((thread for thread in self._threads if thread.calls.hanging_s >= for_s), None)

    def startService(self) -> None:
        super().startService()
        self._progress_s = self._monotonic()
        self._loop.start(CHECK_INTERVAL_S, now=False)

    def stopService(self) -> None:
        super().stopService()
        if self._loop.running:
            self._loop.stop()

    @property
    def stored_count(self) -> int:
        """The number of the coalescer's windows that are stored. A log stores them in order."""
        return self._coalescer.appended_count - self._stalling.waiting_count

    def _check(self) -> None:
        for thread in self._threads:
            thread.check()
        # A tick that fails loses its events, even if the next one stores an empty window.
        has_failed_tick = self._coalescer.failures > self._seen_tick_failures
        self._seen_tick_failures = self._coalescer.failures
        if self.stored_count >= self._awaited_count and not has_failed_tick:
            self._failed_checks = 0
            self._progress_s = self._monotonic()
            self._await_waiting_windows()
            self._report_recovery()
            return
        self._failed_checks += 1
        # ``_check_stall_at_start`` can have made the daemon stale after fewer checks.
        has_waited = self.current is not None or self._failed_checks >= STALE_AFTER_CHECKS
        has_stuck_thread = self._find_stuck_thread(_STALE_AFTER_MS / 1_000) is not None
        if has_waited or has_stuck_thread or self._has_recording_ended():
            self._await_waiting_windows()
            self._report_stale()

    def _await_waiting_windows(self) -> None:
        """Let the next checks wait for the windows that are not stored yet, or for the next one if there are none."""
        self._awaited_count = max(self._coalescer.appended_count, self.stored_count + 1)

    def _check_stall_at_start(self) -> None:
        """Become stale at once if the log stalls before this daemon has stored anything, and the log is old."""
        newest_ms = self._log.head.end_ms
        if self.current is not None or self.stored_count > 0 or newest_ms is None:
            return
        age_ms = self._wall_ms() - newest_ms
        if age_ms >= _STALE_AFTER_MS:
            self._progress_s = self._monotonic() - age_ms / 1_000
            self._report_stale()

    def _report_stale(self) -> None:
        """Update ``current`` and call the listeners. Log a warning only when the daemon becomes stale."""
        duration_ms = round((self._monotonic() - self._progress_s) * 1_000)
        stuck = self._find_stuck_thread(HOLD_AFTER_S)
        reason = self._find_reason() if stuck is None else f"its {stuck.name} is stuck; restart the daemon"
        if self.current is None:
            since_ms = self._wall_ms() - duration_ms
            _logger.warn("the state of the cluster is not known: {why}", why=reason)
        else:
            since_ms = self.current.since_ms
        self.current = Staleness(since_ms, duration_ms, reason, needs_restart=stuck is not None)
        self._call_listeners()

    def _report_recovery(self) -> None:
        """If the daemon was stale, clear ``current`` and call the listeners."""
        if self.current is not None:
            _logger.info("events are stored again after {duration}", duration=duration_text(self.current.duration_ms))
            self.current = None
            self._call_listeners()

    def _find_reason(self) -> str:
        """Return why nothing is stored, as a clause without a full stop."""
        if self._has_recording_ended():
            return RECORDING_ENDED
        stall = self._stalling.stall
        if stall is not None:
            return stall.reason.removesuffix(".")
        tick_failure = self._coalescer.recent_failure
        if tick_failure is not None:
            return tick_failure.removesuffix(".")
        if self._stalling.waiting_count:
            return "the log stores more slowly than events arrive"
        return "the tick, which stores events, does not run"

    def _call_listeners(self) -> None:
        for listener in self._listeners:
            try:
                listener()
            except Exception:
                # An exception would stop the LoopingCall, and with it all further checks.
                _logger.failure("a listener failed to process a change of the staleness")
