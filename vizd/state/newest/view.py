"""A view: the state at one position of the log, which does not change while further windows are folded.

It is read in slices, so that the reactor can do other work in between. There are two orders. ``View.slices`` has the
most important events first, for readers with a limit. ``slices_oldest_first`` has the order of time.
"""

import itertools
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from vizd.eventlog.window import Position
from vizd.events.facet import Facet
from vizd.state.newest.entries import EntryChain, EntryChunk, MatchingRows
from vizd.state.newest.leadership import ShardTerm
from vizd.state.nodes import Node

__all__ = ["ChainView", "Slice", "View", "slices_oldest_first"]

SLICE_ENTRIES = 512
"""The default number of entries that one step reads: one chunk."""


class Slice(NamedTuple):
    """Some events of the state, as columns of the same length.

    :ivar facets: for each event, the properties that filters test.
    :ivar fragments: each event as JSON.
    :ivar ends_ms: for each event, the latest end of all windows up to that of the event.
    """

    facets: Sequence[Facet]
    fragments: Sequence[bytes]
    ends_ms: Sequence[int]


@dataclass(frozen=True, slots=True)
class ChainView:
    """The entries of one class, as a view has them.

    :ivar chunks: all chunks, the oldest first.
    :ivar last_chunk_rows: the number of rows that the last chunk had when the view was made. It can have grown since.
    :ivar expired_before_ms: entries with an earlier end have expired; ``None``: entries do not expire.
    """

    chunks: tuple[EntryChunk, ...]
    last_chunk_rows: int
    expired_before_ms: int | None

    @classmethod
    def of(cls, entries: EntryChain, expired_before_ms: int | None = None) -> ChainView:
        """Return a view of the current entries."""
        chunks = entries.chunks()
        return cls(chunks, last_chunk_rows=len(chunks[-1]), expired_before_ms=expired_before_ms)

    @property
    def entry_count(self) -> int:
        """The number of entries, including those that were replaced."""
        return sum(map(len, self.chunks[:-1])) + self.last_chunk_rows


@dataclass(frozen=True, slots=True)
class View:
    """The state at one position of the log. Never changes.

    :ivar position: after the last window of the state.
    :ivar truncated: keys are missing because of the bounds, or because windows could not be read.
    :ivar nodes: the publishing nodes, by number.
    :ivar chains: the entries of transitions, phases and gauges.

    For keyframes:

    :ivar shard_terms: the terms of the shards, by key.
    :ivar latest_ms: the latest end of a window.
    :ivar is_permanently_truncated: a transition or a phase is missing, or windows could not be read.
    :ivar newest_missing_gauge_ms: the ``end_ms`` of the newest gauge that was deleted because of the bounds; ``None``:
        none was.
    """

    position: Position
    truncated: bool
    nodes: Mapping[int, Node]
    shard_terms: Mapping[bytes, ShardTerm] = field(repr=False)
    latest_ms: int
    is_permanently_truncated: bool
    newest_missing_gauge_ms: int | None
    chains: tuple[ChainView, ...] = field(repr=False)

    @property
    def as_of_ms(self) -> int | None:
        """The end of the last window; ``None`` before the first."""
        return self.position.end_ms

    @property
    def max_events(self) -> int:
        """An upper bound for the number of events. It also counts entries that are replaced or have expired."""
        return sum(chain_view.entry_count for chain_view in self.chains)

    def slices(self, count: int = SLICE_ENTRIES, matching: MatchingRows | None = None) -> Iterator[Slice]:
        """Return the newest event of each key: transitions, then phases, then gauges, the newest first in each class.

        Each step reads at most ``count`` entries of one chunk, in about 0.1 us each. Its slice has those that are not
        replaced, so it can be empty.

        If the caller releases the view, the iterator releases each chunk after reading it.

        :param matching: return only these rows; ``None``: all.
        """
        readers = [_ChainReader(chain_view, self.position.seq, count, matching) for chain_view in self.chains]
        return itertools.chain.from_iterable([reader.newest_first() for reader in readers])


