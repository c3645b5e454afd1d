"""The fsync durations and the write pressure of a node in a period, packed into a few bytes."""

import math
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from vizd.state.timeline.histogram import percentiles

__all__ = ["StorageReading", "merge_readings"]

_HEAD = struct.Struct("<IfBc")
"""The longest fsync in ms; the highest pressure, or NaN; the number of bins; the ``struct`` format of their counts."""
_WIDTHS = ((2**8, b"B"), (2**16, b"H"), (2**32, b"I"), (2**64, b"Q"))


@dataclass(slots=True)
class StorageReading:
    """Describes one second or a longer period.

    :ivar bins: the number of fsyncs in each bin of ``histogram``. :ivar longest_ms: 0 if there was no fsync.
    :ivar pressure: the highest ratio of a WritePressureUpdate, an f32; ``None`` if there was none.
    """

    bins: dict[int, int] = field(default_factory=dict)
    longest_ms: int = 0
    pressure: float | None = None

    def add_packed(self, packed: bytes) -> None:
        """Add another reading, as returned by ``to_bytes``."""
        longest_ms, pressure, size, width = _HEAD.unpack_from(packed)
        if longest_ms > self.longest_ms:
            self.longest_ms = longest_ms
        if pressure == pressure and (self.pressure is None or pressure > self.pressure):
            self.pressure = pressure
        begin = _HEAD.size
        numbers = packed[begin : begin + size]
        counts: Sequence[int] = packed[begin + size :]
        if width != b"B":
            counts = struct.unpack(f"<{size}{width.decode()}", packed[begin + size :])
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
        return head + bytes(self.bins) + counts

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
