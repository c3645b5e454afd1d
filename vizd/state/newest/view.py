"""A view: the state at one position of the log, which does not change while further windows are folded.

``View.slices`` has the newest events first, because readers with a limit need these. The classes are merged here.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, compress

from vizd.eventlog.window import Position
from vizd.events.facet import Facet
from vizd.state.newest.entries import EntryChunk
from vizd.state.newest.leadership import ShardTerm
from vizd.state.nodes import Node

__all__ = ["ChainView", "Slice", "View", "slices_oldest_first"]


@dataclass(frozen=True, slots=True)
class Slice:
    """Events of a view, the newest first, as columns of the same length.

    :ivar ends_ms: for each event, the latest end of all windows up to that of the event.
    """

    facets: Sequence[Facet]
    fragments: Sequence[bytes]
    ends_ms: Sequence[int]


@dataclass(frozen=True, slots=True)
class ChainView:
    """The entries of one class.

    :ivar chunks: all chunks. The last one can have grown since.
    :ivar rows: the number of its rows in this view.
    :ivar fresh_ms: entries with an earlier end have expired; ``None``: entries do not expire.
    """

    chunks: tuple[EntryChunk, ...]
    rows: int
    fresh_ms: int | None


@dataclass(frozen=True, slots=True)
class View:
    """The state at one position of the log. Never changes.

    :ivar position: after the last window of the state.
    :ivar truncated: keys are missing because of the bounds, or because windows could not be read.
    :ivar nodes: the publishing nodes, by id.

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
        """The number of entries, including those that were replaced. The view has at most as many events."""
        return sum(sum(map(len, each.chunks[:-1])) + each.rows for each in self.chains)

    def slices(self, count: int = 512) -> Iterator[Slice]:
        """Yield the newest event of each key: transitions, then phases, then gauges, the newest first in each class.

        Each step reads at most ``count`` entries, which takes about 0.1 us each, and yields those that belong to the
        view. A slice can be empty. A slice does not extend over several chunks, so their size is a limit, too.

        If the caller releases the view, the iterator releases each chunk after reading it.
        """
        seq = self.position.seq
        walks = [_class_slices(list(each.chunks), each.rows, each.fresh_ms, seq, count) for each in self.chains]
        return chain.from_iterable(walks)


def _class_slices(
    chunks: list[EntryChunk], row_count: int, fresh_ms: int | None, seq: int, count: int
) -> Iterator[Slice]:
    """Yield the slices of one class, and remove the chunks from ``chunks``.

    :param row_count: the number of rows of the last chunk.
    :param seq: the seq of the view's last window.
    """
    while chunks:
        chunk = chunks.pop()
        fresh = 0 if fresh_ms is None else bisect_left(chunk.ends_ms, fresh_ms, 0, row_count)
        while row_count > fresh:
            rows = slice(max(fresh, row_count - count), row_count)
            row_count = rows.start
            live = list(map(seq.__lt__, chunk.replaced_by_seq[rows]))
            live.reverse()
            yield Slice(
                list(compress(reversed(chunk.facets[rows]), live)),
                list(compress(reversed(chunk.fragments[rows]), live)),
                list(compress(reversed(chunk.ends_ms[rows]), live)),
            )
        if fresh:
            return
        row_count = len(chunks[-1]) if chunks else 0


_EMPTY = Slice((), (), ())


def slices_oldest_first(view: View, count: int = 512) -> Iterator[Slice]:
    """Yield the newest event of each key, the oldest of these events first. Slices can be empty.

    Each step reads at most ``count`` entries of each class. Only the entries that the step reads are copied, so a view
    of any size needs little memory.
    """
    seq = view.position.seq
    readers = [_oldest_slices(deque(each.chunks), each.rows, each.fresh_ms, seq, count) for each in view.chains]
    parts = [_EMPTY] * len(readers)
    while readers:
        for at, part in reversed(list(enumerate(parts))):
            if not part.facets:
                following = next(readers[at], None)
                if following is None:
                    del readers[at], parts[at]
                else:
                    parts[at] = following
        if any(not part.facets for part in parts):
            yield _EMPTY
            continue
        # Each class has read its events up to this time, except those that its next slice may add at its end.
        until_ms = min((part.ends_ms[-1] for part in parts), default=0)
        facets: list[Facet] = []
        fragments: list[bytes] = []
        ends_ms: list[int] = []
        for at, part in enumerate(parts):
            end = bisect_right(part.ends_ms, until_ms)
            facets += part.facets[:end]
            fragments += part.fragments[:end]
            ends_ms += part.ends_ms[:end]
            parts[at] = Slice(part.facets[end:], part.fragments[end:], part.ends_ms[end:])
        order = sorted(range(len(ends_ms)), key=ends_ms.__getitem__)
        yield Slice([facets[at] for at in order], [fragments[at] for at in order], [ends_ms[at] for at in order])


def _oldest_slices(
    chunks: deque[EntryChunk], row_count: int, fresh_ms: int | None, seq: int, count: int
) -> Iterator[Slice]:
    """Yield the slices of one class, the oldest first, and remove the chunks from ``chunks``.

    :param row_count: the number of rows of the last chunk.
    :param seq: the seq of the view's last window.
    """
    while chunks:
        chunk = chunks.popleft()
        stop = len(chunk) if chunks else row_count
        begin = 0 if fresh_ms is None else bisect_left(chunk.ends_ms, fresh_ms, 0, stop)
        for first in range(begin, stop, count):
            rows = slice(first, min(stop, first + count))
            live = list(map(seq.__lt__, chunk.replaced_by_seq[rows]))
            yield Slice(
                list(compress(chunk.facets[rows], live)),
                list(compress(chunk.fragments[rows], live)),
                list(compress(chunk.ends_ms[rows], live)),
            )
