"""Read a view in the order of its windows, the oldest first.

``View.slices`` has the newest events first, because readers with a limit need these. The classes are merged here.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator
from itertools import compress

from vizd.events.facet import Facet
from vizd.state.newest.entries import Chunk
from vizd.state.newest.view import Slice, View

__all__ = ["slices_oldest_first"]

_EMPTY = Slice((), (), ())


def slices_oldest_first(view: View, count: int = 512) -> Iterator[Slice]:
    """Yield the newest event of each key, the oldest of these events first. Slices can be empty.

    Each step reads at most ``count`` entries of each class. Only the entries that the step reads are copied, so a view
    of any size needs little memory.
    """
    seq = view.position.seq
    readers = [_class_slices(deque(each.chunks), each.rows, each.fresh_ms, seq, count) for each in view.chains]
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


def _class_slices(chunks: deque[Chunk], row_count: int, fresh_ms: int | None, seq: int, count: int) -> Iterator[Slice]:
    """Yield the slices of one class, the oldest first, and remove the chunks from ``chunks``.

    :param row_count: the number of rows of the last chunk. :param seq: the seq of the view's last window.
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
