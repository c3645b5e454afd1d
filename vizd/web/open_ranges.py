"""Lets the readers of a time range wait for its newest windows.

A range is *open* if it ends in the past or the present, and a window that starts in it may be missing from the log:
that window still collects events, or is not stored yet. A client that requests adjacent ranges would never receive such
a window, because it starts before the next range. The present extends ``MAX_CLIENT_AHEAD_MS`` into the future, because
the client's clock may be ahead.
"""

from collections.abc import Callable

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.clock import MAX_CLIENT_AHEAD_MS
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window

__all__ = ["STORE_TIMEOUT_S", "OpenRanges"]

STORE_TIMEOUT_S = 2.0
"""From the end of its range, or from now if that is later, a reader waits for the length of a window plus this time. A
log that needs even half of it counts as stalled."""


class OpenRanges:
    """The readers that wait. The limits of connections bound their number, because each connection has at most one.

    :ivar request_missing_windows: requests those of a range that ends at this time, and returns whether it is open.
    """

    def __init__(
        self,
        log: ILog,
        request_missing_windows: Callable[[int], bool],
        reactor: IReactorTime,
        wall_ms: Callable[[], int],
        coalesce_ms: int,
    ) -> None:
        self.request_missing_windows = request_missing_windows
        self._reactor = reactor
        self._wall_ms = wall_ms
        self._timeout_s = coalesce_ms / 1000 + STORE_TIMEOUT_S
        self._ends_ms: dict[Deferred[None], int] = {}
        self._release: IDelayedCall | None = None
        log.listen(self._on_append)

    async def wait_until_complete(self, to_ms: int | None) -> None:
        """Return when the range that ends at ``to_ms`` is not open, or after the timeout. ``None``: it has no end."""
        if to_ms is None or not self.request_missing_windows(to_ms):
            return
        completed: Deferred[None] = Deferred()
        self._ends_ms[completed] = to_ms
        # After a step back, the wall clock is far behind the log's.
        ahead_ms = min(to_ms - self._wall_ms(), MAX_CLIENT_AHEAD_MS)
        timeout_s = self._timeout_s + max(0, ahead_ms) / 1000
        timeout = self._reactor.callLater(timeout_s, completed.callback, None)
        try:
            await completed
        finally:
            del self._ends_ms[completed]
            if timeout.active():
                timeout.cancel()

    def _on_append(self, _: Window) -> None:
        # Not at once: the tick may append further windows, and the other listeners have yet to process this one.
        if self._ends_ms and self._release is None:
            self._release = self._reactor.callLater(0, self.release_readers)

    def release_readers(self) -> None:
        """End the wait of each reader whose range is not open any more."""
        self._release = None
        for completed, to_ms in list(self._ends_ms.items()):
            # A reader that continues can end the wait of another one.
            if not completed.called and not self.request_missing_windows(to_ms):
                completed.callback(None)
