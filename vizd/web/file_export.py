"""Writes a time span of the log as an incident file, in slices that do not delay live windows.

Besides the windows, a file has keyframes: the saved content of the folds, which compute the state, the verdicts and so
on from the log. The log can restore only the state of an earlier time. But the folds for coverage, verdicts and
incidents contain their own history. A file that ends earlier than the log gets only that history, up to its end.

The order in a file is: the header, the first state, these folds, the windows with further states between them, the
last state, and the timeline. The folds come before the windows, so that an incomplete file has them, too.
"""

from bisect import bisect_left
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Any, NamedTuple

from vizd.diagnosis.engines.fold import STORAGE_PART
from vizd.eventlog.interfaces import ILog, Trimmed
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.window import START, Excerpt, ExcerptLimits, Gap, Position, Window
from vizd.folds import Folds
from vizd.incident_file.chunks import Writable
from vizd.incident_file.stored import STATE_EVERY_EVENTS, Index, LogHeader, Piece, StoredFolds, start_timeline
from vizd.incident_file.writer import CHUNK_BYTES, IncidentWriter
from vizd.state.newest.keyframe import encode_view
from vizd.state.newest.view import View
from vizd.state.silences import SILENCES_PART
from vizd.state.timeline.fold import Timeline
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.gaps import gap_fields, trimmed_gap
from vizd.stream.history import end_of_range
from vizd.web.parts import DaemonParts
from vizd.web.read_slots import Rank

__all__ = ["NoWindows", "write_file"]

Wait = Callable[[], Awaitable[object]]
"""Waits until the next slice may be written."""

_MAX_ATTEMPTS = 5
"""How many first windows are tried. The log may delete one while the state before it is computed."""
_NODES_PER_SLICE = 50
"""How many nodes of the header's coverage are described in one slice."""
_EXCERPT_LIMITS = ExcerptLimits(windows=16, memory_bytes=48 * 1024)
"""How much of the log is converted in one slice. That takes about 3 ms."""
_MAX_BLOCK_WINDOWS = 200
"""A block also ends after this many windows, because empty ones would never fill it."""
_MARK_BYTES = 100
"""The estimated size of a mark: a note in a window beside its events, such as that a node has connected."""


class NoWindows(LookupError):
    """The log has no window of a time span."""


async def write_file(
    parts: DaemonParts,
    file: Writable,
    from_ms: int | None,
    to_ms: int | None,
    wait: Wait,
    url: str = "",
    rank: Rank = Rank.OTHER,
    incident_id: str | None = None,
) -> None:
    """Write the windows that start at or after ``from_ms`` and before ``to_ms``.

    :param from_ms: ``None``: from the oldest window.
    :param to_ms: ``None``: until now.
    :param wait: is awaited before each slice.
    :param url: the address of the daemon, for the header of the file.
    :param rank: its place in the queue of past states.
    :param incident_id: that of the incident for which the file is saved.
    :raises NoWindows: the log has none of these windows, or not the state before them. Nothing has been written.
    """
    start = await _find_start(parts, from_ms, to_ms, wait, rank)
    export = _Export(parts, IncidentWriter(file), start, wait)
    await export.write(from_ms, to_ms, url, incident_id)


class _Start(NamedTuple):
    """The state before the first window of a file, and the start of that window.

    :ivar is_late: the time span had earlier windows, which the log has deleted or can't export.
    """

    state: View
    first_ms: int
    is_late: bool


async def _find_start(parts: DaemonParts, from_ms: int | None, to_ms: int | None, wait: Wait, rank: Rank) -> _Start:
    """Find the first window of the time span for which the log has the state before it.

    The oldest windows of a log can lack their keyframe, such as after a stop that was longer than the history. The
    state before them is not known, so the file starts at the next keyframe.

    :raises NoWindows: there is no such window.
    """
    log = parts.log
    earliest = log.oldest
    for _ in range(_MAX_ATTEMPTS):
        await wait()
        position = max(log.position_before_ms(from_ms or 0), earliest, key=attrgetter("seq"))
        end = end_of_range(log, to_ms)
        if position.seq >= end.seq:
            break
        try:
            state = await parts.past_states.view_at(position, rank)
        except Trimmed:
            earliest = log.next_keyframe_position(position) or earliest
            continue
        excerpt = await log.read_excerpt(position, end, lambda _: True, ExcerptLimits(windows=1))
        was_deleted_meanwhile = excerpt.gap is not None and excerpt.gap.reason == "trimmed"
        if was_deleted_meanwhile:
            continue
        skips_windows = position != log.position_before_ms(from_ms or 0)
        is_late = skips_windows or trimmed_gap(log, from_ms or 0, to_ms) is not None
        if excerpt.windows:
            return _Start(state, excerpt.windows[0].start_ms, is_late)
        # The first window is unreadable, so the end of the one before it stands for its start.
        return _Start(state, position.end_ms or 0, is_late)
    raise NoWindows("the log has no window of this time span")


class _PackedWindow(NamedTuple):
    """A window, and its events as the ``data`` of a batch in MessagePack; empty if it has none."""

    window: Window
    data: bytes


