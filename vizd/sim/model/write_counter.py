"""The writes that a simulated storage engine has begun and not ended, as the publisher of a node counts them."""

from typing import NamedTuple

__all__ = ["WriteCounter", "WriteCounts"]

_OVERDUE_S = 5
"""A write that has not ended after this time is reported as overdue, once."""


class WriteCounts(NamedTuple):
    """The writes of one second: how many have begun, have ended, and have become overdue."""

    begun: int
    ended: int
    overdue: int


class WriteCounter:
    """Counts the writes of one engine in one process."""

    def __init__(self) -> None:
        self._second = 0
        self._waiting: list[int] = []
        """The second in which each write began that will end, the oldest first."""
        self._lost: list[int] = []
        """The same for the writes that never end."""
        self._loses_next_write = False

    def lose_write(self) -> None:
        """Let the next write never end, as one that the engine fails to apply."""
        self._loses_next_write = True

    def count_second(self, begun: int, max_ended: int | None) -> WriteCounts:
        """Count the next second.

        :param max_ended: at most so many writes end in it, the oldest first; ``None``: all do that are not lost.
        """
        self._second += 1
        self._waiting.extend([self._second] * begun)
        if begun and self._loses_next_write:
            self._loses_next_write = False
            self._lost.append(self._waiting.pop())

        ended = len(self._waiting) if max_ended is None else min(len(self._waiting), max_ended)
        del self._waiting[:ended]
        overdue_second = self._second - _OVERDUE_S
        overdue = self._waiting.count(overdue_second) + self._lost.count(overdue_second)
        return WriteCounts(begun, ended, overdue)
