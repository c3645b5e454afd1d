"""Loads an incident file as a read-only log with its folds, the objects that compute verdicts and incidents from it.

A file contains the folds of its daemon, so nothing is judged again: they are restored, and rewound to the end of the
file. If it has none, because an earlier version wrote it or they are damaged, new folds process its events.
"""

import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import BinaryIO

import msgspec

from vizd.daemon.file_content import FileContent, Steps
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.pages import SealedWindow, UnpackedCache
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.folds import Folds, Settings
from vizd.incident_file.chunks import MAX_FILE_BYTES, NotAnIncident, PackedChunk
from vizd.incident_file.decoded_size import decoded_bytes
from vizd.incident_file.inferred import FileCoverage, FileEvent, FileWindow, InferredWindows
from vizd.incident_file.log import FileLog
from vizd.incident_file.reader import IncidentReader, open_source
from vizd.incident_file.stored import FOLD_PARTS, LogHeader, StoredFolds, start_timeline
from vizd.messages.websocket import FileInfo
from vizd.state.codec import KeyframeCodec
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.timeline.keyframe import RECORD_PARTS, TIMELINE_PART
from vizd.web.file_export import STATE_EVERY_EVENTS

__all__ = ["LoadedFile", "load", "load_path"]

_BLOCK_WINDOWS = 200
"""The windows of a file without folds are compressed in blocks of at most so many, so that this is a short step."""
_BLOCK_EVENTS = 2_000
"""For the same reason, a block ends as soon as it has so many events."""
_PIECES_PER_STEP = 8
"""How many pieces of a keyframe are compressed in one step."""
_MAX_NAMED_DAMAGES = 3
"""The error about a file without a window names only its first damaged parts, so that it stays short."""
_EPOCH_CHUNKS = 3
"""The epoch of a file without folds is a hash of so many chunks. Another number would invalidate its positions."""


@dataclass(frozen=True, slots=True)
class LoadedFile:
    """An incident file in memory.

    :ivar folds: as they were at the end of the log, with the default settings if the file has none.
    :ivar info: its time range and its damage, for clients.
    :ivar stored_folds: the folds as the file contains them, for another export; ``None`` if it has no usable ones.
    """

    log: FileLog
    folds: Folds
    info: FileInfo
    stored_folds: StoredFolds | None

    @property
    def memory_bytes(self) -> int:
        """The estimated size of the log, the state and the timeline."""
        return self.log.memory_bytes + self.folds.projection.memory_bytes + self.folds.timeline.memory_bytes


def load_path(name: str) -> LoadedFile:
    """Load a file or a pipe; ``-`` is the standard input.

    :raises NotAnIncident: it is not an incident file, needs too much memory, or has no readable window.
    :raises OSError: the file cannot be read.
    """
    with open_source(name) as file:
        steps = load(file)
        while True:
            try:
                next(steps)
            except StopIteration as done:
                # The generator has ended, and this is its result.
                loaded: LoadedFile = done.value
                return loaded


def load(file: BinaryIO, max_bytes: int = MAX_FILE_BYTES) -> Steps[LoadedFile]:
    """Load a file as far as it is undamaged.

    :raises NotAnIncident: it is not an incident file, needs more than ``max_bytes``, or has no readable window.
    :raises OSError: the file cannot be read.
    """
    content = FileContent(IncidentReader(file, max_bytes), max_bytes)
    yield from content.read()
    has_indexed_windows = content.log.head.seq > content.log.oldest.seq
    if content.header is not None and has_indexed_windows:
        try:
            return (yield from _load_with_folds(content, content.header))
        except (ValueError, LookupError, TypeError, OverflowError) as error:
            # Errors other than ``ValueError`` come from values that no daemon writes.
            content.reader.report(f"the verdicts of the daemon cannot be read ({error})")
    return (yield from _load_without_folds(content))


def _trim_to_log(folds: Folds, log: FileLog) -> None:
    """Leave out what happened before the file. The coverage keeps the nodes that have been disconnected since then."""
    folds.coverage.oldest_ms = log.oldest_start_ms
    folds.trim(log.oldest_start_ms or 0)


def _file_info(log: FileLog, content: FileContent, *, exact: bool) -> FileInfo:
    return FileInfo(from_ms=log.oldest_start_ms or 0, to_ms=log.latest_ms, exact=exact, damage=content.reader.damage)


def _compress(keyframe: Keyframe) -> Steps[None]:
    """Compress the pieces of a keyframe, a few in each step."""
    while keyframe.make_pieces(_PIECES_PER_STEP):
        yield


# Files with folds.


