"""Loads an incident file as a read-only log with its folds.

A file has the folds of its daemon, so nothing is judged again: they are restored, and rewound to the end of the file.
If it has none, because an earlier version wrote it or they are damaged, its events are folded.
"""

import hashlib
from collections import defaultdict, deque
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import partial
from typing import BinaryIO, TypeVar

import msgspec

from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.pages import SealedWindow, UnpackedCache
from vizd.eventlog.window import START, Position, Window, WindowDraft
from vizd.events.facet import Facets
from vizd.folds import Folds, Settings
from vizd.incident_file.chunks import MAX_FILE_BYTES, DamagedPart, NotAnIncident, PackedChunk, too_large
from vizd.incident_file.decoded_size import check_value_count, decoded_bytes
from vizd.incident_file.inferred import FileCoverage, FileEvent, FileWindow, InferredWindows
from vizd.incident_file.log import FileLog, PackedBlock
from vizd.incident_file.reader import IncidentReader, open_source
from vizd.incident_file.stored import FOLD_PARTS, Index, LogHeader, Piece, StoredFolds, begin_timeline
from vizd.messages.websocket import FileInfo
from vizd.state.codec import KeyframeCodec, piece_body
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.timeline.keyframe import RECORD_PARTS, TIMELINE_PART
from vizd.web.file_export import STATE_EVERY_EVENTS

__all__ = ["LoadedFile", "load", "load_path"]

_CHUNK_BYTES = 500
"""The objects of a chunk."""
_BLOCK_WINDOWS, _BLOCK_EVENTS = 200, 2_000

T = TypeVar("T")
Steps = Generator[None, None, T]
"""Work in steps of a few milliseconds, with its result."""


@dataclass(frozen=True, slots=True)
class LoadedFile:
    """An incident file in memory.

    :ivar folds: as they were at the end of the log.
    :ivar stored_folds: the folds before they were rewound; ``None``: they were not.
    """

    log: FileLog
    folds: Folds
    settings: Settings
    info: FileInfo
    stored_folds: StoredFolds | None

    @property
    def memory_bytes(self) -> int:
        """The estimated size of the log, the state and the timeline."""
        return self.log.memory_bytes + self.folds.projection.memory_bytes + self.folds.timeline.memory_bytes


def load_path(name: str) -> LoadedFile:
    """Load a file or a pipe; ``-`` is the standard input.

    :raises NotAnIncident: see ``load``.
    :raises OSError: the file cannot be read.
    """
    with open_source(name) as file:
        steps = load(file)
        while True:
            try:
                next(steps)
            except StopIteration as done:
                loaded: LoadedFile = done.value
                return loaded


def load(file: BinaryIO, max_bytes: int = MAX_FILE_BYTES) -> Steps[LoadedFile]:
    """Load a file as far as it is undamaged.

    :raises NotAnIncident: it is not an incident file, needs more than ``max_bytes``, or has no readable window.
    :raises OSError: the file cannot be read.
    """
    content = _Content(IncidentReader(file, max_bytes), max_bytes)
    yield from content.read()
    if content.header is not None and content.log.head.seq > content.log.oldest.seq:
        try:
            return (yield from _restore(content, content.header))
        except (ValueError, LookupError, TypeError, OverflowError) as why:  # Also of values that no daemon writes.
            content.reader.report(f"the verdicts of the daemon cannot be read ({why})")
    return (yield from _fold_events(content))


class _Header(msgspec.Struct):
    log: LogHeader | None = None


