"""A histogram of durations with a limited relative error.

Below 16 ms, each millisecond has its own bin. Above, each doubling is divided into eight bins, so the relative error of
a percentile is at most ``ERROR``. All u32 values need 240 bins, so the number of a bin fits into a byte.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping
from itertools import accumulate

__all__ = ["BINS", "ERROR", "bin_of", "middle_of", "percentiles"]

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

    :param bins: the number of durations in each bin; not empty. :param percents: 1 to 100.
    """
    numbers = sorted(bins)
    passed = list(accumulate(map(bins.__getitem__, numbers)))
    ranks = (-(-passed[-1] * percent // 100) for percent in percents)
    return [_MIDDLES[numbers[bisect_left(passed, rank)]] for rank in ranks]
