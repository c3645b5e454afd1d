"""Counts the fsyncs of each node by duration. Most events of a cluster are fsyncs; each one takes about 0.2 us.

No event is parsed. The facet of an event determines which slice at the end of its fragment contains the duration. A
dict maps each slice to its number, and the module counts integers that combine the node's index with the duration.
This uses ``map`` and dicts only, without a loop in Python.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from operator import add, getitem

from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.timeline.histogram import BINS, bin_of, middle_of

__all__ = ["EXACT_MS", "FsyncTally"]

EXACT_MS = 32_768
"""Below this, the longest duration is exact; above, it is the middle of its bin in the histogram."""

_MAX_KEPT = 65_536
_MAX_VALUES = 8_192

_BINS = bytes(map(bin_of, range(EXACT_MS))) + bytes(range(BINS))
"""The bin of each code. A code is a duration below ``EXACT_MS``, or ``EXACT_MS`` plus the number of a bin."""
_DIGITS = 10
"""The number of digits of the largest u32. A slice with a shorter number includes the colon before it."""
_CODE_BITS = 16
_UNREADABLE = (1 << _CODE_BITS) - 1
_NOT_COUNTED = 0
"""The index of events that are not counted."""

_NOTHING = slice(0, 0)
_EVERYTHING = slice(None)

_FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_RARE = {kind for kind in KINDS if kind.type.name == "Swim" or str(kind) == "Lsm.WritePressureUpdate"}


class _SliceByFacet(dict[Facet, slice]):
    """Returns which part of a fragment is needed: the duration of an fsync, all of a rare event, or nothing."""

    def __missing__(self, facet: Facet) -> slice:
        if len(self) >= _MAX_KEPT:
            self.clear()
        part = _NOTHING
        if facet.kind is _FSYNC:
            end = -len("}}}}") if facet.shard is None else -len(f'}}}}}},"shard":{facet.shard}}}')
            part = slice(end - _DIGITS, end)
        elif facet.kind in _RARE:
            part = _EVERYTHING
        self[facet] = part
        return part


class _BaseByFacet(dict[Facet, int]):
    """Returns the index of an fsync's node, shifted by ``_CODE_BITS``; ``_NOT_COUNTED`` for other kinds."""

    def __init__(self, index_of: Callable[[int], int | None]) -> None:
        self._index_of = index_of

    def __missing__(self, facet: Facet) -> int:
        if len(self) >= _MAX_KEPT:
            self.clear()
        index = self._index_of(facet.nodes[0]) if facet.kind is _FSYNC else _NOT_COUNTED
        if index is None:  # Not stored, because the node can get an index later.
            return _NOT_COUNTED
        base = self[facet] = index << _CODE_BITS
        return base


class _CodeBySlice(dict[bytes, int]):
    """Returns the code for a part of a fragment. Whole fragments are collected in ``rare``."""

    def __init__(self) -> None:
        self.rare: list[bytes] = []

    def __missing__(self, part: bytes) -> int:
        if len(part) > _DIGITS:
            self.rare.append(part)
            return 0
        digits = part.rpartition(b":")[2]
        if not digits.isdigit():
            return _UNREADABLE
        ms = int(digits)
        code = ms if ms < EXACT_MS else EXACT_MS + bin_of(ms)
        if len(self) < _MAX_VALUES:
            self[part] = code
        return code


class FsyncTally:
    """Counts the fsyncs of one second."""

    def __init__(self, index_of: Callable[[int], int | None]) -> None:
        """
        :param index_of: returns the index of a node, at least 1; ``None``: its fsyncs are not counted. Indexes are
            cached until ``clear_indexes``.
        """
        self._parts = _SliceByFacet()
        self._bases = _BaseByFacet(index_of)
        self._codes = _CodeBySlice()
        self._counts: Counter[int] = Counter()

    def count_events(self, facets: Sequence[Facet], fragments: Sequence[bytes]) -> list[bytes]:
        """Count the fsyncs among these events. Return the Swim events and WritePressureUpdates, in order."""
        parts = map(getitem, fragments, map(self._parts.__getitem__, facets))
        codes = map(self._codes.__getitem__, parts)  # type: ignore[arg-type]  # mypy infers integers instead of bytes.
        self._counts.update(map(add, map(self._bases.__getitem__, facets), codes))
        rare, self._codes.rare = self._codes.rare, []
        return rare

    def take_counts(self) -> dict[int, tuple[dict[int, int], int]]:
        """Return the number of fsyncs in each bin and the longest in ms, by index, and reset them."""
        bins_of: defaultdict[int, dict[int, int]] = defaultdict(lambda: defaultdict(int))
        longest: dict[int, int] = {}
        counts, self._counts = self._counts, Counter()
        for key in sorted(counts):
            code = key & _UNREADABLE
            if code != _UNREADABLE:
                index = key >> _CODE_BITS
                bins_of[index][_BINS[code]] += counts[key]
                longest[index] = code  # Codes have the same order as durations.
        bins_of.pop(_NOT_COUNTED, None)
        return {
            index: (bins, code if (code := longest[index]) < EXACT_MS else middle_of(code - EXACT_MS))
            for index, bins in bins_of.items()
        }

    def clear_indexes(self) -> None:
        """Clear the cached indexes after a change. Call ``take_counts`` first: the counts have the old indexes."""
        self._bases.clear()
