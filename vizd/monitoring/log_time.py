"""Reports that the time of the log is ahead of the wall clock.

The time of a log can't go back. If the clock is set back, the log only advances a little more slowly. Until the clock
has caught up, all times that the daemon shows are wrong, also after a restart.
"""

from collections.abc import Callable

from twisted.logger import Logger

from vizd.eventlog.clock import SLOWDOWN_DIVISOR
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.util.time_units import duration_text

__all__ = ["LogTimeCheck"]

_logger = Logger("vizd.clock")

MAX_AHEAD_MS = 60_000
"""A smaller difference, as after a usual step by NTP, misleads nobody and is gone within minutes."""
_RECOVERED_MS = MAX_AHEAD_MS // 2
"""The problem is logged as over below this. At ``MAX_AHEAD_MS``, a varying difference would start and end it often."""


class LogTimeCheck:
    """Compares the end of the newest window with the wall clock."""

    def __init__(self, log: ILog, wall_ms: Callable[[], int]) -> None:
        """:param wall_ms: the clock that the log follows, in milliseconds since the Unix epoch."""
        self._log = log
        self._wall_ms = wall_ms
        self._is_logged = False

    @property
    def ahead_ms(self) -> int:
        """The time of the log minus the wall clock; 0 if the log is not ahead."""
        log_ms = self._log.head.end_ms or 0
        return max(0, log_ms - self._wall_ms())

    @property
    def problem(self) -> str | None:
        """What is wrong and what helps, if the log is too far ahead; otherwise ``None``."""
        ahead_ms = self.ahead_ms
        if ahead_ms <= MAX_AHEAD_MS:
            return None
        # The log loses one millisecond in every ``SLOWDOWN_DIVISOR``.
        catch_up_ms = ahead_ms * SLOWDOWN_DIVISOR
        return (
            f"the times that the daemon shows are {duration_text(ahead_ms)} ahead of the clock, which has gone back;"
            f" they agree again in {duration_text(catch_up_ms)}. To correct them now, see"
            ' docs/howto/operations.md, "After a wrong clock"'
        )

    def log_changes(self, _: Window) -> None:
        """Log when the problem starts and when it ends. A listener of the log."""
        if not self._is_logged:
            problem = self.problem
            if problem is not None:
                self._is_logged = True
                _logger.warn("{text}", text=problem)
        elif self.ahead_ms < _RECOVERED_MS:
            self._is_logged = False
            _logger.info("the times that the daemon shows are near those of the clock again")
