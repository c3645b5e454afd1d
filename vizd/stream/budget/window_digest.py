"""The events of one window that pass one filter, by class, for clients with a budget.

A digest is made once for all readers with that filter, whatever their budgets. Each event is kept as JSON with its
place in the log, so that waiting events can be sorted again.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from vizd.eventlog.window import Window, count_by_type
from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.keys import Keys

__all__ = ["WindowDigest", "PlacedEvent", "make_digest"]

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


def make_digest(window: Window, matches: Mapping[Facet, bool], keys: Keys) -> WindowDigest:
    """Return the events of ``window`` whose facets pass."""
    by_class: dict[EventClass, list[int]] = {each: [] for each in EventClass}
    newest: dict[EventClass, dict[bytes, int]] = {EventClass.PHASE: {}, EventClass.GAUGE: {}}
    found = {facet: places for facet, places in window.indexes_by_facet().items() if matches[facet]}
    for facet, places in found.items():
        event_class = facet.kind.event_class
        if event_class not in newest:
            by_class[event_class] += places
            continue
        of_class, key = newest[event_class], keys[facet]
        if key is None:
            raise ValueError(f"{facet.kind} has no key, but its class needs one")
        # Without ``extract_rest``, all events of a facet have one key, and the last is the newest.
        for place in places if key.extract_rest else places[-1:]:
            whole = key.prefix + key.extract_rest(window.fragments[place]) if key.extract_rest else key.prefix
            if of_class.get(whole, -1) < place:
                of_class[whole] = place
    before = window.position.total_events - len(window.fragments)

    def placed(place: int) -> PlacedEvent:
        return before + place, window.fragments[place]

    def in_order(of_class: dict[bytes, int]) -> dict[bytes, PlacedEvent]:
        return {key: placed(of_class[key]) for key in sorted(of_class, key=of_class.__getitem__)}

    counts = count_by_type((facet, len(places)) for facet, places in found.items())
    return WindowDigest(
        sum(counts),
        counts,
        [window.fragments[place] for place in sorted(by_class[EventClass.TRANSITION])],
        [placed(place) for place in sorted(by_class[EventClass.LOG])],
        in_order(newest[EventClass.PHASE]),
        in_order(newest[EventClass.GAUGE]),
    )
