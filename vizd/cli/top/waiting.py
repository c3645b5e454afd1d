"""Holds back summaries and statuses until they can be shown together. The code is pure.

The live stream brings the summary and the incidents, while the statuses of nodes and shards are polled. A summary such
as "Node 2 died" must not appear above a table in which node 2 is still up, nor the reverse. So each waits for the
other:

- A new summary is shown with the next answer of ``/api/cluster``.
- A status is shown when the summary on the screen *counts* it, which means that the summary is at least as new.
"""

from collections import deque
from collections.abc import Iterable

from vizd.client.messages import IncidentUpdate, Summary
from vizd.messages.statuses import Status

__all__ = ["WaitingMessages", "WaitingStatuses"]

_MAX_MESSAGES = 100
"""The most messages that wait. If another one arrives, the oldest is shown without waiting further."""
_MAX_STATUSES = 100_000
"""The most statuses that wait: one change of each of ``model.MAX_SHARDS``. Beyond that, the oldest are shown."""


class WaitingMessages:
    """The summaries that wait for the next statuses, and the incidents that have arrived after them."""

    def __init__(self) -> None:
        self._messages: deque[Summary | IncidentUpdate] = deque()

    def __len__(self) -> int:
        return len(self._messages)

    def add(self, message: Summary | IncidentUpdate, shown: Summary | None) -> list[Summary | IncidentUpdate]:
        """Add a message, and return those to show now.

        A summary waits if it describes another instant than the one that is ``shown``. Any message after it waits, too,
        so that the order is kept.
        """
        is_other_instant = isinstance(message, Summary) and shown is not None and message.at_ms != shown.at_ms
        if not is_other_instant and not self._messages:
            return [message]
        self._messages.append(message)
        excess = max(0, len(self._messages) - _MAX_MESSAGES)
        return self.take(excess)

    def take(self, count: int) -> list[Summary | IncidentUpdate]:
        """Remove and return the first ``count`` messages, and the incidents after them up to the next summary."""
        messages = self._messages
        taken = [messages.popleft() for _ in range(min(count, len(messages)))]
        while messages and isinstance(messages[0], IncidentUpdate):
            taken.append(messages.popleft())
        return taken

    def clear(self) -> None:
        """Drop all messages."""
        self._messages.clear()


class WaitingStatuses:
    """The statuses that wait for a summary that counts them."""

    def __init__(self) -> None:
        self._statuses: deque[Status] = deque()

    def add(self, statuses: Iterable[Status], shown: Summary | None) -> list[Status]:
        """Add statuses, and return those to show now, beside the summary that is ``shown``. The order is kept."""
        waiting = self._statuses
        waiting.extend(statuses)
        taken = []
        while waiting and (_is_counted(waiting[0], shown) or len(waiting) > _MAX_STATUSES):
            taken.append(waiting.popleft())
        return taken

    def clear(self) -> None:
        """Drop all statuses."""
        self._statuses.clear()


def _is_counted(status: Status, summary: Summary | None) -> bool:
    """Return whether a summary counts a status. This is true if there is no summary to wait for."""
    if summary is None or summary.at_ms is None:
        return True
    return status["changed_ms"] <= summary.at_ms
