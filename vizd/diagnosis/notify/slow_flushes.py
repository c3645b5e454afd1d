"""Keeps a slow disk from paging for each of its flushes.

An overdue flush looks like one that has failed, so it pages at once. But if it then finishes, the receivers know that
flushes are slow in this incident. A further one gets more time. Times are seconds.
"""

from collections.abc import Collection

import msgspec

__all__ = ["SlowFlushes"]

_GRACE_S = 60
"""For how much longer such a flush may take."""


class SlowFlushes(msgspec.Struct):
    """Follows one incident.

    :ivar is_known: the receivers were told of a possible loss, which was then disproved.
    :ivar overdue_s: since when each further flush is overdue, by the key of its problem.
    """

    is_known: bool = False
    overdue_s: dict[str, float] = {}

    def are_excused(self, overdue: Collection[str], now_s: float) -> bool:
        """Process the flushes that are overdue now. Return whether there are some, and all have time left."""
        self.overdue_s = {key: self.overdue_s.get(key, now_s) for key in overdue if self.is_known}
        return bool(self.overdue_s) and now_s - min(self.overdue_s.values()) < _GRACE_S
