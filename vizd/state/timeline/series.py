"""Time series of records: one per second for recent times, and coarser ones for older times.

The records of one width form a *tier*. A series does not know what its records contain: they are bytes, and its creator
provides the function that merges several of them. Times are whole seconds since the Unix epoch and never decrease.

New records enter the finest tier. ``Series.compact`` merges them into the coarser tiers, so the tiers overlap: all of
them have the recent past, and each deletes its records at another age.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

import msgspec

from vizd.state.columns import pack_column, unpack_column
from vizd.util.rounding import divide_up, round_down

__all__ = ["FINEST_TIER", "TIERS", "Columns", "Series", "SeriesExtent", "finest_width_s"]


class TierLimits(NamedTuple):
    """The time that one record of a tier covers, and for how long it is kept."""

    width_s: int
    keep_s: int


TIERS = (
    TierLimits(width_s=1, keep_s=7 * 60),
    TierLimits(width_s=5, keep_s=21 * 60),
    TierLimits(width_s=10, keep_s=130 * 60),
    TierLimits(width_s=60, keep_s=25 * 3600),
)
"""The tiers of the timeline, the finest first. Each width divides the next one.

The first three serve the 5, 15 and 60 minutes that the built-in page shows, with a few hundred records each. They reach
further back than that, for steps that start before the range and for answers that take some time.
"""
FINEST_TIER = 0
"""The index of the tier with a record for each second."""
_MARGIN_S = 60
"""A new answer does not use the oldest records of a tier, because these may be deleted before it is complete."""
_RECORD_BYTES = 8 + 4
"""The size of a record's start and size, in addition to its bytes."""
_NO_RECORDS_S = 2**63
"""The ``from_s`` of a tier without records: later than any record."""


class Columns(NamedTuple):
    """The records of a tier in a keyframe: their packed starts and sizes, and their joined bytes."""

    starts: bytes
    sizes: bytes
    records: bytes

    def plus_record(self, start_s: int, record: bytes) -> Columns:
        """Return the columns with one more record at the end."""
        return Columns(
            starts=self.starts + pack_column(array("Q", [start_s])),
            sizes=self.sizes + pack_column(array("I", [len(record)])),
            records=self.records + record,
        )


class SeriesExtent(msgspec.Struct, array_like=True):
    """The extent of a series, without its records.

    :ivar through_s: for each tier, the second before which it is complete. Not used for the finest tier.
    :ivar from_s: for each tier, the start of its oldest record.
    """

    through_s: list[int]
    from_s: list[int]


def finest_width_s(age_s: int) -> int:
    """Return the width in seconds of the finest records that are still available at this age."""
    for tier in TIERS:
        if age_s <= tier.keep_s - _MARGIN_S:
            return tier.width_s
    return TIERS[-1].width_s


class _Tier:
    """The records of one width. Their bytes are joined, because an object for each record would take more memory.

    :ivar through_s: the records of the next finer tier before this second are merged into this one.
    :ivar saved_through_s: the records before this second are in keyframes.
    :ivar restore_from_s: earlier records are not restored, because they had been deleted before the newest keyframe.
    """

    def __init__(self, width_s: int, keep_s: int) -> None:
        self.width_s = width_s
        self.keep_s = keep_s
        self.through_s = 0
        self.saved_through_s = 0
        self.restore_from_s = 0
        self._starts = array("Q")
        self._sizes = array("I")
        self._records = bytearray()

    @property
    def newest_s(self) -> int | None:
        """The start of the newest record; ``None`` without records."""
        return self._starts[-1] if self._starts else None

    @property
    def oldest_s(self) -> int:
        """The start of the oldest record; ``_NO_RECORDS_S`` without records."""
        return self._starts[0] if self._starts else _NO_RECORDS_S

    @property
    def memory_bytes(self) -> int:
        return len(self._records) + len(self._starts) * _RECORD_BYTES

    def append_record(self, start_s: int, record: bytes) -> None:
        self._starts.append(start_s)
        self._sizes.append(len(record))
        self._records += record

    def newest_record(self) -> bytes:
        offset = len(self._records) - self._sizes[-1]
        return bytes(self._records[offset:])

    def pop_newest(self) -> bytes:
        """Remove and return the newest record."""
        self._starts.pop()
        offset = len(self._records) - self._sizes.pop()
        record = bytes(self._records[offset:])
        del self._records[offset:]
        return record

    def records_between(self, from_s: int, to_s: int) -> Iterator[tuple[int, bytes]]:
        """Yield the start and the bytes of each record that starts in [from_s, to_s)."""
        # A copy, because records are added and deleted while a reader iterates in several reactor iterations.
        starts, sizes, records = self._copy_range(from_s, to_s)
        offset = 0
        for start_s, size in zip(starts, sizes, strict=True):
            yield start_s, records[offset : offset + size]
            offset += size

    def to_columns(self, from_s: int, to_s: int) -> Columns:
        starts, sizes, records = self._copy_range(from_s, to_s)
        return Columns(pack_column(starts), pack_column(sizes), records)

    def _copy_range(self, from_s: int, to_s: int) -> tuple[array[int], array[int], bytes]:
        """Return the starts, the sizes and the joined bytes of the records that start in [from_s, to_s)."""
        first = bisect_left(self._starts, from_s)
        end = bisect_left(self._starts, to_s, lo=first)
        sizes = self._sizes[first:end]
        offset = sum(self._sizes[:first])
        records = bytes(self._records[offset : offset + sum(sizes)])
        return self._starts[first:end], sizes, records

    def restore_records(self, columns: Columns) -> None:
        """Append the records of the next keyframe, without those that the tier has already or had deleted."""
        starts = unpack_column("Q", columns.starts)
        sizes = unpack_column("I", columns.sizes)
        offset = 0
        for start_s, size in zip(starts, sizes, strict=True):
            if start_s == self.newest_s:
                # The previous keyframe was made before the end of this second.
                self.pop_newest()
            is_new = self.newest_s is None or start_s > self.newest_s
            if is_new and start_s >= self.restore_from_s:
                self.append_record(start_s, columns.records[offset : offset + size])
            offset += size

    def trim(self, before_s: int) -> None:
        """Delete the records that start before this second."""
        self._delete_oldest(bisect_left(self._starts, before_s))

    def delete_older_half(self) -> None:
        self._delete_oldest(divide_up(len(self._starts), 2))

    def _delete_oldest(self, count: int) -> None:
        if count:
            del self._records[: sum(self._sizes[:count])]
            del self._starts[:count]
            del self._sizes[:count]


