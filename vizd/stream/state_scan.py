"""Finds the events of a state that pass a filter, in steps that are short enough for the reactor.

A state can have hundreds of thousands of events. So they are kept as parallel lists and selected with ``map`` and
``compress``, which run no Python code for each event. The scans of one filter share which entries pass it, so only
the first one reads the others.
"""

import sys
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, compress, pairwise

from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.keys import KEYED_CLASSES
from vizd.state.newest.view import Slice, View, slices_oldest_first
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES

__all__ = ["OrderedStateScan", "StateScan"]

ENTRIES_PER_STEP = 4_096
"""A step ends once it has found or tested this many events of a view, in about 0.4 ms."""
_SLICE_COST = 16
"""Even an empty slice takes as long as this many events, so it counts as that."""


class StateScan:
    """A scan of one view: transitions, then phases, then gauges, the newest first in each class.

    :ivar fragments: the events that were found and not taken yet, as JSON.
    :ivar facets: the facet of each of these events.
    :ivar ends_ms: the time of each of these events: the latest end of all windows up to its own. That is the end of
        its own window, unless the clock was set back.
    :ivar is_complete: the scan will find no further events.
    :ivar is_truncated: the state of the cluster has more events than the scan finds.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        """
        :param max_events: the maximum number of events to find.
        :param newer_than_ms: only find events of windows that ended later.
        """
        self.fragments: list[bytes] = []
        self.facets: list[Facet] = []
        self.ends_ms: list[int] = []
        self.is_complete = False
        self.is_truncated = view.truncated
        self._filter = event_filter
        self._matching = None if event_filter.matches_all else event_filter.state_rows
        self._slices = view.slices(matching=self._matching)
        self._newer_than_ms = newer_than_ms
        self._remaining_count = max_events

    def __len__(self) -> int:
        """Return how many events were found and not taken yet."""
        return len(self.facets)

    @property
    def is_exhausted(self) -> bool:
        """Whether all events were found and taken."""
        return self.is_complete and not self.facets

    def scan_entries(self, enough: int, max_values: int = sys.maxsize) -> None:
        """Do one step: scan until ``enough`` events can be taken, but not much more than ``ENTRIES_PER_STEP``.

        :param max_values: also stop when more phases and gauges than this can be taken.
        """
        scanned_count = 0
        while scanned_count < ENTRIES_PER_STEP and len(self) < enough and not self.is_complete:
            tested_before = self._filter.state_rows.tested_count
            entries = next(self._slices, None)
            if entries is None:
                self.is_complete = True
                return
            tested_count = self._filter.state_rows.tested_count - tested_before
            scanned_count += max(_SLICE_COST, tested_count, len(entries.facets))
            self._add_slice(entries)
            if self.has_more_values_than(max_values):
                return

    def has_more_values_than(self, count: int) -> bool:
        """Return whether more than ``count`` phases and gauges can be taken. They come after all transitions."""
        return len(self) > count and self.facets[-count - 1].kind.event_class is not EventClass.TRANSITION

    def _add_slice(self, entries: Slice) -> None:
        if self._newer_than_ms is not None:
            # ``limit.__lt__(end_ms)`` is ``limit < end_ms``.
            are_newer = list(map(self._newer_than_ms.__lt__, entries.ends_ms))
            entries = Slice._make(list(compress(column, are_newer)) for column in entries)

        count = len(entries.facets)
        if count > self._remaining_count:
            count = self._remaining_count
            self.is_truncated = True
            self.is_complete = True
        self.facets += entries.facets[:count]
        self.fragments += entries.fragments[:count]
        self.ends_ms += entries.ends_ms[:count]
        self._remaining_count -= count

    def count_for_batch(self, max_events: int) -> int:
        """Return how many of the next events fit in one batch, at most ``max_events``."""
        total_sizes = list(accumulate(map(len, self.fragments[:max_events])))
        # The first event always counts, so that no event of a file can stop the state.
        return bisect_right(total_sizes, MAX_BYTES, lo=min(1, len(total_sizes)))

    def take_events(self, count: int) -> tuple[Sequence[Facet], Sequence[bytes]]:
        """Remove the next ``count`` events that were found, and return their facets and their JSON."""
        facets = self.facets[:count]
        fragments = self.fragments[:count]
        self.facets = self.facets[count:]
        self.fragments = self.fragments[count:]
        self.ends_ms = self.ends_ms[count:]
        return facets, fragments

    def keep_events(self, are_kept: Sequence[bool], start: int = 0) -> None:
        """Drop each event whose item in ``are_kept`` is false. The first item is for the event at index ``start``."""
        part = slice(start, start + len(are_kept))
        self.facets[part] = compress(self.facets[part], are_kept)
        self.fragments[part] = compress(self.fragments[part], are_kept)
        self.ends_ms[part] = compress(self.ends_ms[part], are_kept)


class OrderedStateScan(StateScan):
    """A scan that finds the same events in the order of their windows, the oldest first.

    If the view may have more events than ``max_events``, the scan first finds all that it keeps, and then sorts them.
    Otherwise it reads the view in this order, so that a state of any size needs little memory.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        super().__init__(view, event_filter, max_events, newer_than_ms)
        self._max_events = max_events
        self.needs_sorting = view.max_events > max_events
        if not self.needs_sorting:
            self._slices = slices_oldest_first(view, matching=self._matching)

    def can_take(self, count: int) -> bool:
        """Return whether the next ``count`` events were found, or all that there are."""
        return self.is_complete or (not self.needs_sorting and len(self) >= count)

    def scan_in_order(self, enough: int) -> None:
        """Do one step of the scan, as ``scan_entries`` does."""
        if not self.needs_sorting:
            self.scan_entries(enough)
            return
        # No number of events is enough, because the oldest one may be found last.
        self.scan_entries(self._max_events + 1)
        if self.is_complete:
            self._put_in_order()

    def _put_in_order(self) -> None:
        """Sort the events by time. They were found class by class, the newest first in each class."""
        # The index at which each class starts, and the end of the last one.
        class_bounds = [bisect_left(self.facets, rank, key=_class_rank) for rank in range(len(KEYED_CLASSES) + 1)]
        order: list[int] = []
        for start, end in pairwise(class_bounds):
            order += reversed(range(start, end))
        # The sort is stable, so the events of one class and window stay in their order of arrival.
        order.sort(key=self.ends_ms.__getitem__)

        self.facets = [self.facets[index] for index in order]
        self.fragments = [self.fragments[index] for index in order]
        self.ends_ms = [self.ends_ms[index] for index in order]


def _class_rank(facet: Facet) -> int:
    return KEYED_CLASSES.index(facet.kind.event_class)
