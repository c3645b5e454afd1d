"""Stores in the log how many streams were refused for their token. Used in the gRPC thread.

So each daemon of the log can tell nodes that are locked out from nodes that have failed. Only a number is stored,
because anyone can be the caller.
"""

from collections.abc import Callable

from vizd.eventlog.marks import token_refusals_mark
from vizd.ingest.inbox import Inbox

__all__ = ["TokenRefusalMarks"]

MARK_INTERVAL_S = 1.0
"""A flood of refused streams adds a mark only this often."""


class TokenRefusalMarks:
    """Counts the refused streams that are in no mark yet."""

    def __init__(self, inbox: Inbox, call_later: Callable[..., object]) -> None:
        """:param call_later: ``call_later`` of the thread's event loop."""
        self._inbox = inbox
        self._call_later = call_later
        self._count = 0

    def count_refusal(self) -> None:
        """Count a call of ``Publish`` without a valid token."""
        if not self._count:
            self._call_later(MARK_INTERVAL_S, self._append_mark)
        self._count += 1

    def _append_mark(self) -> None:
        if not self._inbox.is_full:
            self._inbox.append_mark(token_refusals_mark(self._count))
        self._count = 0
