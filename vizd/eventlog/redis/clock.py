"""The clock of Redis, which gives a shared log its time. One daemon with a wrong clock can't move the log for all."""

from twisted.logger import Logger

__all__ = ["RedisClock"]

_logger = Logger("vizd.clock")

MAX_IGNORED_DIFFERENCE_MS = 100
"""Smaller differences between the clocks are ignored."""


class RedisClock:
    """Estimate the clock of Redis from the times in its answers.

    :ivar ahead_ms: the clock of Redis minus the clock of this machine; 0 if they differ by at most
        ``MAX_IGNORED_DIFFERENCE_MS``.
    """

    def __init__(self) -> None:
        self.ahead_ms = 0

    def process_time(self, time_ms: int, sent_ms: int, received_ms: int) -> None:
        """Process the time in an answer of Redis.

        :param time_ms: the time of Redis.
        :param sent_ms: the time of this machine when the command was sent.
        :param received_ms: the time of this machine when the answer arrived.
        """
        least_ms, most_ms = time_ms - received_ms, time_ms - sent_ms
        if least_ms - MAX_IGNORED_DIFFERENCE_MS <= self.ahead_ms <= most_ms + MAX_IGNORED_DIFFERENCE_MS:
            return
        ahead_ms = (least_ms + most_ms) // 2
        self.ahead_ms = 0 if abs(ahead_ms) <= MAX_IGNORED_DIFFERENCE_MS else ahead_ms
        _logger.warn(
            "the clock of this machine is {seconds:.1f} s {way} that of Redis, which the log uses: synchronise them",
            seconds=abs(ahead_ms) / 1000,
            way="behind" if ahead_ms > 0 else "ahead of",
        )
