"""The digest of a window: what a conflated stream needs of the events that pass its filter.

That is their counts, all transitions and logs, and the newest phase or gauge of each key.

    window ─▶ WindowClasses, once for all filters ─▶ WindowDigest, once for each filter, whatever the budgets

This runs for each event. So an event is known by its index in the window, and most loops are written with ``map`` and
``compress``, which run no Python code for each item. Keys and filters are looked up by facet: the kind, nodes and
shard, which similar events share as one object.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, compress, count, groupby
from operator import attrgetter, itemgetter

from vizd.eventlog.window import Window, count_kinds_by_type
from vizd.events.catalogue import EventClass
from vizd.events.facet import kind_table
from vizd.state.newest.keys import KEYS_IN_JSON, Keys
from vizd.stream.filter import Filter

__all__ = ["PlacedEvent", "WindowClasses", "WindowDigest"]

_EMPTY_BYTES = 1_000
"""The approximate memory of a digest without events."""
_ENTRY_BYTES = 250
"""The approximate memory of one entry: a key, its place in a dict, and a pair."""

PlacedEvent = tuple[int, bytes]
"""The place of an event, which is the number of events before it in the log, and the event itself. Such pairs sort in
the order of arrival. It is a plain tuple because that is the quickest to make."""


@dataclass(frozen=True, slots=True, eq=False)
class WindowDigest:
    """The events of one window that pass one filter, as JSON. Each class is in order of arrival.

    :ivar events: how many have passed the filter.
    :ivar counts: the same by type, in the order of the catalogue.
    :ivar phases: the newest of each key, by key.
    :ivar gauges: the newest of each key, by key.
    """

    events: int
    counts: Sequence[int]
    transitions: Sequence[bytes]
    logs: Sequence[PlacedEvent]
    phases: Mapping[bytes, PlacedEvent]
    gauges: Mapping[bytes, PlacedEvent]

    @property
    def memory_bytes(self) -> int:
        """About how much memory it takes beside its window."""
        entry_count = len(self.transitions) + len(self.logs) + len(self.phases) + len(self.gauges)
        return _EMPTY_BYTES + _ENTRY_BYTES * entry_count


def _kinds_of(event_class: EventClass) -> bytes:
    """Return a table for ``bytes.translate`` with 1 for the kinds of this class."""
    return kind_table(lambda kind: kind.event_class is event_class)


_TRANSITIONS = _kinds_of(EventClass.TRANSITION)
_PHASES = _kinds_of(EventClass.PHASE)
_GAUGES = _kinds_of(EventClass.GAUGE)
_LOGS = _kinds_of(EventClass.LOG)


class WindowClasses:
    """The events of a window by class, node and shard.

    With this index, a further filter costs time only for the events of its types, nodes or shards.
    """

    def __init__(self, window: Window, keys: Keys) -> None:
        self._window = window
        self._transition_indexes = set(window.indexes_of(_TRANSITIONS))
        self._log_indexes = set(window.indexes_of(_LOGS))
        self._first_place = window.position.total_events - len(window.facets)
        self._phases = _KeyedEvents(window, self._first_place, _PHASES, keys)
        self._gauges = _KeyedEvents(window, self._first_place, _GAUGES, keys)

    def digest(self, event_filter: Filter) -> WindowDigest:
        """Return the events that pass."""
        window = self._window
        indexes = self._passing_indexes(event_filter)
        kinds = window.kinds
        # ``kinds`` has one byte for each event. Only those of the events that pass are counted.
        if len(indexes) < len(kinds):
            kinds = bytes(map(kinds.__getitem__, indexes))
        first_place = self._first_place
        return WindowDigest(
            events=len(indexes),
            counts=count_kinds_by_type(kinds),
            transitions=[window.fragments[index] for index in _among(self._transition_indexes, indexes)],
            logs=[(first_place + index, window.fragments[index]) for index in _among(self._log_indexes, indexes)],
            phases=self._phases.select_newest(indexes),
            gauges=self._gauges.select_newest(indexes),
        )

    def _passing_indexes(self, event_filter: Filter) -> Sequence[int]:
        """Return the indexes of the events that pass, in order."""
        window = self._window
        if event_filter.matches_all:
            return range(len(window.facets))
        if event_filter.shards.included:
            # Events without a shard pass, too.
            shards = self._indexes_by_shard.keys() & {None, *event_filter.shards.included}
            groups = [self._indexes_by_shard[shard] for shard in shards]
        elif event_filter.nodes.has_all and event_filter.shards.has_all:
            has_passing_kind = window.kinds.translate(event_filter.passing_kinds)
            return list(_true_indexes(has_passing_kind))
        else:
            by_nodes = self._indexes_by_nodes
            groups = [indexes for nodes, indexes in by_nodes.items() if event_filter.nodes.passes(nodes)]

        # The groups were chosen by shard or by node alone, so the whole filter still has to be applied.
        candidates = sorted(chain.from_iterable(groups))
        matches = event_filter.matches
        facets = window.facets
        return [index for index in candidates if matches[facets[index]]]

    @cached_property
    def _indexes_by_nodes(self) -> dict[tuple[int, ...], list[int]]:
        indexes = defaultdict[tuple[int, ...], list[int]](list)
        start = 0
        # Events arrive node by node, so long runs of them have the same nodes.
        for nodes, run in groupby(map(attrgetter("nodes"), self._window.facets)):
            end = start + len(list(run))
            indexes[nodes] += range(start, end)
            start = end
        return indexes

    @cached_property
    def _indexes_by_shard(self) -> dict[int | None, list[int]]:
        indexes = defaultdict[int | None, list[int]](list)
        for index, facet in enumerate(self._window.facets):
            indexes[facet.shard].append(index)
        return indexes


class _KeyedEvents:
    """The phases or the gauges of a window that can be the newest of their key, whatever the filter."""

    def __init__(self, window: Window, first_place: int, kinds: bytes, keys: Keys) -> None:
        """
        :param first_place: the place of the window's first event.
        :param kinds: ``_PHASES`` or ``_GAUGES``.
        """
        facets = window.facets
        fragments = window.fragments
        is_of_class = window.kinds.translate(kinds)

        # For most kinds the facet determines the key, so only the last event of each facet matters.
        # In a dict, a later index replaces an earlier one.
        last_index_by_facet = dict(zip(compress(facets, is_of_class), _true_indexes(is_of_class), strict=False))
        self._key_by_index: dict[int, bytes] = {}
        for facet, index in last_index_by_facet.items():
            key = keys[facet]
            if key is not None:
                self._key_by_index[index] = key.prefix

        # For the other kinds, a part of the key has to be read from each event.
        for index in window.indexes_of(KEYS_IN_JSON):
            if is_of_class[index]:
                self._key_by_index[index] = keys.key_of(facets[index], fragments[index])

        self._event_by_index = {index: (first_place + index, fragments[index]) for index in self._key_by_index}

    def select_newest(self, indexes: Iterable[int]) -> dict[bytes, PlacedEvent]:
        """Return the newest event of each key among the events with these indexes, in order."""
        selected = list(_among(self._key_by_index, indexes))
        keys = map(self._key_by_index.__getitem__, selected)
        events = map(self._event_by_index.__getitem__, selected)
        newest = dict(zip(keys, events, strict=True))
        # A key that occurs twice keeps its first position in the dict. Sorting by event restores the order of arrival.
        if len(newest) < len(selected):
            return dict(sorted(newest.items(), key=itemgetter(1)))
        return newest


def _true_indexes(flags: bytes) -> Iterable[int]:
    """Return the indexes of the bytes that are not 0."""
    return compress(count(), flags)


def _among(wanted: Collection[int], indexes: Iterable[int]) -> Iterable[int]:
    """Return those of ``indexes`` that are in ``wanted``. If that is empty, they are not even read."""
    if not wanted:
        return ()
    return filter(wanted.__contains__, indexes)
