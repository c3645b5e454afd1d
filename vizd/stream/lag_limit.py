"""Decides when a client without a budget is too slow, and has to skip to the head of the log.

A client's lag is how far it is behind the head, in milliseconds by the times of the windows. The limit is its parameter
``max_lag_ms``. A client that resumes or receives a state is behind from the start, so for such a client only an
increase counts: its lag may exceed the smallest that it has had since then by ``max_lag_ms``.
"""

__all__ = ["LagLimit"]


class LagLimit:
    """The limit of one client."""

    def __init__(self, max_lag_ms: int) -> None:
        """
        :param max_lag_ms: 0: no limit.
        """
        self._max_lag_ms = max_lag_ms
        self._min_lag_ms = 0

    @property
    def is_catching_up(self) -> bool:
        """Whether the client has not reached the head since ``start_catching_up``."""
        return self._min_lag_ms > 0

    def start_catching_up(self, lag_ms: int) -> None:
        """Allow the current lag, because the client could not receive these windows before."""
        self._min_lag_ms = lag_ms

    def record_lag(self, lag_ms: int) -> None:
        """Update the smallest lag of a client that catches up."""
        self._min_lag_ms = min(self._min_lag_ms, lag_ms)

    def is_exceeded(self, lag_ms: int) -> bool:
        """Return whether the client has to skip windows."""
        return self._max_lag_ms > 0 and lag_ms > self._min_lag_ms + self._max_lag_ms
