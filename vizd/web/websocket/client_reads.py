"""Reads what the cursors of one client need: pages of the log and past states.

Each cursor has its own read, so the live stream does not wait for a slow state of a history. A read ends with its
cursor: nothing is read for a client that has disconnected, or for a history that was cancelled.
"""

from collections.abc import Callable

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.python.failure import Failure

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Page
from vizd.state.newest.view import View
from vizd.stream.history import PageRequest
from vizd.stream.session import Cursor, Session
from vizd.stream.snapshot import ScanStep, ViewRequest
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler

__all__ = ["ClientReads"]


class ClientReads:
    """The reads of one session: at most one for the live stream and one for a history."""

    def __init__(
        self,
        session: Session,
        log: ILog,
        past_states: PastStates,
        read_scheduler: ReadScheduler,
        on_read: Callable[[], None],
        on_failed: Callable[[Failure], None],
    ) -> None:
        """
        :param on_read: called when the session has received data. :param on_failed: called when a read has failed.
        """
        self._session = session
        self._log = log
        self._past_states = past_states
        self._read_scheduler = read_scheduler
        self._on_read = on_read
        self._on_failed = on_failed
        self._reads: dict[Cursor, Deferred[None]] = {}

    def start(self) -> bool:
        """Start the reads that are needed, and return whether any read is in progress."""
        cursors = self._session.cursors
        self._cancel_all_but(cursors)
        for cursor in cursors:
            if cursor not in self._reads and cursor.next_request():
                running = self._reads[cursor] = ensureDeferred(self._read_for_cursor(cursor))
                running.addErrback(self._on_error)
        return bool(self._reads)

    def cancel(self) -> None:
        """Cancel all reads."""
        self._cancel_all_but(())

    def _cancel_all_but(self, cursors: tuple[Cursor, ...]) -> None:
        for cursor in [each for each in self._reads if each not in cursors]:
            self._reads.pop(cursor).cancel()

    async def _read_for_cursor(self, cursor: Cursor) -> None:
        """Read what ``cursor`` needs when the scheduler allows it."""
        try:
            await self._read_scheduler.schedule_read()
            wanted = cursor.next_request()
            if wanted and not self._session.use_cached_page(wanted):
                self._session.complete_request(wanted, await self._load(wanted))
        finally:
            self._reads.pop(cursor, None)
        self._on_read()

    async def _load(self, wanted: PageRequest | ViewRequest | ScanStep) -> Page | View | None:
        match wanted:
            case PageRequest():
                return await self._log.read_page(wanted.position, wanted.stop, wanted.wanted, wanted.limits)
            case ViewRequest():
                try:
                    return await self._past_states.view_at(wanted.position)
                except LookupError:
                    return None
            case ScanStep():
                return None

    def _on_error(self, failure: Failure) -> None:
        if not failure.check(CancelledError):
            self._on_failed(failure)