def _load_with_folds(content: FileContent, header: LogHeader) -> Steps[LoadedFile]:
    """Load a file with the folds that it contains.

    :raises ValueError: they cannot be read.
    """
    log = content.log
    folds = Folds(header.settings)
    stored_folds = _find_stored_folds(content)
    position, parts = stored_folds
    folds.coverage.restore(parts["coverage"])
    yield
    folds.insight.restore(parts["insight"])
    yield
    folds.incidents.restore(parts["incidents"])
    yield
    yield from _add_state_keyframes(content)
    yield from _compute_state(log, log.head, folds.projection)
    yield from _restore_timeline(log, content.keyframes[log.head], folds)
    _trim_to_log(folds, log)

    # The folds were saved when the file was written, which can be long after its last window.
    if position.seq > log.head.seq:
        folds.coverage.newest_ms = log.latest_ms
        folds.cluster.rewind(log.head, log.latest_ms)
        folds.insight.rewind(log.head, log.latest_ms)
        folds.incidents.rewind(log.latest_ms)
    else:
        folds.incidents.flush()
    return LoadedFile(log, folds, _file_info(log, content, exact=header.exact), stored_folds)


def _find_stored_folds(content: FileContent) -> StoredFolds:
    """Return the keyframe with the ``FOLD_PARTS``.

    :raises ValueError: it is missing, lacks a part, or is older than the last window.
    """
    for position, parts in content.keyframes.items():
        has_all_parts = all(part in parts for part in FOLD_PARTS)
        if has_all_parts and position.seq >= content.log.head.seq:
            return position, {part: parts[part] for part in FOLD_PARTS}
    raise ValueError("they are missing")


def _add_state_keyframes(content: FileContent) -> Steps[None]:
    """Give the log the undamaged keyframes of the state, from which it computes the state of any time."""
    log = content.log
    for position, parts in content.keyframes.items():
        if _is_complete(parts[STATE]) and log.oldest.seq <= position.seq <= log.head.seq:
            keyframe = Keyframe(position, parts.pop(STATE))
            yield from _compress(keyframe)
            log.add_keyframe(keyframe)


def _is_complete(pieces: list[bytes]) -> bool:
    """Return whether no piece of a part is missing."""
    try:
        # A piece starts with the version of its format. Any version will do, since the values are not decoded.
        version = pieces[0][0]
        for _ in KeyframeCodec[object](version, list[msgspec.Raw]).decode_pieces(pieces):
            pass
    except (ValueError, IndexError):
        return False
    return True


def _compute_state(log: FileLog, position: Position, projection: Projection) -> Steps[None]:
    """Fill a new projection with the state at ``position``."""
    keyframe = log.keyframe_before(position)
    # At seq 0 the state is empty.
    if keyframe.position.seq > 0:
        yield from restore_projection(projection, keyframe.pieces())
    for window in log.windows(projection.position, position):
        follows_gap = window.seq > projection.position.seq + 1
        if follows_gap:
            before_window = Position(seq=window.seq - 1, total_events=0, end_ms=projection.position.end_ms)
            projection.skip_unreadable(before_window)
        projection.fold(window)
        yield
    # The last windows are missing.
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
    initial_state = folds.new_projection()
    yield from _compute_state(log, log.oldest, initial_state)
    start_timeline(folds.timeline, initial_state.view(), log.oldest_start_ms or 0)
    for window in log.windows(log.oldest, log.head):
        folds.timeline.fold(window)
        yield


# Files without folds.


def _load_without_folds(content: FileContent) -> Steps[LoadedFile]:
    """Load a file by folding its events, as a daemon would if it received them.

    :raises NotAnIncident: it has no undamaged window, or needs too much memory.
    """
    settings = Settings() if content.header is None else content.header.settings
    folds = Folds(settings)
    drafts = _WindowReader(content).drafts()
    state_draft = next(drafts, None)
    if state_draft is None:
        reasons = ["the file has no undamaged window", *content.reader.damage[:_MAX_NAMED_DAMAGES]]
        raise NotAnIncident("; ".join(reasons))

    # The folds receive the state at the start as a window, but the log starts after it.
    state_window = Window(seq=1, start_ms=state_draft.opened_ms, origin="", draft=state_draft, events_before=0)
    folds.fold(state_window, oldest_ms=None)
    log = FileLog(_derive_epoch(content), state_window.position)
    builder = _LogBuilder(log, state_window.position, content)
    for draft in drafts:
        if builder.needs_keyframe:
            yield from builder.add_keyframe(folds.projection)
        if draft is None:
            builder.add_gap()
        else:
            window = builder.add_window(draft)
            folds.fold(window, oldest_ms=None)
        yield
    builder.seal_block()
    folds.incidents.flush()
    _trim_to_log(folds, log)
    return LoadedFile(log, folds, _file_info(log, content, exact=False), stored_folds=None)


def _derive_epoch(content: FileContent) -> bytes:
    """Return an epoch that is the same whenever this file is loaded, so that positions stay valid."""
    first_chunks = b"".join(chunk.body for chunk in content.chunks[:_EPOCH_CHUNKS] if chunk is not None)
    return hashlib.sha256(first_chunks).digest()[:EPOCH_BYTES]


