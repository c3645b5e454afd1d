"""Filters, with which a client selects events by kind, node and shard.

The rules are in ``docs/reference/websocket.md``, "Filters". An empty list matches all events.

A filter does not read events. It tests their facets: the kind, nodes and shard, which similar events share as one
object. Each facet is tested once, and a further event costs one lookup in a dict.
"""

from collections.abc import Callable, Iterable
from hashlib import sha256
from weakref import WeakValueDictionary

from vizd.eventlog.window import WindowContents
from vizd.events.catalogue import KINDS, EventClass
from vizd.events.facet import ALL_KINDS, Facet, FacetMatches, kind_mask_of_types, kind_table, mask_of_kinds
from vizd.events.selection import IdSelection, KindSelection, names_in_mask
from vizd.state.newest.entries import MatchingRows

__all__ = ["Filter"]


class _FacetMatches(FacetMatches):
    """Whether a facet passes one filter. It is read for each event, so it is a plain dict that fills itself.

    :cvar MAX_KEPT: the dict is cleared at this size, because a node that invents ids makes any number of facets.
    """

    MAX_KEPT = 65_536

    def __init__(self, event_filter: Filter) -> None:
        self._kind_mask = event_filter.kinds.passing
        self._nodes = event_filter.nodes
        self._shards = event_filter.shards
        self.shards = event_filter.shards.included

    def __missing__(self, facet: Facet) -> bool:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        kind_passes = bool((self._kind_mask >> facet.kind_index) & 1)
        shard_passes = facet.shard is None or self._shards.passes([facet.shard])
        passes = kind_passes and shard_passes and self._nodes.passes(facet.nodes)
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


class Filter:
    """Which events a client receives. Immutable.

    Create it with ``of``: equal filters are then one object, so their readers share what it has learned about facets.

    :ivar cache_key: is equal for equal filters. A cache uses it in place of the filter, whose tables can take megabytes
        and must not outlive its clients. It is a hash, because the lists can be long too.
    :ivar shards: events without a shard always pass.
    :ivar matches_all: whether all events pass.
    :ivar passing_kinds: a ``kind_table`` with 1 for the kinds that pass.
    :ivar matches: whether a facet passes.
    :ivar transition_matches: whether a facet passes and its events are transitions.
    """

    def __init__(self, kinds: KindSelection, nodes: IdSelection, shards: IdSelection) -> None:
        self.kinds = kinds
        self.nodes = nodes
        self.shards = shards
        self.cache_key = sha256(repr(self.stats_fields()).encode()).digest()
        kind_mask = kinds.passing
        passing = [kind for kind in KINDS if kind_mask & mask_of_kinds([kind])]
        self._kind_mask = kind_mask
        self._types = sum({1 << kind.type.index for kind in passing})
        """The types of which a kind passes, as a bit mask of their indexes."""
        self._has_only_whole_types = kind_mask == kind_mask_of_types(self._types)
        self.matches_all = kind_mask == ALL_KINDS and nodes.has_all and shards.has_all
        self.passing_kinds = kind_table(passing.__contains__)
        self.matches = _FacetMatches(self)
        self.transition_matches = _TransitionMatches(self.matches)
        self.state_rows = MatchingRows(self.matches)

    @classmethod
    def of(cls, types: Iterable[str] = (), nodes: Iterable[int | str] = (), shards: Iterable[int | str] = ()) -> Filter:
        """Return the filter with these lists, as a client writes them.

        :raises ValueError: an item is invalid. The text begins with the name of its list.
        """
        selections = (
            _parse_list("types", KindSelection.parse, types),
            _parse_list("nodes", IdSelection.parse, nodes),
            _parse_list("shards", IdSelection.parse, shards),
        )
        return _interned.get(selections) or _interned.setdefault(selections, cls(*selections))

    def matches_types(self, types: int) -> bool:
        """Return whether a kind of any type in the bit mask ``types`` passes. For an empty mask, none does."""
        return bool(types & self._types)

    def may_match(self, contents: WindowContents) -> bool:
        """Return whether windows with these contents may have an event that passes. ``False`` is certain."""
        if not self.matches_types(contents.types):
            return False
        # Kinds, nodes and shards may have to be computed, so each is read only by a filter that needs it.
        if not self._has_only_whole_types and not contents.kind_mask & self._kind_mask:
            return False
        if self.nodes.included and self.nodes.included.isdisjoint(contents.nodes):
            return False
        if not self.shards.included:
            return True
        shards = contents.shards
        # An event without a shard passes every filter by shards.
        return None in shards or not self.shards.included.isdisjoint(shards)

    def stats_fields(self) -> dict[str, list[str] | list[int]]:
        """Return the lists for ``/api/stats``; empty ones are left out."""
        types, kinds = names_in_mask(self.kinds.included)
        excluded_types, excluded_kinds = names_in_mask(self.kinds.excluded)
        lists: dict[str, list[str] | list[int]] = {
            "types": types,
            "kinds": kinds,
            "nodes": sorted(self.nodes.included),
            "shards": sorted(self.shards.included),
            "excluded_types": excluded_types,
            "excluded_kinds": excluded_kinds,
            "excluded_nodes": sorted(self.nodes.excluded),
            "excluded_shards": sorted(self.shards.excluded),
        }
        return {name: values for name, values in lists.items() if values}


_interned: WeakValueDictionary[tuple[KindSelection, IdSelection, IdSelection], Filter] = WeakValueDictionary()
"""The filters in use, by their selections."""


def _parse_list[T, S](name: str, parse: Callable[[T], S], items: T) -> S:
    try:
        return parse(items)
    except ValueError as why:
        raise ValueError(f"{name}: {why}") from None
