"""Decides whether a log stalls, that is, whether it can't store windows now. The logs on disk and in Redis use it."""

from collections.abc import Callable

from vizd.eventlog.interfaces import Stall

__all__ = ["STALLED_AFTER_S", "StallDetector"]

STALLED_AFTER_S = 1.0
"""A log stalls if windows wait and none has been stored for this time (``docs/reference/websocket.md``, "Batches")."""


class StallDetector:
    """Measures how long a log has stored nothing, and keeps the listeners of ``IStalling.listen_stalled``."""

    def __init__(self, monotonic: Callable[[], float], default_reason: str) -> None:
        """
        :param monotonic: returns seconds from any start.
        :param default_reason: the reason to report if no error is known.
        """
        self._monotonic = monotonic
        self._default_reason = default_reason
        self._progress_s = monotonic()
        self._listeners: list[Callable[[], None]] = []

    def note_progress(self) -> None:
        """Note that a window has been stored, or that the first one starts to wait."""
        self._progress_s = self._monotonic()

    def current_stall(self, error: str | None, *, is_waiting: bool) -> Stall | None:
        """Return why the log stalls; ``None`` if it does not.

        An error is a stall at once. Without one, windows must have waited for ``STALLED_AFTER_S``.

        :param error: the current error, if there is one.
        :param is_waiting: whether windows wait to be stored.
        """
        duration_s = self._monotonic() - self._progress_s
        if error is not None:
            return Stall(error, duration_s)
        if is_waiting and duration_s > STALLED_AFTER_S:
            return Stall(self._default_reason, duration_s)
        return None

    def listen(self, listener: Callable[[], None]) -> None:
        """Call ``listener`` each time that the log calls ``notify_listeners``."""
        self._listeners.append(listener)

    def notify_listeners(self) -> None:
        """Tell the listeners that the log stalls."""
        for listener in self._listeners:
            listener()
