"""Counts the durations of fsyncs for the timeline.

Most events are fsyncs, so this code is hot. Their tails (see ``vizd.events.json_layout``) are counted as text, and
converted to numbers once a second.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from typing import NamedTuple

from vizd.events.facet import Facet
from vizd.events.json_layout import duration_of, fsync_tails
from vizd.state.timeline.histogram import bin_of, middle_of

__all__ = ["EXACT_MS", "FsyncCounts", "FsyncTally"]

EXACT_MS = 32_768
"""Below this, the longest duration is reported exactly; from here on, as the middle of its bin in the histogram."""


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
        """For the index of each node, how often each duration has occurred, by its tail."""

    def count_fsyncs(self, facets: Iterable[Facet], fragments: Sequence[bytes]) -> None:
        """Count these events, which must be fsyncs. Each run of events about the same node is split at once."""
        end = 0
        for nodes, run in groupby([facet.nodes for facet in facets]):
            start = end
            end += len(list(run))
            index = self._index_of(nodes[0])
            if index is not None:
                self._durations[index].update(fsync_tails(fragments[start:end]))

    def take_counts(self) -> dict[int, FsyncCounts]:
        """Return the counts by the index of their node, and start again with none."""
        counts = {index: _to_histogram(durations) for index, durations in sorted(self._durations.items())}
        self._durations.clear()
        return {index: each for index, each in counts.items() if each.bins}


def _to_histogram(durations: Counter[bytes]) -> FsyncCounts:
    """Return the histogram of some fsyncs, from how often each tail has occurred. Invalid tails are ignored."""
    shortest_first = []
    for tail, count in durations.items():
        with suppress(ValueError):
            shortest_first.append((duration_of(tail), count))
    shortest_first.sort()
    bins: dict[int, int] = defaultdict(int)
    for ms, count in shortest_first:
        bins[bin_of(ms)] += count
    longest_ms = shortest_first[-1][0] if shortest_first else 0
    if longest_ms >= EXACT_MS:
        longest_ms = middle_of(bin_of(longest_ms))
    return FsyncCounts(bins, longest_ms)
