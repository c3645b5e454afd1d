"""Packs the number of events of each type into a record for a ``Series`` of the timeline.

A record has one integer for each type, in the order of the catalogue. Keyframes store these records.
"""

import struct
from collections.abc import Iterable, Sequence

from vizd.events.catalogue import TYPES

__all__ = ["merge_counts", "pack_counts", "unpack_counts"]

_COUNT_BYTES = 8
_COUNTS = struct.Struct(f"<{len(TYPES)}Q")
_FIRST_TYPES = 8
"""The number of types that each record has. The later ones are those of watchers."""


def pack_counts(counts: Sequence[int]) -> bytes:
    """Return the record with these counts."""
    record = _COUNTS.pack(*counts)
    if any(counts[_FIRST_TYPES:]):
        return record
    # The zeros of the later types are left out, which makes the usual record shorter.
    return record[: _FIRST_TYPES * _COUNT_BYTES]


def unpack_counts(record: bytes) -> Sequence[int]:
    """Return the counts of a record. It may lack the last types, or have those of a newer version."""
    return _COUNTS.unpack_from(record.ljust(_COUNTS.size, b"\0"))


def merge_counts(records: Iterable[bytes]) -> bytes:
    """Return the record with the sums of several records."""
    by_type = zip(*map(unpack_counts, records), strict=True)
    return pack_counts(list(map(sum, by_type)))