class _ChainReader:
    """Reads the entries of one class once, in slices.

    It keeps no reference to the view, and none to a chunk that it has read. So a slow reader does not keep old chunks
    in memory longer than it needs them.
    """

    def __init__(self, chain_view: ChainView, seq: int, count: int, matching: MatchingRows | None) -> None:
        """
        :param seq: the seq of the view's last window.
        :param count: the most entries that are read for one slice.
        """
        self._unread_chunks = deque(chain_view.chunks)
        self._last_chunk_number = chain_view.chunks[-1].number
        self._last_chunk_rows = chain_view.last_chunk_rows
        self._expired_before_ms = chain_view.expired_before_ms
        self._seq = seq
        self._count = count
        self._rows_as_of = matching.rows_as_of if matching else EntryChunk.rows_as_of

    def newest_first(self) -> Iterator[Slice]:
        """Yield the slices, and the events in each, from the newest to the oldest."""
        while self._unread_chunks:
            chunk = self._unread_chunks.pop()
            rows = self._unexpired_rows(chunk)
            for end in range(rows.stop, rows.start, -self._count):
                start = max(rows.start, end - self._count)
                facets, fragments, ends_ms = self._rows_as_of(chunk, self._seq, slice(start, end))
                facets.reverse()
                fragments.reverse()
                ends_ms.reverse()
                yield Slice(facets, fragments, ends_ms)
            if rows.start > 0:
                # Some rows have expired, and so have all earlier chunks.
                return

    def oldest_first(self) -> Iterator[Slice]:
        """Yield the slices, and the events in each, from the oldest to the newest."""
        while self._unread_chunks:
            chunk = self._unread_chunks.popleft()
            rows = self._unexpired_rows(chunk)
            for start in range(rows.start, rows.stop, self._count):
                end = min(rows.stop, start + self._count)
                yield Slice(*self._rows_as_of(chunk, self._seq, slice(start, end)))

    def _unexpired_rows(self, chunk: EntryChunk) -> range:
        """Return the rows of a chunk that belong to the view and have not expired."""
        end = self._last_chunk_rows if chunk.number == self._last_chunk_number else len(chunk)
        if self._expired_before_ms is None:
            return range(end)
        return range(bisect_left(chunk.ends_ms, self._expired_before_ms, hi=end), end)


_EMPTY = Slice((), (), ())


class _MergeSource:
    """One class of events while ``slices_oldest_first`` merges it with the others.

    :ivar unmerged: the events that it has read, but not handed out yet.
    """

    def __init__(self, reader: _ChainReader) -> None:
        self._slices = reader.oldest_first()
        self.unmerged = _EMPTY

    def refill(self) -> bool:
        """Read the next slice, if no events are left. Return ``False`` at the end of the class."""
        if self.unmerged.facets:
            return True
        following = next(self._slices, None)
        if following is None:
            return False
        self.unmerged = following
        return True

    def take_until(self, until_ms: int) -> Slice:
        """Remove and return the unmerged events that end at or before this time."""
        events = self.unmerged
        end = bisect_right(events.ends_ms, until_ms)
        self.unmerged = Slice(events.facets[end:], events.fragments[end:], events.ends_ms[end:])
        return Slice(events.facets[:end], events.fragments[:end], events.ends_ms[:end])


def slices_oldest_first(view: View, matching: MatchingRows | None) -> Iterator[Slice]:
    """Yield the newest event of each key, the oldest of these events first. Slices can be empty.

    Each step reads at most ``SLICE_ENTRIES`` entries of each class. Only the entries that the step reads are copied, so
    a view of any size needs little memory. ``matching`` is as for ``View.slices``.
    """
    sources = [_MergeSource(_ChainReader(chain, view.position.seq, SLICE_ENTRIES, matching)) for chain in view.chains]
    while True:
        sources = [source for source in sources if source.refill()]
        if not sources:
            return
        if any(not source.unmerged.facets for source in sources):
            # The next event of a class is not known yet, and it may be the oldest.
            yield _EMPTY
            continue
        # No class has an unread event before this time, so the events up to it can be sorted.
        until_ms = min(source.unmerged.ends_ms[-1] for source in sources)
        yield _merge_by_time([source.take_until(until_ms) for source in sources])


def _merge_by_time(slices: Sequence[Slice]) -> Slice:
    joined = Slice._make(list(itertools.chain(*parts)) for parts in zip(*slices, strict=True))
    order = sorted(range(len(joined.ends_ms)), key=joined.ends_ms.__getitem__)
    return Slice._make([column[index] for index in order] for column in joined)
