"""When a publisher sends its messages: once in each window of the daemon, shortly before the window ends.

Events then wait for the end of the window in the node, and not in the daemon. The messages of all nodes arrive
together, so the daemon has to wake up only once for them.
"""

__all__ = ["WindowClock"]

LEAD_S = 0.01
"""How long before the end of a window a message arrives. It is for jitter and for the messages of other nodes."""
MIN_WINDOW_S = 0.03
"""In a shorter window the lead would be too large a part of it."""


class WindowClock:
    """The daemon's windows, on the clock of the publisher."""

    def __init__(self) -> None:
        self._window_s = 0.0
        self._round_trip_s = 0.0
        self._end_s = 0.0

    def start(self, window_ms: int, round_trip_s: float = 0.0) -> None:
        """Set the length of the windows, from ``Welcome.window_ms``; 0: unknown.

        :param round_trip_s: the time from ``Hello`` to ``Welcome``. Messages are sent so much earlier: the end of a
            window is known half of it too late, and a message needs the other half.
        """
        self._round_trip_s = round_trip_s
        self._window_s = window_ms / 1000 if window_ms / 1000 >= MIN_WINDOW_S else 0.0

    def synchronize(self, window_left_ms: int, now_s: float) -> None:
        """Set the end of the current window, from a message that has just arrived."""
        self._end_s = now_s + window_left_ms / 1000

    def next_send_s(self, earliest_s: float) -> float | None:
        """Return the next time to send a message, not before ``earliest_s``; ``None``: the windows are unknown."""
        if not self._window_s:
            return None
        return earliest_s + (self._end_s - self._round_trip_s - LEAD_S - earliest_s) % self._window_s
