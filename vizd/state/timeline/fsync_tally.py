"""Reads the durations of fsyncs without parsing their JSON: all of them for the timeline, single ones for other folds.

Most events are fsyncs, so this code is hot. The fsyncs of a node follow each other in a window, and their joined text
is split after each duration. The ends of the parts are counted as text, and converted to numbers once a second.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from vizd.events.facet import Facet
from vizd.state.timeline.histogram import bin_of, middle_of

__all__ = ["EXACT_MS", "FsyncCounts", "FsyncTally", "duration_slice"]

EXACT_MS = 32_768
"""Below this, the longest duration is reported exactly; from here on, as the middle of its bin in the histogram."""

_U32_DIGITS = 10
"""The digits of the longest possible duration."""
_end_of = itemgetter(slice(-_U32_DIGITS, None))


class FsyncCounts(NamedTuple):
    """The fsyncs of one node.

    :ivar bins: their number in each bin of ``histogram``.
    """

    bins: dict[int, int]
    longest_ms: int


class FsyncTally:
    """Counts the fsyncs of one second, by node."""

    def __init__(self, index_of: Callable[[int], int | None]) -> None:
        """:param index_of: returns the index of a node in the timeline; ``None``: its fsyncs are not counted."""
        self._index_of = index_of
        self._durations: defaultdict[int, Counter[bytes]] = defaultdict(Counter)
        """For the index of each node, how often each duration has occurred, by a text such as ``nc","ms":7``."""

    def count_fsyncs(self, facets: Iterable[Facet], fragments: Sequence[bytes]) -> None:
        """Count these events, which must be fsyncs. Each run of events about the same node is split at once."""
        end = 0
        for nodes, run in groupby([facet.nodes for facet in facets]):
            start = end
            end += len(list(run))
            index = self._index_of(nodes[0])
            if index is not None:
                # Only the duration is followed by three braces. The last part is the rest of the last event.
                parts = b"".join(fragments[start:end]).split(b"}}}")
                self._durations[index].update(map(_end_of, parts[:-1]))

    def take_counts(self) -> dict[int, FsyncCounts]:
        """Return the counts by the index of their node, and start again with none."""
        counts = {index: _to_histogram(durations) for index, durations in sorted(self._durations.items())}
        self._durations.clear()
        return {index: each for index, each in counts.items() if each.bins}


def _to_histogram(durations: Counter[bytes]) -> FsyncCounts:
    """Return the histogram of some fsyncs.

    :param durations: how often each duration has occurred, by a text that ends with it. Others are ignored.
    """
    texts = ((end.rpartition(b":")[-1], count) for end, count in durations.items())
    shortest_first = sorted((int(text), count) for text, count in texts if text.isdigit())
    bins: dict[int, int] = defaultdict(int)
    for ms, count in shortest_first:
        bins[bin_of(ms)] += count
    longest_ms = shortest_first[-1][0] if shortest_first else 0
    if longest_ms >= EXACT_MS:
        longest_ms = middle_of(bin_of(longest_ms))
    return FsyncCounts(bins, longest_ms)


def duration_slice(facet: Facet) -> slice:
    """Return the slice of an fsync's JSON that ends with its duration. It is the same for all fsyncs with this facet.

    The slice is long enough for any duration, so it usually starts with other text, as in ``nc","ms":7``. The duration
    is what follows the last colon, or the whole slice if that has no colon.
    """
    # The duration is the last value of the event. Only the shard can follow it.
    after_duration = "}}}}"
    if facet.shard is not None:
        after_duration = '}}},"shard":' + str(facet.shard) + "}"
    end = -len(after_duration)
    return slice(end - _U32_DIGITS, end)
