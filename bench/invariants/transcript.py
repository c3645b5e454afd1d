"""The transcript of a client: a file with everything that it sent and received, in order.

The format is compact, so that a hundred clients can run for ten minutes. A batch is a header, a position, eight counts
and the ids of its events. Everything else is a note: a word, and its fields as JSON. The client itself writes
``connect``, ``filter``, ``pause``, ``resume``, ``history``, ``history_cancel``, ``left``, ``finished`` and
``unfinished``. For messages of the daemon there are ``pong`` (with the message that the ping followed), ``connected``,
``gap``, ``position``, ``history_end``, ``error`` and ``closed``. A message that violates the protocol is a ``fault``.
A batch to a client with a budget is small and has further fields, so it is the note ``budgeted``.
"""

import struct
from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, BinaryIO, Protocol

import msgspec

from vizd.events.catalogue import TYPES

__all__ = ["COUNTS", "Batch", "Buffer", "Note", "Record", "Transcript", "read"]

COUNTS = len(TYPES)
_HEAD = struct.Struct("<BBHIqqq")
_COUNTS = struct.Struct(f"<{COUNTS}I")
_LIVE, _HISTORY, _NOTE = range(3)
ID_BYTES = 8


@dataclass(slots=True)
class Batch:
    """A ``batch`` message.

    :ivar at_us: time of receipt, in microseconds since the Unix epoch.
    :ivar counts: the counts of its summary, in the order of the protocol.
    :ivar ids: the ids of its events, 8 bytes each, in the machine's byte order.
    """

    at_us: int
    start_ms: int
    end_ms: int
    position: str | None
    counts: tuple[int, ...]
    ids: bytes
    is_history: bool = False

    @property
    def events(self) -> int:
        """The number of events."""
        return len(self.ids) // ID_BYTES


@dataclass(slots=True)
class Note:
    """Any other record, with ``at_us`` as in ``Batch``."""

    at_us: int
    word: str
    fields: dict[str, Any]


Record = Batch | Note


class Buffer(Protocol):
    """The type of ``bytes`` and of an ``mmap``."""

    def __len__(self) -> int: ...

    def __getitem__(self, key: slice, /) -> bytes: ...


class Transcript:
    """Writes a transcript."""

    def __init__(self, file: BinaryIO) -> None:
        """:param file: a buffered file. It is not closed here."""
        self._file = file

    def batch(self, batch: Batch) -> None:
        """Append a batch."""
        position = (batch.position or "").encode()
        kind = _HISTORY if batch.is_history else _LIVE
        self._file.write(
            _HEAD.pack(kind, len(position), 0, batch.events, batch.at_us, batch.start_ms, batch.end_ms)
            + position
            + _COUNTS.pack(*batch.counts)
        )
        self._file.write(batch.ids)

    def note(self, at_us: int, word: str, fields: dict[str, Any]) -> None:
        """Append a note."""
        text = msgspec.json.encode([word, fields])
        self._file.write(_HEAD.pack(_NOTE, 0, 0, len(text), at_us, 0, 0) + text)

    def write(self, records: Sequence[Record]) -> None:
        """Append records; for tests that create them."""
        for record in records:
            if isinstance(record, Batch):
                self.batch(record)
            else:
                self.note(record.at_us, record.word, record.fields)


def read(buffer: Buffer) -> Iterator[Record]:
    """Yield the records of a transcript.

    :raises ValueError: if the last record is incomplete.
    """
    at, end = 0, len(buffer)
    while at < end:
        head = buffer[at : at + _HEAD.size]
        if len(head) < _HEAD.size:
            raise ValueError(f"a transcript is cut off at byte {at}")
        kind, position_bytes, _, count, at_us, start_ms, end_ms = _HEAD.unpack(head)
        at += _HEAD.size
        size = count if kind == _NOTE else position_bytes + _COUNTS.size + count * ID_BYTES
        if at + size > end:
            raise ValueError(f"a transcript is cut off at byte {at}")
        if kind == _NOTE:
            word, fields = msgspec.json.decode(buffer[at : at + size])
            yield Note(at_us, word, fields)
        else:
            behind = at + position_bytes
            counts = _COUNTS.unpack(buffer[behind : behind + _COUNTS.size])
            position = buffer[at:behind].decode() or None
            ids = buffer[behind + _COUNTS.size : at + size]
            yield Batch(at_us, start_ms, end_ms, position, counts, ids, kind == _HISTORY)
        at += size


def ids_of(batch: Batch) -> array[int]:
    """Return the ids as numbers."""
    return array("q", batch.ids)