class _LogBuilder:
    """Fills a ``FileLog`` with windows, which it compresses in blocks, and with keyframes of the state."""

    def __init__(self, log: FileLog, start: Position, content: FileContent) -> None:
        """
        :param start: the position before the first window.
        :param content: counts the memory that the log uses.
        """
        self._log = log
        self._content = content
        self._position = start
        self._block_start = start
        self._block_windows: list[Window] = []
        self._keyframe_position: Position | None = None
        self._facet_table = FacetTable()
        self._unpacked = UnpackedCache()

    @property
    def needs_keyframe(self) -> bool:
        """Whether the log has no keyframe yet, or many events have followed the last one."""
        if self._keyframe_position is None:
            return True
        return self._position.total_events - self._keyframe_position.total_events >= STATE_EVERY_EVENTS

    def add_keyframe(self, projection: Projection) -> Steps[None]:
        """Add the state after the last window."""
        self._keyframe_position = self._position
        keyframe = Keyframe(self._position, encode_view(projection.view()))
        yield from _compress(keyframe)
        self._content.use_memory(keyframe.memory_bytes)
        self._log.add_keyframe(keyframe)

    def add_window(self, draft: WindowDraft) -> Window:
        """Add the next window, and return it."""
        position = self._position
        block_events = position.total_events - self._block_start.total_events
        if len(self._block_windows) >= _BLOCK_WINDOWS or block_events >= _BLOCK_EVENTS:
            self.seal_block()
        window = Window(
            seq=position.seq + 1, start_ms=draft.opened_ms, origin="", draft=draft, events_before=position.total_events
        )
        self._block_windows.append(window)
        self._position = window.position
        return window

    def add_gap(self) -> None:
        """Leave out one seq, which tells the readers of the log that windows are missing."""
        self.seal_block()
        self._position = Position(self._position.seq + 1, self._position.total_events, self._position.end_ms)
        self._block_start = self._position

    def seal_block(self) -> None:
        """Compress the windows since the last block, if there are any, and add them to the log."""
        if self._block_windows:
            block = Block(self._block_start, self._block_windows, self._facet_table, self._log.latest_ms)
            self._content.use_memory(block.memory_bytes)
            self._log.add_block(block, partial(_sealed_windows, block, self._unpacked))
            self._block_windows.clear()
        self._block_start = self._position


def _sealed_windows(block: Block, unpacked: UnpackedCache) -> Callable[[int], Window]:
    """Return a function that returns a window of ``block`` by its index."""
    return lambda index: SealedWindow(block, index, block.all, unpacked)


class _WindowReader:
    """Makes windows of the chunks that all versions write.

    These chunks have only events. The marks of a window, such as that a node has connected, are inferred.
    """

    def __init__(self, content: FileContent) -> None:
        self._content = content
        self._inferred = InferredWindows(FileCoverage())
        self._state: list[FileEvent] = []
        self._has_started = False
        self._follows_gap = False

    def drafts(self) -> Iterator[WindowDraft | None]:
        """Yield a window with the state, and then the windows of the file; ``None`` where some are missing."""
        for chunk in self._content.chunks:
            if chunk is None:
                self._note_gap()
            elif chunk.head.kind == "coverage" and not self._has_started:
                self._read_coverage(chunk)
            elif chunk.head.kind == "state":
                self._read_state(chunk)
            elif chunk.head.kind == "windows":
                yield from self._read_windows(chunk)
            elif chunk.head.kind == "end" and self._has_started and not self._follows_gap:
                yield from self._inferred.end()
        skipped = self._inferred.skipped
        if skipped:
            self._content.reader.report(f"events that are invalid, or of a newer version, were skipped: {skipped:,}")

    def _note_gap(self) -> None:
        # What is missing before the first window is no gap: the log starts later.
        self._follows_gap = self._has_started

    def _read_coverage(self, chunk: PackedChunk) -> None:
        coverages = self._content.items(chunk, FileCoverage)
        coverage = coverages[0] if coverages else FileCoverage()
        self._inferred = InferredWindows(coverage)

    def _read_state(self, chunk: PackedChunk) -> None:
        # The state has no room for more events.
        if len(self._state) >= Projection.MAX_KEYS:
            return
        events = self._content.items(chunk, FileEvent)
        if events:
            self._content.use_memory(decoded_bytes(chunk.unpacked_body()))
            self._state += events

    def _read_windows(self, chunk: PackedChunk) -> Iterator[WindowDraft | None]:
        windows = self._content.items(chunk, FileWindow)
        # An invalid chunk is a gap, and so is a window without a time.
        if not windows:
            self._note_gap()
        for window in windows:
            if not window.window_end:
                self._note_gap()
                continue
            if not self._has_started:
                yield self._inferred.start(window.window_start, self._state)
            elif self._follows_gap:
                yield None
            yield from self._inferred.add(window, follows_gap=self._follows_gap)
            self._has_started = True
            self._follows_gap = False
