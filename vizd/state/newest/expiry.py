"""Determines when events leave the state, for kinds that are part of it for a limited time."""

from collections.abc import Iterable, Iterator
from operator import itemgetter

from vizd.events.facet import Facet

__all__ = ["Expiry"]


class Expiry:
    """Stores the end of the window with the newest event of each key, for kinds with ``Kind.expires_after_ms``."""

    def __init__(self, log_age_ms: int) -> None:
        """
        :param log_age_ms: how long the log keeps events: the value for ``LOG_AGE``, and the maximum.
        """
        self._log_age_ms = log_age_ms
        self._ends_ms: dict[int, dict[bytes, int]] = {}
        """By duration, then by key; in each dict the oldest first, if ``_is_sorted``."""
        self._is_sorted = True

    def duration_ms(self, facet: Facet) -> int | None:
        """Return how long an event is part of the state; ``None``: until another event of its key replaces it."""
        lasts_ms = facet.kind.expires_after_ms
        return None if lasts_ms is None else min(lasts_ms or self._log_age_ms, self._log_age_ms)

    def record_event(self, duration_ms: int, key: bytes, end_ms: int) -> None:
        """Record the newest event of a key. It expires ``duration_ms`` after ``end_ms``."""
        ends_ms = self._ends_ms.setdefault(duration_ms, {})
        ends_ms.pop(key, None)
        ends_ms[key] = end_ms

    def restore_events(self, keys: Iterable[bytes], facets: Iterable[Facet], ends_ms: Iterable[int]) -> None:
        """Record events of a keyframe, in any order: events of different classes can have the same duration."""
        self._is_sorted = False
        for key, facet, end_ms in zip(keys, facets, ends_ms, strict=True):
            lasts_ms = self.duration_ms(facet)
            if lasts_ms is not None:
                self.record_event(lasts_ms, key, end_ms)

    def pop_expired(self, now_ms: int) -> Iterator[tuple[bytes, int]]:
        """Remove and yield the expired keys with their ``end_ms``. They can have newer events of other kinds."""
        if not self._is_sorted:
            self._is_sorted = True
            for lasts_ms, ends_ms in self._ends_ms.items():
                self._ends_ms[lasts_ms] = dict(sorted(ends_ms.items(), key=itemgetter(1)))
        for lasts_ms, ends_ms in self._ends_ms.items():
            while ends_ms:
                key = next(iter(ends_ms))
                if ends_ms[key] >= now_ms - lasts_ms:
                    break
                yield key, ends_ms.pop(key)
