"""Computes the keys of events. A key says what an event is about, and the state contains the newest event of each key.

The *prefix* of a key comes from the facet of the event, that is, its kind, nodes and shard. For some kinds, values from
the JSON of the event follow:

    Raft.leadership//7/          the leader of shard 7
    Cache.cache/2//"block"       the cache "block" of node 2

Parsing the JSON of each such event would be too slow. But the JSON is canonical (``vizd.events.to_json``): its fields
are in the order of the catalogue, without spaces. So a regular expression for each kind finds the values. ``term_of``
and ``ts_of`` rely on the same order to find the two numbers that can decide which event of a key is the newest.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from vizd.events.catalogue import KINDS, EventClass, Kind
from vizd.events.facet import Facet, kind_table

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
    "term_of",
    "ts_of",
]

KEYED_CLASSES = (EventClass.TRANSITION, EventClass.PHASE, EventClass.GAUGE)
"""The classes whose events have keys, the most important first."""
TRANSITIONS, PHASES, GAUGES = range(len(KEYED_CLASSES))
"""The *rank* of each class: its index in ``KEYED_CLASSES``."""

_SHORTEST_HEAD = len(b'{"ts":1,"node":1,"event":{"type":"')
"""A search for a field of an event starts at this offset, because the JSON begins with the ``node`` of the publisher,
and a field can have the same name. No field starts before the offset."""
_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
"""A JSON string with its quotes. It may contain escaped quotes."""
_OTHER_VALUE = r"[^,}]+"
"""Any other plain JSON value: it ends at a comma or a brace."""

Extractor = Callable[[bytes], bytes]
"""Returns the rest of a key from the JSON of an event."""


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
    def of(cls, kind: Kind) -> "_KeyLayout":
        # The first node of a facet is the subject of the event, or the publisher if the event has no subject.
        first_node = kind.subject or kind.type.subject or "publisher"
        json_names = [name for name in kind.key if name not in ("shard", first_node)]
        extract_rest = _make_extractor(kind, json_names) if json_names else None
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


def _make_extractor(kind: Kind, names: list[str]) -> Extractor:
    """Return a function that finds these values in the JSON of an event, and joins them with commas.

    :param names: names of fields, or ``publisher`` for the first ``node`` in the JSON.
    """
    # No string in the JSON contains one of these patterns, because the quotes in strings are escaped.
    patterns = {"publisher": f'"node":({_OTHER_VALUE})'}
    for field in (*kind.type.fields, *kind.fields):
        value = _STRING if field.value_type == "string" else _OTHER_VALUE
        patterns[field.name] = f'"{field.name}":({value})'
    json_order = [name for name in patterns if name in names]
    pattern = ".*?".join(patterns[name] for name in json_order)
    search = re.compile(pattern.encode()).search
    # The key has the values in the order of ``names``. The groups of a pattern count from 1.
    groups = [1 + json_order.index(name) for name in names]
    start = 0 if "publisher" in names else _SHORTEST_HEAD

    def extract_rest(fragment: bytes) -> bytes:
        match = search(fragment, start)
        if match is None:
            raise ValueError(f"not an event of kind {kind}: {fragment[:200]!r}")
        if len(groups) == 1:
            return match[1]
        return b",".join(match.group(*groups))

    return extract_rest


def term_of(fragment: bytes) -> int:
    """Return the term from the JSON of a LeaderElected or StepDown. It is never the last field."""
    start = fragment.index(b'"term":', _SHORTEST_HEAD) + len(b'"term":')
    end = fragment.index(b",", start)
    return int(fragment[start:end])


def ts_of(fragment: bytes) -> int:
    """Return ``ts`` from the JSON of an event, which starts with it."""
    return int(fragment[len(b'{"ts":') : fragment.index(b",")])


_LAYOUTS = {kind: _KeyLayout.of(kind) for kind in KINDS if kind.key}
KEYS_IN_JSON = kind_table(lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].extract_rest is not None)
"""For ``Window.indexes_of``: the kinds whose keys have values from the JSON."""
GAUGES_KEYED_BY_FACET = kind_table(
    lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].rank == GAUGES and _LAYOUTS[kind].extract_rest is None
)
"""The kinds of gauges whose events replace each other if they have the same facet."""
LEADERSHIPS = kind_table(lambda kind: kind in _LAYOUTS and _LAYOUTS[kind].is_leadership)
"""For ``Window.indexes_of``: the kinds about the leader of a shard."""
