"""Stalls: times in which a log can't store its newest windows.

A waiting window is not in the log yet. No client receives its position, and its events are not acked. Live clients can
receive its events before they are stored (``docs/reference/websocket.md``, "Batches": provisional batches).

Logs that store windows immediately do not need this module. For them, ``as_stalling`` returns an object that never
stalls.
"""

from collections.abc import Callable

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog, IStalling, Stall
from vizd.eventlog.window import Window

__all__ = ["STALLED_AFTER_S", "StallDetector", "as_stalling"]

STALLED_AFTER_S = 1.0
"""A log stalls if windows wait and none has been stored for this time (``docs/reference/websocket.md``, "Batches")."""


class StallDetector:
    """Detect stalls and notify listeners."""

    def __init__(self, monotonic: Callable[[], float], default_reason: str) -> None:
        """
        :param monotonic: returns seconds from any start.
        :param default_reason: the reason to report if no error is known.
        """
        self._monotonic = monotonic
        self._default_reason = default_reason
        self._made_s = monotonic()
        self._listeners: list[Callable[[], None]] = []

    def note_progress(self) -> None:
        """Note that a window has been stored, or that the first one begins to wait."""
        self._made_s = self._monotonic()

    def current_stall(self, error: str | None, *, is_waiting: bool) -> Stall | None:
        """See ``IStalling``.

        :param error: the current error, if there is one.
        :param is_waiting: whether windows wait.
        """
        for_s = self._monotonic() - self._made_s
        if error is not None:
            return Stall(error, for_s)
        return Stall(self._default_reason, for_s) if is_waiting and for_s > STALLED_AFTER_S else None

    def listen(self, listener: Callable[[], None]) -> None:
        """See ``IStalling.listen_stalled``."""
        self._listeners.append(listener)

    def notify_listeners(self) -> None:
        """Notify the listeners of a stall."""
        for listener in self._listeners:
            listener()


@implementer(IStalling)
class _NeverStalling:
    """A log that stores windows immediately."""

    stall = None
    waiting_count = 0
    late_through_seq = 0

    def waiting_window_after(self, seq: int) -> Window | None:
        """See ``IStalling``."""
        return None

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        """See ``IStalling``."""


_NEVER_STALLING = _NeverStalling()


def as_stalling(log: ILog) -> IStalling:
    """Return ``log``, or an object that never stalls if ``log`` does not provide ``IStalling``."""
    return IStalling(log, _NEVER_STALLING)
