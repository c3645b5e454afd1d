"""Decides when a WebSocket client is pinged, and when it counts as dead.

A client normally shows that it is alive by sending something, at least a pong. But while its socket is full, nothing is
read from it, and after a close frame it gets no pings. Then it has to take data from the socket instead.
"""

from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S

__all__ = ["Liveness"]

PING_EVERY_S = INACTIVITY_TIMEOUT_S / 3
"""A client that sends nothing by itself gets at least two pings to answer before its timeout."""


class Liveness:
    """The signs of life of one client. All times are seconds by a monotonic clock."""

    def __init__(self, now_s: float) -> None:
        self._last_received_s = now_s
        self._last_progress_s = now_s
        self._last_ping_s = now_s
        self._acknowledged_bytes: int | None = None

    def record_received(self, now_s: float) -> None:
        """Record that the client has sent a message, a ping or a pong."""
        self._last_received_s = now_s

    def record_progress(self, now_s: float) -> None:
        """Start both timeouts again, because the socket has become full or has drained, or a close has begun."""
        self._last_progress_s = now_s

    def record_acknowledged(self, total_bytes: int | None, now_s: float) -> None:
        """Record how many bytes the client has acknowledged so far; ``None``: not known. A change is progress."""
        if total_bytes != self._acknowledged_bytes:
            self._acknowledged_bytes = total_bytes
            self._last_progress_s = now_s

    def record_ping(self, now_s: float) -> None:
        """Record that the daemon has sent a ping."""
        self._last_ping_s = now_s

    def is_ping_due(self, now_s: float) -> bool:
        """Return whether it is time for the next ping."""
        return now_s - self._last_ping_s >= PING_EVERY_S

    def is_silent(self, now_s: float) -> bool:
        """Return whether the client has sent nothing for too long. The time with a full socket does not count."""
        return now_s - max(self._last_received_s, self._last_progress_s) > INACTIVITY_TIMEOUT_S

    def is_stuck(self, now_s: float) -> bool:
        """Return whether the client has taken nothing from its socket for too long."""
        return now_s - self._last_progress_s > INACTIVITY_TIMEOUT_S
