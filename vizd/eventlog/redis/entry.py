"""The format of a window in the Redis stream. An entry has two lines of text, and then compressed MessagePack:

    1 seq events-before end-before start end origin number    assigned by Redis; 1 is the version of the format
    wal compaction lsm raft ...                               the number of events of each type of the catalogue
    marks, facets, facet of each event, events, silences,     MessagePack
    requests

``events-before`` and ``end-before`` describe the position before the window; the latter is ``-`` for the first window.
``number`` counts the windows that the daemon ``origin`` has appended. Marks say what happened to the streams of the
publishers, and a facet has the properties of an event that filters test.
"""

import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

import msgspec
from twisted.logger import Logger

from vizd.eventlog.block import FacetTable
from vizd.eventlog.marks import PublisherMark, SilenceRequest
from vizd.eventlog.requests import decode_carried, encode_requests
from vizd.eventlog.window import Position, Window, WindowDraft, count_by_type
from vizd.eventlog.zstd import compress, decompress
from vizd.events.facet import FacetRow, Facets
from vizd.events.json_layout import split_events

__all__ = ["EntryDecoder", "StoredEntry", "pack_draft"]

_logger = Logger("vizd.entry")

_VERSION = "1"
_HEADER_FIELDS = 8


class _Packed(msgspec.Struct, array_like=True):
    """The content of a window. It is stored as an array, so the fields must keep their order.

    :ivar facet_indexes: for each event, the index of its facet in ``facets``.
    :ivar text: the JSON of all events, separated by commas.
    :ivar silences: the marks about silences. Among ``marks``, the first versions would take them for refused processes.
    :ivar requests: the encoded requests of operators.
    """

    marks: list[PublisherMark]
    facets: list[FacetRow]
    facet_indexes: list[int]
    text: bytes
    silences: list[SilenceRequest] = []
    requests: list[bytes] = []


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Packed).decode


@dataclass(frozen=True, slots=True)
class StoredEntry:
    """An entry whose window is still compressed.

    :ivar before: the position before the window.
    :ivar origin: the daemon that appended the window.
    :ivar number: counts the windows of this daemon.
    :ivar counts: the number of events of each type, for the types of the version that wrote the entry.
    :ivar packed: the compressed MessagePack.
    """

    before: Position
    start_ms: int
    end_ms: int
    origin: str
    number: int
    counts: Sequence[int]
    packed: bytes

    @classmethod
    def parse(cls, entry: bytes) -> StoredEntry:
        """Parse an entry of the stream.

        :raises ValueError: the entry is invalid.
        """
        header, counts, packed = entry.split(b"\n", 2)
        fields = header.decode().split(" ")
        if len(fields) != _HEADER_FIELDS or fields[0] != _VERSION:
            raise ValueError("it is not a window in a format that this version can read")
        _, seq, events_before, end_before, start_ms, end_ms, origin, number = fields
        end_before_ms = None if end_before == "-" else int(end_before)
        return cls(
            before=Position(int(seq) - 1, int(events_before), end_before_ms),
            start_ms=int(start_ms),
            end_ms=int(end_ms),
            # Each window in memory refers to its origin, and there are only a few.
            origin=sys.intern(origin),
            number=int(number),
            counts=list(map(int, counts.split())),
            packed=packed,
        )

    def make_window(self, draft: WindowDraft) -> Window:
        """Return the window with the content of ``draft``, and the position and times that Redis has assigned."""
        placed = replace(draft, length_ms=self.end_ms - self.start_ms)
        return Window(self.before.seq + 1, self.start_ms, self.origin, placed, self.before.total_events)


def pack_draft(draft: WindowDraft) -> bytes:
    """Return the part of the entry that the daemon creates: all but the first line."""
    table = FacetTable()
    # The lookups also fill ``table.facets``.
    facet_indexes = [table[facet] for facet in draft.facets]
    content = _Packed(
        marks=[mark for mark in draft.marks if mark.silence is None],
        facets=[facet.to_row() for facet in table.facets],
        facet_indexes=facet_indexes,
        text=b",".join(draft.fragments),
        silences=[mark.silence for mark in draft.marks if mark.silence is not None],
        requests=encode_requests(draft.requests),
    )
    counts = count_by_type(Counter(draft.facets).items())
    counts_line = " ".join(map(str, counts)) + "\n"
    return counts_line.encode() + compress(_encode(content))


class EntryDecoder:
    """Decodes the windows of entries. Equal facets in all of them become one object."""

    def __init__(self) -> None:
        self._facets = Facets()

    def decode_draft(self, stored: StoredEntry) -> WindowDraft:
        """Return the events and marks of an entry, for ``StoredEntry.make_window``, which adds the times.

        If they can't be decoded, log the error and return an empty draft.
        """
        try:
            return self._decode_content(stored)
        except Exception as why:
            # The data is damaged. The log must go on.
            _logger.error(
                "window {seq} of daemon {origin} can't be read and is treated as empty: {why}",
                seq=stored.before.seq + 1,
                origin=stored.origin,
                why=f"{type(why).__name__}: {why}",
            )
            return WindowDraft(stored.start_ms, length_ms=0, facets=[], fragments=[], marks=[])

    def _decode_content(self, stored: StoredEntry) -> WindowDraft:
        content = _decode(decompress(stored.packed))
        table = self._facets.facets_of_rows(content.facets)
        facets = [table[index] for index in content.facet_indexes]
        fragments = split_events(content.text)
        marks = content.marks + [request.to_mark() for request in content.silences]
        requests = decode_carried(content.requests)
        return WindowDraft.from_stored(
            stored.start_ms, length_ms=0, facets=facets, fragments=fragments, marks=marks, requests=requests
        )
