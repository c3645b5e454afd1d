"""Keeps the entries of the state within their limits: of age, of number and of memory.

An *entry* is the newest event of a key. Each class of events has its own chain of entries, so that the least important
ones are deleted first. ``Projection`` decides which events become entries.
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate

from vizd.state.newest.entries import EntryChain, entry_bytes
from vizd.state.newest.expiry import Expiry
from vizd.state.newest.keys import GAUGES, KEYED_CLASSES, PHASES, TRANSITIONS
from vizd.state.newest.view import Slice

__all__ = ["BoundedEntries"]


class BoundedEntries:
    """The entries of all classes.

    Each change names the ``seq`` of the window from which on it holds, so that earlier views do not see it. A ``rank``
    is the index of a class in ``KEYED_CLASSES``.

    :ivar chains: the entries of each class, by rank.
    :ivar is_permanently_truncated: a transition or a phase is missing, or the owner could not read some windows.
    :ivar newest_missing_gauge_ms: the end of the window of the newest gauge that is missing because of the bounds;
        ``None`` if there is none.
    """

    def __init__(self, *, max_age_ms: int, max_keys: int, max_bytes: int, chunk_rows: int) -> None:
        """
        :param max_age_ms: the longest lifetime of the kinds that have ``Kind.expires_after_ms``.
        :param chunk_rows: the maximum number of rows in a chunk of a chain.
        """
        self._max_keys = max_keys
        self._max_bytes = max_bytes
        self._expiry = Expiry(max_age_ms)
        self.chains = tuple(EntryChain(chunk_rows) for _ in KEYED_CLASSES)
        self.is_permanently_truncated = False
        self.newest_missing_gauge_ms: int | None = None

    def __len__(self) -> int:
        return sum(map(len, self.chains))

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size."""
        return sum(chain.memory_bytes for chain in self.chains)

    def has_room_for(self, more_keys: int, more_bytes: int) -> bool:
        """Return whether the bounds allow this many more entries, of this size."""
        return len(self) + more_keys <= self._max_keys and self.memory_bytes + more_bytes <= self._max_bytes

    # Adding.

    def append_events(self, seq: int, rank: int, keys: Sequence[bytes], events: Slice) -> None:
        """Append events of one class, the oldest first. The caller has to call ``enforce_bounds`` afterwards."""
        self._expiry.record_events(keys, events.facets, events.ends_ms)
        self.chains[rank].append_entries(seq, keys, events.facets, events.fragments, events.ends_ms)

    def prepend_events(self, rank: int, keys: Sequence[bytes], events: Slice) -> bool:
        """Insert events before all others of their class, as many as fit. Return whether all of them did.

        :param events: the newest first.
        :raises ValueError: a key occurs twice.
        """
        count = self._count_fitting(keys, events.fragments)
        fitting_keys = keys[:count]
        facets = events.facets[:count]
        ends_ms = events.ends_ms[:count]
        self._expiry.record_events(fitting_keys, facets, ends_ms)
        self.chains[rank].prepend_entries(fitting_keys, facets, events.fragments[:count], ends_ms)
        if count == len(keys):
            return True
        self._record_missing(rank, events.ends_ms[count])
        return False

    def _count_fitting(self, keys: Sequence[bytes], fragments: Sequence[bytes]) -> int:
        """Return how many of these entries fit into the bounds, from the first one on."""
        fitting_by_keys = max(0, self._max_keys - len(self))
        running_bytes = list(accumulate(map(entry_bytes, keys, fragments, strict=True)))
        fitting_by_bytes = bisect_right(running_bytes, self._max_bytes - self.memory_bytes)
        return min(fitting_by_keys, fitting_by_bytes)

    # Deleting.

    def delete_expired_kinds(self, seq: int, now_ms: int) -> None:
        """Delete the events whose ``Kind.expires_after_ms`` is over."""
        for key, expired_end_ms in self._expiry.pop_expired(now_ms):
            for chain in self.chains:
                entry = chain.newest_facet_and_end(key)
                if entry is None:
                    continue
                facet, end_ms = entry
                # An event of a kind that does not expire may have replaced it, even in the same window.
                if end_ms == expired_end_ms and facet.kind.expires_after_ms is not None:
                    chain.delete_key(seq, key)

    def has_gauges_before(self, before_ms: int) -> bool:
        """Return whether the window of a gauge has ended before this time."""
        gauges = self.chains[GAUGES]
        if not gauges:
            return False
        _, end_ms = gauges.oldest()
        return end_ms < before_ms

    def delete_gauges_before(self, seq: int, before_ms: int, max_count: int) -> None:
        """Delete up to ``max_count`` gauges whose windows have ended before this time, the oldest first."""
        gauges = self.chains[GAUGES]
        for _ in range(min(max_count, len(gauges))):
            key, end_ms = gauges.oldest()
            if end_ms >= before_ms:
                return
            gauges.delete_key(seq, key)

    def enforce_bounds(self, seq: int) -> list[bytes]:
        """Delete the oldest gauges, then phases, then transitions, until the bounds are met. Return their keys."""
        deleted_keys = []
        key_count = len(self)
        memory_bytes = self.memory_bytes
        for rank in (GAUGES, PHASES, TRANSITIONS):
            chain = self.chains[rank]
            other_chains_bytes = memory_bytes - chain.memory_bytes
            while chain and (key_count > self._max_keys or memory_bytes > self._max_bytes):
                key, end_ms = chain.oldest()
                chain.delete_key(seq, key)
                deleted_keys.append(key)
                self._record_missing(rank, end_ms)
                key_count -= 1
                memory_bytes = other_chains_bytes + chain.memory_bytes
        self._expiry.discard_keys(deleted_keys)
        return deleted_keys

    def _record_missing(self, rank: int, end_ms: int) -> None:
        """Record that an entry is missing because of the bounds. A gauge is missing only until it would expire."""
        if rank == GAUGES:
            self.newest_missing_gauge_ms = max(self.newest_missing_gauge_ms or 0, end_ms)
        else:
            self.is_permanently_truncated = True
