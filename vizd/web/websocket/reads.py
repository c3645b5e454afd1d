"""Does the I/O for the session of one WebSocket client.

A session has a cursor for its live stream, and perhaps one for a history. A cursor does no I/O. It only requests what
it needs next: an excerpt of the log, a past state, a turn for the next step of a scan through the state, or the newest
windows of a time range.

Each cursor has its own read, so the live stream does not wait for a slow state of a history. A read ends with its
cursor: nothing is read for a client that has disconnected, or for a history that was cancelled.
"""

from collections.abc import Callable

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.python.failure import Failure

from vizd.eventlog.interfaces import ILog, Trimmed
from vizd.eventlog.window import Excerpt
from vizd.state.newest.view import View
from vizd.stream.budget.remaining_state import RemainingState
from vizd.stream.history import ExcerptRequest, HistoryCursor, RangeWait, ReadRequest
from vizd.stream.session import Cursor, Session
from vizd.stream.snapshot import ScanStep, ViewRequest
from vizd.web.open_ranges import OpenRanges
from vizd.web.past_states import PastStates
from vizd.web.read_slots import Rank, ReadSlots
from vizd.web.scheduling import ReadScheduler, Urgency

__all__ = ["ClientReads"]


class ClientReads:
    """The reads of one session: at most one for the live stream and one for a history."""

    def __init__(
        self,
        session: Session,
        log: ILog,
        past_states: PastStates,
        open_ranges: OpenRanges,
        read_scheduler: ReadScheduler,
        read_slots: ReadSlots,
        on_read: Callable[[], None],
        on_failed: Callable[[Failure], None],
    ) -> None:
        """
        :param on_read: called when the session may have new frames.
        :param on_failed: called when a read has failed.
        """
        self._session = session
        self._log = log
        self._past_states = past_states
        self._open_ranges = open_ranges
        self._read_scheduler = read_scheduler
        self._read_slots = read_slots
        self._on_read = on_read
        self._on_failed = on_failed
        self._reads: dict[Cursor, Deferred[None]] = {}

    def start(self) -> bool:
        """Start the reads that are needed, cancel those of ended cursors, and return whether any is in progress."""
        cursors = self._session.cursors
        self._cancel_all_but(cursors)
        for cursor in cursors:
            if cursor not in self._reads and cursor.next_request():
                read = ensureDeferred(self._read_for_cursor(cursor))
                self._reads[cursor] = read
                read.addErrback(self._on_error)
        return bool(self._reads)

    def cancel(self) -> None:
        """Cancel all reads."""
        self._cancel_all_but(())

    def _cancel_all_but(self, cursors: tuple[Cursor, ...]) -> None:
        ended_cursors = [cursor for cursor in self._reads if cursor not in cursors]
        for cursor in ended_cursors:
            self._reads.pop(cursor).cancel()

    async def _read_for_cursor(self, cursor: Cursor) -> None:
        """Read what ``cursor`` needs when the scheduler allows it."""
        try:
            # A history holds a slot for one excerpt, so it has none while it waits for its speed or its client.
            if isinstance(cursor, HistoryCursor) and isinstance(cursor.next_request(), ExcerptRequest):
                async with self._read_slots.hold(self._read_scheduler):
                    await self._serve_request(cursor)
            else:
                await self._read_scheduler.schedule_read(_urgency_of(cursor))
                await self._serve_request(cursor)
        finally:
            # A cancelled read has been removed already.
            self._reads.pop(cursor, None)
        self._on_read()

    async def _serve_request(self, cursor: Cursor) -> None:
        # The request is gone if another client has read the same data meanwhile. ``on_read`` then sends that data,
        # after which the cursor may have a new request for this turn.
        if not cursor.next_request():
            self._on_read()
        request = cursor.next_request()
        if request and not self._session.use_cached_excerpt(request):
            rank = Rank.OTHER if isinstance(cursor, HistoryCursor) else Rank.LIVE
            result = await self._load(request, rank)
            self._session.complete_request(request, result)

    async def _load(self, request: ReadRequest, rank: Rank) -> Excerpt | View | None:
        """Return the result for ``Session.complete_request``."""
        match request:
            case ExcerptRequest():
                return await self._log.read_excerpt(request.position, request.stop, request.wanted, request.limits)
            case ViewRequest():
                try:
                    return await self._past_states.view_at(request.position, rank)
                except Trimmed:
                    # The log no longer has this state. The session goes on without it.
                    return None
            case ScanStep():
                # A scan needs no data, only the turn.
                return None
            case RangeWait():
                await self._open_ranges.wait(request.to_ms, is_request=False)
                return None

    def _on_error(self, failure: Failure) -> None:
        if not failure.check(CancelledError):
            self._on_failed(failure)


def _urgency_of(cursor: Cursor) -> Urgency:
    if isinstance(cursor, HistoryCursor):
        return Urgency.PAST
    request = cursor.next_request()
    if not isinstance(request, ScanStep):
        return Urgency.BEHIND
    if isinstance(request.scanner, RemainingState):
        return Urgency.REMAINING
    return Urgency.STATE
