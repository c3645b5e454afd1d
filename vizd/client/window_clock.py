"""Tells a publisher when to send, so that its batches arrive shortly before the end of the daemon's windows.

The daemon stores events in windows of 50 ms by default, and an event that arrives early in a window gains nothing. So
events wait for the end of the window in the node. The messages of all nodes then arrive together, and the daemon has to
wake up only once for them.
"""

__all__ = ["WindowClock"]

LEAD_S = 0.01
"""How long before the end of a window a message arrives. This leaves room for jitter and for other nodes."""
MIN_WINDOW_S = 0.03
"""Shorter windows are treated as unknown, because the lead would be too large a part of them."""


class WindowClock:
    """The daemon's windows, on the clock of the publisher."""

    def __init__(self) -> None:
        self._window_s = 0.0
        self._round_trip_s = 0.0
        self._end_s = 0.0
        """The end of the window that the daemon has reported last."""

    def start(self, window_ms: int, round_trip_s: float = 0.0) -> None:
        """Set the length of the windows, from ``Welcome.window_ms``; 0: unknown.

        :param round_trip_s: the time from ``Hello`` to ``Welcome``. Messages are sent earlier by this time: the
            daemon's report of its window is half a round trip old, and a message needs the other half to arrive.
        """
        self._round_trip_s = round_trip_s
        window_s = window_ms / 1000
        self._window_s = window_s if window_s >= MIN_WINDOW_S else 0.0

    def synchronize(self, window_left_ms: int, now_s: float) -> None:
        """Set the end of the current window, from the ``window_left_ms`` of a message that has arrived at ``now_s``."""
        self._end_s = now_s + window_left_ms / 1000

    def next_send_s(self, earliest_s: float) -> float | None:
        """Return the next time to send a message, not before ``earliest_s``; ``None`` for unknown windows."""
        if not self._window_s:
            return None
        # This time is right for one known window, and it repeats with each window.
        known_send_s = self._end_s - self._round_trip_s - LEAD_S
        wait_s = (known_send_s - earliest_s) % self._window_s
        return earliest_s + wait_s
