"""The events that wait until a budget allows them.

    transitions    all of them, for a short time
    phases         the newest of each key
    gauges         the newest of each key
    logs           the newest ``MAX_LOGS``

A key that changes while it waits keeps its place in the queue, so keys that change often do not delay others. Phases,
gauges and logs are served in turns, so a flood of gauges does not delay the others. All events are counted, whether
they are sent or not.

A digest is made once for all readers with that filter, whatever their budgets. Each event is kept as JSON with its
place in the log, so that waiting events can be sorted again.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, compress, count, groupby, islice
from operator import attrgetter, itemgetter
from typing import Any

from vizd.eventlog.window import Window, count_kinds_by_type
from vizd.events.catalogue import TYPES, EventClass
from vizd.events.facet import kind_table, kinds_of_types
from vizd.state.newest.keys import KEYS_IN_JSON, Keys
from vizd.stream.filter import Filter

__all__ = ["Conflation", "WindowDigest", "PlacedEvent", "WindowClasses"]

_EMPTY_BYTES = 1_000
_ENTRY_BYTES = 250
"""The approximate memory of one entry: a key, its place in a dict, and a pair."""

PlacedEvent = tuple[int, bytes]
"""How many events the log has before this one, and the event as JSON."""


@dataclass(frozen=True, slots=True, eq=False)
class WindowDigest:
    """The events in order of arrival; of each key only the newest.

    :ivar events: how many have passed the filter.
    :ivar counts: the same by type, in the order of the catalogue.
    :ivar phases: by key.
    :ivar gauges: by key.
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
        return _EMPTY_BYTES + _ENTRY_BYTES * (
            len(self.transitions) + len(self.logs) + len(self.phases) + len(self.gauges)
        )


def _kinds_of(event_class: EventClass) -> bytes:
    return kind_table(lambda kind: kind.event_class is event_class)


_TRANSITIONS, _PHASES, _GAUGES, _LOGS = map(_kinds_of, EventClass)


class _NewestEvents:
    """The events of one class in a window that are the newest of their facet and key."""

    def __init__(self, window: Window, kinds: bytes, keys: Keys) -> None:
        facets, fragments, is_of_class = window.facets, window.fragments, window.kinds.translate(kinds)
        by_facet = dict(zip(compress(facets, is_of_class), compress(count(), is_of_class), strict=False))
        self._keys = {at: key.prefix for facet, at in by_facet.items() if (key := keys[facet])}
        for at in window.indexes_of(KEYS_IN_JSON):
            if is_of_class[at]:
                self._keys[at] = keys.key_of(facets[at], fragments[at])
        before = window.position.total_events - len(facets)
        self._events = {at: (before + at, fragments[at]) for at in self._keys}

    def select(self, indexes: Iterable[int]) -> dict[bytes, PlacedEvent]:
        """Return the newest event of each key among these, in order."""
        found = list(_among(self._keys, indexes))
        newest = dict(zip(map(self._keys.__getitem__, found), map(self._events.__getitem__, found), strict=True))
        if len(newest) < len(found):  # A key that is set again keeps the place of its first event.
            return dict(sorted(newest.items(), key=itemgetter(1)))
        return newest


class WindowClasses:
    """The events of a window by class, node and shard. A further filter costs time only for the events of its types,
    nodes or shards.
    """

    def __init__(self, window: Window, keys: Keys) -> None:
        self._window = window
        self._transitions, self._logs = set(window.indexes_of(_TRANSITIONS)), set(window.indexes_of(_LOGS))
        self._phases, self._gauges = _NewestEvents(window, _PHASES, keys), _NewestEvents(window, _GAUGES, keys)

    @cached_property
    def _by_nodes(self) -> dict[tuple[int, ...], list[int]]:
        found, at = defaultdict[tuple[int, ...], list[int]](list), 0
        for nodes, run in groupby(map(attrgetter("nodes"), self._window.facets)):  # Events arrive node by node.
            begin, at = at, at + len(list(run))
            found[nodes] += range(begin, at)
        return found

    @cached_property
    def _by_shard(self) -> dict[int | None, list[int]]:
        found = defaultdict[int | None, list[int]](list)
        for at, facet in enumerate(self._window.facets):
            found[facet.shard].append(at)
        return found

    def _passing_indexes(self, event_filter: Filter) -> Sequence[int]:
        window = self._window
        if event_filter.shards:
            groups = [self._by_shard[each] for each in self._by_shard.keys() & {None, *event_filter.shards}]
        elif event_filter.nodes:
            groups = [each for nodes, each in self._by_nodes.items() if not event_filter.nodes.isdisjoint(nodes)]
        elif event_filter.types:
            return list(compress(count(), window.kinds.translate(kinds_of_types(event_filter.types))))
        else:
            return range(len(window.facets))
        matches, facets = event_filter.matches, window.facets
        return [at for at in sorted(chain.from_iterable(groups)) if matches[facets[at]]]

    def digest(self, event_filter: Filter) -> WindowDigest:
        """Return the events that pass."""
        window, indexes = self._window, self._passing_indexes(event_filter)
        before = window.position.total_events - len(window.facets)
        kinds = window.kinds if len(indexes) == len(window.kinds) else bytes(map(window.kinds.__getitem__, indexes))
        return WindowDigest(
            len(indexes),
            count_kinds_by_type(kinds),
            [window.fragments[at] for at in _among(self._transitions, indexes)],
            [(before + at, window.fragments[at]) for at in _among(self._logs, indexes)],
            self._phases.select(indexes),
            self._gauges.select(indexes),
        )


