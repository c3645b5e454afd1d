"""Loads an incident file as a read-only log with its folds, the objects that compute verdicts and incidents from it.

A file contains the folds of its daemon, so nothing is judged again: they are restored, and rewound to the end of the
file. If it has none, because an earlier version wrote it or they are damaged, new folds process its events: see
``rebuilt_log``.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import BinaryIO

import msgspec

from vizd.daemon.file_content import FileContent, Steps
from vizd.daemon.rebuilt_log import compress_keyframe, rebuild_log
from vizd.diagnosis.engines.fold import STORAGE_PART, Storage
from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.window import Position
from vizd.events.simulations import is_simulated
from vizd.folds import Folds, Settings
from vizd.incident_file.chunks import MAX_FILE_BYTES, PackedChunk
from vizd.incident_file.log import FileLog
from vizd.incident_file.reader import IncidentReader, open_source
from vizd.incident_file.stored import FOLD_PARTS, LogHeader, StoredFolds, start_timeline
from vizd.legacy.running_compactions import with_open_spans
from vizd.messages.websocket import FileInfo
from vizd.state.codec import KeyframeCodec
from vizd.state.newest.keyframe import restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.silences import SILENCES_PART
from vizd.state.timeline.keyframe import RECORD_PARTS, TIMELINE_PART

__all__ = ["LoadedFile", "load", "load_path", "load_stream"]

_EVENTS_PER_STEP = 500
"""Folding so many takes a few milliseconds."""
_EVENTS_PER_WINDOW = 10
"""A window itself costs about as much as so many events."""
_LONGEST_WINDOW_MS = 1_500
"""A window without events lasts a second, or a little more."""


@dataclass(frozen=True, slots=True)
class LoadedFile:
    """An incident file in memory.

    :ivar folds: as they were at the end of the log, with the default settings if the file has none.
    :ivar info: its time range and its damage, for clients.
    :ivar stored_folds: the folds as the file contains them, for another export; ``None`` if it has no usable ones.
    :ivar log_chunks: the ``windows`` chunks that ``log`` reads; empty if it was rebuilt from the events.
    :ivar is_start_lost: its daemon had deleted the start of the range that was to be exported; ``None``: not known.
    :ivar is_cut_off: its end is missing, or its last windows are.
    """

    log: FileLog
    folds: Folds
    info: FileInfo
    stored_folds: StoredFolds | None
    log_chunks: Sequence[PackedChunk]
    is_start_lost: bool | None
    is_cut_off: bool

    def lacks_start(self, from_ms: int | None) -> bool:
        """Return whether a range begins before the file. ``None`` or 0 stands for all that was meant to be exported."""
        has_earlier_windows = self.log.oldest.end_ms is not None
        if not from_ms:
            return has_earlier_windows and self.is_start_lost is not False
        # An export from this time has begun with the first window that starts after it.
        margin_ms = _LONGEST_WINDOW_MS if has_earlier_windows and not self.is_start_lost else 0
        return from_ms < self.info.from_ms - margin_ms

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
        return load_stream(file)


def load_stream(file: BinaryIO) -> LoadedFile:
    """As ``load_path``, for a file that is open."""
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


def _file_info(log: FileLog, folds: Folds, content: FileContent, *, exact: bool) -> FileInfo:
    nodes = folds.projection.view().nodes
    return FileInfo(
        from_ms=log.oldest_start_ms or 0,
        to_ms=log.latest_ms,
        exact=exact,
        damage=content.reader.damage,
        incident=content.incident_id,
        simulated_nodes=sorted(number for number, node in nodes.items() if is_simulated(node.incarnation)),
    )


def _load_without_folds(content: FileContent) -> Steps[LoadedFile]:
    """Load a file by folding its events, as a daemon would if it received them.

    :raises NotAnIncident: it has no undamaged window, or needs too much memory.
    """
    settings = Settings() if content.header is None else content.header.settings
    folds = Folds(settings)
    log = yield from rebuild_log(content, folds)
    folds.incidents.flush()
    _trim_to_log(folds, log)
    info = _file_info(log, folds, content, exact=False)
    is_source_cut_off = content.header is not None and content.header.is_source_cut_off
    is_cut_off = not content.has_end or content.lacks_chunks_after_events or is_source_cut_off
    return LoadedFile(log, folds, info, stored_folds=None, log_chunks=(), is_start_lost=False, is_cut_off=is_cut_off)


def _load_with_folds(content: FileContent, header: LogHeader) -> Steps[LoadedFile]:
    """Load a file with the folds that it contains.

    :raises ValueError: they cannot be read.
    """
    log = content.log
    folds = Folds(header.settings)
    folds.deliveries.of_file = content.accounts
    stored_folds = _find_stored_folds(content)
    position, parts = stored_folds
    folds.coverage.restore(parts["coverage"])
    yield
    folds.insight.restore(parts["insight"], upgrade=with_open_spans)
    yield
    folds.incidents.restore(parts["incidents"])
    folds.silences.restore(parts.get(SILENCES_PART, ()))
    folds.silences.take_past(folds.silences, log.latest_ms)
    yield
    if STORAGE_PART in parts:
        folds.storage.restore(parts[STORAGE_PART], log.latest_ms)
    else:
        folds.storage = _storage_from_windows(log, header.settings)
    yield from _add_state_keyframes(content)
    yield from _compute_state(log, log.head, folds.projection)
    yield from _restore_timeline(log, content.keyframes[log.head], folds)

    # The folds then have no evidence about the end of the file, and in a file of up to 3.0.0 also a later history.
    if position.seq > log.head.seq:
        folds.coverage.newest_ms = log.latest_ms
        folds.cluster.rewind(log.head, log.latest_ms)
        folds.insight.rewind(log.head, log.latest_ms)
        folds.incidents.rewind(log.latest_ms)
    # Only now: a finding that has closed since, and whose last event is older than the file, would be removed.
    _trim_to_log(folds, log)
    if position.seq == log.head.seq:
        folds.incidents.flush()
    info = _file_info(log, folds, content, exact=header.exact)
    is_cut_off = not content.has_end or _lacks_last_windows(content, position) or header.is_source_cut_off
    return LoadedFile(log, folds, info, stored_folds, content.log_chunks, header.is_start_lost, is_cut_off)


def _lacks_last_windows(content: FileContent, folds_position: Position) -> bool:
    """Return whether the export had windows after the last one that can be read."""
    head = content.log.head
    # The folds and the timeline are both those of the last exported window. But the timeline can be damaged, and in a
    # file of up to 3.0.0 the folds can be later.
    return folds_position.end_ms != head.end_ms and not content.keyframes[head][TIMELINE_PART]


def _find_stored_folds(content: FileContent) -> StoredFolds:
    """Return the keyframe with the ``FOLD_PARTS``, and with the parts of the storage and the silences if it has them.

    :raises ValueError: it is missing, lacks a part, or is older than the last window.
    """
    for position, parts in content.keyframes.items():
        has_all_parts = all(part in parts for part in FOLD_PARTS)
        if has_all_parts and position.seq >= content.log.head.seq:
            stored = {part: parts[part] for part in FOLD_PARTS}
            stored |= {part: parts[part] for part in (STORAGE_PART, SILENCES_PART) if _is_complete(parts[part])}
            return position, stored
    raise ValueError("they are missing")


def _storage_from_windows(log: FileLog, settings: Settings) -> Storage:
    """Return the storage of a file that lacks this part. It is computed at the first request, to keep opening fast."""
    folds = Folds(settings)

    def fold_windows() -> Steps[None]:
        work = 0
        for window in log.windows(log.oldest, log.head):
            for fold in (folds.coverage, folds.timeline, folds.cluster, folds.storage):
                fold.fold(window)
            work += len(window.kinds) + _EVENTS_PER_WINDOW
            if work >= _EVENTS_PER_STEP:
                work = 0
                yield

    folds.storage.pending_steps = fold_windows()
    return folds.storage


def _add_state_keyframes(content: FileContent) -> Steps[None]:
    """Give the log the undamaged keyframes of the state, from which it computes the state of any time."""
    log = content.log
    for position, parts in content.keyframes.items():
        if _is_complete(parts[STATE]) and log.oldest.seq <= position.seq <= log.head.seq:
            keyframe = Keyframe(position, parts.pop(STATE))
            yield from compress_keyframe(keyframe)
            log.add_keyframe(keyframe)


def _is_complete(pieces: list[bytes]) -> bool:
    """Return whether no piece of a part is missing."""
    try:
        # A piece starts with the version of its format. Any version will do, since the values are not decoded.
        version = pieces[0][0]
        for _ in KeyframeCodec[object](version, list[msgspec.Raw]).decode_pieces(pieces):
            pass
    except ValueError, IndexError:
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
