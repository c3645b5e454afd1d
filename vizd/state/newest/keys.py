"""Computes the keys of events. A key says what an event is about, and the state contains the newest event of each key.

The *prefix* of a key comes from the facet of the event, that is, its kind, nodes and shard. For some kinds, values from
the JSON of the event follow:

    Raft.leadership//7/          the leader of shard 7
    Cache.cache/2//"block"       the cache "block" of node 2
"""

from dataclasses import dataclass
from typing import NamedTuple

from vizd.events.catalogue import KINDS, EventClass, Kind
from vizd.events.facet import Facet, kind_table
from vizd.events.json_layout import Extractor, make_extractor

__all__ = [
    "GAUGES",
    "GAUGES_KEYED_BY_FACET",
    "KEYED_CLASSES",
    "KEYS_IN_JSON",
    "LEADERSHIPS",
    "PHASES",
    "TRANSITIONS",
    "KeyTemplate",
    "Keys",
]

KEYED_CLASSES = (EventClass.TRANSITION, EventClass.PHASE, EventClass.GAUGE)
"""The classes whose events have keys, the most important first."""
TRANSITIONS, PHASES, GAUGES = range(len(KEYED_CLASSES))
"""The *rank* of each class: its index in ``KEYED_CLASSES``."""


class KeyTemplate(NamedTuple):
    """What the facet of an event says about its key.

    :ivar rank: the index of the class in ``KEYED_CLASSES``.
    :ivar prefix: the start of the key.
    :ivar extract_rest: returns the rest of the key from the JSON; ``None`` if the prefix is the whole key.
    :ivar is_leadership: ``Leadership`` decides which event is the newest.
    """

    rank: int
    prefix: bytes
    extract_rest: Extractor | None
    is_leadership: bool


class Keys(dict[Facet, KeyTemplate | None]):
    """``keys[facet]`` is the template of a facet, or ``None`` if its events have no keys. It is made at the first use.

    This cache is a dict because there is a lookup for each event.

    :cvar MAX_KEPT: the dict is cleared when it has this many facets, so that invented ones can't fill the memory.
    """

    MAX_KEPT = 65_536

    def __missing__(self, facet: Facet) -> KeyTemplate | None:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        layout = _LAYOUTS.get(facet.kind)
        template = None if layout is None else layout.template_for(facet)
        self[facet] = template
        return template

    def key_of(self, facet: Facet, fragment: bytes) -> bytes:
        """Return the key of an event.

        :raises ValueError: its kind has no keys, or ``fragment`` lacks a value of the key.
        """
        template = self[facet]
        if template is None:
            raise ValueError(f"{facet.kind} is of a class that has no keys")
        if template.extract_rest is None:
            return template.prefix
        return template.prefix + template.extract_rest(fragment)


@dataclass(frozen=True, slots=True)
class _KeyLayout:
    """What the keys of one kind consist of. The fields that are not listed here are those of ``KeyTemplate``.

    :ivar lifecycle: ``Kind.lifecycle`` with the name of the type. Kinds with the same one replace each other.
    :ivar has_node: the prefix contains the first node of the facet.
    :ivar has_shard: the prefix contains the shard.
    """

    rank: int
    lifecycle: str
    has_node: bool
    has_shard: bool
    extract_rest: Extractor | None
    is_leadership: bool

    @classmethod
    def of(cls, kind: Kind) -> _KeyLayout:
        # The first node of a facet is the subject of the event, or the publisher if the event has no subject.
        first_node = kind.subject or kind.type.subject or "publisher"
        json_names = [name for name in kind.key if name not in ("shard", first_node)]
        extract_rest = make_extractor(kind, json_names) if json_names else None
        return cls(
            rank=KEYED_CLASSES.index(kind.event_class),
            lifecycle=f"{kind.type.name}.{kind.lifecycle}",
            has_node=first_node in kind.key,
            has_shard="shard" in kind.key,
            extract_rest=extract_rest,
            is_leadership=kind.lifecycle == "leadership",
        )

    def template_for(self, facet: Facet) -> KeyTemplate:
        node = facet.nodes[0] if self.has_node else ""
        shard = facet.shard if self.has_shard and facet.shard is not None else ""
        prefix = f"{self.lifecycle}/{node}/{shard}/".encode()
        return KeyTemplate(self.rank, prefix, self.extract_rest, self.is_leadership)


_LAYOUTS = {kind: _KeyLayout.of(kind) for kind in KINDS if kind.key}
KEYS_IN_JSON = kind_table(lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].extract_rest is not None)
"""For ``Window.indexes_of``: the kinds whose keys have values from the JSON."""
GAUGES_KEYED_BY_FACET = kind_table(
    lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].rank == GAUGES and _LAYOUTS[kind].extract_rest is None
)
"""The kinds of gauges whose events replace each other if they have the same facet."""
LEADERSHIPS = kind_table(lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].is_leadership)
"""For ``Window.indexes_of``: the kinds about the leader of a shard."""
