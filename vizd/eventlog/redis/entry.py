"""The format of a window in the Redis stream. An entry has two lines of text, and then compressed MessagePack:

    1 seq events-before end-before start end origin number    assigned by Redis; 1 is the version of the format
    wal compaction lsm raft swim shard cache heat             the number of events of each type
    marks, facets, facet of each event, events, silences      MessagePack

``number`` counts the windows that the daemon ``origin`` has appended. ``end-before`` is - for the first window.
"""

import sys
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

import msgspec
from twisted.logger import Logger

from vizd.eventlog.block import FacetTable
from vizd.eventlog.window import (
    Position,
    PublisherMark,
    SilenceRequest,
    Window,
    WindowDraft,
    count_by_type,
    split_events,
)
from vizd.eventlog.zstd import compress, decompress
from vizd.events.facet import FacetRow, Facets

__all__ = ["EntryDecoder", "StoredEntry", "pack_draft", "without_nodes"]

_logger = Logger("vizd.entry")

_HEADER_FIELDS = 8


class _Packed(msgspec.Struct, array_like=True):
    """The content of a window.

    :ivar silences: not among the marks, where the first versions would report them as refused processes. Daemons of
        all earlier versions ignore a further item.
    """

    marks: list[PublisherMark]
    facets: list[FacetRow]
    places: list[int]
    text: bytes
    silences: list[SilenceRequest] = []


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Packed).decode


@dataclass(frozen=True, slots=True)
class StoredEntry:
    """An entry whose window is still compressed.

    :ivar before: the position before the window.
    :ivar origin: the daemon that appended the window.
    :ivar number: see the module.
    :ivar counts: see ``Window``; for the types of the version that wrote the entry.
    """

    before: Position
    start_ms: int
    end_ms: int
    origin: str
    number: int
    counts: Sequence[int]
    packed: bytes

    @classmethod
    def parse(cls, entry: bytes) -> "StoredEntry":
        """Parse an entry of the stream.

        :raises ValueError: the entry is invalid.
        """
        header, counts, content = entry.split(b"\n", 2)
        fields = header.decode().split(" ")
        if len(fields) != _HEADER_FIELDS or fields[0] != "1":
            raise ValueError("it is not a window in a format that this version can read")
        _, seq, events, before_ms, start_ms, end_ms, origin, number = fields
        before = Position(int(seq) - 1, int(events), None if before_ms == "-" else int(before_ms))
        return cls(
            before, int(start_ms), int(end_ms), sys.intern(origin), int(number), [*map(int, counts.split())], content
        )

    def make_window(self, draft: WindowDraft) -> Window:
        """Return the window with the content of ``draft``."""
        placed = WindowDraft(self.start_ms, self.end_ms - self.start_ms, draft.facets, draft.fragments, draft.marks)
        return Window(self.before.seq + 1, self.start_ms, self.origin, placed, self.before.total_events)


def pack_draft(draft: WindowDraft) -> bytes:
    """Return the part of the entry that the daemon creates: all but the first line."""
    table = FacetTable()
    places = [table[facet] for facet in draft.facets]
    rows = [facet.to_row() for facet in table.facets]
    counts = " ".join(map(str, count_by_type(Counter(draft.facets).items())))
    marks = [mark for mark in draft.marks if mark.silence is None]
    silences = [mark.silence for mark in draft.marks if mark.silence is not None]
    content = compress(_encode(_Packed(marks, rows, places, b",".join(draft.fragments), silences)))
    return counts.encode() + b"\n" + content


class EntryDecoder:
    """Decode the windows of entries. A window that can't be decoded is treated as empty, and the error is logged."""

    def __init__(self) -> None:
        self._facets = Facets()

    def decode_draft(self, stored: StoredEntry) -> WindowDraft:
        """Return the content of the window."""
        try:
            content = _decode(decompress(stored.packed))
            table = self._facets.facets_of_rows(content.facets)
            events = split_events(content.text)
            facets = [table[place] for place in content.places]
            if len(facets) != len(events):
                raise ValueError(f"{len(events)} events but {len(facets)} facets")
        except Exception as why:  # Of zstd or MessagePack, or for a kind that only a newer daemon knows.
            _logger.error(
                "window {seq} of daemon {origin} can't be read and is treated as empty: {why}",
                seq=stored.before.seq + 1,
                origin=stored.origin,
                why=f"{type(why).__name__}: {why}",
            )
            return WindowDraft(stored.start_ms, 0, [], [], [])
        marks = content.marks + [request.to_mark() for request in content.silences]
        return WindowDraft(stored.start_ms, 0, facets, events, marks)


def without_nodes(draft: WindowDraft, nodes: Collection[int]) -> WindowDraft:
    """Return ``draft`` without the marks and events of these nodes. Marks that do not describe a stream are
    kept.
    """
    marks: list[PublisherMark] = []
    facets: list[Any] = []
    fragments: list[bytes] = []
    events = iter(zip(draft.facets, draft.fragments, strict=True))
    for mark in draft.marks:
        of_mark = list(islice(events, mark.events))
        if not mark.is_of_stream or mark.publisher.node not in nodes:
            marks.append(mark)
            facets += [facet for facet, _ in of_mark]
            fragments += [fragment for _, fragment in of_mark]
    for facet, fragment in events:  # Events without a mark.
        facets.append(facet)
        fragments.append(fragment)
    return WindowDraft(draft.opened_ms, draft.length_ms, facets, fragments, marks)
