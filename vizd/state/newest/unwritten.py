"""The events that the projection has processed, but has not written to its entries yet.

In a busy cluster, most events are replaced within a second, before anybody has read them. So windows are only collected
here, and just the newest event of each key is written later.

This code is hot. For most kinds, the facet of an event (its kind, nodes and shard) determines its key. The newest event
of each facet is found by one ``dict.update``, so no Python code runs for these events.
"""

from collections.abc import Mapping
from itertools import count, repeat

from vizd.eventlog.window import Window
from vizd.events.facet import Facet
from vizd.state.newest.entries import ENTRY_OVERHEAD_BYTES
from vizd.state.newest.keys import KEYED_CLASSES, KEYS_IN_JSON, Keys
from vizd.state.newest.view import Slice

__all__ = ["UnwrittenEvents", "max_entry_bytes"]


def max_entry_bytes(window: Window) -> int:
    """Return a size that the entries of a window cannot exceed."""
    # The events count twice, because a key is shorter than its event.
    return 2 * window.memory_bytes + len(window.facets) * ENTRY_OVERHEAD_BYTES


class UnwrittenEvents:
    """The events of consecutive windows, as columns. The *index* of an event is its row in these columns.

    ``add_window`` and ``set_newest`` collect the events. ``finish`` then finds the newest ones, and ``select`` returns
    them.

    :ivar max_bytes: their entries cannot take more memory than this.
    """

    def __init__(self, keys: Keys) -> None:
        self._facets: list[Facet] = []
        self._fragments: list[bytes] = []
        self._ends_ms: list[int] = []
        self.max_bytes = 0
        self._keys = keys
        self._newest_by_facet: dict[Facet, int] = {}
        """The index of the newest event of each facet."""
        self._newest_by_key: list[dict[bytes, int]] = [{} for _ in KEYED_CLASSES]
        """For each class, the index of the newest event of each key that the facet does not determine."""

    def __len__(self) -> int:
        return len(self._facets)

    @property
    def max_keys(self) -> int:
        """The events cannot have more keys than this."""
        return len(self._newest_by_facet) + sum(map(len, self._newest_by_key))

    def add_window(self, window: Window, end_ms: int) -> None:
        """Add the events of a window. For those about leadership, the caller has to call ``set_newest``.

        :param end_ms: the latest end of all windows up to this one.
        """
        facets = window.facets
        fragments = window.fragments
        offset = len(self._facets)
        self._facets += facets
        self._fragments += fragments
        self._ends_ms += repeat(end_ms, len(facets))
        self.max_bytes += max_entry_bytes(window)
        self._newest_by_facet.update(zip(facets, count(offset)))
        for index in window.indexes_of(KEYS_IN_JSON):
            template = self._keys[facets[index]]
            # Always true for these kinds; the type checker does not know that.
            if template and template.extract_rest:
                key = template.prefix + template.extract_rest(fragments[index])
                self._newest_by_key[template.rank][key] = offset + index

    def set_newest(self, rank: int, key: bytes, index: int) -> None:
        """Make the event with this index the newest of its key.

        :param rank: the index of its class in ``KEYED_CLASSES``.
        """
        self._newest_by_key[rank][key] = index

    def finish(self) -> list[dict[bytes, int]]:
        """Return for each class the index of the newest event of each key. No window may be added afterwards."""
        newest = self._newest_by_key
        for facet, index in self._newest_by_facet.items():
            template = self._keys[facet]
            if template is None:
                continue
            rank, prefix, extract_rest, is_leadership = template
            if extract_rest or is_leadership:
                # ``add_window`` and ``set_newest`` have recorded these.
                continue
            # Several facets can have the same key, such as those of two kinds that replace each other.
            if index > newest[rank].get(prefix, -1):
                newest[rank][prefix] = index
        return newest

    def select(self, index_by_key: Mapping[bytes, int]) -> tuple[list[bytes], Slice]:
        """Return these keys and their events, both in the order of the log."""
        keys = sorted(index_by_key, key=index_by_key.__getitem__)
        indexes = sorted(index_by_key.values())
        events = Slice(
            facets=list(map(self._facets.__getitem__, indexes)),
            fragments=list(map(self._fragments.__getitem__, indexes)),
            ends_ms=list(map(self._ends_ms.__getitem__, indexes)),
        )
        return keys, events
