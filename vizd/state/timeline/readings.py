"""A reading: the fsync durations, the write pressure and the requests of one node in one period of the timeline.

The timeline keeps a reading for each node and second, so they are packed into a few bytes:

    header        the longest fsync, the highest pressure, the number of bins, and the format of their counts
    bins          one byte for each bin of the histogram that is not empty
    counts        the number of fsyncs in each of these bins, in the narrowest format that fits
    requests      only if the node has reported requests
    operations    only if these reports tell writes from reads
"""

import math
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from operator import add
from typing import NamedTuple

from vizd.state.timeline import histogram

__all__ = ["Operations", "Requests", "StorageReading", "merge_readings"]

_HEADER = struct.Struct("<IfBc")
"""The header as above. The pressure is NaN if there is none."""
_COUNT_FORMATS = ((2**8, b"B"), (2**16, b"H"), (2**32, b"I"), (2**64, b"Q"))
"""The formats of ``struct`` for counts, each with the first number that does not fit."""
_REQUESTS = struct.Struct("<4Qd")
"""The fields of ``Requests``."""
_OPERATIONS = struct.Struct("<9Q")
"""The fields of ``Operations``."""


class Requests(NamedTuple):
    """The sums of some Requests events.

    :ivar interval_ms: the time that these events have measured. Rates refer to it, not to the length of the period.
    :ivar total_ms: the sum of the durations of all requests.
    """

    interval_ms: int
    succeeded: int
    not_leader: int
    failed: int
    total_ms: float

    def plus(self, other: Requests | None) -> Requests:
        """Return the sums of both."""
        if other is None:
            return self
        return Requests(*map(add, self, other, strict=True))

    @property
    def answered(self) -> int:
        """The number of requests with any outcome."""
        return self.succeeded + self.not_leader + self.failed

    def per_second(self, count: int) -> float:
        """Return one of the counts as a number per second."""
        return _per_second(count, self.interval_ms)

    @property
    def mean_ms(self) -> float | None:
        """The mean duration; ``None`` if there was no request."""
        if not self.answered:
            return None
        return round(self.total_ms / self.answered, 2)


class Operations(NamedTuple):
    """The sums of those Requests events that tell writes from reads. ``interval_ms`` is their measured time."""

    interval_ms: int
    writes_succeeded: int
    writes_not_leader: int
    writes_failed: int
    writes_unanswered: int
    reads_succeeded: int
    reads_not_leader: int
    reads_failed: int
    reads_unanswered: int

    def plus(self, other: Operations | None) -> Operations:
        """Return the sums of both."""
        if other is None:
            return self
        return Operations(*map(add, self, other, strict=True))

    def rates(self) -> dict[str, float]:
        """Return each count as a number per second, by its name."""
        counts = self._asdict()
        interval_ms = counts.pop("interval_ms")
        return {name: _per_second(count, interval_ms) for name, count in counts.items()}


def _per_second(count: int, interval_ms: int) -> float:
    return round(count * 1_000 / interval_ms, 2)


@dataclass(slots=True)
class StorageReading:
    """The measurements of one node in one second, or in a longer period.

    :ivar bins: the number of fsyncs in each bin of ``histogram``.
    :ivar longest_ms: the longest fsync; 0 if there was none.
    :ivar pressure: the highest ratio of a WritePressureUpdate, an f32; ``None`` if there was none.
    :ivar requests: ``None`` if none were reported.
    :ivar operations: ``None`` if no report has told writes from reads.
    """

    bins: dict[int, int] = field(default_factory=dict)
    longest_ms: int = 0
    pressure: float | None = None
    requests: Requests | None = None
    operations: Operations | None = None

    def percentiles(self, *percents: int) -> list[int]:
        """Return percentiles of the fsyncs in ms, with a relative error of at most ``histogram.ERROR``.

        There must be at least one fsync.
        """
        # The middle of the last bin can be above the longest fsync.
        return [min(ms, self.longest_ms) for ms in histogram.percentiles(self.bins, percents)]

    def add_requests(self, requests: Requests, operations: Operations | None) -> None:
        """Add the counts of a Requests event."""
        self.requests = requests.plus(self.requests)
        if operations is not None:
            self.operations = operations.plus(self.operations)

    def to_bytes(self) -> bytes:
        """Return the packed reading: about 50 bytes for a second with hundreds of fsyncs."""
        highest_count = max(self.bins.values(), default=0)
        count_format = next(code for limit, code in _COUNT_FORMATS if highest_count < limit)
        pressure = math.nan if self.pressure is None else self.pressure
        packed = _HEADER.pack(self.longest_ms, pressure, len(self.bins), count_format)
        packed += bytes(self.bins.keys())
        packed += struct.pack(f"<{len(self.bins)}{count_format.decode()}", *self.bins.values())
        if self.requests is not None:
            packed += _REQUESTS.pack(*self.requests)
        if self.operations is not None:
            packed += _OPERATIONS.pack(*self.operations)
        return packed

    def add_packed(self, packed: bytes) -> None:
        """Add another reading, as returned by ``to_bytes``. Hot: an answer calls this for each record of each node."""
        longest_ms, pressure, bin_count, count_format = _HEADER.unpack_from(packed)
        if longest_ms > self.longest_ms:
            self.longest_ms = longest_ms
        if not math.isnan(pressure) and (self.pressure is None or pressure > self.pressure):
            self.pressure = pressure

        counts_offset = _HEADER.size + bin_count
        requests_offset = counts_offset + bin_count * struct.calcsize(count_format)
        operations_offset = requests_offset + _REQUESTS.size

        bin_numbers = packed[_HEADER.size : counts_offset]
        packed_counts = packed[counts_offset:requests_offset]
        # Counts of one byte need no unpacking.
        counts: Sequence[int] = packed_counts
        if count_format != b"B":
            counts = struct.unpack(f"<{bin_count}{count_format.decode()}", packed_counts)
        bins = self.bins
        if bins:
            for bin_number, count in zip(bin_numbers, counts, strict=True):
                bins[bin_number] = bins.get(bin_number, 0) + count
        else:
            self.bins = dict(zip(bin_numbers, counts, strict=True))

        if requests_offset < len(packed):
            requests = Requests(*_REQUESTS.unpack_from(packed, requests_offset))
            self.requests = requests.plus(self.requests)
        if operations_offset < len(packed):
            operations = Operations(*_OPERATIONS.unpack_from(packed, operations_offset))
            self.operations = operations.plus(self.operations)


def merge_readings(records: Iterable[bytes]) -> bytes:
    """Merge several packed readings into one."""
    reading = StorageReading()
    for record in records:
        reading.add_packed(record)
    return reading.to_bytes()
