"""How many bytes a client with a budget may be sent now.

Two limits apply (``docs/reference/websocket.md``, "Budgets"):

- The span: in any two seconds, no more than the budget of two seconds is sent.
- The credit: it grows with time up to a small maximum, and each message uses it up. This keeps the stream even, which
  could otherwise send the bytes of a whole span at once and then stand still.

Transitions are sent whatever the limits. The credit then becomes a debt, and nothing else is sent until it is paid.
"""

from collections import deque
from copy import copy
from typing import NamedTuple

__all__ = ["MAX_KBPS", "MIN_KBPS", "REMEMBERED_MS", "ByteBudget", "max_credit_bytes"]

MIN_KBPS = 1
"""The smallest budget. Below about 8, only transitions are sent: a batch takes 350 bytes without its events."""
MAX_KBPS = 10_000_000
"""The largest budget, 10 Gbit/s. A client that needs no limit has no budget."""

_SPAN_MS = 2_000
_MARGIN_MS = 300
"""The span is measured at the client, where batches may arrive closer together than they were sent: a busy machine
delays one batch, and not the next."""
_ENTRY_MS = 10
"""Messages within this time are recorded as one entry, so that a burst needs little memory."""
REMEMBERED_MS = _SPAN_MS + _MARGIN_MS + _ENTRY_MS
"""For how long a message counts against the span. In this package, "recently" means within this time."""

_CREDITED_SHARE = 0.85
"""The credit grows at this share of the budget, so that a stream that uses it as it grows stays within the span."""
_MAX_CREDIT_MS = 200
"""An idle stream saves up the budget of this time."""
_USEFUL_CREDIT_BYTES = 2_400
"""Enough for one useful batch. A small budget saves up this much, but no more than the budget of one second."""


def max_credit_bytes(kbps: float) -> float:
    """Return how many bytes an idle stream with this budget can save up."""
    bytes_per_ms = kbps / 8
    useful_bytes = min(_USEFUL_CREDIT_BYTES, bytes_per_ms * 1_000)
    return max(bytes_per_ms * _MAX_CREDIT_MS, useful_bytes)


class _Entry(NamedTuple):
    """What was sent in the ``_ENTRY_MS`` from ``start_ms`` on."""

    start_ms: float
    size_bytes: int


class ByteBudget:
    """A budget, its credit, and what was sent recently. ``now_ms`` is always the time by a monotonic clock."""

    def __init__(self, kbps: float) -> None:
        """
        :param kbps: kilobits (of 1000 bits) a second of WebSocket payload.
        """
        self._bytes_per_ms = kbps / 8
        self._max_credit_bytes = max_credit_bytes(kbps)
        self._credit_bytes = self._max_credit_bytes
        # The credit starts at its maximum, so the time before the first use adds nothing.
        self._as_of_ms = 0.0
        self._recent_entries: deque[_Entry] = deque()
        self._recent_bytes = 0

    def copy(self) -> ByteBudget:
        """Return an independent copy."""
        budget = copy(self)
        budget._recent_entries = self._recent_entries.copy()
        return budget

    def set_kbps(self, kbps: float) -> None:
        """Change the budget. A debt remains, and the time since the last use is credited at the new rate."""
        self._bytes_per_ms = kbps / 8
        self._max_credit_bytes = max_credit_bytes(kbps)

    def available_bytes(self, now_ms: float) -> int:
        """Return how many bytes both limits allow now; 0 or less: none."""
        self._advance_to(now_ms)
        left_in_span = self._bytes_per_ms * _SPAN_MS - self._recent_bytes
        return int(min(left_in_span, self._credit_bytes))

    def bytes_left_in_span(self, now_ms: float) -> int:
        """Return how many bytes the span allows now, whatever the credit."""
        self._advance_to(now_ms)
        return int(self._bytes_per_ms * _SPAN_MS - self._recent_bytes)

    def has_recent_sends(self, now_ms: float) -> bool:
        """Return whether something was sent in the last ``REMEMBERED_MS``."""
        self._advance_to(now_ms)
        return bool(self._recent_entries)

    def is_unused(self, now_ms: float) -> bool:
        """Return whether nothing was sent recently, and there is no debt."""
        self._advance_to(now_ms)
        return not self._recent_entries and self._credit_bytes >= 0

    def spend(self, size_bytes: int, now_ms: float) -> None:
        """Record that ``size_bytes`` are sent, whether the budget allows them or not."""
        self._advance_to(now_ms)
        self._credit_bytes -= size_bytes
        self._recent_bytes += size_bytes
        entries = self._recent_entries
        if entries and now_ms - entries[-1].start_ms < _ENTRY_MS:
            newest = entries[-1]
            entries[-1] = _Entry(newest.start_ms, newest.size_bytes + size_bytes)
        else:
            entries.append(_Entry(now_ms, size_bytes))

    def _advance_to(self, now_ms: float) -> None:
        """Add the credit for the time since the last call, and drop the entries that no longer count."""
        elapsed_ms = max(0.0, now_ms - self._as_of_ms)
        self._as_of_ms = now_ms
        gained_bytes = _CREDITED_SHARE * self._bytes_per_ms * elapsed_ms
        self._credit_bytes = min(self._max_credit_bytes, self._credit_bytes + gained_bytes)
        entries = self._recent_entries
        while entries and now_ms - entries[0].start_ms > REMEMBERED_MS:
            self._recent_bytes -= entries.popleft().size_bytes
