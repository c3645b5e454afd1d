"""Finds the keys of the state whose events have expired.

Some kinds of events hold only for a limited time, their *lifetime*: ``Kind.expires_after_ms``. It is counted from the
end of the event's window.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from operator import itemgetter

from vizd.events.definitions import LOG_AGE
from vizd.events.facet import Facet

__all__ = ["Expiry"]


class _Queue:
    """The keys whose events expire after the same time.

    :ivar ends_ms: for each key, the end of the window with its newest event; the oldest first, if ``is_sorted``.
    :ivar newest_ms: the latest end that was ever added.
    """

    __slots__ = ("ends_ms", "is_sorted", "newest_ms")

    def __init__(self) -> None:
        self.ends_ms: dict[bytes, int] = {}
        self.newest_ms = 0
        self.is_sorted = True

    def pop_before(self, before_ms: int) -> list[tuple[bytes, int]]:
        """Remove and return the keys with an earlier end, each with its end."""
        if not self.is_sorted:
            self.ends_ms = dict(sorted(self.ends_ms.items(), key=itemgetter(1)))
            self.is_sorted = True
        # One pass finds all of them. Each new iterator of a dict has to skip the slots of the deleted keys again.
        expired = list(takewhile(lambda key_and_end: key_and_end[1] < before_ms, self.ends_ms.items()))
        for key, _ in expired:
            del self.ends_ms[key]
        return expired


class Expiry:
    """Keeps one queue for each lifetime. There are only a few lifetimes, and each queue expires from its front.

    The bounds of the state also limit the queues, because the owner calls ``discard_keys`` for the keys that it evicts.
    """

    def __init__(self, log_age_ms: int) -> None:
        """:param log_age_ms: how long the log keeps events: the value for ``LOG_AGE``, and the longest lifetime."""
        self._log_age_ms = log_age_ms
        self._queues: defaultdict[int, _Queue] = defaultdict(_Queue)

    def record_events(self, keys: Iterable[bytes], facets: Iterable[Facet], ends_ms: Iterable[int]) -> None:
        """Record the newest events of some keys, in any order. Hot: this runs for each event that enters the state."""
        for key, facet, end_ms in zip(keys, facets, ends_ms, strict=True):
            lifetime_ms = facet.kind.expires_after_ms
            if lifetime_ms is None:
                continue
            if lifetime_ms == LOG_AGE or lifetime_ms > self._log_age_ms:
                lifetime_ms = self._log_age_ms
            queue = self._queues[lifetime_ms]
            if end_ms < queue.newest_ms:
                # This happens if two classes of events share a lifetime, and while a keyframe is restored.
                queue.is_sorted = False
            else:
                queue.newest_ms = end_ms
            # Move the key to the end of the queue.
            queue.ends_ms.pop(key, None)
            queue.ends_ms[key] = end_ms

    def discard_keys(self, keys: Sequence[bytes]) -> None:
        """Remove these keys from all queues. Unknown keys are ignored."""
        for queue in self._queues.values():
            for key in keys:
                queue.ends_ms.pop(key, None)

    def pop_expired(self, now_ms: int) -> Iterator[tuple[bytes, int]]:
        """Remove and yield the key and ``end_ms`` of each expired event.

        The caller must check that this event is still the newest of its key: one with another lifetime, or with none,
        may have replaced it.
        """
        for lifetime_ms, queue in self._queues.items():
            yield from queue.pop_before(now_ms - lifetime_ms)
