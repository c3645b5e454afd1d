"""Facets: the properties of an event that filters test.

Events with the same properties share one facet, and a window has one reference per event to it. A filter tests each
facet once and then selects events by a dict lookup, which is its only cost per event.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache

from vizd.events.catalogue import KINDS, Kind

__all__ = ["Facet", "FacetRow", "Facets", "kind_table", "kinds_of_types"]

FacetRow = tuple[str, tuple[int, ...], int | None]
"""The stored form of a facet: the name of its kind, its nodes, its shard."""

_NAMES = {kind: str(kind) for kind in KINDS}
_KINDS = {name: kind for kind, name in _NAMES.items()}
_INDEXES = {kind: index for index, kind in enumerate(KINDS)}


def kind_table(value_of: Callable[[Kind], int]) -> bytes:
    """Return a table for ``bytes.translate`` that replaces the index of each kind by its value, 0 to 255."""
    return bytes(map(value_of, KINDS)).ljust(256, b"\0")


@cache
def kinds_of_types(types: int) -> bytes:
    """Return the ``kind_table`` with 1 for the kinds of some types, a bit mask."""
    return kind_table(lambda kind: types >> kind.type.index & 1)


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
        object.__setattr__(self, "kind_index", _INDEXES[self.kind])

    def to_row(self) -> FacetRow:
        """Return the stored form."""
        return _NAMES[self.kind], self.nodes, self.shard


_Key = tuple[Kind, int | tuple[int, ...], int | None] | FacetRow


class Facets(dict[_Key, Facet]):
    """Returns one shared facet for each combination: ``facets[kind, node, shard]``, or with a tuple of several nodes.

    A stored form is a key, too; it raises ``LookupError`` if this version does not know its kind. The class is a dict
    because there is a lookup for each event.

    :cvar MAX_KEPT: the dict is cleared when it has this many combinations, about 20 MB. A cluster of 100 nodes and
        1,000 shards has far fewer. If a node sends invented ids, fewer facets are shared, but no event is lost.
    """

    MAX_KEPT = 65_536

    def __missing__(self, key: _Key) -> Facet:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        kind, nodes, shard = key
        nodes = nodes if isinstance(nodes, tuple) else (nodes,)
        facet = self.facet_of(_KINDS[kind], nodes, shard) if isinstance(kind, str) else Facet(kind, nodes, shard)
        self[key] = facet
        return facet

    def facet_of(self, kind: Kind, nodes: tuple[int, ...], shard: int | None) -> Facet:
        """Return the shared facet for these properties; ``nodes`` is not empty."""
        return self[kind, nodes if len(nodes) > 1 else nodes[0], shard]

    def facets_of_rows(self, rows: Iterable[FacetRow]) -> list[Facet]:
        """Return the facets for their stored forms.

        :raises LookupError: this version does not know a kind.
        """
        return list(map(self.__getitem__, rows))
