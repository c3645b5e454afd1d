"""A histogram of durations in milliseconds, from which percentiles are computed with a small relative error.

Below 16 ms, each millisecond has its own bin. Above, each doubling is divided into eight bins of equal width:

    ms     0  1  ...  15    16-17  18-19  ...  30-31    32-35  36-39  ...
    bin    0  1  ...  15    16     17     ...  23       24     25     ...

All u32 values need 240 bins, so the number of a bin fits into a byte.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping
from itertools import accumulate

from vizd.util.rounding import divide_up

__all__ = ["BINS", "ERROR", "bin_of", "middle_of", "percentiles"]

_EXACT_BITS = 4
_EXACT_BINS = 1 << _EXACT_BITS
_BINS_PER_DOUBLING = 8
BINS = _EXACT_BINS + (32 - _EXACT_BITS) * _BINS_PER_DOUBLING
"""The number of bins for all durations of 32 bits."""
ERROR = 1 / 16
"""The greatest relative error of a percentile: half the width of a bin, relative to its lower end."""


def bin_of(ms: int) -> int:
    """Return the bin of a duration of 0 to 2**32 - 1 milliseconds."""
    if ms < _EXACT_BINS:
        return ms
    # Doubling 0 is 16 to 31 ms, with bins of 2 ms.
    doubling = ms.bit_length() - _EXACT_BITS - 1
    width_ms = 2 << doubling
    offset = ms // width_ms - _BINS_PER_DOUBLING
    return _EXACT_BINS + doubling * _BINS_PER_DOUBLING + offset


def middle_of(bin_number: int) -> int:
    """Return the middle of a bin in milliseconds, rounded down."""
    if bin_number < _EXACT_BINS:
        return bin_number
    doubling, offset = divmod(bin_number - _EXACT_BINS, _BINS_PER_DOUBLING)
    width_ms = 2 << doubling
    lowest_ms = (_BINS_PER_DOUBLING + offset) * width_ms
    return lowest_ms + (width_ms - 1) // 2


_MIDDLES = tuple(map(middle_of, range(BINS)))


def percentiles(bins: Mapping[int, int], percents: Iterable[int]) -> list[int]:
    """Return percentiles by the nearest-rank method, in milliseconds. Each is the middle of its bin.

    :param bins: the number of durations in each bin; not empty.
    :param percents: 1 to 100.
    """
    bin_numbers = sorted(bins)
    running_totals = list(accumulate(map(bins.__getitem__, bin_numbers)))
    total = running_totals[-1]
    durations_ms = []
    for percent in percents:
        rank = divide_up(total * percent, 100)
        bin_number = bin_numbers[bisect_left(running_totals, rank)]
        durations_ms.append(_MIDDLES[bin_number])
    return durations_ms