class Series:
    """A time series with records of several widths."""

    def __init__(self, merge: Callable[[Iterable[bytes]], bytes], tiers: Sequence[tuple[int, int]] = TIERS) -> None:
        """
        :param merge: merges one or more records into one.
        :param tiers: the ``TierLimits``, the finest first.
        """
        self._merge = merge
        self._tiers = [_Tier(width_s, keep_s) for width_s, keep_s in tiers]
        self._finest = self._tiers[FINEST_TIER]

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size."""
        return sum(tier.memory_bytes for tier in self._tiers)

    @property
    def is_empty(self) -> bool:
        """True if there are no records."""
        return not self.memory_bytes

    def add_record(self, second: int, record: bytes) -> None:
        """Add a record for ``second``. If that has a record already, the two are merged."""
        if self._finest.newest_s == second:
            record = self._merge((self._finest.pop_newest(), record))
        self._finest.append_record(second, record)

    def compact(self, second: int, oldest_s: int) -> None:
        """Create coarse records from fine ones, and delete old records. Must be called regularly.

        :param second: the current second, which is not complete; earlier ones are.
        :param oldest_s: earlier records are not needed.
        """
        for fine, coarse in pairwise(self._tiers):
            through_s = round_down(second, coarse.width_s)
            if through_s > coarse.through_s:
                self._extend_tier(coarse, fine, through_s)
        for tier in self._tiers:
            # The record that contains ``oldest_s`` is still needed.
            needed_from_s = round_down(oldest_s, tier.width_s)
            tier.trim(max(second - tier.keep_s, needed_from_s))

    def _extend_tier(self, coarse: _Tier, fine: _Tier, through_s: int) -> None:
        """Complete ``coarse`` up to ``through_s``, by merging the records of ``fine``."""
        records = fine.records_between(coarse.through_s, through_s)
        for period, group in groupby(records, key=lambda start_and_record: start_and_record[0] // coarse.width_s):
            merged = self._merge(record for _, record in group)
            coarse.append_record(period * coarse.width_s, merged)
        coarse.through_s = through_s

    def shrink_to(self, max_bytes: int) -> bool:
        """Delete the older half of the largest tier until at most ``max_bytes`` are left. Return whether it had to."""
        has_deleted = False
        while self.memory_bytes > max_bytes and not self.is_empty:
            largest = max(self._tiers, key=lambda tier: tier.memory_bytes)
            largest.delete_older_half()
            has_deleted = True
        return has_deleted

    def read(self, from_s: int, to_s: int, step_s: int) -> Iterator[tuple[int, bytes]]:
        """Yield the start and the bytes of the records in [from_s, to_s), in order.

        No record crosses the boundary of a step. Wide records are preferred, because there are fewer of them.

        :param from_s: a multiple of ``step_s``.
        """
        for tier in reversed(self._tiers):
            if step_s % tier.width_s != 0:
                continue
            # A coarse tier ends early, and finer ones continue there. The finest has everything up to now.
            through_s = to_s if tier is self._finest else min(to_s, tier.through_s)
            if through_s > from_s:
                yield from tier.records_between(from_s, through_s)
                from_s = through_s

    # Keyframes. Complete records never change, so each keyframe contains only those that are not in earlier ones.

    def extent(self) -> SeriesExtent:
        """Return which times the tiers cover now."""
        return SeriesExtent(
            through_s=[tier.through_s for tier in self._tiers],
            from_s=[tier.oldest_s for tier in self._tiers],
        )

    def newest_record(self, second: int) -> bytes | None:
        """Return the record of ``second`` if it is the newest one of the series; else ``None``."""
        if self._finest.newest_s != second:
            return None
        return self._finest.newest_record()

    def unsaved_records(self, tier_index: int, to_s: int) -> Columns:
        """Return the records of a tier before ``to_s`` that are not in any keyframe yet."""
        tier = self._tiers[tier_index]
        return tier.to_columns(tier.saved_through_s, to_s)

    def all_records(self, tier_index: int, to_s: int) -> Columns:
        """Return all records of a tier before ``to_s``."""
        return self._tiers[tier_index].to_columns(0, to_s)

    def mark_saved(self, tier_index: int, to_s: int) -> None:
        """Mark the records of a tier before ``to_s`` as contained in keyframes."""
        self._tiers[tier_index].saved_through_s = to_s

    def restore_extent(self, extent: SeriesExtent, second: int) -> None:
        """Restore the extent; ``restore_records`` restores the records.

        :param second: the newest second. The next keyframe contains it again.
        """
        for tier, through_s, from_s in zip(self._tiers, extent.through_s, extent.from_s, strict=True):
            tier.through_s = through_s
            tier.saved_through_s = through_s
            tier.restore_from_s = from_s
        self._finest.saved_through_s = second

    def restore_records(self, tier_index: int, columns: Columns) -> None:
        """Restore the records of a tier from one keyframe. Call this for the oldest keyframe first."""
        self._tiers[tier_index].restore_records(columns)
