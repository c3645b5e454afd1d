"""The free space of a disk, and how fast it is used up.

The trend follows the lowest free space so far, so space that compactions return again and again does not count. A
*fall* is a time in which that value sinks without a break. A single fall, such as a copy, is a trend only while it goes
on. Repeated falls are one, however short each is.
"""

from collections.abc import Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

import msgspec

from vizd.diagnosis.verdicts.phrases import duration_text

__all__ = ["SHARD_BYTES", "FreeSpace"]

SHARD_BYTES = 256 << 20
"""NoriKV allocates this much when it opens a shard."""
_TREND_MS = 600_000
"""The trend is that of this time."""
_MIN_TREND_MS = 60_000
_LASTING_MS = 120_000
"""A trend that has held for this time is no ordinary compaction."""
_SAMPLE_MS = 10_000
_FORESEEN_S = 86_400
"""The trend covers only some minutes, so no estimate reaches further than this."""


class _Sample(NamedTuple):
    at_ms: int
    free_bytes: int
    shards: int


class _Loss(NamedTuple):
    """By how much the lowest free space has sunk in some time."""

    size_bytes: int
    duration_ms: int


class FreeSpace(msgspec.Struct, array_like=True, frozen=True):
    """What the probes of a disk have measured.

    :ivar rate: the bytes per second that the disk loses; 0 if there is no such trend.
    :ivar samples: those of ``_TREND_MS``, the oldest first.
    """

    free_bytes: int = 0
    total_bytes: int = 0
    rate: float = 0
    samples: tuple[_Sample, ...] = ()

    @property
    def highest_bytes(self) -> int:
        """The most that was free in ``_TREND_MS``."""
        return max([self.free_bytes, *(sample.free_bytes for sample in self.samples)])

    @property
    def lasting_rate(self) -> float:
        """The part of ``rate`` that is expected to go on. A short, quick fall may be a copy or a compaction."""
        earlier = [sample for sample in self.samples if self.samples[-1].at_ms - sample.at_ms >= _LASTING_MS]
        if earlier and earlier[-1].free_bytes - self.free_bytes >= 0.9 * self.rate * _LASTING_MS / 1_000:
            return self.rate
        return min(self.rate, 1_000 * self.highest_bytes / _TREND_MS)

    @property
    def lasts_s(self) -> int | None:
        """The estimated seconds until the disk is full; ``None`` if that is not in sight."""
        if self.free_bytes >= self.rate * _FORESEEN_S:
            return None
        return int(self.free_bytes / self.rate)

    @property
    def text(self) -> str:
        """A clause such as "3.2 GiB are free, enough for about 5 min". It is rounded, so that it seldom changes."""
        mib = self.free_bytes >> 20
        size, unit = (mib, "MiB") if mib < 1_000 else (mib / 1_024, "GiB")
        free = f"{float(f'{size:.2g}'):,g} {unit} are free" if mib > 1 else "less than 2 MiB are free"
        if self.lasts_s is None:
            return free
        if self.lasts_s < 60:
            return f"{free}, enough for less than a minute"
        if self.lasts_s < 900:
            step_s = 60
        elif self.lasts_s < 5_400:
            step_s = 300
        else:
            step_s = 3_600
        return f"{free}, enough for about {duration_text(round(self.lasts_s / step_s) * step_s * 1_000)}"

    def measured(self, at_ms: int, free_bytes: int, total_bytes: int, shards: int) -> FreeSpace:
        """Return it after a further probe. ``shards`` is the number of shards that the node has now."""
        if self.samples and at_ms - self.samples[-1].at_ms < _SAMPLE_MS:
            return FreeSpace(free_bytes, total_bytes, self.rate, self.samples)
        kept = [sample for sample in self.samples if at_ms - sample.at_ms <= _TREND_MS]
        samples = (*kept, _Sample(at_ms, free_bytes, shards))
        return FreeSpace(free_bytes, total_bytes, _rate(_losses(_since_clean_up(samples))), samples)


def _since_clean_up(samples: Sequence[_Sample]) -> Sequence[_Sample]:
    """Return the samples after a single large rise, or else all. The lowest value before it would hide a new trend."""
    sizes = [sample.free_bytes for sample in samples]
    rises = [max(0, new - old) for old, new in pairwise([sizes[0], *sizes])]
    is_clean_up = max(rises) > max(sum(rises) / 2, (max(sizes) - min(sizes)) / 4)
    return samples[rises.index(max(rises)) :] if is_clean_up else samples


def _losses(samples: Sequence[_Sample]) -> list[_Loss]:
    """Return the loss between each two samples. The space for new shards is none: it is needed only once."""
    losses = []
    lowest_bytes = samples[0].free_bytes
    for index, sample in enumerate(samples[1:], start=1):
        # A shard is allocated and reported at slightly different times, so the neighbouring samples count too.
        nearby = samples[max(0, index - 2) : index + 2]
        allocated_bytes = max(0, nearby[-1].shards - nearby[0].shards) * SHARD_BYTES
        lost_bytes = max(0, lowest_bytes - sample.free_bytes - allocated_bytes)
        losses.append(_Loss(lost_bytes, sample.at_ms - samples[index - 1].at_ms))
        lowest_bytes = min(lowest_bytes, sample.free_bytes)
    return losses


def _rate(losses: Sequence[_Loss]) -> float:
    """Return the bytes per second of a fall that goes on, or of the time since the first fall, whichever is more."""
    if not _total(losses).size_bytes:
        return 0
    # Ordinary writes take a little space all the time. That must not join two falls.
    least_bytes = _total(losses).size_bytes / len(losses) / 2
    runs = [(falls, list(run)) for falls, run in groupby(losses, key=lambda loss: loss.size_bytes > least_bytes)]
    is_falling, newest_run = runs[-1]
    current_rate = _rate_without(newest_run, max(newest_run)) if is_falling else 0
    largest_run = max((run for _, run in runs), key=_total)
    # A fall that dwarfs all others has another cause, and is no repetition of them.
    if _total(largest_run).size_bytes > 0.8 * _total(losses).size_bytes:
        return max(current_rate, _rate([loss for _, run in runs if run is not largest_run for loss in run]))
    # The time before the free space first fell is not part of the trend.
    if not runs[0][0]:
        del runs[0]
    parts = [_total(run) for _, run in runs]
    # The time that led up to the first fall is not known, so that one is left out. So is one that may not recur.
    is_outlier = max(parts).size_bytes > 2 / 3 * _total(parts).size_bytes
    return max(current_rate, _rate_without(parts, max(parts) if is_outlier else parts[0]))


def _total(losses: Sequence[_Loss]) -> _Loss:
    return _Loss(sum(loss.size_bytes for loss in losses), sum(loss.duration_ms for loss in losses))


def _rate_without(losses: Sequence[_Loss], omitted: _Loss) -> float:
    """Return the bytes per second of some losses without one of them; 0 if they are too short for a trend."""
    total = _total(losses)
    if total.duration_ms < _MIN_TREND_MS or len(losses) == 1:
        return 0
    return 1_000 * (total.size_bytes - omitted.size_bytes) / (total.duration_ms - omitted.duration_ms)
