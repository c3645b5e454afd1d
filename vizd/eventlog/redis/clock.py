"""The clock of Redis, as a daemon estimates it.

All daemons of a shared log use it, so that their windows are in order even if their own clocks differ.
"""

import time
from collections.abc import Callable

from twisted.logger import Logger

__all__ = ["RedisClock"]

_logger = Logger("vizd.clock")

MAX_IGNORED_DIFFERENCE_MS = 100
"""Up to this difference the clocks count as equal, so that the estimate does not change with each answer."""


class RedisClock:
    """Estimates the clock of Redis from the times in its answers.

    :ivar ahead_ms: the clock of Redis minus the clock of this machine; 0 if they differ by at most
        ``MAX_IGNORED_DIFFERENCE_MS``.
    """

    def __init__(self, wall_s: Callable[[], float] = time.time) -> None:
        """:param wall_s: the clock of this machine; returns seconds since the Unix epoch."""
        self._wall_s = wall_s
        self.ahead_ms = 0

    def local_ms(self) -> int:
        """Return the time of this machine, in milliseconds since the Unix epoch."""
        return int(self._wall_s() * 1000)

    def now_ms(self) -> int:
        """Return the time of Redis, in milliseconds since the Unix epoch."""
        return self.local_ms() + self.ahead_ms

    def process_time(self, time_ms: int, sent_ms: int, received_ms: int) -> None:
        """Correct the estimate if it contradicts an answer of Redis, and log that.

        :param time_ms: the time of Redis in the answer.
        :param sent_ms: the time of this machine when the command was sent.
        :param received_ms: the time of this machine when the answer arrived.
        """
        # Redis has read its clock at some moment between the two times.
        min_ahead_ms = time_ms - received_ms
        max_ahead_ms = time_ms - sent_ms
        if min_ahead_ms - MAX_IGNORED_DIFFERENCE_MS <= self.ahead_ms <= max_ahead_ms + MAX_IGNORED_DIFFERENCE_MS:
            return

        ahead_ms = (min_ahead_ms + max_ahead_ms) // 2
        if abs(ahead_ms) <= MAX_IGNORED_DIFFERENCE_MS:
            self.ahead_ms = 0
            _logger.info("the clock of this machine agrees with that of Redis again")
            return
        self.ahead_ms = ahead_ms
        # The message is about this machine, which is behind if Redis is ahead.
        way = "behind" if ahead_ms > 0 else "ahead of"
        _logger.warn(
            "the clock of this machine is {seconds:.1f} s {way} that of Redis, which the log uses: synchronise them",
            seconds=abs(ahead_ms) / 1000,
            way=way,
        )