class _Content:
    """The chunks of a file, by their use.

    :ivar header: ``None``: the file has no folds, or its header is damaged.
    :ivar log: the windows that have an index.
    :ivar keyframes: the pieces by position and part.
    :ivar chunks: the chunks that all versions write; ``None`` where some are missing.
    """

    def __init__(self, reader: IncidentReader, max_bytes: int) -> None:
        self.reader = reader
        self.header: LogHeader | None = None
        self.log = FileLog(bytes(EPOCH_BYTES), START)
        self.keyframes: dict[Position, dict[str, list[bytes]]] = defaultdict(lambda: defaultdict(list))
        self.chunks: list[PackedChunk | None] = []
        self._max_bytes = max_bytes
        self._bytes = 0
        self._block: PackedBlock | None = None
        self._facets = Facets()

    def use_memory(self, size_bytes: int) -> None:
        """:raises NotAnIncident: the file needs too much memory."""
        self._bytes += size_bytes
        if self._bytes > self._max_bytes:
            raise too_large(self._max_bytes)

    def items(self, chunk: PackedChunk, kind: type[T]) -> list[T]:
        """Return the items of a chunk; none if they are invalid."""
        try:
            return chunk.items(kind)
        except ValueError as why:
            self.reader.report(DamagedPart(chunk.offset, str(why), chunk.head))
            return []

    def read(self) -> Steps[None]:
        number = -1
        for chunk in self.reader.chunks():
            self.use_memory(len(chunk.body) + _CHUNK_BYTES)
            if chunk.head.number != number + 1:
                self._block = None
                self.chunks.append(None)
            number = chunk.head.number
            try:
                self._add_chunk(chunk)
            except NotAnIncident:
                raise
            except ValueError as why:
                self.reader.report(DamagedPart(chunk.offset, str(why), chunk.head))
            yield

    def _add_chunk(self, chunk: PackedChunk) -> None:
        match chunk.head.kind:
            case "header" if self.header is None:
                if header := next((each.log for each in self.items(chunk, _Header)), None):
                    self.header, self.log = header, FileLog(header.epoch, header.before)
            case "keyframe":
                for each in self.items(chunk, Piece):
                    self.use_memory(_piece_bytes(each) + _CHUNK_BYTES)
                    self.keyframes[each.position][each.part].append(each.piece)
            case "index":
                self._block = None
                for index in self.items(chunk, Index)[:1]:
                    self._block = PackedBlock(index, chunk, self._facets)
            case "coverage" | "state" | "windows" | "end":
                self.chunks.append(chunk)
                if self._block is not None and chunk.head.kind == "windows":
                    self._block.chunks.append(chunk)
        if self._block is not None and self._block.is_complete:
            block, self._block = self._block, None
            head = block.make_head(self.log.latest_ms)
            self.log.add_block(head, partial(block.unpack, head))
            self.use_memory(head.memory_bytes - block.packed_bytes)


def _piece_bytes(piece: Piece) -> int:
    """Return the memory that a piece of a keyframe needs.

    :raises ValueError: it has too many values.
    """
    body = piece_body(piece.piece)
    if piece.part in FOLD_PARTS:
        return decoded_bytes(body)
    # The state and the timeline are decoded piece by piece, into structures that have their own limits.
    check_value_count(body)
    return len(piece.piece)


def _new_folds(settings: Settings) -> Folds:
    return Folds(settings.max_age_ms, settings.thresholds, settings.incident_end_ms)


def _trim(folds: Folds, log: FileLog) -> None:
    """Leave out what happened before the file. The coverage keeps the nodes that have been disconnected since then."""
    folds.coverage.oldest_ms = log.oldest_start_ms
    folds.trim(log.oldest_start_ms or 0)


def _info(log: FileLog, exact: bool, content: _Content) -> FileInfo:
    return FileInfo(from_ms=log.oldest_start_ms or 0, to_ms=log.latest_ms, exact=exact, damage=content.reader.damage)


# Files with folds.


def _restore(content: _Content, header: LogHeader) -> Steps[LoadedFile]:
    """:raises ValueError: the folds cannot be read."""
    log, folds = content.log, _new_folds(header.settings)
    stored = next(((at, parts) for at, parts in content.keyframes.items() if FOLD_PARTS[0] in parts), None)
    if stored is None or stored[0].seq < log.head.seq or not all(part in stored[1] for part in FOLD_PARTS):
        raise ValueError("they are missing")
    position, parts = stored[0], {part: stored[1][part] for part in FOLD_PARTS}
    for restore, part in zip(
        (folds.coverage.restore, folds.insight.restore, folds.incidents.restore), FOLD_PARTS, strict=True
    ):
        restore(parts[part])
        yield
    for at, of_keyframe in content.keyframes.items():
        if _is_complete(of_keyframe[STATE]) and log.oldest.seq <= at.seq <= log.head.seq:
            keyframe = Keyframe(at, of_keyframe.pop(STATE))
            while keyframe.make_pieces(8):
                yield
            log.add_keyframe(keyframe)
    yield from _compute_state(log, log.head, folds.projection)
    yield from _restore_timeline(log, content.keyframes[log.head], folds)
    _trim(folds, log)
    if position.seq > log.head.seq:
        folds.coverage.newest_ms = log.latest_ms
        folds.cluster.rewind(log.head, log.latest_ms)
        folds.insight.rewind(log.head, log.latest_ms)
        folds.incidents.rewind(log.latest_ms)
    return LoadedFile(log, folds, header.settings, _info(log, header.exact, content), (position, parts))


def _is_complete(pieces: list[bytes]) -> bool:
    """Return whether no piece of a part is missing."""
    try:
        deque(KeyframeCodec[object](pieces[0][0], list[msgspec.Raw]).decode_pieces(pieces), 0)
    except (ValueError, IndexError):
        return False
    return True


