"""Lets the readers of a time range wait for its newest windows.

A range is *open* if it ends in the past or the present, and a window that starts in it may be missing from the log:
that window still collects events, or is not stored yet. A client that requests adjacent ranges would never receive such
a window, because it starts before the next range.
"""

from collections.abc import Callable

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window

__all__ = ["STORE_TIMEOUT_S", "OpenRanges"]

STORE_TIMEOUT_S = 2.0
"""A reader waits for the length of a window plus this time. A log that needs even half of it counts as stalled."""


class OpenRanges:
    """The readers that wait. The limits of connections bound their number, because each connection has at most one.

    :ivar is_open: returns whether a range that ends at this time is open. If so, a further window will be appended.
    """

    def __init__(self, log: ILog, is_open: Callable[[int], bool], reactor: IReactorTime, coalesce_ms: int) -> None:
        self.is_open = is_open
        self._reactor = reactor
        self._timeout_s = coalesce_ms / 1000 + STORE_TIMEOUT_S
        self._ends_ms: dict[Deferred[None], int] = {}
        self._release: IDelayedCall | None = None
        log.listen(self._on_append)

    async def wait_until_complete(self, to_ms: int | None) -> None:
        """Return when the range that ends at ``to_ms`` is not open, or after the timeout. ``None``: it has no end."""
        if to_ms is None or not self.is_open(to_ms):
            return
        completed: Deferred[None] = Deferred()
        self._ends_ms[completed] = to_ms
        timeout = self._reactor.callLater(self._timeout_s, completed.callback, None)
        try:
            await completed
        finally:
            del self._ends_ms[completed]
            if timeout.active():
                timeout.cancel()

    def _on_append(self, _: Window) -> None:
        # Not at once: the tick may append further windows, and the other listeners have yet to process this one.
        if self._ends_ms and self._release is None:
            self._release = self._reactor.callLater(0, self._release_readers)

    def _release_readers(self) -> None:
        self._release = None
        for completed, to_ms in list(self._ends_ms.items()):
            # A reader that continues can end the wait of another one.
            if not completed.called and not self.is_open(to_ms):
                completed.callback(None)
