"""How many bytes a client with a budget may be sent now.

Two rules apply (``docs/reference/websocket.md``, "Budgets"):

- Over any two seconds, no more than the budget is sent. This is measured where the bytes arrive, so there is a margin.
- Transitions are sent even if they exceed the budget. This is a debt: nothing else is sent until it is paid.

An idle stream accumulates little credit. Bytes that are sent at once are missing for the rest of the two seconds, and
the stream would become uneven.
"""

from collections import deque
from copy import copy

__all__ = ["MAX_KBPS", "MIN_KBPS", "REMEMBERED_MS", "ByteBudget", "max_credit_bytes"]

MIN_KBPS = 1
"""Below about 8, only transitions are sent: a batch takes 350 bytes without its events."""
MAX_KBPS = 10_000_000
"""10 Gbit/s. A client that needs no limit has no budget."""

_SPAN_MS = 2_000
_MARGIN_MS = 300
"""Added to the two seconds, since batches may arrive closer together than they were sent: a busy machine delays one
batch, and not the next."""
_CREDITED_SHARE = 0.85
"""The share of the budget that is credited, so that the credit of an idle stream does not exhaust the two seconds."""
_MAX_CREDIT_MS = 200
_MAX_CREDIT_BYTES = 2_400
"""The maximum credit of an idle stream is the larger of these two, but not more than the budget of one second. With a
small budget, that is enough for one useful batch."""
_ENTRY_MS = 10
"""What is spent within this time is one entry, so there are at most 231 entries."""
REMEMBERED_MS = _SPAN_MS + _MARGIN_MS + _ENTRY_MS
"""For how long bytes that were sent count towards the two seconds."""


def max_credit_bytes(kbps: float) -> float:
    """Return the maximum credit of an idle stream with this budget, in bytes."""
    bytes_per_ms = kbps / 8
    useful_bytes = min(_MAX_CREDIT_BYTES, bytes_per_ms * 1_000)
    return max(bytes_per_ms * _MAX_CREDIT_MS, useful_bytes)


class ByteBudget:
    """The budget of one stream, and what was sent recently."""

    def __init__(self, kbps: float, now_ms: float) -> None:
        """
        :param kbps: kilobits (of 1000 bits) a second of WebSocket payload.
        :param now_ms: by the monotonic clock, here and below.
        """
        self._bytes_per_ms = kbps / 8
        self._credit_bytes = max_credit_bytes(kbps)
        self._max_credit_bytes = self._credit_bytes
        self._as_of_ms = now_ms
        # The entries of the last two seconds, each with its start and its bytes; and the sum of these bytes.
        self._recent_sends: deque[tuple[float, int]] = deque()
        self._recent_bytes = 0

    def copy(self) -> "ByteBudget":
        """Return a copy with the same credit or debt."""
        budget = copy(self)
        budget._recent_sends = self._recent_sends.copy()
        return budget

    def set_kbps(self, kbps: float) -> None:
        """Change the budget; debts remain."""
        self._bytes_per_ms = kbps / 8
        self._max_credit_bytes = max_credit_bytes(kbps)

    def available_bytes(self, now_ms: float) -> int:
        """Return how many bytes may be sent now; 0 or less: none."""
        return min(self.bytes_left_in_span(now_ms), int(self._credit_bytes))

    def bytes_left_in_span(self, now_ms: float) -> int:
        """Return how many bytes fit beside those of the last two seconds, whatever the credit."""
        self._advance_to(now_ms)
        return int(self._bytes_per_ms * _SPAN_MS - self._recent_bytes)

    def has_recent_sends(self, now_ms: float) -> bool:
        """Return whether something was sent in the last two seconds."""
        self._advance_to(now_ms)
        return bool(self._recent_sends)

    def is_unused(self, now_ms: float) -> bool:
        """Return whether nothing was sent in the last two seconds, and there is no debt."""
        return not self.has_recent_sends(now_ms) and self._credit_bytes >= 0

    def spend(self, size_bytes: int, now_ms: float) -> None:
        """Record that ``size_bytes`` are sent, whether the budget allows them or not."""
        self._advance_to(now_ms)
        self._credit_bytes -= size_bytes
        self._recent_bytes += size_bytes
        if self._recent_sends and now_ms - self._recent_sends[-1][0] < _ENTRY_MS:
            start_ms, entry_bytes = self._recent_sends.pop()
            self._recent_sends.append((start_ms, entry_bytes + size_bytes))
        else:
            self._recent_sends.append((now_ms, size_bytes))

    def _advance_to(self, now_ms: float) -> None:
        """Add the credit for the time since the last call, and drop the entries that no longer count."""
        elapsed_ms = max(0.0, now_ms - self._as_of_ms)
        self._as_of_ms = now_ms
        gained_bytes = _CREDITED_SHARE * self._bytes_per_ms * elapsed_ms
        self._credit_bytes = min(self._max_credit_bytes, self._credit_bytes + gained_bytes)
        while self._recent_sends and now_ms - self._recent_sends[0][0] > REMEMBERED_MS:
            _, entry_bytes = self._recent_sends.popleft()
            self._recent_bytes -= entry_bytes
