"""Filters, with which a client selects events by type, node and shard.

The rules are in ``docs/reference/websocket.md``, "Filters". An empty list matches all events.

A filter does not read events. It tests their facets: the kind, nodes and shard, which similar events share as one
object. Each facet is tested once, and a further event costs one lookup in a dict.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from weakref import WeakValueDictionary

from vizd.eventlog.window import WindowContents
from vizd.events.catalogue import TYPES, TYPES_BY_NAME, EventClass
from vizd.events.facet import Facet, FacetMatches
from vizd.state.newest.entries import MatchingRows

__all__ = ["MAX_ID", "Filter", "ids_from_text"]

MAX_ID = 2**32 - 1
"""Ids of nodes and shards are u32."""
_MAX_ID_DIGITS = len(str(MAX_ID))
_MAX_QUOTED_CHARACTERS = 40
"""An error repeats only this much of what the client has sent, which can be of any length."""


class _FacetMatches(FacetMatches):
    """Whether a facet passes one filter. It is read for each event, so it is a plain dict that fills itself.

    :cvar MAX_KEPT: the dict is cleared at this size, because a node that invents ids makes any number of facets.
    """

    MAX_KEPT = 65_536

    def __init__(self, event_filter: "Filter") -> None:
        self._types = event_filter.types
        self._nodes = event_filter.nodes
        self.shards = event_filter.shards

    def __missing__(self, facet: Facet) -> bool:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        type_bit = 1 << facet.kind.type.index
        type_passes = not self._types or bool(self._types & type_bit)
        node_passes = not self._nodes or not self._nodes.isdisjoint(facet.nodes)
        shard_passes = not self.shards or facet.shard is None or facet.shard in self.shards
        passes = type_passes and node_passes and shard_passes
        self[facet] = passes
        return passes


class _TransitionMatches(FacetMatches):
    """Whether a facet passes and its events are transitions."""

    def __init__(self, matches: _FacetMatches) -> None:
        self._matches = matches
        self.shards = matches.shards

    def __missing__(self, facet: Facet) -> bool:
        if len(self) >= _FacetMatches.MAX_KEPT:
            self.clear()
        passes = facet.kind.event_class is EventClass.TRANSITION and self._matches[facet]
        self[facet] = passes
        return passes


@dataclass(frozen=True, slots=True, weakref_slot=True)
class Filter:
    """Which events a client receives.

    Equal filters made by ``of`` are one object, so their readers share what it has learned about facets.

    :ivar types: a bit mask of type indexes; 0: all types.
    :ivar nodes: the ids of nodes; empty: all nodes.
    :ivar shards: the ids of shards; empty: all shards. Events without a shard always pass.
    :ivar matches: whether a facet passes.
    :ivar transition_matches: whether a facet passes and its events are transitions.
    """

    types: int = 0
    nodes: frozenset[int] = frozenset()
    shards: frozenset[int] = frozenset()
    matches: _FacetMatches = field(init=False, compare=False, repr=False)
    transition_matches: _TransitionMatches = field(init=False, compare=False, repr=False)
    state_rows: MatchingRows = field(init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        # A frozen dataclass refuses a plain assignment.
        object.__setattr__(self, "matches", _FacetMatches(self))
        object.__setattr__(self, "transition_matches", _TransitionMatches(self.matches))
        object.__setattr__(self, "state_rows", MatchingRows(self.matches))

    @classmethod
    def of(cls, types: Iterable[str] = (), nodes: Iterable[int] = (), shards: Iterable[int] = ()) -> "Filter":
        """Return the filter with these limits.

        :param types: names in any case; ``heat`` is another name for ``slotheat``.
        :raises ValueError: a type is unknown.
        """
        mask = 0
        for name in types:
            event_type = TYPES_BY_NAME.get(name.strip().lower())
            if event_type is None:
                known = ", ".join(known_type.name for known_type in TYPES)
                raise ValueError(f"types: {name[:_MAX_QUOTED_CHARACTERS]!r} is not an event type: use {known}")
            mask |= 1 << event_type.index
        limits = mask, frozenset(nodes), frozenset(shards)
        return _interned.setdefault(limits, cls(*limits))

    @property
    def matches_all(self) -> bool:
        """Whether all events pass."""
        return not (self.types or self.nodes or self.shards)

    def matches_types(self, types: int) -> bool:
        """Return whether any type of the bit mask ``types`` passes. For an empty mask, none does."""
        if not self.types:
            return types != 0
        return bool(types & self.types)

    def may_match(self, contents: WindowContents) -> bool:
        """Return whether windows with these contents may have an event that passes. ``False`` is certain."""
        if not self.matches_types(contents.types):
            return False
        if self.nodes and self.nodes.isdisjoint(contents.nodes):
            return False
        if not self.shards:
            return True
        shards = contents.shards
        # An event without a shard passes every filter by shards.
        return None in shards or not self.shards.isdisjoint(shards)

    def stats_fields(self) -> dict[str, list[str] | list[int]]:
        """Return the limits for ``/api/stats``; empty lists are left out."""
        limits: dict[str, list[str] | list[int]] = {
            "types": [event_type.name for event_type in TYPES if self.types & (1 << event_type.index)],
            "nodes": sorted(self.nodes),
            "shards": sorted(self.shards),
        }
        return {name: values for name, values in limits.items() if values}


_interned: WeakValueDictionary[tuple[int, frozenset[int], frozenset[int]], Filter] = WeakValueDictionary()
"""The filters in use, by their types, nodes and shards. With itself as its key, a filter would never be released."""


def ids_from_text(name: str, text: str) -> list[int]:
    """Parse ids such as ``1,2,3``; an empty text has none.

    :param name: the name of the parameter, for the error.
    :raises ValueError: an id is invalid.
    """
    ids = []
    for item in text.split(","):
        part = item.strip()
        if not part:
            continue
        digits = part.lstrip("0") or "0"
        # The length is checked first, because ``int`` refuses thousands of digits with an error of its own.
        is_number = part.isascii() and part.isdigit() and len(digits) <= _MAX_ID_DIGITS
        if not is_number or int(digits) > MAX_ID:
            quoted = part[:_MAX_QUOTED_CHARACTERS]
            raise ValueError(f"{name}: {quoted!r} is not an id: use numbers from 0 to {MAX_ID}, separated by commas")
        ids.append(int(digits))
    return ids
