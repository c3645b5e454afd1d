"""Computes the keys of events. The state contains the newest event of each key.

A key consists of bytes from the facet of an event and, for some kinds, values from its JSON. The JSON is canonical
(``vizd.events.decode``): its keys are in the order of the catalogue, without spaces. A regular expression therefore
finds the values, and nothing is parsed.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from vizd.events.catalogue import KINDS, EventClass, Kind
from vizd.events.facet import Facet, kind_table

__all__ = ["KEYED_CLASSES", "KEYS_IN_JSON", "LEADERSHIPS", "Key", "Keys", "term_of", "ts_of"]

KEYED_CLASSES = (EventClass.TRANSITION, EventClass.PHASE, EventClass.GAUGE)
"""The classes whose events have keys, the most important first."""

_SHORTEST_HEAD = len(b'{"ts":1,"node":1,"event":{"type":"')
"""The fields of ``data`` begin after at least this many bytes. The longest ``ts`` ends before."""
_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_OTHER_VALUE = r"[^,}]+"

Cut = Callable[[bytes], bytes]


class Key(NamedTuple):
    """Describes the keys of the events with one facet.

    :ivar rank: the index of the class in ``KEYED_CLASSES``.
    :ivar prefix: the beginning of the key.
    :ivar extract_rest: returns the rest of the key from the JSON of an event; ``None``: the prefix is the whole key.
    :ivar is_leadership: ``Leadership`` decides which event is the newest.
    """

    rank: int
    prefix: bytes
    extract_rest: Cut | None
    is_leadership: bool


class Keys(dict[Facet, Key | None]):
    """Returns the ``Key`` of a facet, or ``None`` if its events have no keys.

    It is a dict because there is a lookup for each event.

    :cvar MAX_KEPT: the dict is cleared when it has this many facets, the same number as ``Facets.MAX_KEPT``.
    """

    MAX_KEPT = 65_536

    def __missing__(self, facet: Facet) -> Key | None:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        plan = _PLANS.get(facet.kind)
        if plan is None:
            key = None
        else:
            node = facet.nodes[0] if plan.by_node else ""
            shard = "" if facet.shard is None else facet.shard
            prefix = f"{plan.life}/{node}/{shard if plan.by_shard else ''}/".encode()
            key = Key(plan.rank, prefix, plan.cut, plan.leads)
        self[facet] = key
        return key

    def key_of(self, facet: Facet, fragment: bytes) -> bytes:
        """Return the key of an event.

        :raises ValueError: its kind has no keys, or ``fragment`` is not an event of this kind.
        """
        key = self[facet]
        if key is None:
            raise ValueError(f"{facet.kind} is of a class that has no keys")
        return key.prefix + key.extract_rest(fragment) if key.extract_rest else key.prefix


@dataclass(frozen=True, slots=True)
class _Plan:
    """Describes the keys of one kind. ``life`` is ``Kind.lifecycle`` with the name of the type."""

    rank: int
    life: str
    by_node: bool
    by_shard: bool
    cut: Cut | None
    leads: bool

    @classmethod
    def of(cls, kind: Kind) -> "_Plan":
        life = f"{kind.type.name}.{kind.lifecycle}"
        # The first node of a facet is the subject of the event, or the publisher if the event has no subject.
        first_node = kind.subject or kind.type.subject or "publisher"
        rank = KEYED_CLASSES.index(kind.event_class)
        rest = [name for name in kind.key if name not in ("shard", first_node)]
        cut = _extractor_of(kind, rest) if rest else None
        return cls(rank, life, first_node in kind.key, "shard" in kind.key, cut, kind.lifecycle == "leadership")


def _extractor_of(kind: Kind, names: list[str]) -> Cut:
    """Return a function that extracts these values from the JSON of an event.

    ``names`` are names of fields, or ``publisher`` for the first ``node`` in the JSON.
    """
    patterns = {"publisher": f'"node":({_OTHER_VALUE})'}
    for each in (*kind.type.fields, *kind.fields):  # In the order of the JSON.
        patterns[each.name] = f'"{each.name}":({_STRING if each.value_type == "string" else _OTHER_VALUE})'
    ordered = [name for name in patterns if name in names]
    groups = [1 + ordered.index(name) for name in names]
    # No string in the JSON contains one of these patterns, because the quotes in strings are escaped.
    search = re.compile(".*?".join(patterns[name] for name in ordered).encode()).search
    begin = 0 if "publisher" in names else _SHORTEST_HEAD

    def cut(fragment: bytes) -> bytes:
        found = search(fragment, begin)
        if found is None:
            raise ValueError(f"not an event of kind {kind}: {fragment[:200]!r}")
        return b",".join(found.group(*groups)) if len(groups) > 1 else found[1]

    return cut


def term_of(fragment: bytes) -> int:
    """Return the term from the JSON of a Raft event."""
    begin = fragment.index(b'"term":', _SHORTEST_HEAD) + len(b'"term":')
    return int(fragment[begin : fragment.index(b",", begin)])


def ts_of(fragment: bytes) -> int:
    """Return ``ts`` from the JSON of an event, which begins with it."""
    return int(fragment[len(b'{"ts":') : fragment.index(b",")])


_PLANS = {kind: _Plan.of(kind) for kind in KINDS if kind.key}
KEYS_IN_JSON = kind_table(lambda kind: kind in _PLANS and _PLANS[kind].cut is not None)
"""The kinds with ``Key.extract_rest``."""
LEADERSHIPS = kind_table(lambda kind: kind in _PLANS and _PLANS[kind].leads)
"""The kinds with ``Key.is_leadership``."""
