"""Scan a view for the events that pass a filter, some entries at a time."""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from itertools import compress, pairwise

from vizd.events.facet import Facet
from vizd.state.newest.keys import KEYED_CLASSES
from vizd.state.newest.oldest_first import slices_oldest_first
from vizd.state.newest.view import Slice, View
from vizd.stream.filter import Filter

__all__ = ["OrderedStateScan", "StateScan"]

ENTRIES_PER_STEP = 4_096
"""Entries of a view in one step: about 0.4 ms."""


class StateScan:
    """A scan of one view: transitions, then phases, then gauges, the newest first in each class.

    :ivar facets: of the events that were found and not taken yet.
    :ivar fragments: these events as JSON.
    :ivar ends_ms: see ``Slice``, for these events.
    :ivar is_complete: the scan is complete.
    :ivar is_truncated: the state of the cluster has more events than the scan finds.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        """
        :param max_events: the maximum number of events to find.
        :param newer_than_ms: only find events of windows that ended later.
        """
        self._newer_than_ms = newer_than_ms
        self._slices = view.slices()
        self._filter = event_filter
        self._remaining_count = max_events
        self.facets: list[Facet] = []
        self.fragments: list[bytes] = []
        self.ends_ms: list[int] = []
        self.is_complete = False
        self.is_truncated = view.truncated

    def __len__(self) -> int:
        """Return how many events were found and not taken yet."""
        return len(self.facets)

    def scan_entries(self, enough: int) -> None:
        """Scan the next entries, until ``enough`` events can be taken or the step is complete."""
        left = ENTRIES_PER_STEP
        while left > 0 and len(self) < enough and not self.is_complete:
            part = next(self._slices, None)
            if part is None:
                self.is_complete = True
                return
            left -= max(1, len(part.facets))
            self._add_slice(part)

    def _add_slice(self, part: Slice) -> None:
        columns: tuple[Sequence[Facet], Sequence[bytes], Sequence[int]] = part.facets, part.fragments, part.ends_ms
        if self._newer_than_ms is not None:
            newer = list(map(self._newer_than_ms.__lt__, part.ends_ms))
            columns = _select(columns, newer)
        if not self._filter.matches_all:
            columns = _select(columns, list(map(self._filter.matches.__getitem__, columns[0])))
        facets, fragments, ends_ms = columns
        if len(facets) > self._remaining_count:
            self.is_truncated = self.is_complete = True
        self.facets += facets[: self._remaining_count]
        self.fragments += fragments[: self._remaining_count]
        self.ends_ms += ends_ms[: self._remaining_count]
        self._remaining_count -= min(len(facets), self._remaining_count)

    def take_events(self, count: int) -> tuple[Sequence[Facet], Sequence[bytes]]:
        """Remove the next ``count`` events that were found, and return them."""
        taken = self.facets[:count], self.fragments[:count]
        self.facets, self.fragments, self.ends_ms = (
            self.facets[count:],
            self.fragments[count:],
            self.ends_ms[count:],
        )
        return taken

    def keep_matching(self, wanted: Callable[[Facet, bytes], bool]) -> None:
        """Drop the events that were found, except those for which ``wanted`` is true."""
        verdicts = list(map(wanted, self.facets, self.fragments))
        self.facets, self.fragments, self.ends_ms = _select((self.facets, self.fragments, self.ends_ms), verdicts)


class OrderedStateScan(StateScan):
    """The same events in the order of their windows, the oldest first.

    If the view has more events than the scan may find, it first finds the newest ones and then puts them in order.
    Otherwise it reads the view in this order, so that a state of any size needs little memory.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        """See ``StateScan``."""
        super().__init__(view, event_filter, max_events, newer_than_ms)
        self._is_in_order = view.max_events <= max_events
        self._max_events = max_events
        if self._is_in_order:
            self._slices = slices_oldest_first(view)

    def can_take(self, count: int) -> bool:
        """Return whether the next ``count`` events were found, or all that there are."""
        return self.is_complete or (self._is_in_order and len(self) >= count)

    def scan_entries(self, enough: int) -> None:
        """See ``StateScan``."""
        super().scan_entries(enough if self._is_in_order else self._max_events + 1)
        if self.is_complete and not self._is_in_order:
            self._is_in_order = True
            self._put_in_order()

    def _put_in_order(self) -> None:
        """Sort the events, which are ordered by class, and the newest first in each class."""
        bounds = [bisect_left(self.facets, rank, key=_class_rank) for rank in range(len(KEYED_CLASSES) + 1)]
        order = [at for begin, end in pairwise(bounds) for at in reversed(range(begin, end))]
        order.sort(key=self.ends_ms.__getitem__)
        self.facets = [self.facets[at] for at in order]
        self.fragments = [self.fragments[at] for at in order]
        self.ends_ms = [self.ends_ms[at] for at in order]


def _class_rank(facet: Facet) -> int:
    return KEYED_CLASSES.index(facet.kind.event_class)


def _select(
    columns: tuple[Sequence[Facet], Sequence[bytes], Sequence[int]], verdicts: Sequence[bool]
) -> tuple[list[Facet], list[bytes], list[int]]:
    """Return the rows for which the verdict is true."""
    facets, fragments, ends_ms = columns
    return list(compress(facets, verdicts)), list(compress(fragments, verdicts)), list(compress(ends_ms, verdicts))