def _among(wanted: Collection[int], indexes: Iterable[int]) -> Iterable[int]:
    return filter(wanted.__contains__, indexes) if wanted else ()


MAX_LOGS = 500
"""The maximum number of waiting log events. A newer one replaces the oldest."""


def _select_waiting(
    waiting: Mapping[bytes, PlacedEvent], newer: Mapping[bytes, PlacedEvent], max_others: int
) -> Mapping[bytes, PlacedEvent]:
    """Return what may wait of ``newer``: keys that wait already, and up to ``max_others`` others."""
    if len(newer) <= max_others:
        return newer
    others = islice((key for key in newer if key not in waiting), max(0, max_others))
    return {key: newer[key] for key in (*(newer.keys() & waiting.keys()), *others)}


class Conflation:
    """The waiting events of one stream.

    :ivar events: how many have passed the filter since the last batch.
    :ivar counts: the same by type, in the order of the catalogue.
    :ivar transitions: those that were not sent yet, in order.
    """

    def __init__(self) -> None:
        self.events = 0
        self.counts: Sequence[int] = [0] * len(TYPES)
        self.transitions: list[bytes] = []
        self._phases: dict[bytes, PlacedEvent] = {}
        self._gauges: dict[bytes, PlacedEvent] = {}
        self._logs: dict[int, PlacedEvent] = {}
        self._first_class = 0

    def __len__(self) -> int:
        """Return how many phases, gauges and logs wait."""
        return len(self._phases) + len(self._gauges) + len(self._logs)

    @property
    def has_values(self) -> bool:
        """Whether phases or gauges wait."""
        return bool(self._phases or self._gauges)

    def oldest_place(self) -> int:
        """Return the place in the log of the oldest waiting event. It reads each event, and at least one must wait."""
        return min(map(itemgetter(0), chain(self._phases.values(), self._gauges.values(), self._logs.values())))

    def add_digest(self, digest: WindowDigest, max_keys: int) -> None:
        """Add the events of the next window.

        :param max_keys: how many keys may wait. Further ones are only counted, and may wait when they change again. A
            phase may wait as long as it can replace a gauge.
        """
        self.events += digest.events
        self.counts = list(map(sum, zip(self.counts, digest.counts, strict=True)))
        self.transitions += digest.transitions
        phases, gauges = self._phases, self._gauges
        before = len(phases)
        phases.update(_select_waiting(phases, digest.phases, max_keys - before))
        # A phase replaces the gauge that came last, since there may be a flood of gauges.
        over = len(phases) + len(gauges) - max_keys
        for _ in range(min(over, len(phases) - before, len(gauges))):
            gauges.popitem()
        gauges.update(_select_waiting(gauges, digest.gauges, max_keys - len(phases) - len(gauges)))
        self._logs.update((each[0], each) for each in digest.logs)
        for place in list(islice(self._logs, max(0, len(self._logs) - MAX_LOGS))):
            del self._logs[place]

    def waiting_bytes(self) -> int:
        """Return the approximate size of the waiting events as JSON. It reads each event, so call it only for a few."""
        lines: Sequence[dict[Any, PlacedEvent]] = (self._phases, self._gauges, self._logs)
        return sum(len(event) + 1 for line in lines for _, event in line.values())

    def take_events(
        self, available_bytes: int, max_available_bytes: int, max_events: int, encode: Callable[[bytes], bytes]
    ) -> list[PlacedEvent]:
        """Remove as many waiting events as fit, and return them encoded, in order of arrival.

        :param available_bytes: an event needs one byte more than its size.
        :param max_available_bytes: the most that ``available_bytes`` can ever be. A larger event is dropped.
        """
        lines: Sequence[dict[Any, PlacedEvent]] = (self._phases, self._gauges, self._logs)
        taken: list[PlacedEvent] = []
        for turn in range(len(lines)):
            line = lines[(self._first_class + turn) % len(lines)]
            served = []
            # Deleted together: a dict that loses its first entries one by one is searched from its beginning each time.
            for key, (place, event) in line.items():
                encoded = encode(event)
                size_bytes = len(encoded) + 1
                if size_bytes <= max_available_bytes:
                    if size_bytes > available_bytes or len(taken) >= max_events:
                        break
                    available_bytes -= size_bytes
                    taken.append((place, encoded))
                served.append(key)
            for key in served:
                del line[key]
        self._first_class += 1
        return sorted(taken)

    def reset_counts(self) -> None:
        """Begin new counts after a batch has reported the old ones. Waiting events stay."""
        self.events = 0
        self.counts = [0] * len(TYPES)
        self.transitions = []
