"""Facets: what a filter needs to know about an event, which is its kind, its node and its shard.

The log keeps each event as finished JSON. To find the events that a client has asked for, a filter would have to parse
this text again. So each event has a ``Facet`` beside it, such as "a Wal.Fsync of node 2 on shard 7".

A cluster has far fewer such combinations than events, and all events with the same one share an object. A filter
therefore tests each facet once and remembers the result. Its only cost per event is a dict lookup.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache

from vizd.events.catalogue import KINDS, Kind

__all__ = [
    "ALL_KINDS",
    "STORED_FACETS",
    "Facet",
    "FacetMatches",
    "FacetRow",
    "Facets",
    "kind_mask_of_types",
    "kind_table",
    "kinds_of_types",
    "mask_of_kinds",
]

FacetRow = tuple[str, tuple[int, ...], int | None]
"""The stored form of a facet: the name of its kind, its nodes, its shard."""

_KIND_NAMES = {kind: str(kind) for kind in KINDS}
_KINDS_BY_NAME = {name: kind for kind, name in _KIND_NAMES.items()}
_KIND_INDEXES = {kind: index for index, kind in enumerate(KINDS)}

ALL_KINDS = (1 << len(KINDS)) - 1
"""The *kind mask* of all kinds. A kind mask has one bit for each ``kind_index``, and is never stored."""


@dataclass(frozen=True, slots=True, eq=False)
class Facet:
    """The properties of an event that filters test.

    Events with the same properties usually share one object, but not always: compare the fields, not the objects.

    :ivar kind: the kind of the event.
    :ivar nodes: a filter on one of these nodes matches the event. It is the node that the event is about, or the
        publisher if the event names no node or an engine reports node 0. A ``LeaderElected`` has two nodes, the leader
        and the publisher, if these differ.
    :ivar shard: the shard of the event, or the shard whose engine produced it; ``None`` if it has none.
    :ivar kind_index: the index of ``kind`` in ``KINDS``. It is never stored.
    """

    kind: Kind
    nodes: tuple[int, ...]
    shard: int | None
    kind_index: int = field(init=False, repr=False)

    def __post_init__(self) -> None:
        # A frozen dataclass allows no ordinary assignment.
        object.__setattr__(self, "kind_index", _KIND_INDEXES[self.kind])

    def to_row(self) -> FacetRow:
        """Return the stored form."""
        return _KIND_NAMES[self.kind], self.nodes, self.shard


class FacetMatches(dict[Facet, bool]):
    """Whether a facet passes a filter.

    :ivar shards: if there are any, no facet with another shard passes, so a reader need not look at those.
    """

    shards: frozenset[int] = frozenset()


_Key = tuple[Kind, int | tuple[int, ...], int | None] | FacetRow
"""A kind, one node or several, and a shard; or the stored form."""


class Facets(dict[_Key, Facet]):
    """Hands out one shared facet for each combination, and creates it at the first request.

    The class is a dict because there is a lookup for each event. It accepts three kinds of keys::

        facets[kind, node, shard]
        facets[kind, (leader, publisher), shard]
        facets[row]  # Raises LookupError if this version does not know the kind.

    :cvar MAX_KEPT: the dict is cleared when it has this many combinations, about 20 MB. A cluster of 100 nodes and
        1,000 shards has far fewer. If a node sends invented ids, fewer facets are shared, but no event is lost.
    """

    MAX_KEPT = 65_536

    def __missing__(self, key: _Key) -> Facet:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        kind, nodes, shard = key
        if not isinstance(nodes, tuple):
            nodes = (nodes,)
        if isinstance(kind, str):
            # A stored event shares its facet with the new events of the same combination.
            facet = self.facet_of(_KINDS_BY_NAME[kind], nodes, shard)
        else:
            facet = Facet(kind, nodes, shard)
        self[key] = facet
        return facet

    def facet_of(self, kind: Kind, nodes: tuple[int, ...], shard: int | None) -> Facet:
        """Return the shared facet for these properties; ``nodes`` is not empty."""
        if len(nodes) > 1:
            return self[kind, nodes, shard]
        # The decoder looks up a single node without a tuple, and both have to find the same facet.
        return self[kind, nodes[0], shard]

    def facets_of_rows(self, rows: Iterable[FacetRow]) -> list[Facet | None]:
        """Return the facets for their stored forms; ``None`` for a kind that only a newer version knows."""
        return [self[row] if row[0] in _KINDS_BY_NAME else None for row in rows]


STORED_FACETS = Facets()
"""For the readers of blocks and keyframes, which meet the same facets with each request."""


def kind_table(value_of: Callable[[Kind], int]) -> bytes:
    """Return a table for ``bytes.translate`` that replaces each ``kind_index`` by the value of its kind, 0 to 255.

    A window has the kinds of its events as one byte each. With a table, they are classified without a loop in Python.
    """
    values = bytes(value_of(kind) for kind in KINDS)
    # ``translate`` requires an entry for each of the 256 values of a byte.
    return values.ljust(256, b"\0")


@cache
def kinds_of_types(types: int) -> bytes:
    """Return the ``kind_table`` with 1 for the kinds of some types, and 0 for all others.

    :param types: a bit mask, in which each type has the bit of its ``index``.
    """
    return kind_table(lambda kind: (types >> kind.type.index) & 1)


def mask_of_kinds(kinds: Iterable[Kind]) -> int:
    """Return the kind mask of these kinds, each of which occurs once."""
    return sum(1 << _KIND_INDEXES[kind] for kind in kinds)


@cache
def kind_mask_of_types(types: int) -> int:
    """Return the kind mask of all kinds of some types, which are given as for ``kinds_of_types``."""
    return mask_of_kinds(kind for kind in KINDS if (types >> kind.type.index) & 1)
