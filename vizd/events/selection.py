"""Parses the three lists of a filter: ``types``, ``nodes`` and ``shards``.

The daemon, the client library and ``vizctl`` all use it, so they accept the same lists and give the same errors. The
rules are in ``docs/reference/websocket.md``, "Filters".
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from vizd.events.catalogue import KINDS, TYPES, TYPES_BY_NAME
from vizd.events.facet import ALL_KINDS, mask_of_kinds
from vizd.events.kind_hints import meant_names

__all__ = [
    "ID_EXCLUSION",
    "KIND_EXCLUSION",
    "MAX_ID",
    "TYPES_ITEMS",
    "IdSelection",
    "KindSelection",
    "names_in_mask",
    "parse_id",
    "split_list",
]

MAX_ID = 2**32 - 1
"""Ids of nodes and shards are u32."""
KIND_EXCLUSION = "-"
"""Before a type or a kind, this leaves it out."""
ID_EXCLUSION = "not:"
"""Before an id, this leaves it out. With a minus sign, a negative number sent by mistake would be no error."""

_USUAL_NAMES = dict.fromkeys([*(event_type.name for event_type in TYPES), *TYPES_BY_NAME, *map(str, KINDS)])
TYPES_ITEMS = [sign + name for sign in ("", KIND_EXCLUSION) for name in _USUAL_NAMES]
"""The items of ``types`` in their usual spellings, for schemas."""

_MAX_ID_DIGITS = len(str(MAX_ID))
_MAX_QUOTED_CHARACTERS = 40
"""An error repeats only this much of what the client has sent, which can be of any length."""
_ANY_EXCLUSION = re.compile(r"\A(-|!|not:)")
"""How a user may try to leave out a type."""

_MASKS_BY_NAME = {str(kind).lower(): mask_of_kinds([kind]) for kind in KINDS} | {
    name: mask_of_kinds(event_type.kinds) for name, event_type in TYPES_BY_NAME.items()
}
"""The kinds that each name stands for. The names are in lower case."""


@dataclass(frozen=True, slots=True)
class KindSelection:
    """The list ``types``. Each field is a bit mask of indexes in ``KINDS``.

    :ivar included: 0 includes all kinds.
    :ivar excluded: these do not pass, even if they are included.
    """

    included: int = 0
    excluded: int = 0

    @classmethod
    def parse(cls, names: Iterable[str]) -> KindSelection:
        """Parse names such as ``Raft``, ``Lsm.L0Stall`` or ``-Wal.Fsync``, in any case.

        :raises ValueError: a name is unknown.
        """
        included = 0
        excluded = 0
        for given in names:
            item = given.strip()
            name = item.removeprefix(KIND_EXCLUSION)
            mask = _MASKS_BY_NAME.get(name.lower())
            if mask is None:
                raise ValueError(_unknown_name_text(item))
            if item.startswith(KIND_EXCLUSION):
                excluded |= mask
            else:
                included |= mask
        return cls(included, excluded)

    @property
    def passing(self) -> int:
        """The kinds that pass, as a bit mask."""
        return (self.included or ALL_KINDS) & ~self.excluded

    def names(self) -> list[str]:
        """Return a list that ``parse`` turns into this selection."""
        included_types, included_kinds = names_in_mask(self.included)
        excluded_types, excluded_kinds = names_in_mask(self.excluded)
        exclusions = [KIND_EXCLUSION + name for name in excluded_types + excluded_kinds]
        return included_types + included_kinds + exclusions


def names_in_mask(mask: int) -> tuple[list[str], list[str]]:
    """Return the names of the types whose kinds are all in ``mask``, and the names of its other kinds."""
    type_names = []
    kind_names: list[str] = []
    for event_type in TYPES:
        kinds = [kind for kind in event_type.kinds if mask & mask_of_kinds([kind])]
        if len(kinds) == len(event_type.kinds):
            type_names.append(event_type.name)
        else:
            kind_names += map(str, kinds)
    return type_names, kind_names


def _unknown_name_text(item: str) -> str:
    quoted = item[:_MAX_QUOTED_CHARACTERS]
    name = _ANY_EXCLUSION.sub("", quoted)
    sign = "" if name == quoted else KIND_EXCLUSION
    types = ", ".join(event_type.name for event_type in TYPES)
    problem = f"{quoted!r} is not an event type or kind"
    hint = ",".join(sign + meant for meant in meant_names(name))
    if hint:
        return f"{problem}: use {hint} if you mean that; the types are {types}"
    return f"{problem}: use {types}, or a kind such as Lsm.L0Stall"


@dataclass(frozen=True, slots=True)
class IdSelection:
    """The list ``nodes`` or ``shards``.

    :ivar included: empty includes all ids.
    :ivar excluded: these do not pass, even if they are included.
    """

    included: frozenset[int] = frozenset()
    excluded: frozenset[int] = frozenset()

    @classmethod
    def parse(cls, items: Iterable[int | str]) -> IdSelection:
        """Parse items such as ``3``, ``"3"`` or ``"not:3"``.

        :raises ValueError: an item is invalid.
        """
        included = set()
        excluded = set()
        for item in map(str, items):
            if item.startswith(ID_EXCLUSION):
                excluded.add(parse_id(item.removeprefix(ID_EXCLUSION)))
            elif item.startswith(KIND_EXCLUSION):
                quoted = item[:_MAX_QUOTED_CHARACTERS]
                raise ValueError(f"{quoted!r} is not an id: use numbers from 0 to {MAX_ID}, or not:3 to leave out 3")
            else:
                included.add(parse_id(item))
        return cls(frozenset(included), frozenset(excluded))

    @property
    def has_all(self) -> bool:
        """Whether every id passes."""
        return not (self.included or self.excluded)

    def passes(self, ids: Collection[int]) -> bool:
        """Return whether one of the ids of an event is included, and none is excluded."""
        is_included = not self.included or not self.included.isdisjoint(ids)
        return is_included and self.excluded.isdisjoint(ids)


def split_list(text: str | None) -> list[str]:
    """Return the items between the commas, without surrounding spaces. Empty items are ignored."""
    items = [item.strip() for item in (text or "").split(",")]
    return [item for item in items if item]


def parse_id(text: str) -> int:
    """Parse the number of a node or a shard.

    :raises ValueError: it is invalid.
    """
    digits = text.lstrip("0") or "0"
    # The length is checked first, because ``int`` refuses thousands of digits with an error of its own.
    is_number = text.isascii() and text.isdigit() and len(digits) <= _MAX_ID_DIGITS
    if not is_number or int(digits) > MAX_ID:
        quoted = text[:_MAX_QUOTED_CHARACTERS]
        raise ValueError(f"{quoted!r} is not an id: use numbers from 0 to {MAX_ID}, separated by commas")
    return int(digits)
