"""Time series of records: one per second for recent times, and coarser ones for older times.

A record is of type bytes. The creator of a series provides the function that merges several records. Times are whole
seconds since the Unix epoch and never decrease.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby

import msgspec

from vizd.state.codec import pack_column, unpack_column

__all__ = ["TIERS", "Columns", "SeriesExtent", "Series", "finest_width_s", "MAX_STEPS", "Steps", "steps_of"]

TIERS = ((1, 7 * 60), (5, 21 * 60), (10, 130 * 60), (60, 25 * 3600))
"""For each tier, the width of a record and how long records are kept, in seconds. Each width divides the next one.

The built-in page shows 5, 15 and 60 minutes in about 200 steps: these are 300, 180 and 360 records. Records are kept a
little longer, for steps that begin before the range and for answers that take some time.
"""
_MARGIN_S = 60
_RECORD_BYTES = 8 + 4
"""The size of a record's start and size, in addition to its bytes."""

Columns = tuple[bytes, bytes, bytes]
"""The records of a tier in a keyframe: their starts, their sizes, and their joined bytes."""
_NO_RECORDS_S = 2**63
"""The ``from_s`` of a tier without records: later than any record."""


class SeriesExtent(msgspec.Struct, array_like=True):
    """The extent of a series, without its records.

    :ivar through_s: for each tier, see ``_Tier``.
    :ivar from_s: for each tier, the start of its oldest record.
    """

    through_s: list[int]
    from_s: list[int]


def finest_width_s(age_s: int) -> int:
    """Return the width in seconds of the finest records that are still available at this age."""
    return next((width for width, keep_s in TIERS if age_s <= keep_s - _MARGIN_S), TIERS[-1][0])


