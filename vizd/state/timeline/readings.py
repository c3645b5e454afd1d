"""The fsync durations, write pressure and requests of a node: counted, and packed into a few bytes for each period.

No event is parsed. The fsyncs of a node follow each other in a window, so one search in their joined text finds the
durations. These are counted as text, and converted once a second.

Below 16 ms, each millisecond has its own bin. Above, each doubling is divided into eight bins, so the relative error of
a percentile is at most ``ERROR``. All u32 values need 240 bins, so the number of a bin fits into a byte.
"""

import math
import re
import struct
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, groupby
from operator import add
from typing import NamedTuple

from vizd.events.facet import Facet

__all__ = [
    "Operations",
    "Requests",
    "StorageReading",
    "merge_readings",
    "EXACT_MS",
    "FsyncTally",
    "BINS",
    "ERROR",
    "bin_of",
    "duration_slice",
    "middle_of",
    "percentiles",
]

_EXACT = 16
_SUB_BITS = 3
BINS = _EXACT + ((32 - 4) << _SUB_BITS)
ERROR = 1 / 16
"""Half the width of a bin, relative to its lower end."""


def bin_of(ms: int) -> int:
    """Return the bin of a duration of 0 to 2**32 - 1 milliseconds."""
    if ms < _EXACT:
        return ms
    octave = ms.bit_length() - 5
    return _EXACT + (octave << _SUB_BITS) + ((ms >> (octave + 1)) & 7)


def middle_of(number: int) -> int:
    """Return the middle of a bin in milliseconds, rounded down."""
    if number < _EXACT:
        return number
    octave, part = divmod(number - _EXACT, 1 << _SUB_BITS)
    width = 2 << octave
    return (8 + part) * width + (width - 1) // 2


_MIDDLES = tuple(map(middle_of, range(BINS)))


