"""The first step of loading an incident file: reads its chunks, and sorts them by their use.

A file comes from outside, and may be damaged or made to exhaust memory. Damage is reported and skipped, and all that is
kept counts against a limit. ``loaded_file`` takes the second step.
"""

from collections import defaultdict
from collections.abc import Generator

import msgspec

from vizd.diagnosis.engines.fold import STORAGE_PART
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.window import START, Position
from vizd.events.facet import Facets
from vizd.incident_file.blocks import OpenBlock
from vizd.incident_file.chunks import DamagedPart, NotAnIncident, PackedChunk, too_large
from vizd.incident_file.decoded_size import check_value_count, decoded_bytes
from vizd.incident_file.log import FileLog
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.stored import FOLD_PARTS, Index, LogHeader, Ms, Piece
from vizd.messages.notifications import Account
from vizd.state.codec import piece_body

__all__ = ["FileContent", "Steps"]

_CHUNK_BYTES = 500
"""The memory for the Python objects of a chunk or a piece, beside its content."""

type Steps[T] = Generator[None, None, T]
"""Work that yields every few milliseconds, so that the reactor can run in between, and then returns its result."""


class _Header(msgspec.Struct):
    """The part of a file's header that is needed here."""

    incident: str | None = None
    log: LogHeader | None = None


class FileContent:
    """The chunks of a file, by their use.

    :ivar header: ``None``: the file has no folds (the saved results of its daemon), or its header is damaged.
    :ivar incident_id: that of the incident for which the file was saved, if it names one.
    :ivar log: the complete blocks of windows. A block is an ``index`` chunk with the ``windows`` chunks after it.
    :ivar log_chunks: the ``windows`` chunks of these blocks.
    :ivar keyframes: the pieces of the saved folds, by position and part.
    :ivar accounts: the notifications about each incident, by its id.
    :ivar chunks: the chunks from which a file without folds is loaded; ``None`` where some are missing.
    """

    def __init__(self, reader: IncidentReader, max_bytes: int) -> None:
        """:param max_bytes: the limit for ``use_memory``."""
        self.reader = reader
        self.header: LogHeader | None = None
        self.incident_id: str | None = None
        self.log = FileLog(bytes(EPOCH_BYTES), START)
        self.log_chunks: list[PackedChunk] = []
        self.keyframes: dict[Position, dict[str, list[bytes]]] = defaultdict(lambda: defaultdict(list))
        self.accounts: dict[str, Account] = {}
        self.chunks: list[PackedChunk | None] = []
        self._max_bytes = max_bytes
        self._used_bytes = 0
        self._open_block: OpenBlock | None = None
        """The block whose index has been read, until all its chunks of windows have followed."""
        self._facets = Facets()

    @property
    def has_end(self) -> bool:
        """Whether the last chunk of a complete file has been read."""
        return any(chunk is not None and chunk.head.kind == "end" for chunk in self.chunks)

    @property
    def lacks_chunks_after_events(self) -> bool:
        """Whether a chunk is missing after the last one with events. It may have had further events."""
        for chunk in reversed(self.chunks):
            if chunk is None or chunk.head.kind == "windows":
                return chunk is None
        return False

    def use_memory(self, size_bytes: int) -> None:
        """Count memory that is kept for this file.

        :raises NotAnIncident: the sum exceeds the limit.
        """
        self._used_bytes += size_bytes
        if self._used_bytes > self._max_bytes:
            raise too_large(self._max_bytes)

    def items[T](self, chunk: PackedChunk, item_type: type[T]) -> list[T]:
        """Return the items of a chunk. If they are invalid, report this and return none."""
        try:
            return chunk.items(item_type)
        except ValueError as error:
            self._report_damage(chunk, error)
            return []

    def read(self) -> Steps[None]:
        """Read all chunks.

        :raises NotAnIncident: it is no incident file, or needs too much memory.
        """
        expected_number = 0
        for chunk in self.reader.chunks():
            self.use_memory(len(chunk.body) + _CHUNK_BYTES)
            # The reader has skipped damaged chunks.
            if chunk.head.number != expected_number:
                self._open_block = None
                self.chunks.append(None)
            expected_number = chunk.head.number + 1
            try:
                self._add_chunk(chunk)
                self._close_block_if_complete()
            except NotAnIncident:
                # It is a ``ValueError``, too, but ends the loading.
                raise
            except ValueError as error:
                self._report_damage(chunk, error)
            yield

    def _add_chunk(self, chunk: PackedChunk) -> None:
        match chunk.head.kind:
            case "header" if self.header is None:
                headers = self.items(chunk, _Header)
                self.incident_id = headers[0].incident if headers else None
                if headers and headers[0].log is not None:
                    self.header = headers[0].log
                    self.log = FileLog(self.header.epoch, self.header.before)
                    if self.header.is_source_damaged:
                        self.reader.report("it is a copy of a damaged or cut-off file")
            case "keyframe":
                for piece in self.items(chunk, Piece):
                    self.use_memory(_piece_bytes(piece) + _CHUNK_BYTES)
                    self.keyframes[piece.position][piece.part].append(piece.piece)
            case "notifications":
                for incident_id, account in self.items(chunk, tuple[str, Account]):
                    self.use_memory(decoded_bytes(msgspec.msgpack.encode(account)))
                    # A report could not print any other time.
                    msgspec.convert([item["at_ms"] for item in account.items], list[Ms])
                    self.accounts[incident_id] = account
            case "index":
                # An earlier block that is still incomplete is dropped, even if this index is invalid.
                self._open_block = None
                indexes = self.items(chunk, Index)
                if indexes:
                    self._open_block = OpenBlock(indexes[0], chunk, self._facets)
            case "windows":
                self.chunks.append(chunk)
                if self._open_block is not None:
                    self._open_block.chunks.append(chunk)
            case "coverage" | "state" | "end":
                self.chunks.append(chunk)

    def _close_block_if_complete(self) -> None:
        block = self._open_block
        if block is None or not block.is_complete:
            return
        self._open_block = None
        header = block.make_header(self.log.latest_ms)
        self.log.add_block(header, block.make_unpacker(header))
        self.log_chunks += block.chunks
        # Its chunks have been counted already.
        self.use_memory(header.memory_bytes - block.packed_bytes)

    def _report_damage(self, chunk: PackedChunk, error: ValueError) -> None:
        self.reader.report(DamagedPart(chunk.offset, str(error), chunk.head))


def _piece_bytes(piece: Piece) -> int:
    """Return the memory that a piece of a keyframe needs.

    :raises ValueError: it has too many values.
    """
    body = piece_body(piece.piece)
    if piece.part in (*FOLD_PARTS, STORAGE_PART):
        return decoded_bytes(body)
    # The state and the timeline are decoded piece by piece, into structures that have their own limits.
    check_value_count(body)
    return len(piece.piece)
