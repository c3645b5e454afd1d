"""Lets the readers of an open time range wait for its newest windows, and tells them which part is still *pending*.

A reader gets the windows before the pending part, and a gap for that part. So it can ask for the part again, and then
has each window once.
"""

import math
from collections.abc import Callable

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.open_range import MAX_CLIENT_AHEAD_MS, OpenRange
from vizd.eventlog.window import Window
from vizd.util.time_units import DAY_MS
from vizd.web.http_channel import SPARE_CONNECTIONS

__all__ = ["MAX_LONG_WAITS", "STORE_TIMEOUT_S", "OpenRanges"]

STORE_TIMEOUT_S = 2.0
"""From the end of its range, or from now if that is later, a reader waits for the length of a window plus this time. A
log that needs even half of it counts as stalled."""
MAX_LONG_WAITS = SPARE_CONNECTIONS // 2
"""This many readers may wait for an end after the present, and this many requests while the log stalls. Each keeps its
connection for seconds, so they get only half of the spare ones."""
_FREE_CONNECTIONS = 16
"""Any other wait lasts about a window, and may use all connections but these. They are for health checks in the second
that it takes to notice a stall."""
_PRESENT_MS = 250
"""An end that is at most this far ahead counts as the present. That is more than synchronized clocks differ."""
_ENDLESS_AHEAD_MS = DAY_MS
"""An end that is further ahead is no reading of a clock. The client means all that is stored."""


class OpenRanges:
    """The readers that wait."""

    def __init__(
        self,
        log: ILog,
        request_missing_windows: Callable[[int], OpenRange | None],
        reactor: IReactorTime,
        coalesce_ms: int,
        unused_clients: Callable[[], float] = lambda: 0,
    ) -> None:
        """
        :param request_missing_windows: that of the ``Coalescer``.
        :param unused_clients: returns how many further WebSocket clients may connect. Requests can use these places.
        """
        self._stalling = as_stalling(log)
        self._unused_clients = unused_clients
        self._request_missing_windows = request_missing_windows
        self._reactor = reactor
        self._timeout_s = coalesce_ms / 1000 + STORE_TIMEOUT_S
        self._max_ahead_ms: float = MAX_CLIENT_AHEAD_MS
        self._ends_ms: dict[Deferred[None], int] = {}
        self._waiting_ahead: set[Deferred[None]] = set()
        self._waiting_requests: set[Deferred[None]] = set()
        self._release: IDelayedCall | None = None
        log.listen(self._on_append)

    def must_wait(self, to_ms: int) -> bool:
        """Return whether the range that ends at ``to_ms`` is open, and ends soon enough to wait for it."""
        return self._awaited_range(to_ms) is not None

    def pending_from_ms(self, to_ms: int | None) -> int | None:
        """Return where the pending part of a range begins at present; ``None``: it has none, or it has no end."""
        open_range = None if to_ms is None else self._request_missing_windows(to_ms)
        if open_range is None or open_range.ahead_ms > _ENDLESS_AHEAD_MS:
            return None
        return open_range.final_before_ms

    async def wait(self, to_ms: int | None, *, is_request: bool = True) -> None:
        """Wait while ``must_wait`` is true, within the limits of time and number. Then ask ``pending_from_ms``.

        :param is_request: the reader keeps an HTTP connection busy meanwhile, as a WebSocket client does not.
        """
        open_range = None if to_ms is None else self._awaited_range(to_ms)
        if to_ms is None or open_range is None:
            return
        if is_request and len(self._waiting_requests) >= self._max_waiting_requests():
            return
        completed: Deferred[None] = Deferred()
        if open_range.ahead_ms > _PRESENT_MS:
            if len(self._waiting_ahead) >= MAX_LONG_WAITS:
                return
            self._waiting_ahead.add(completed)
        if is_request:
            self._waiting_requests.add(completed)
        self._ends_ms[completed] = to_ms
        timeout_s = self._timeout_s + max(0, open_range.ahead_ms) / 1000
        timeout = self._reactor.callLater(timeout_s, completed.callback, None)
        try:
            await completed
        finally:
            del self._ends_ms[completed]
            self._waiting_ahead.discard(completed)
            self._waiting_requests.discard(completed)
            if timeout.active():
                timeout.cancel()

    def _max_waiting_requests(self) -> float:
        if self._stalling.stall is not None:
            return MAX_LONG_WAITS
        return SPARE_CONNECTIONS - _FREE_CONNECTIONS + self._unused_clients()

    def shorten_waits(self, *, is_log_shared: bool) -> None:
        """End the waits that would delay a stop of the daemon. Only other daemons can still complete a range."""
        self._max_ahead_ms = _PRESENT_MS if is_log_shared else -math.inf
        self._release_readers()

    def _awaited_range(self, to_ms: int) -> OpenRange | None:
        open_range = self._request_missing_windows(to_ms)
        if open_range is None or open_range.ahead_ms > self._max_ahead_ms:
            return None
        return open_range

    def _on_append(self, _: Window) -> None:
        # Not at once: the tick may append further windows, and the other listeners have yet to process this one.
        if self._ends_ms and self._release is None:
            self._release = self._reactor.callLater(0, self._release_readers)

    def _release_readers(self) -> None:
        self._release = None
        for completed, to_ms in list(self._ends_ms.items()):
            # A reader that continues can end the wait of another one.
            if not completed.called and not self.must_wait(to_ms):
                completed.callback(None)