class _BlockWriter:
    """Writes windows and the gaps between them. A *block* is an index of some windows, followed by their events."""

    def __init__(self, writer: IncidentWriter) -> None:
        self._writer = writer
        # The windows that are not written yet, their size, and the position before the first of them.
        self._block: list[_PackedWindow] = []
        self._block_bytes = 0
        self._block_start = START

    def add_windows(self, before: Position, windows: Sequence[Window]) -> None:
        """Add the consecutive windows after ``before``. Each block is written when it is full."""
        for window in windows:
            if not self._block:
                self._block_start = before
            data = _pack_events(window)
            self._block.append(_PackedWindow(window, data))
            self._block_bytes += len(data) + _MARK_BYTES * len(window.marks)
            if self._block_bytes >= CHUNK_BYTES or len(self._block) >= _MAX_BLOCK_WINDOWS:
                self.end_block()
            before = window.position

    def add_gap(self, gap: Gap) -> None:
        """Add a gap after the windows that were added so far."""
        self.end_block()
        self._writer.add_gap(MESSAGEPACK.message({"gap": gap_fields(gap)}))

    def end_block(self) -> None:
        """Write the windows that are not written yet."""
        block = self._block
        if not block:
            return
        self._block = []
        self._block_bytes = 0
        windows = [packed.window for packed in block]
        self._writer.add_chunk(
            "index",
            [Index.of(self._block_start, windows)],
            from_ms=windows[0].start_ms,
            to_ms=windows[-1].end_ms,
            events=windows[-1].position.total_events - self._block_start.total_events,
        )
        for window, data in block:
            if data:
                self._writer.add_window(data, window.start_ms, window.end_ms, sum(window.counts))
        self._writer.flush()


def _pack_events(window: Window) -> bytes:
    """Return the ``data`` of a ``_PackedWindow``."""
    if not window.types:
        return b""
    events = MESSAGEPACK.events(window.fragments)
    return MESSAGEPACK.data(window.start_ms, window.end_ms, events, window.counts)


