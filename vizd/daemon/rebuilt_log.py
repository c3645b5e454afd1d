"""Makes a log from the events of an incident file, for a file without usable folds.

The events are decoded and folded as if a daemon received them. Unlike the loading of other files, this takes time for
each event. The index of the file, if it has one, is not used.
"""

import hashlib
from collections.abc import Iterator
from functools import partial

from vizd.daemon.file_content import FileContent, Steps
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.excerpts import SealedWindow, UnpackedCache
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.folds import Folds
from vizd.incident_file.blocks import WindowAt
from vizd.incident_file.chunks import NotAnIncident, PackedChunk
from vizd.incident_file.decoded_size import decoded_bytes
from vizd.incident_file.inferred import FileCoverage, FileEvent, FileWindow, InferredWindows
from vizd.incident_file.log import FileLog
from vizd.incident_file.stored import STATE_EVERY_EVENTS
from vizd.state.newest.keyframe import encode_view
from vizd.state.newest.projection import Projection

__all__ = ["compress_keyframe", "rebuild_log"]

_BLOCK_WINDOWS = 200
"""The windows are compressed in blocks of at most so many, so that this is a short step."""
_BLOCK_EVENTS = 2_000
"""For the same reason, a block ends as soon as it has so many events."""
_PIECES_PER_STEP = 8
"""How many pieces of a keyframe are compressed in one step."""
_MAX_NAMED_DAMAGES = 3
"""The error about a file without a window names only its first damaged parts, so that it stays short."""
_EPOCH_CHUNKS = 3
"""The epoch is a hash of so many chunks. Another number would invalidate the positions in a file."""


def rebuild_log(content: FileContent, folds: Folds) -> Steps[FileLog]:
    """Return a log with the windows of a file, and pass each of them to ``folds``, which must be new.

    :raises NotAnIncident: the file has no undamaged window, or needs too much memory.
    """
    drafts = _WindowReader(content).drafts()
    state_draft = next(drafts, None)
    if state_draft is None:
        reasons = ["the file has no undamaged window", *content.reader.damage[:_MAX_NAMED_DAMAGES]]
        raise NotAnIncident("; ".join(reasons))

    # The folds receive the state at the start as a window, but the log starts after it.
    state_window = Window(seq=1, start_ms=state_draft.opened_ms, origin="", draft=state_draft, events_before=0)
    folds.fold_initial_state(state_window)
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
    return log


def compress_keyframe(keyframe: Keyframe) -> Steps[None]:
    """Compress the pieces of a keyframe, a few in each step."""
    while keyframe.make_pieces(_PIECES_PER_STEP):
        yield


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
        yield from compress_keyframe(keyframe)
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
            block = Block.from_windows(self._block_start, self._block_windows, self._facet_table, self._log.latest_ms)
            self._content.use_memory(block.memory_bytes)
            self._log.add_block(block, partial(_sealed_windows, block, self._unpacked))
            self._block_windows.clear()
        self._block_start = self._position


def _sealed_windows(block: Block, unpacked: UnpackedCache) -> WindowAt:
    """Return a function that returns a window of ``block`` by its index."""
    return lambda index, _needs_events: SealedWindow(block, index, block.events, unpacked)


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
