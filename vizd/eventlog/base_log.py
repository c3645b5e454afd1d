"""What all logs have in common: which windows are compressed, which are deleted, and how a position is found.

    oldest ◀── segments of compressed blocks ──▶ tail ◀── plain windows ──▶ head

The newest windows are *plain*, not compressed, because every live reader needs them. Older ones are *sealed*:
consecutive windows are compressed together into a block. Blocks are grouped into segments, which are *trimmed*, that
is, deleted as a whole. Ages are computed from the times of the windows; no clock is read.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from typing import Literal

from vizd.eventlog.block import BlockHeader
from vizd.eventlog.excerpts import SCANNED_PER_BLOCK
from vizd.eventlog.interfaces import Trimmed
from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.segment import Segment, SegmentBoundaries
from vizd.eventlog.window import START, ExcerptLimits, Gap, Position, Window, WindowContents, WindowDraft

__all__ = ["BaseLog", "Retention", "TrimReason"]

PLAIN_MS = 12_000
"""The windows of this time stay plain, so that live clients, which may lag by 10 s by default, decompress nothing."""
PLAIN_WINDOWS = 40
"""This many windows stay plain even if they are older than ``PLAIN_MS``, as in a quiet cluster."""
PLAIN_SHARE = 3
"""If the plain windows take more than 1/PLAIN_SHARE of the limit in bytes, the two minimums above do not apply."""
SEPARATE_WINDOWS = 20
"""The newest windows keep an object for each event, for the live clients. Older ones call ``Window.join_events``."""

BLOCK_WINDOWS = 20
"""The usual number of windows in a block: a second, by default. A reader has to decompress a block as a whole."""
BLOCK_EVENTS = 1_000
"""With fewer events, a block takes more windows, because each block has a fixed overhead."""
BLOCK_WINDOWS_QUIET = 200
"""A block is full with this many windows, however few events they have."""
BLOCK_BYTES = 512 * 1024
"""A block is full when its windows take this much memory. This keeps the time for sealing it at about 3 ms."""
BLOCK_AGE_SHARE = 8
"""A block is full when it covers 1/BLOCK_AGE_SHARE of the retention time, so that it is not too old when it is made."""

MAX_TRIMMED_AT_ONCE = 4
"""Segments that one append may trim. A jump of the clock makes all segments too old at once, and trimming one takes
less than a millisecond.
"""
MIN_SEGMENTS = 32
"""A segment is full at 1/MIN_SEGMENTS of the limit in bytes, so that a small log is trimmed in small steps."""
PAUSE_MS = 5_000
"""A running daemon appends a window each second. If two windows end this far apart, it was paused or suspended."""
MAX_SKIPPED_BLOCKS = ExcerptLimits().scanned // SCANNED_PER_BLOCK
"""Blocks that ``stretch_before`` checks in one call: as many as an excerpt does."""

TrimReason = Literal["age", "size"]

_seq_of = attrgetter("seq")


@dataclass(frozen=True, slots=True)
class Retention:
    """The limits of a log.

    :ivar max_age_ms: windows that ended longer than this before the end of the newest one are trimmed.
    :ivar max_bytes: the limit for ``ILog.memory_bytes``. The newest window stays even if it is larger.
    """

    max_age_ms: int
    max_bytes: int

    @property
    def max_plain_bytes(self) -> int:
        """The size above which plain windows are sealed, however new they are."""
        return self.max_bytes // PLAIN_SHARE

    def reason_to_trim(self, end_ms: int, newest_end_ms: int, memory_bytes: int) -> TrimReason | None:
        """Return why the oldest windows have to be trimmed; ``None``: the log keeps them.

        :param end_ms: when the last of these windows ended.
        :param newest_end_ms: when the newest window of the log ended.
        :param memory_bytes: the size of the log with these windows.
        """
        if end_ms < newest_end_ms - self.max_age_ms:
            return "age"
        if memory_bytes > self.max_bytes:
            return "size"
        return None


@dataclass(slots=True)
class _PartialBlock:
    """The sums of the oldest plain windows, which do not fill a block yet. This saves counting them at each append.

    :ivar tail_seq: the seq before these windows.
    :ivar windows_to_boundary: the block must end after this many windows, because a segment starts there.
    """

    tail_seq: int = 0
    windows_to_boundary: int | None = None
    windows: int = 0
    events: int = 0
    memory_bytes: int = 0


class BaseLog:
    """The methods of ``ILog`` that do not depend on where blocks are stored. ``ILog`` documents the public ones.

    A subclass stores and reads the blocks, and decides when these steps happen:

    - Append: ``_make_window``; when the window is durable, ``_add_to_head``, ``_trim`` and ``_notify_listeners``.
    - Seal: ``_count_next_block`` says how many windows to compress; then ``_prepare_segment`` and ``_add_block``.
    """

    warning: str | None = None
    peer_lag_s = 0.0
    is_lagging = False

    def __init__(
        self,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        epoch: bytes,
        create_boundaries: Callable[[int], SegmentBoundaries],
    ) -> None:
        """
        :param origin: the name of this daemon, for the windows that it appends.
        :param max_age_ms: the age at which windows are trimmed.
        :param max_bytes: the size above which the oldest windows are trimmed.
        :param epoch: identifies the log. It must be random if clients receive positions.
        :param create_boundaries: creates the segment boundaries from the maximum size of a segment in bytes.
        """
        self.epoch = epoch
        self._origin = origin
        self._retention = Retention(max_age_ms, max_bytes)
        self._listeners: list[Callable[[Window], None]] = []
        self._boundaries = create_boundaries(max_bytes // MIN_SEGMENTS)
        self._segments: deque[Segment] = deque()
        self._older_bytes: int | None = None
        """Caches ``_older_segments_bytes``, because a day has over a thousand segments; ``None``: out of date."""
        self._headers: list[BlockHeader] = []
        """The blocks of all segments in one list, for bisection."""
        self._plain: list[Window] = []
        self._plain_bytes = 0
        self._partial_block = _PartialBlock()
        self._trimmed_latest_ms = 0
        """The latest end of all trimmed windows."""
        self.head = START
        self.tail = START
        self.oldest = START
        self.newest_event_ms: int | None = None
        self.is_trimmed_by_size = False
        self.after_pause_seq = 0

    def _restore(
        self, segments: Iterable[Segment], plain: list[Window], before: Position, latest_before_ms: int
    ) -> None:
        """Continue with stored windows.

        :param segments: segments with blocks.
        :param plain: the windows after these segments.
        :param before: the position before ``plain``.
        :param latest_before_ms: the latest end of all windows before these segments.
        """
        self._segments = deque(segments)
        self._older_bytes = None
        self._headers = [header for segment in self._segments for header in segment.blocks]
        self._plain = plain
        self._plain_bytes = sum(window.memory_bytes for window in plain)
        self._trimmed_latest_ms = latest_before_ms
        self.tail = before
        self.oldest = self._headers[0].before if self._headers else before
        self.head = plain[-1].position if plain else before
        self.newest_event_ms = self._find_newest_event_ms()

    def _find_newest_event_ms(self) -> int | None:
        for window in reversed(self._plain):
            if window.types:
                return window.end_ms
        for header in reversed(self._headers):
            for index in reversed(range(len(header))):
                if any(header.counts(index)):
                    return header.ends[index]
        return None

    def listen(self, listener: Callable[[Window], None]) -> None:
        self._listeners.append(listener)

    # Size and age.

    @property
    def retention_ms(self) -> int:
        oldest_ms = self.oldest_start_ms
        if oldest_ms is None:
            return 0
        return self._head_ms - oldest_ms

    @property
    def oldest_start_ms(self) -> int | None:
        if self._headers:
            return self._headers[0].starts[0]
        if self._plain:
            return self._plain[0].start_ms
        return None

    @property
    def oldest_event_ms(self) -> int | None:
        if not self._has_events:
            return None
        for header in self._headers:
            if header.everything.types:
                return next(header.starts[index] for index in range(len(header)) if any(header.counts(index)))
        return next((window.start_ms for window in self._plain if window.types), None)

    @property
    def memory_bytes(self) -> int:
        newest_bytes = self._segments[-1].memory_bytes if self._segments else 0
        return self._plain_bytes + self._boundaries.memory_bytes + self._older_segments_bytes + newest_bytes

    @property
    def _older_segments_bytes(self) -> int:
        """The size of all segments but the last."""
        if self._older_bytes is None:
            sizes = [segment.memory_bytes for segment in self._segments]
            self._older_bytes = sum(sizes[:-1])
        return self._older_bytes

    @property
    def uncompressed_bytes(self) -> int:
        return self._plain_bytes

    @property
    def _head_ms(self) -> int:
        """The end of the newest window; 0 before the first."""
        return self.head.end_ms or 0

    @property
    def _has_events(self) -> bool:
        return self.head.total_events != self.oldest.total_events

    # Appending.

    def next_start_ms(self, opened_ms: int) -> int:
        return opened_ms

    def _make_window(self, draft: WindowDraft, position: Position, newest_start_ms: int | None) -> Window:
        """Return ``draft`` as the window after ``position``.

        :param newest_start_ms: the start of the previous window. The new one starts later, so that starts can be
            bisected.
        """
        start_ms = draft.opened_ms
        if newest_start_ms is not None:
            start_ms = max(start_ms, newest_start_ms + 1)
        return Window(position.seq + 1, start_ms, self._origin, draft, position.total_events)

    def _newest_start_ms(self) -> int | None:
        if self._plain:
            return self._plain[-1].start_ms
        if self._headers:
            return self._headers[-1].starts[-1]
        return None

    def _add_to_head(self, window: Window) -> None:
        """Make ``window`` the newest window of the log."""
        current_segment = self._segments[-1] if self._segments else None
        self._boundaries.update_at_head(self.head, current_segment, gap_ms=window.start_ms - self._head_ms)
        self._plain.append(window)
        self._plain_bytes += window.memory_bytes
        if len(self._plain) > SEPARATE_WINDOWS:
            newest_to_join = self._plain[-1 - SEPARATE_WINDOWS]
            newest_to_join.join_events()
        if self.head.seq and window.end_ms - self._head_ms > PAUSE_MS:
            self.after_pause_seq = window.seq
        self.head = window.position
        if window.types:
            self.newest_event_ms = window.end_ms

    def _notify_listeners(self, window: Window) -> None:
        for listener in self._listeners:
            listener(window)

    # Sealing.

    @property
    def has_unsealed_block(self) -> bool:
        return False

    def seal_block(self) -> None:
        """Do nothing. Only a log that compresses in the caller's thread has something to do here."""

    def _count_next_block(self) -> int | None:
        """Count further plain windows into ``_partial_block``. Calling this again does no harm.

        :returns: how many windows fill the next block; ``None`` if they are too few or too new.
        """
        if self._plain_bytes > self._retention.max_plain_bytes:
            # The plain windows are too large, so only the newest one has to stay plain.
            max_windows = len(self._plain) - 1
            max_end_ms = self._head_ms
        else:
            max_windows = len(self._plain) - PLAIN_WINDOWS
            max_end_ms = self._head_ms - PLAIN_MS

        block = self._current_partial_block()
        max_length_ms = self._retention.max_age_ms // BLOCK_AGE_SHARE
        for count in range(block.windows + 1, max_windows + 1):
            window = self._plain[count - 1]
            if window.end_ms > max_end_ms:
                return None
            events = block.events + sum(window.counts)
            memory_bytes = block.memory_bytes + window.memory_bytes
            is_full = (
                count == block.windows_to_boundary
                or (count >= BLOCK_WINDOWS and events >= BLOCK_EVENTS)
                or count >= BLOCK_WINDOWS_QUIET
                or memory_bytes >= BLOCK_BYTES
                or window.end_ms - self._plain[0].start_ms >= max_length_ms
            )
            if is_full:
                return count
            block.windows = count
            block.events = events
            block.memory_bytes = memory_bytes
        return None

    def _current_partial_block(self) -> _PartialBlock:
        """Return what earlier calls have counted, unless the tail or the next boundary has moved since."""
        windows_to_boundary = self._boundaries.windows_to_next(self.tail)
        block = self._partial_block
        if block.tail_seq != self.tail.seq or block.windows_to_boundary != windows_to_boundary:
            self._partial_block = _PartialBlock(self.tail.seq, windows_to_boundary)
        return self._partial_block

    def _prepare_segment(self) -> Segment:
        """Start a new segment if there is a boundary at the tail. Return the last segment, for the next block."""
        segment = self._boundaries.start_segment(self.tail)
        if segment is None and not self._segments:
            # Trimming has deleted the segment of these windows, with its keyframe.
            segment = Segment()
        if segment is not None:
            self._segments.append(segment)
            self._older_bytes = None
        return self._segments[-1]

    def _add_block(self, header: BlockHeader) -> None:
        """Replace the oldest plain windows by their block, in the last segment."""
        sealed = self._plain[: len(header)]
        self._plain = self._plain[len(header) :]
        self._plain_bytes -= sum(window.memory_bytes for window in sealed)
        self._segments[-1].add_block(header)
        self._headers.append(header)
        self.tail = header.after

    def _replace_block(self, segment: Segment, index: int, header: BlockHeader) -> None:
        """Replace ``segment.blocks[index]`` by another form of the same windows."""
        segment.replace_block(index, header)
        self._headers[self._block_index(header.after.seq)] = header
        self._older_bytes = None

    def _latest_sealed_ms(self) -> int:
        """Return the latest end of all windows before the tail."""
        if self._headers:
            return self._headers[-1].latest_ms
        return self._trimmed_latest_ms

    # Trimming.

    def _trim(self) -> None:
        """Trim windows that are too old, and the oldest ones while the log is too large."""
        newest_end_ms = self._age_reference_ms()
        for _ in range(MAX_TRIMMED_AT_ONCE):
            if not self._segments:
                break
            reason = self._reason_to_trim(self._segments[0].blocks[-1].after, newest_end_ms)
            if reason is None:
                break
            self.is_trimmed_by_size = reason == "size"
            self._trim_segment()
        if not self._segments:
            self._trim_plain(newest_end_ms)

    def _reason_to_trim(self, until: Position, newest_end_ms: int) -> TrimReason | None:
        """Return why the windows before ``until`` have to be trimmed; ``None``: the log keeps them."""
        return self._retention.reason_to_trim(until.end_ms or 0, newest_end_ms, self.memory_bytes)

    def _age_reference_ms(self) -> int:
        """Return the time from which the age of windows is counted. The log on disk can hold it back."""
        return self._head_ms

    def _trim_segment(self) -> None:
        """Trim the oldest segment."""
        segment = self._segments.popleft()
        self._older_bytes = None
        self._trimmed_latest_ms = segment.blocks[-1].latest_ms
        del self._headers[: len(segment.blocks)]
        self._advance_oldest(segment.blocks[-1].after)

    def _trim_plain(self, newest_end_ms: int) -> None:
        """Trim plain windows, in a log without blocks. The newest window always stays."""
        while len(self._plain) > 1:
            reason = self._reason_to_trim(self._plain[0].position, newest_end_ms)
            if reason is None:
                break
            self.is_trimmed_by_size = reason == "size"
            window = self._plain.pop(0)
            self._plain_bytes -= window.memory_bytes
            self._trimmed_latest_ms = max(self._trimmed_latest_ms, window.end_ms)
            self._advance_oldest(window.position)
            self.tail = window.position
            self._boundaries.drop_before(self.tail)

    def _advance_oldest(self, position: Position) -> None:
        """Note that the windows before ``position`` have been trimmed."""
        self.oldest = position
        if not self._has_events:
            self.newest_event_ms = None

    # Reading.

    def window_after(self, position: Position) -> Window | None:
        if position.seq >= self.head.seq:
            return None
        if position.seq < self.tail.seq:
            raise LookupError(f"window {position.seq + 1} is not plain: the plain windows begin at {self.tail.seq + 1}")
        return self._plain[position.seq - self.tail.seq]

    def position_after(self, seq: int) -> Position | None:
        if not self.oldest.seq <= seq <= self.head.seq:
            return None
        if seq == self.oldest.seq:
            return self.oldest
        if seq > self.tail.seq:
            return self._plain[seq - self.tail.seq - 1].position
        header = self._headers[self._block_index(seq)]
        position = header.position(seq - header.before.seq - 1)
        # On disk, one header can stand for several damaged blocks. It knows only the position after all of them.
        if position.seq != seq:
            return None
        return position

    def position_before_ms(self, start_ms: int) -> Position:
        earlier_plain = bisect_left(self._plain, start_ms, key=attrgetter("start_ms"))
        if earlier_plain:
            return self._plain[earlier_plain - 1].position
        earlier_blocks = bisect_left(self._headers, start_ms, key=lambda header: header.starts[0])
        if not earlier_blocks:
            return self.oldest
        header = self._headers[earlier_blocks - 1]
        earlier_windows = bisect_left(header.starts, start_ms)
        return header.position(earlier_windows - 1)

    def position_ended_by(self, at_ms: int) -> Position:
        if at_ms < self._trimmed_latest_ms:
            raise Trimmed(f"windows that ended after {at_ms} have been trimmed")
        # After a step of the clock, a window can end before the previous one. ``latest_ms`` never decreases.
        ended_blocks = bisect_right(self._headers, at_ms, key=attrgetter("latest_ms"))
        if ended_blocks < len(self._headers):
            header = self._headers[ended_blocks]
            first_later = next(index for index, end_ms in enumerate(header.ends) if end_ms > at_ms)
            return header.position(first_later - 1)
        position = self.tail
        for window in self._plain:
            if window.end_ms > at_ms:
                break
            position = window.position
        return position

    def stretch_before(
        self, position: Position, start: Position, wanted: Callable[[WindowContents], bool]
    ) -> tuple[Position, Position]:
        start = max(start, self.oldest, key=_seq_of)
        if position.seq > self.tail.seq:
            earlier_plain = position.seq - self.tail.seq - BLOCK_WINDOWS
            before = self._plain[earlier_plain - 1].position if earlier_plain > 0 else self.tail
            return max(before, start, key=_seq_of), position
        # A file can lack windows between two blocks, so this searches for where blocks begin.
        block_count = bisect_left(self._headers, position.seq, key=lambda header: header.before.seq)
        headers = self._headers[max(0, block_count - MAX_SKIPPED_BLOCKS) : block_count]
        before = start
        for header in reversed(headers):
            before = max(header.before, start, key=_seq_of)
            # A block that needs a conversion is left to ``read_excerpt``, which converts only one at a time.
            if header.needs_conversion or wanted(header.everything):
                return before, min(header.after, position, key=_seq_of)
            if before is start:
                break
        return before, before

    def _skip_trimmed(self, position: Position, stop: Position) -> tuple[Gap | None, Position]:
        """Return the trimmed part of the range from ``position`` to ``stop``, if any, and the position after it."""
        if position.seq >= self.oldest.seq:
            return None, position
        if stop.seq < self.oldest.seq:
            return Gap.between(position, stop, stop.end_ms, "trimmed"), stop
        return Gap.between(position, self.oldest, self.oldest_start_ms, "trimmed"), self.oldest

    def _block_index(self, seq: int) -> int:
        """Return the index of the block with the window ``seq``; the number of blocks if it is not sealed yet."""
        return bisect_left(self._headers, seq, key=lambda header: header.after.seq)

    # Keyframes.

    def next_keyframe_position(self, position: Position) -> Position | None:
        oldest_later = None
        for keyframe in self._keyframes_before(self.head):
            if keyframe.position.seq > position.seq:
                oldest_later = keyframe.position
        return oldest_later

    def _keyframes_before(self, position: Position) -> Iterator[Keyframe]:
        """Yield the usable keyframes at or before ``position``, newest first."""
        for pending in reversed(self._boundaries.pending_keyframes):
            if self.oldest.seq <= pending.position.seq <= position.seq and not pending.has_failed:
                yield pending
        for segment in reversed(self._segments):
            keyframe = segment.keyframe
            if keyframe is not None and keyframe.position.seq <= position.seq and not keyframe.has_failed:
                yield keyframe

    def _replace_keyframe(self, old: Keyframe, new: Keyframe) -> None:
        """Replace a keyframe by another form of it, unless it has been trimmed."""
        for segment in self._segments:
            if segment.keyframe is old:
                segment.keyframe = new
                self._older_bytes = None
        pending = self._boundaries.pending_keyframes
        if old in pending:
            pending[pending.index(old)] = new

    def _first_keyframe(self, position: Position) -> Keyframe:
        """Return the empty keyframe of the start of the log, for a ``position`` with no other keyframe before it.

        :raises Trimmed: the start of the log has been trimmed.
        """
        if self.oldest.seq:
            raise Trimmed(f"the state after window {position.seq} is unknown: earlier windows have been trimmed")
        return BEGINNING
