"""Converts the blocks of an incident file to those of a log.

A block is an ``index`` chunk, and the ``windows`` chunks after it that have its events. Its header is made from the
index when the file is loaded. The chunks stay compressed until a window is read.
"""

from array import array
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cache, cached_property, partial
from typing import Any

import msgspec

from vizd.eventlog.block import BlockHeader
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window, WindowDraft
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facet, FacetRow, Facets
from vizd.incident_file.chunks import PackedChunk
from vizd.incident_file.stored import Index

__all__ = ["OpenBlock", "Unpack", "WindowAt"]

WindowAt = Callable[[int, bool], Window]
"""Returns the window with this index in one block; its second argument is ``ExcerptLimits.needs_events``. It raises
``ValueError`` if the window is damaged."""
Unpack = Callable[[], WindowAt]
"""Decompresses one block. It raises ``ValueError`` if the block is damaged."""

_MAX_CHUNKS = 2
"""The events of one block are in at most so many chunks, because an export ends a block when a chunk is full."""
_WINDOW_BYTES = 100
"""The memory for a window in the header of its block."""
_SUBJECT_BYTES = 70
"""The memory for a node or a shard in the summary of a block."""


class _Events(msgspec.Struct):
    """An item of a ``windows`` chunk. A gap has neither field."""

    window_start: int | None = None
    events: list[msgspec.Raw] = []


_decode_event = msgspec.msgpack.Decoder(dict[str, Any]).decode
_decode_marks = msgspec.msgpack.Decoder(list[PublisherMark]).decode
_encode_json = msgspec.json.Encoder().encode


class OpenBlock:
    """A block whose chunks are being collected. The log does not keep this object: its unpacked index is large.

    :ivar chunks: the ``windows`` chunks. The loader appends them until ``is_complete``.
    """

    def __init__(self, index: Index, packed_index: PackedChunk, facets: Facets) -> None:
        """:param facets: shared by all blocks of the file. A facet is the kind and the subject of an event."""
        self.chunks: list[PackedChunk] = []
        self._index = index
        self._event_count = sum(sum(counts) for counts in index.counts)
        self._packed_index = packed_index
        self._facets = facets

    @property
    def is_complete(self) -> bool:
        """Whether the chunks have all events of the index, or no further chunk can belong to it."""
        event_count = sum(chunk.head.events for chunk in self.chunks)
        return event_count >= self._event_count or len(self.chunks) >= _MAX_CHUNKS

    @property
    def packed_bytes(self) -> int:
        """The size of the chunks."""
        return sum(len(chunk.body) for chunk in (self._packed_index, *self.chunks))

    def make_header(self, latest_before_ms: int) -> BlockHeader:
        """Return the header of the block.

        :param latest_before_ms: the latest end of all earlier windows.
        :raises ValueError: the index is not consistent.
        """
        index = self._index
        if not len(index.starts) == len(index.ends) == len(index.counts):
            raise ValueError("the index is not consistent")
        if len(set(map(len, index.counts))) > 1:
            raise ValueError("its windows have different numbers of types")
        if index.starts != sorted(set(index.starts)):
            raise ValueError("its windows are not in order")
        window_counts = index.counts
        if index.skipped:
            if len(index.skipped) != len(index.counts):
                raise ValueError("the index is not consistent")
            window_counts = list(map(_with_skipped, index.counts, index.skipped, strict=False))
        summary = index.summary
        subject_count = len(summary.nodes | summary.shards)
        return BlockHeader(
            before=index.before,
            latest_before_ms=latest_before_ms,
            origins=(),
            starts=array("Q", index.starts),
            ends=array("Q", index.ends),
            counts_by_type=array("I", [count for counts in window_counts for count in counts]),
            everything=summary,
            common=summary,
            memory_bytes=self.packed_bytes + _WINDOW_BYTES * len(index.starts) + _SUBJECT_BYTES * subject_count,
        )

    def make_unpacker(self, header: BlockHeader) -> Unpack:
        """Return the function that decompresses the block. It refers only to the compressed chunks.

        :param header: the result of ``make_header``.
        """
        return partial(_unpack, header, self._packed_index, self.chunks, self._facets)


def _with_skipped(counts: list[int], skipped: int) -> list[int]:
    """Return the counts of a window and, in the column of an unknown type, its skipped events."""
    missing_types = len(TYPES) - len(counts)
    return counts + [0] * missing_types + [skipped]


def _unpack(header: BlockHeader, packed_index: PackedChunk, chunks: Iterable[PackedChunk], facets: Facets) -> WindowAt:
    index = packed_index.items(Index)[0]
    return _UnpackedBlock(header, index, chunks, facets).window


class _UnpackedBlock:
    """A block that has been decompressed. Its windows and facets are decoded only when they are read."""

    def __init__(self, header: BlockHeader, index: Index, chunks: Iterable[PackedChunk], facets: Facets) -> None:
        self._header = header
        self._facet_indexes = _split_list(index.indexes)
        self._skipped = index.skipped
        self._marks = _split_list(index.marks)
        self._chunks = chunks
        facet_rows = _split_list(index.facets)

        @cache
        def facet_at(facet_index: int) -> Facet | None:
            row = msgspec.msgpack.decode(facet_rows[facet_index], type=FacetRow)
            return facets.facets_of_rows([row])[0]

        self._facet_at = facet_at

    @cached_property
    def _events_by_start(self) -> dict[int | None, list[msgspec.Raw]]:
        return {item.window_start: item.events for chunk in self._chunks for item in chunk.items(_Events)}

    def window(self, index: int, needs_events: bool) -> Window:
        """Return the window with this index in the block.

        :raises ValueError: it is damaged.
        """
        try:
            draft = self._draft(index) if needs_events else self._draft_without_events(index)
        except (LookupError, TypeError) as error:
            raise ValueError(f"a window cannot be read: {error!r}") from None
        if self._skipped and needs_events:
            draft = replace(draft, skipped=draft.skipped + self._skipped[index])
        before = self._header.position(index - 1)
        window = Window(before.seq + 1, draft.opened_ms, origin="", draft=draft, events_before=before.total_events)
        if window.position != self._header.position(index):
            raise ValueError("a window differs from its index")
        return window

    def _draft(self, index: int) -> WindowDraft:
        start_ms, end_ms = self._header.bounds(index)
        facet_indexes = msgspec.msgpack.decode(self._facet_indexes[index], type=list[int])
        packed_events = self._events_by_start.get(start_ms, ())
        # This runs for each event that is read, so it has no loop in Python.
        return WindowDraft.from_stored(
            opened_ms=start_ms,
            length_ms=end_ms - start_ms,
            facets=list(map(self._facet_at, facet_indexes)),
            fragments=list(map(_encode_json, map(_decode_event, packed_events))),
            marks=_decode_marks(self._marks[index]),
        )

    def _draft_without_events(self, index: int) -> WindowDraft:
        start_ms, end_ms = self._header.bounds(index)
        event_count = self._header.position(index).total_events - self._header.position(index - 1).total_events
        marks = _decode_marks(self._marks[index])
        return WindowDraft(start_ms, end_ms - start_ms, facets=(), fragments=(), marks=marks, skipped=event_count)


def _split_list(packed: msgspec.Raw) -> list[msgspec.Raw]:
    """Return the items of a list in MessagePack, without decoding them."""
    return msgspec.msgpack.decode(packed, type=list[msgspec.Raw])