class _Export:
    """Writes one file."""

    def __init__(self, parts: DaemonParts, writer: IncidentWriter, start: _Start, wait: Wait) -> None:
        self._parts = parts
        self._writer = writer
        self._blocks = _BlockWriter(writer)
        self._first_state = start.state
        self._first_ms = start.first_ms
        self._is_start_lost = start.is_late
        self._wait = wait
        self._timeline = Timeline(parts.coverage, disk_lasts_s=parts.timeline.recorded_lasts_s)
        # The position of the newest state in the file.
        self._state_position = start.state.position

    async def write(self, from_ms: int | None, to_ms: int | None, url: str, incident_id: str | None) -> None:
        """Write the whole file. The parameters are those of ``write_file``."""
        log = self._parts.log
        # The log grows during each wait. So these three are taken before the first one, to fit each other.
        end = end_of_range(log, to_ms)
        last_state = self._parts.past_states.current_view() if end == log.head else None
        folds_position, folds = self._folds_at(end)

        accounts = self._parts.deliveries.accounts_of_file(self._first_ms, end.end_ms or 0)

        await self._write_header(to_ms, url, incident_id)
        await self._add_first_state()
        await self._add_keyframe(folds_position, folds)
        for entry in accounts.items():
            await self._wait()
            self._writer.add_chunk("notifications", [entry])
        if from_ms is not None:
            gap = trimmed_gap(log, from_ms, self._first_ms)
            if gap:
                self._blocks.add_gap(gap)
        start_timeline(self._timeline, self._first_state, self._first_ms)
        last_position = await self._add_windows(end)

        if last_state is None:
            await self._add_newer_state(last_position)
        else:
            await self._add_keyframe(last_state.position, {STATE: encode_view(last_state)})
        # With the timeline, the reader of the file need not compute it from all windows.
        await self._add_keyframe(end, self._timeline.keyframe(whole=True))
        self._writer.end()

    def _folds_at(self, end: Position) -> StoredFolds:
        """Return the keyframes of the folds for the windows up to ``end``, and their position."""
        parts = self._parts
        cluster = parts.storage.cluster
        time_range = (self._first_ms, _latest_ms(parts.log, end, cluster.time.now_ms))
        folds: Folds | DaemonParts
        if end != parts.log.head or cluster.is_rewound:
            folds = parts.past_folds(end, time_range)
            # By a later position, the reader knows that the folds have only their history.
            position = Position(end.seq + 1, end.total_events, end.end_ms)
        elif parts.stored_folds is not None:
            return parts.stored_folds
        else:
            folds = parts
            position = end
        keyframes = {
            "coverage": folds.coverage.keyframe(),
            "insight": folds.insight.keyframe(time_range),
            "incidents": folds.incidents.keyframe(time_range),
            STORAGE_PART: folds.storage.keyframe(time_range),
            SILENCES_PART: folds.silences.keyframe(time_range),
        }
        # The reader of a file without this part computes it from the windows.
        if parts.stored_folds is not None and STORAGE_PART not in parts.stored_folds[1]:
            del keyframes[STORAGE_PART]
        return position, keyframes

    async def _write_header(self, to_ms: int | None, url: str, incident_id: str | None) -> None:
        parts = self._parts
        state = self._first_state
        # Verdicts that were only inferred from the events of a file stay inexact in an export of that file.
        is_exact = parts.file is None or parts.file.exact
        reaches_end = to_ms is None or to_ms >= parts.wall_ms()
        self._writer.start(
            url=url,
            from_ms=self._first_ms,
            to_ms=to_ms,
            at_ms=parts.wall_ms(),
            state_is_truncated=state.truncated,
            unknown=sorted(number for number, node in state.nodes.items() if not node.connected),
            coverage=await self._describe_coverage(self._first_ms, to_ms),
            log=LogHeader(
                parts.log.epoch,
                before=state.position,
                settings=parts.settings,
                exact=is_exact,
                is_start_lost=self._is_start_lost,
                is_source_damaged=parts.file is not None and bool(parts.file.damage),
                is_source_cut_off=parts.is_file_cut_off and reaches_end,
            ),
            incident=incident_id,
        )

    async def _describe_coverage(self, from_ms: int, to_ms: int | None) -> dict[str, Any]:
        """Return the answer of ``/api/coverage`` for the time of the file."""
        nodes = []
        for node in self._parts.coverage.describe_nodes(from_ms, to_ms):
            nodes.append(node)
            if len(nodes) % _NODES_PER_SLICE == 0:
                await self._wait()
        if self._parts.coverage.truncated:
            return {"nodes": nodes, "truncated": True}
        return {"nodes": nodes}

    async def _add_first_state(self) -> None:
        """Write the state twice: as events, to replay the file, and as a keyframe, to open it."""
        state = self._first_state
        for entries in state.slices():
            await self._wait()
            for event in MESSAGEPACK.events(entries.fragments):
                self._writer.add_state(event)
        await self._add_keyframe(state.position, {STATE: encode_view(state)})

    async def _add_windows(self, end: Position) -> Position:
        """Write the windows up to ``end``, and return the position after them.

        Those that the log has deleted meanwhile are a gap.
        """
        position = self._first_state.position
        last_state_check = position
        while position.seq < end.seq:
            await self._wait()
            excerpt = await self._parts.log.read_excerpt(position, end, lambda _: True, _EXCERPT_LIMITS)
            self._add_excerpt(position, excerpt)
            position = excerpt.position

            events_since_check = position.total_events - last_state_check.total_events
            # The reader cannot compute the state across a gap.
            if excerpt.gap or events_since_check >= STATE_EVERY_EVENTS:
                last_state_check = position
                await self._add_newer_state(position)
        self._blocks.end_block()
        return position

    def _add_excerpt(self, position: Position, excerpt: Excerpt) -> None:
        """Add the gap and the windows of the excerpt that was read at ``position``."""
        if excerpt.gap:
            self._blocks.add_gap(excerpt.gap)
        if not excerpt.windows:
            return
        before = _position_before(excerpt.windows[0]) if excerpt.gap else position
        self._blocks.add_windows(before, excerpt.windows)
        for window in excerpt.windows:
            self._timeline.fold(window)

    async def _add_newer_state(self, position: Position) -> None:
        """Write the log's last keyframe of the state up to ``position``, unless the file has it already."""
        try:
            keyframe = await self._parts.log.read_keyframe(position)
        except Trimmed:
            # The log has deleted it. The reader then starts from an earlier state.
            return
        if keyframe.position.seq > self._state_position.seq:
            self._state_position = keyframe.position
            await self._add_keyframe(keyframe.position, {STATE: keyframe.pieces()})

    async def _add_keyframe(self, position: Position, pieces_by_part: Mapping[str, Iterable[bytes]]) -> None:
        """Write a keyframe in chunks of about ``CHUNK_BYTES``. Each piece is a slice of its own."""
        items: list[Piece] = []
        size_bytes = 0
        for part, pieces in pieces_by_part.items():
            for piece in pieces:
                items.append(Piece(position, part, piece))
                size_bytes += len(piece)
                if size_bytes >= CHUNK_BYTES:
                    self._writer.add_chunk("keyframe", items)
                    items = []
                    size_bytes = 0
                await self._wait()
        if items:
            self._writer.add_chunk("keyframe", items)


def _position_before(window: Window) -> Position:
    """Return the position before a window that follows a gap."""
    events_before = window.position.total_events - sum(window.counts) - window.skipped
    # The end of the missing window is not known, so the start of this one stands for it.
    return Position(window.seq - 1, events_before, end_ms=window.start_ms)


def _latest_ms(log: ILog, position: Position, now_ms: int) -> int:
    """Return the latest end of the windows up to a position.

    After a step of the clock, and in a shared log, that need not be the end of the last one.
    """

    def have_all_ended(at_ms: int) -> bool:
        try:
            return log.position_ended_by(at_ms).seq >= position.seq
        except Trimmed:
            return False

    end_ms = position.end_ms or 0
    return end_ms + bisect_left(range(end_ms, now_ms), True, key=have_all_ended)
