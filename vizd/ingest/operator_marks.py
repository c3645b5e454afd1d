"""Stores the requests of operators in the log, such as ``vizctl forget``. Used in the gRPC thread.

A request becomes a mark: an entry of a window that is not an event. The call changes nothing itself. Each daemon that
shares the log applies the request when it reads the mark, and does so again after a restart.
"""

import asyncio
from collections.abc import Sequence

from vizd.eventlog.marks import PublisherMark
from vizd.ingest.errors import CallError
from vizd.ingest.inbox import Inbox

__all__ = ["OperatorMarks"]

STORE_TIMEOUT_S = 5.0
"""Time for the log to store the mark. It is shorter than ``vizctl`` waits, so that the operator gets the reason."""


class OperatorMarks:
    """The marks that wait to be stored. Each has an open call, so ``AccessControl`` limits their number.

    :ivar is_draining: the daemon is shutting down, and stores no further mark.
    """

    def __init__(self, inbox: Inbox) -> None:
        self._inbox = inbox
        self._waiting: dict[asyncio.Event, PublisherMark] = {}
        """The mark of each waiting call, by the event that wakes the call. Two calls can have equal marks."""
        self.is_draining = False

    async def store(self, mark: PublisherMark) -> None:
        """Return when the log has stored ``mark``, and the folds of this daemon have read it.

        :raises CallError: UNAVAILABLE, if the daemon is shutting down, the inbox is full, or the log has not stored the
            mark in time. In the last case it may still be stored later.
        """
        if self.is_draining:
            raise CallError("UNAVAILABLE", "the daemon is shutting down")
        if self._inbox.is_full:
            raise CallError("UNAVAILABLE", "the daemon receives more than it can store: try again later")
        stored = asyncio.Event()
        self._waiting[stored] = mark
        self._inbox.append_mark(mark)
        try:
            await asyncio.wait_for(stored.wait(), STORE_TIMEOUT_S)
        except TimeoutError:
            raise CallError(
                "UNAVAILABLE",
                f"the request was not stored within {STORE_TIMEOUT_S:g} s, and may still take effect: see /health",
            ) from None
        finally:
            del self._waiting[stored]

    def acknowledge_marks(self, marks: Sequence[PublisherMark]) -> None:
        """Continue the calls whose marks the log has stored.

        :param marks: all marks of some stored windows. Most describe the streams of nodes, and are no requests.
        """
        if not self._waiting:
            return
        requests = {mark for mark in marks if not mark.is_of_stream}
        for stored, mark in self._waiting.items():
            if mark in requests:
                stored.set()