def _compute_state(log: FileLog, position: Position, projection: Projection) -> Steps[None]:
    """Make a new projection the state at ``position``."""
    keyframe = log.keyframe_before(position)
    if keyframe.position.seq:
        yield from restore_projection(projection, keyframe.pieces())
    for window in log.windows(projection.position, position):
        if window.seq > projection.position.seq + 1:
            projection.skip_unreadable(Position(window.seq - 1, 0, projection.position.end_ms))
        projection.fold(window)
        yield
    if projection.position != position:
        projection.skip_unreadable(position)


def _restore_timeline(log: FileLog, parts: dict[str, list[bytes]], folds: Folds) -> Steps[None]:
    """Restore the timeline from the end of the file, or compute it if the end is missing."""
    if all(_is_complete(parts[part]) for part in (TIMELINE_PART, *RECORD_PARTS)):
        folds.timeline.restore(parts[TIMELINE_PART])
        for part in RECORD_PARTS:
            folds.timeline.restore_history(part, parts[part])
            yield
        return
    first = folds.new_projection()
    yield from _compute_state(log, log.oldest, first)
    begin_timeline(folds.timeline, first.view(), log.oldest_start_ms or 0)
    for window in log.windows(log.oldest, log.head):
        folds.timeline.fold(window)
        yield


# Files without folds.


def _fold_events(content: _Content) -> Steps[LoadedFile]:
    settings = Settings() if content.header is None else content.header.settings
    folds, drafts = _new_folds(settings), _inferred_windows(content)
    restated = next(drafts, None)
    if restated is None:
        raise NotAnIncident("; ".join(["the file has no undamaged window", *content.reader.damage[:3]]))
    window = Window(1, restated.opened_ms, "", restated, 0)
    folds.fold(window, None)
    epoch = hashlib.sha256(b"".join(each.body for each in content.chunks[:3] if each)).digest()[:EPOCH_BYTES]
    log, block, table, unpacker = FileLog(epoch, window.position), list[Window](), FacetTable(), UnpackedCache()
    position = before = window.position
    state_events = -STATE_EVERY_EVENTS

    def seal() -> None:
        if block:
            sealed = Block(before, block, table, log.latest_ms)
            content.use_memory(sealed.memory_bytes)
            log.add_block(sealed, partial(_sealed_windows, sealed, unpacker))
            block.clear()

    for draft in drafts:
        if position.total_events - state_events >= STATE_EVERY_EVENTS:
            state_events, keyframe = position.total_events, Keyframe(position, encode_view(folds.projection.view()))
            while keyframe.make_pieces(8):
                yield
            content.use_memory(keyframe.memory_bytes)
            log.add_keyframe(keyframe)
        if (
            draft is None
            or len(block) >= _BLOCK_WINDOWS
            or position.total_events - before.total_events >= _BLOCK_EVENTS
        ):
            seal()
            position = before = (
                position if draft else Position(position.seq + 1, position.total_events, position.end_ms)
            )
        if draft is not None:
            block.append(Window(position.seq + 1, draft.opened_ms, "", draft, position.total_events))
            position = block[-1].position
            folds.fold(block[-1], None)
        yield
    seal()
    _trim(folds, log)
    return LoadedFile(log, folds, settings, _info(log, False, content), None)


def _sealed_windows(block: Block, unpacker: UnpackedCache) -> Callable[[int], Window]:
    return lambda index: SealedWindow(block, index, block.all, unpacker)


def _inferred_windows(content: _Content) -> Iterator[WindowDraft | None]:
    """Yield a window with the state, and then the windows of the file; ``None`` where some are missing."""
    inferred, state = InferredWindows(FileCoverage()), list[FileEvent]()
    has_begun = follows_gap = False
    for chunk in content.chunks:
        if chunk is None:
            follows_gap = has_begun
            continue
        kind = chunk.head.kind
        if kind == "coverage" and not has_begun:
            inferred = InferredWindows(next(iter(content.items(chunk, FileCoverage)), FileCoverage()))
        elif kind == "state" and len(state) < Projection.MAX_KEYS:
            if events := content.items(chunk, FileEvent):
                content.use_memory(decoded_bytes(chunk.unpacked_body()))
                state += events
        elif kind == "end" and has_begun and not follows_gap:
            yield from inferred.end()
        elif kind == "windows":
            for window in content.items(chunk, FileWindow) or [FileWindow()]:
                if not window.window_end:
                    follows_gap = has_begun
                    continue
                if not has_begun:
                    yield inferred.begin(window.window_start, state)
                elif follows_gap:
                    yield None
                yield from inferred.add(window, follows_gap=follows_gap)
                has_begun, follows_gap = True, False
    if inferred.skipped:
        content.reader.report(f"events that are invalid, or of a newer version, were skipped: {inferred.skipped:,}")