def percentiles(bins: Mapping[int, int], percents: Iterable[int]) -> list[int]:
    """Return percentiles by the nearest-rank method, in milliseconds. Each is the middle of its bin.

    :param bins: the number of durations in each bin; not empty.
    :param percents: 1 to 100.
    """
    numbers = sorted(bins)
    passed = list(accumulate(map(bins.__getitem__, numbers)))
    ranks = (-(-passed[-1] * percent // 100) for percent in percents)
    return [_MIDDLES[numbers[bisect_left(passed, rank)]] for rank in ranks]


_HEAD = struct.Struct("<IfBc")
"""The longest fsync in ms; the highest pressure, or NaN; the number of bins; the ``struct`` format of their counts."""
_WIDTHS = ((2**8, b"B"), (2**16, b"H"), (2**32, b"I"), (2**64, b"Q"))


_REQUESTS = struct.Struct("<4Qd")
"""``Requests``. It follows the counts of the bins, if the node has reported requests."""
_OPERATIONS = struct.Struct("<9Q")
"""``Operations``. It follows ``Requests``, if these were counted apart."""


class Operations(NamedTuple):
    """The sums of the Requests events that count writes and reads apart."""

    interval_ms: int
    writes_succeeded: int
    writes_not_leader: int
    writes_failed: int
    writes_unanswered: int
    reads_succeeded: int
    reads_not_leader: int
    reads_failed: int
    reads_unanswered: int

    def plus(self, other: "Operations | None") -> "Operations":
        """Return the sums of both."""
        return self if other is None else Operations(*map(add, self, other))

    def rates(self) -> dict[str, float]:
        """Return each count as a number per second, by its name."""
        counts = zip(self._fields[1:], self[1:], strict=True)
        return {name: round(count * 1_000 / self.interval_ms, 2) for name, count in counts}


class Requests(NamedTuple):
    """The sums of some Requests events. Rates refer to the time that was measured, not to that of the period."""

    interval_ms: int
    succeeded: int
    not_leader: int
    failed: int
    total_ms: float

    def plus(self, other: "Requests | None") -> "Requests":
        """Return the sums of both."""
        return self if other is None else Requests(*map(add, self, other))

    @property
    def answered(self) -> int:
        """The number of requests with any outcome."""
        return self.succeeded + self.not_leader + self.failed

    def per_second(self, count: int) -> float:
        """Return a number of these requests as a rate."""
        return round(count * 1_000 / self.interval_ms, 2)

    @property
    def mean_ms(self) -> float | None:
        """The mean duration; ``None`` if there was no request."""
        return round(self.total_ms / self.answered, 2) if self.answered else None


@dataclass(slots=True)
class StorageReading:
    """Describes one second or a longer period.

    :ivar bins: the number of fsyncs in each bin of ``histogram``.
    :ivar longest_ms: 0 if there was no fsync.
    :ivar pressure: the highest ratio of a WritePressureUpdate, an f32; ``None`` if there was none.
    :ivar requests: ``None`` if none were reported.
    :ivar operations: ``None`` if none of them were counted apart.
    """

    bins: dict[int, int] = field(default_factory=dict)
    longest_ms: int = 0
    pressure: float | None = None
    requests: Requests | None = None
    operations: Operations | None = None

    def add_packed(self, packed: bytes) -> None:
        """Add another reading, as returned by ``to_bytes``."""
        longest_ms, pressure, size, width = _HEAD.unpack_from(packed)
        if longest_ms > self.longest_ms:
            self.longest_ms = longest_ms
        if pressure == pressure and (self.pressure is None or pressure > self.pressure):
            self.pressure = pressure
        begin = _HEAD.size
        numbers = packed[begin : begin + size]
        end = begin + size + size * struct.calcsize(width)
        counts: Sequence[int] = packed[begin + size : end]
        if width != b"B":
            counts = struct.unpack(f"<{size}{width.decode()}", packed[begin + size : end])
        if end < len(packed):
            self.requests = Requests(*_REQUESTS.unpack_from(packed, end)).plus(self.requests)
        if end + _REQUESTS.size < len(packed):
            self.operations = Operations(*_OPERATIONS.unpack_from(packed, end + _REQUESTS.size)).plus(self.operations)
        bins = self.bins
        if bins:
            for number, count in zip(numbers, counts, strict=True):
                bins[number] = bins.get(number, 0) + count
        else:
            self.bins = dict(zip(numbers, counts, strict=True))

    def to_bytes(self) -> bytes:
        """Return the bytes for ``add_packed``: about 50 for a second with hundreds of fsyncs."""
        most = max(self.bins.values(), default=0)
        width = next(width for bound, width in _WIDTHS if most < bound)
        pressure = math.nan if self.pressure is None else self.pressure
        head = _HEAD.pack(self.longest_ms, pressure, len(self.bins), width)
        counts = struct.pack(f"<{len(self.bins)}{width.decode()}", *self.bins.values())
        requests = _REQUESTS.pack(*self.requests) if self.requests else b""
        operations = _OPERATIONS.pack(*self.operations) if self.operations else b""
        return head + bytes(self.bins) + counts + requests + operations

    def percentiles(self, *percents: int) -> list[int]:
        """Return percentiles of the fsyncs in ms, with a relative error of at most ``histogram.ERROR``.

        There must be at least one fsync.
        """
        return [min(found, self.longest_ms) for found in percentiles(self.bins, percents)]


def merge_readings(records: Iterable[bytes]) -> bytes:
    """Merge several packed readings into one."""
    reading = StorageReading()
    for record in records:
        reading.add_packed(record)
    return reading.to_bytes()


EXACT_MS = 32_768
"""Below this, the longest duration is exact; above, it is the middle of its bin in the histogram."""

_DIGITS = 10
"""The number of digits of the largest u32. A slice with a shorter number includes the colon before it."""
_find_durations = re.compile(rb'Fsync","ms":(\d+)').findall


def duration_slice(facet: Facet) -> slice:
    """Return the part of an fsync's fragment that ends with its duration. A colon precedes a short duration."""
    end = -len("}}}}") if facet.shard is None else -len(f'}}}}}},"shard":{facet.shard}}}')
    return slice(end - _DIGITS, end)


class FsyncTally:
    """Counts the fsyncs of one second."""

    def __init__(self, index_of: Callable[[int], int | None]) -> None:
        """:param index_of: returns the index of a node; ``None``: its fsyncs are not counted."""
        self._index_of = index_of
        self._counts: defaultdict[int, Counter[bytes]] = defaultdict(Counter)

    def count_fsyncs(self, facets: Iterable[Facet], fragments: Sequence[bytes]) -> None:
        """Count these events, which are fsyncs."""
        end = 0
        for nodes, run in groupby([facet.nodes for facet in facets]):
            begin, end = end, end + len(list(run))
            index = self._index_of(nodes[0])
            if index is not None and (durations := _find_durations(b"".join(fragments[begin:end]))):
                self._counts[index].update(durations)

    def take_counts(self) -> dict[int, tuple[dict[int, int], int]]:
        """Return the number of fsyncs in each bin and the longest in ms, by index, and reset them."""
        found: dict[int, tuple[dict[int, int], int]] = {}
        for index, counts in sorted(self._counts.items()):
            bins: dict[int, int] = defaultdict(int)
            durations = sorted(zip(map(int, counts), counts.values(), strict=True))
            for ms, count in durations:
                bins[bin_of(ms)] += count
            longest_ms = durations[-1][0]
            found[index] = bins, longest_ms if longest_ms < EXACT_MS else middle_of(bin_of(longest_ms))
        self._counts.clear()
        return found
