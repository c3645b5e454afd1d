"""Writes a time span of the log as an incident file, in slices that do not delay live windows.

The log has no folds of earlier times, only the state. But coverage, verdicts and incidents contain their own history,
so the file stores them as they are now, and its reader rewinds them to the end of the file. They come before the
windows, so that an incomplete file has them, too.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any

from vizd.eventlog.keyframe import STATE
from vizd.eventlog.window import Gap, PageLimits, Position, Window
from vizd.incident_file.chunks import Writable
from vizd.incident_file.stored import FOLD_PARTS, Index, LogHeader, Piece, StoredFolds, begin_timeline
from vizd.incident_file.writer import CHUNK_BYTES, IncidentWriter
from vizd.state.newest.keyframe import encode_view
from vizd.state.newest.view import View
from vizd.state.timeline.fold import Timeline
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.gaps import gap_fields, trimmed_gap
from vizd.web.parts import DaemonParts

__all__ = ["STATE_EVERY_EVENTS", "NoWindows", "write_file"]

Wait = Callable[[], Awaitable[object]]

STATE_EVERY_EVENTS = 100_000
"""The file has a state after about this many events, so that the state at any time is quick to compute."""
_MAX_ATTEMPTS = 5
"""The log may delete the oldest window while the state before it is computed."""
_NODES_PER_SLICE = 50
_PAGE_LIMITS = PageLimits(windows=16, memory_bytes=48 * 1024)
"""Converted in one slice: about 3 ms."""
_INDEX_WINDOWS = 200
_MARK_BYTES = 100


class NoWindows(LookupError):
    """The log has no window of a time span."""


async def write_file(
    parts: DaemonParts, file: Writable, from_ms: int | None, to_ms: int | None, wait: Wait, url: str = ""
) -> None:
    """Write the windows that start at or after ``from_ms`` and before ``to_ms``.

    :param from_ms: ``None``: from the oldest window.
    :param to_ms: ``None``: until now.
    :param wait: is awaited before each slice.
    :raises NoWindows: nothing was written then.
    """
    view, first_ms = await _find_beginning(parts, from_ms, to_ms, wait)
    await _Export(parts, IncidentWriter(file), view, first_ms, wait).write(from_ms, to_ms, url)


async def _find_beginning(parts: DaemonParts, from_ms: int | None, to_ms: int | None, wait: Wait) -> tuple[View, int]:
    """Return the state before the first window, and the start of this window.

    The oldest windows of a log can lack their keyframe, such as after a stop that was longer than the history. The
    state before them is not known, so the file begins at the next keyframe.
    """
    log = parts.log
    earliest = log.oldest
    for _ in range(_MAX_ATTEMPTS):
        await wait()
        position = max(log.position_before_ms(from_ms or 0), earliest, key=attrgetter("seq"))
        end = log.head if to_ms is None else log.position_before_ms(to_ms)
        if position.seq >= end.seq:
            break
        try:
            view = await parts.past_states.view_at(position)
        except LookupError:
            earliest = log.next_keyframe_position(position) or earliest
            continue
        page = await log.read_page(position, end, lambda _: True, PageLimits(windows=1))
        if page.gap is None or page.gap.reason != "trimmed":
            return view, page.windows[0].start_ms if page.windows else position.end_ms or 0
    raise NoWindows("the log has no window of this time span")


class _Export:
    """One file.

    :ivar _position: the position after the windows that were added.
    """

    def __init__(self, parts: DaemonParts, writer: IncidentWriter, state: View, first_ms: int, wait: Wait) -> None:
        """:param state: the state before the first window, which starts at ``first_ms``."""
        self._parts = parts
        self._writer = writer
        self._state = state
        self._first_ms = first_ms
        self._wait = wait
        self._position = self._before = self._state_position = state.position
        self._timeline = Timeline(parts.coverage)
        self._block: list[tuple[Window, bytes]] = []
        self._block_bytes = 0

    async def write(self, from_ms: int | None, to_ms: int | None, url: str) -> None:
        parts, log, state = self._parts, self._parts.log, self._state
        end = log.head if to_ms is None else log.position_before_ms(to_ms)
        last_state = parts.past_states.current_view() if end == log.head else None
        folds = self._current_folds(to_ms)
        self._writer.begin(
            url=url,
            from_ms=self._first_ms,
            to_ms=to_ms,
            at_ms=parts.wall_ms(),
            state_is_truncated=state.truncated,
            unknown=sorted(number for number, node in state.nodes.items() if not node.connected),
            coverage=await self._describe_coverage(self._first_ms, to_ms),
            log=LogHeader(log.epoch, state.position, parts.settings, parts.file is None or parts.file.exact),
        )
        for part in state.slices():
            await self._wait()
            for event in MESSAGEPACK.events(part.fragments):
                self._writer.add_state(event)
        await self._add_keyframe(state.position, {STATE: encode_view(state)})
        await self._add_keyframe(*folds)
        if from_ms is not None and (gap := trimmed_gap(log, from_ms, self._first_ms)):
            self._add_gap(gap)
        begin_timeline(self._timeline, state, self._first_ms)
        await self._add_windows(end)
        if last_state is None:
            await self._add_newer_state()
        else:
            await self._add_keyframe(last_state.position, {STATE: encode_view(last_state)})
        await self._add_keyframe(end, self._timeline.keyframe(whole=True))  # So the reader need not compute it.
        self._writer.end()

    def _current_folds(self, to_ms: int | None) -> StoredFolds:
        parts = self._parts
        if parts.stored_folds is not None:
            return parts.stored_folds
        made = parts.coverage.keyframe(), parts.insight.keyframe(), parts.incidents.keyframe(self._first_ms, to_ms)
        return parts.log.head, dict(zip(FOLD_PARTS, made, strict=True))

    async def _describe_coverage(self, from_ms: int, to_ms: int | None) -> dict[str, Any]:
        """Return the answer of ``/api/coverage`` for the time of the file."""
        nodes = []
        for node in self._parts.coverage.describe_nodes(from_ms, to_ms):
            nodes.append(node)
            if len(nodes) % _NODES_PER_SLICE == 0:
                await self._wait()
        return {"nodes": nodes} | ({"truncated": True} if self._parts.coverage.truncated else {})

    async def _add_windows(self, end: Position) -> None:
        """Write the windows up to ``end``. Those that the log has deleted meanwhile are a gap."""
        log, checked = self._parts.log, self._position
        while self._position.seq < end.seq:
            await self._wait()
            page = await log.read_page(self._position, end, lambda _: True, _PAGE_LIMITS)
            if page.gap:
                self._add_gap(page.gap)
                self._position = _before(page.windows[0]) if page.windows else page.position
            for window in page.windows:
                self._add_window(window)
            self._position = page.position
            if page.gap or self._position.total_events - checked.total_events >= STATE_EVERY_EVENTS:
                checked = self._position
                await self._add_newer_state()
        self._write_block()

    def _add_window(self, window: Window) -> None:
        packed = b""
        if window.types:
            events = MESSAGEPACK.events(window.fragments)
            packed = MESSAGEPACK.data(window.start_ms, window.end_ms, events, window.counts)
        self._timeline.fold(window)
        if not self._block:
            self._before = self._position
        self._position = window.position
        self._block.append((window, packed))
        self._block_bytes += len(packed) + _MARK_BYTES * len(window.marks)
        if self._block_bytes >= CHUNK_BYTES or len(self._block) >= _INDEX_WINDOWS:
            self._write_block()

    def _write_block(self) -> None:
        block, self._block, self._block_bytes = self._block, [], 0
        if not block:
            return
        windows = [window for window, _ in block]
        events = windows[-1].position.total_events - self._before.total_events
        span = {"from_ms": windows[0].start_ms, "to_ms": windows[-1].end_ms, "events": events}
        self._writer.add_chunk("index", [Index.of(self._before, windows)], **span)
        for window, packed in block:
            if packed:
                self._writer.add_window(packed, window.start_ms, window.end_ms, sum(window.counts))
        self._writer.flush()

    def _add_gap(self, gap: Gap) -> None:
        self._write_block()
        self._writer.add_gap(MESSAGEPACK.message({"gap": gap_fields(gap)}))

    async def _add_newer_state(self) -> None:
        """Write the newest state up to here that the log has, unless the file has it."""
        try:
            keyframe = await self._parts.log.read_keyframe(self._position)
        except LookupError:
            return
        if keyframe.position.seq > self._state_position.seq:
            self._state_position = keyframe.position
            await self._add_keyframe(keyframe.position, {STATE: keyframe.pieces()})

    async def _add_keyframe(self, position: Position, parts: Mapping[str, Iterable[bytes]]) -> None:
        items, size = list[Piece](), 0
        for part, piece in ((part, piece) for part, pieces in parts.items() for piece in pieces):
            items.append(Piece(position, part, piece))
            size += len(piece)
            if size >= CHUNK_BYTES:
                self._writer.add_chunk("keyframe", items)
                items, size = [], 0
            await self._wait()
        if items:
            self._writer.add_chunk("keyframe", items)


def _before(window: Window) -> Position:
    """Return the position before a window that follows a gap. The end of the window before it is not known."""
    return Position(window.seq - 1, window.position.total_events - sum(window.counts), window.start_ms)