class _Tier:
    """The records of one width.

    :ivar through_s: the tier is complete up to this second.
    :ivar saved_s: keyframes are complete up to this second.
    :ivar from_s: older records are not restored from keyframes.
    """

    def __init__(self, width_s: int, keep_s: int) -> None:
        self.width_s = width_s
        self.keep_s = keep_s
        self.through_s = self.saved_s = self.from_s = 0
        self._starts = array("Q")
        self._sizes = array("I")
        self._records = bytearray()

    @property
    def newest_s(self) -> int | None:
        return self._starts[-1] if self._starts else None

    @property
    def oldest_s(self) -> int | None:
        return self._starts[0] if self._starts else None

    @property
    def memory_bytes(self) -> int:
        return len(self._records) + len(self._starts) * _RECORD_BYTES

    def append_record(self, start_s: int, record: bytes) -> None:
        self._starts.append(start_s)
        self._sizes.append(len(record))
        self._records += record

    def pop_newest(self) -> bytes:
        """Remove and return the newest record."""
        self._starts.pop()
        begin = len(self._records) - self._sizes.pop()
        record = bytes(self._records[begin:])
        del self._records[begin:]
        return record

    def records_between(self, from_s: int, to_s: int) -> Iterator[tuple[int, bytes]]:
        first = bisect_left(self._starts, from_s)
        behind = bisect_left(self._starts, to_s, first)
        begin = sum(self._sizes[:first])
        end = begin + sum(self._sizes[first:behind])
        # Copied, because records are added and deleted while a reader iterates in several reactor iterations.
        starts, sizes, records = self._starts[first:behind], self._sizes[first:behind], bytes(self._records[begin:end])
        at = 0
        for start_s, size in zip(starts, sizes, strict=True):
            yield start_s, records[at : at + size]
            at += size

    def to_columns(self, from_s: int, to_s: int) -> Columns:
        found = list(self.records_between(from_s, to_s))
        starts = array("Q", [start_s for start_s, _ in found])
        sizes = array("I", [len(record) for _, record in found])
        return pack_column(starts), pack_column(sizes), b"".join(record for _, record in found)

    def restore_records(self, columns: Columns) -> None:
        starts, sizes = unpack_column("Q", columns[0]), unpack_column("I", columns[1])
        begin = 0
        for start_s, size in zip(starts, sizes, strict=True):
            if start_s == self.newest_s:  # The previous keyframe was made before the end of this second.
                self.pop_newest()
            if start_s >= self.from_s and (self.newest_s is None or start_s > self.newest_s):
                self.append_record(start_s, columns[2][begin : begin + size])
            begin += size

    def trim(self, before_s: int) -> None:
        self._delete_oldest(bisect_left(self._starts, before_s))

    def delete_older_half(self) -> None:
        self._delete_oldest((len(self._starts) + 1) // 2)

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
        """
        self._merge = merge
        self._tiers = [_Tier(*tier) for tier in tiers]

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size."""
        return sum(tier.memory_bytes for tier in self._tiers)

    @property
    def is_empty(self) -> bool:
        """True if there are no records."""
        return not self.memory_bytes

    def add_record(self, second: int, record: bytes) -> None:
        """Merge a record into that of the newest second, or append it for a later second."""
        finest = self._tiers[0]
        if finest.newest_s == second:
            record = self._merge((finest.pop_newest(), record))
        finest.append_record(second, record)

    def compact(self, second: int, oldest_s: int) -> None:
        """Create coarse records from fine ones, and delete old records. Must be called regularly.

        :param second: the current second, which is not complete; earlier ones are.
        :param oldest_s: earlier records are not needed.
        """
        through_s = second
        for fine, coarse in zip(self._tiers, self._tiers[1:], strict=False):
            width_s = coarse.width_s
            through_s -= through_s % width_s
            if through_s > coarse.through_s:
                fresh = fine.records_between(coarse.through_s, through_s)
                for start_s, group in groupby(fresh, key=lambda each: each[0] - each[0] % width_s):
                    coarse.append_record(start_s, self._merge(record for _, record in group))
                coarse.through_s = through_s
        for tier in self._tiers:
            tier.trim(max(second - tier.keep_s, oldest_s - oldest_s % tier.width_s))

    def shrink_to(self, max_bytes: int) -> None:
        """Delete the older half of the largest tier, until the series has at most ``max_bytes`` bytes."""
        while self.memory_bytes > max_bytes and not self.is_empty:
            max(self._tiers, key=lambda tier: tier.memory_bytes).delete_older_half()

    def read(self, from_s: int, to_s: int, step_s: int) -> Iterator[tuple[int, bytes]]:
        """Yield the start and the bytes of the records in [from_s, to_s), in order.

        Their widths divide ``step_s``. Wide records are preferred.

        :param from_s: a multiple of ``step_s``.
        """
        for tier in reversed(self._tiers):
            if step_s % tier.width_s == 0:
                through_s = to_s if tier is self._tiers[0] else min(to_s, tier.through_s)
                if through_s > from_s:
                    yield from tier.records_between(from_s, through_s)
                    from_s = through_s

    # Keyframes. Complete records never change, so each keyframe contains only those that are not in earlier ones.

    def extent(self) -> SeriesExtent:
        """Return the current extent."""
        tiers = self._tiers
        oldest_s = [tier.oldest_s for tier in tiers]
        return SeriesExtent(
            [tier.through_s for tier in tiers], [_NO_RECORDS_S if each is None else each for each in oldest_s]
        )

    def newest_record(self, second: int) -> bytes | None:
        """Return the current record of the newest second; ``None`` if that is not ``second``."""
        finest = self._tiers[0]
        if finest.newest_s != second:
            return None
        record = finest.pop_newest()
        finest.append_record(second, record)
        return record

    def unsaved_records(self, tier: int, to_s: int) -> Columns:
        """Return the records of a tier before ``to_s`` that are not in any keyframe yet."""
        return self._tiers[tier].to_columns(self._tiers[tier].saved_s, to_s)

    def all_records(self, tier: int, to_s: int) -> Columns:
        """Return all records of a tier before ``to_s``."""
        return self._tiers[tier].to_columns(0, to_s)

    def mark_saved(self, tier: int, to_s: int) -> None:
        """Mark the records of a tier before ``to_s`` as contained in keyframes."""
        self._tiers[tier].saved_s = to_s

    def restore_extent(self, extent: SeriesExtent, second: int) -> None:
        """Restore the extent; ``restore_records`` restores the records.

        :param second: the newest second. The next keyframe contains it again.
        """
        for tier, through_s, from_s in zip(self._tiers, extent.through_s, extent.from_s, strict=True):
            tier.through_s = tier.saved_s = through_s
            tier.from_s = from_s
        self._tiers[0].saved_s = second

    def restore_records(self, tier: int, columns: Columns) -> None:
        """Restore records of a tier, beginning with the oldest keyframe."""
        self._tiers[tier].restore_records(columns)


MAX_STEPS = 3_600
_USUAL_STEPS = 240
_WIDTHS_S = (1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 21_600, 43_200, 86_400)


@dataclass(frozen=True, slots=True)
class Steps:
    """Step ``i`` is [from_s + i * step_s, from_s + (i + 1) * step_s), in seconds since the Unix epoch.

    ``from_s`` is a multiple of ``step_s``.
    """

    from_s: int
    step_s: int
    count: int

    @property
    def to_s(self) -> int:
        """The end of the last step."""
        return self.from_s + self.step_s * self.count

    def index(self, second: int) -> int:
        """Return the index of the step that contains ``second``."""
        return (second - self.from_s) // self.step_s


def steps_of(from_ms: int, to_ms: int, step_ms: int | None, width_at: Callable[[int], int]) -> Steps:
    """Return the steps that cover [from_ms, to_ms).

    :param step_ms: rounded up to a multiple of the width of the records. Default: a round number of seconds for which
        at most ``_USUAL_STEPS`` full steps fit into the range.
    :param width_at: returns the width in seconds of the finest records that are available for a second.
    :raises ValueError: there would be more than ``MAX_STEPS`` steps.
    """
    first_s = from_ms // 1_000
    width_s = width_at(first_s)
    while True:
        step_s = (
            _default_step_s(to_ms - from_ms, width_s) if step_ms is None else _rounded_up(-(-step_ms // 1_000), width_s)
        )
        from_s = first_s - first_s % step_s
        wider_s = width_at(from_s)
        if step_s % wider_s == 0:
            break
        width_s = wider_s
    count = -(-(to_ms - from_s * 1_000) // (step_s * 1_000)) if to_ms > from_ms else 0
    if count > MAX_STEPS:
        least_ms = -(-(to_ms - from_ms) // (MAX_STEPS - 1))
        raise ValueError(
            f"step_ms: {step_ms} results in {count} steps for {to_ms - from_ms} ms, but {MAX_STEPS} is the maximum:"
            f" use {_rounded_up(least_ms, 1_000)} or more"
        )
    return Steps(from_s, step_s, count)


def _default_step_s(range_ms: int, width_s: int) -> int:
    for step_s in _WIDTHS_S:
        if step_s % width_s == 0 and step_s * 1_000 * _USUAL_STEPS >= range_ms:
            return step_s
    return _rounded_up(-(-range_ms // (_USUAL_STEPS * 1_000)), _WIDTHS_S[-1])


def _rounded_up(value: int, unit: int) -> int:
    return -(-value // unit) * unit
