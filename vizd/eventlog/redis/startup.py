"""Find where a daemon starts to process the log in Redis: at the newest complete keyframe of any daemon.

The windows after the keyframe are processed. The windows before it are kept as they are in the stream. Without a
keyframe, the daemon starts at the oldest window with an empty state.

It is available immediately. Its blocks are converted to ordinary ones later, one after the other, or when a reader
needs them.
"""

import re
import secrets
from array import array
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property

from vizd.eventlog.block import Block, BlockHeader, FacetTable
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.keyframes import KeyframeName, read_names, read_parts
from vizd.eventlog.redis.reader import ReadPoint, TrimPoints, read_entries, read_first_position
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, LOG, OPEN, STREAM
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position, Window
from vizd.eventlog.zstd import decompress
from vizd.events.catalogue import TYPES

__all__ = ["StartingPoint", "find_starting_point", "open_epoch", "check_version", "UnreadBlock"]

BLOCK_WINDOWS = 20
BLOCK_EVENTS = 1_000
BLOCK_WINDOWS_QUIET = 200
BLOCK_EVENTS_BUSY = 4_000
"""A block has BLOCK_WINDOWS windows and BLOCK_EVENTS events, or BLOCK_WINDOWS_QUIET windows, or BLOCK_EVENTS_BUSY
events. Decompressing and sealing it takes some milliseconds.
"""
_WINDOW_BYTES = 33 + 8 + 8 + 8 + 8 + 4 * len(TYPES)
"""A window without its compressed content: the overhead of this object, two pointers, and the values in arrays."""


class _LazyBlock:
    """The windows of a block as they are in the stream. The first access to ``block`` converts them."""

    def __init__(self, stored: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        self.before = stored[0].before
        self.origins = [each.origin for each in stored]
        self.starts = array("Q", [each.start_ms for each in stored])
        self.ends = array("Q", [each.end_ms for each in stored])
        self._packed = [each.packed for each in stored]
        self._table = table
        self._decoder = decoder

    @cached_property
    def block(self) -> Block:
        windows: list[Window] = []
        before = self.before
        for bounds in zip(self.starts, self.ends, self.origins, self._packed, strict=True):
            start_ms, end_ms, origin, packed = bounds
            stored = StoredEntry(before, start_ms, end_ms, origin, 0, (), packed)
            windows.append(stored.make_window(self._decoder.decode_draft(stored)))
            before = windows[-1].position
        self._packed.clear()
        return Block(self.before, windows, self._table, self.before.end_ms or 0)


class _Summary:
    """The types are known, nodes and shards need the converted block."""

    __slots__ = ("_lazy_block", "types")

    def __init__(self, types: int, lazy_block: _LazyBlock) -> None:
        self.types = types
        self._lazy_block = lazy_block

    @property
    def nodes(self) -> frozenset[int]:
        return self._lazy_block.block.everything.nodes

    @property
    def shards(self) -> frozenset[int | None]:
        return self._lazy_block.block.everything.shards


class UnreadBlock(BlockHeader):
    """A block whose windows are still as they are in the stream."""

    __slots__ = ("_lazy_block",)

    def __init__(self, stored: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        """:param table: the facets of the segment."""
        lazy_block = self._lazy_block = _LazyBlock(stored, table, decoder)
        width = max(len(each.counts) for each in stored)  # Daemons of several versions may have written them.
        counts = array("I", [count for each in stored for count in (*each.counts, *[0] * (width - len(each.counts)))])
        types = sum(1 << index for index in range(width) if any(counts[index::width]))
        summary = _Summary(types, lazy_block)
        super().__init__(
            lazy_block.before, lazy_block.before.end_ms or 0, lazy_block.origins, lazy_block.starts, lazy_block.ends,
            counts, summary, summary, sum(len(each.packed) + _WINDOW_BYTES for each in stored),
        )  # fmt: skip

    @property
    def block(self) -> Block:
        """The ordinary block."""
        return self._lazy_block.block


class UnreadHistory:
    """Group the windows of the stream into blocks and segments.

    :ivar segments: of consecutive blocks.
    :ivar end_position: the position after the last window that was added.
    """

    def __init__(self, keyframes: Mapping[int, Keyframe], max_bytes: int, decoder: EntryDecoder) -> None:
        """
        :param keyframes: the known keyframes, by the seq of the window before them.
        :param max_bytes: the size above which the oldest segments are dropped.
        """
        self.segments: deque[Segment] = deque()
        self.end_position = START
        self._keyframes = keyframes
        self._max_bytes = max_bytes
        self._decoder = decoder
        self._gathered: list[StoredEntry] = []
        self._events = 0
        self._began_ms = 0

    def add_entry(self, stored: StoredEntry) -> None:
        """Add the next window. If windows before it are missing, drop all earlier ones."""
        before = stored.before
        if before.seq != self.end_position.seq:
            self.segments.clear()
            self._gathered.clear()
            self._events = 0
        if not self.segments or before.seq in self._keyframes or stored.end_ms - self._began_ms > Segment.MAX_AGE_MS:
            self.finish_block()
            self._began_ms = stored.start_ms
            self.segments.append(Segment(self._keyframes.get(before.seq)))
        self._gathered.append(stored)
        events = sum(stored.counts)
        self._events += events
        self.end_position = Position(before.seq + 1, before.total_events + events, stored.end_ms)
        count = len(self._gathered)
        if (
            (count >= BLOCK_WINDOWS and self._events >= BLOCK_EVENTS)
            or count >= BLOCK_WINDOWS_QUIET
            or self._events >= BLOCK_EVENTS_BUSY
        ):
            self.finish_block()

    def finish_block(self) -> None:
        """Make a block of the windows since the last one."""
        if self._gathered:
            segment = self.segments[-1]
            segment.add_block(UnreadBlock(self._gathered, segment.table, self._decoder))
            self._gathered, self._events = [], 0
            while len(self.segments) > 1 and sum(each.memory_bytes for each in self.segments) > self._max_bytes:
                self.segments.popleft()


MIN_VERSION = (6, 2)
"""The minimum version of Redis: earlier ones can't trim a stream by time."""


@dataclass(frozen=True, slots=True)
class StartingPoint:
    """Where a daemon starts to process the log.

    :ivar epoch: of the log.
    :ivar position: the position of the keyframe.
    :ivar parts: the compressed pieces of the keyframe by part; empty if there is no keyframe.
    :ivar segments: the windows before the position.
    :ivar read_point: the end of these windows in the stream.
    :ivar trim_points: the trim points of these windows.
    """

    epoch: bytes
    position: Position = START
    parts: Mapping[str, Sequence[bytes]] = field(default_factory=dict)
    segments: Sequence[Segment] = ()
    read_point: ReadPoint = field(default_factory=ReadPoint)
    trim_points: TrimPoints = field(default_factory=TrimPoints)

    @property
    def latest_before_ms(self) -> int:
        """The end of the last window before the oldest one that is kept."""
        first = self.segments[0].blocks[0].before if self.segments else self.position
        return first.end_ms or 0

    def pieces(self, part: str) -> Iterable[bytes]:
        """Return the decompressed pieces of one part of the keyframe."""
        return map(decompress, self.parts.get(part, ()))


async def find_starting_point(connection: RedisConnection, max_bytes: int) -> StartingPoint:
    """Return where this daemon starts. Create the log if there is none.

    :param max_bytes: the maximum size of the windows before that position. The newest ones are kept.
    :raises RedisError: Redis does not answer.
    :raises ValueError: this version can't use the Redis server or the stream.
    """
    await _check_version(connection)
    epoch = await open_epoch(connection)
    first = await read_first_position(connection)
    if first is None:
        return StartingPoint(epoch)
    states = await read_names(connection, KEYFRAMES, epoch, first)
    for name in reversed(await read_names(connection, FOLDS, epoch, first)):
        state, others = await read_parts(connection, KEYFRAMES, name), await read_parts(connection, FOLDS, name)
        if state and others:
            past = UnreadHistory(await _keyframes(connection, states, name.position), max_bytes, EntryDecoder())
            trim_points = TrimPoints()
            read_point = await _read_past(connection, past, trim_points, name.position)
            if past.end_position.seq == name.position.seq:
                return StartingPoint(epoch, name.position, state | others, past.segments, read_point, trim_points)
    return StartingPoint(epoch, first)


async def open_epoch(connection: RedisConnection) -> bytes:
    """Return the epoch of the log in Redis. Create the log if there is none.

    :raises RedisRefusal: there is none, and Redis refuses writes.
    :raises RedisError: Redis does not answer.
    """
    epoch = await connection.run_script(OPEN, [LOG, STREAM], [secrets.token_bytes(EPOCH_BYTES).hex()])
    return bytes.fromhex(epoch.decode())


async def _keyframes(
    connection: RedisConnection, names: Iterable[KeyframeName], before: Position
) -> dict[int, Keyframe]:
    """Return the stored states before a position, by their seqs."""
    found = {}
    for name in names:
        at = name.position
        if at.seq < before.seq:
            found[at.seq] = Keyframe.from_packed(at, (await read_parts(connection, KEYFRAMES, name)).get(STATE, ()))
    return found


async def _read_past(
    connection: RedisConnection, history: UnreadHistory, trim_points: TrimPoints, through: Position
) -> ReadPoint:
    """Read all windows up to ``through``. Return the point after them."""
    point = ReadPoint()
    while history.end_position.seq < through.seq and (page := await read_entries(connection, point.entry_id)):
        for entry_id, entry in page:
            point.advance(entry_id, entry)
            with suppress(ValueError):  # Not a window. The daemons that read it live have logged this.
                stored = StoredEntry.parse(entry)
                history.add_entry(stored)
                trim_points.add_entry(stored.end_ms, entry_id)
            if history.end_position.seq >= through.seq:
                break
    history.finish_block()
    return point


async def _check_version(connection: RedisConnection) -> None:
    try:
        info = await connection.call("INFO", "server")
    except RedisRefusal:
        return  # The user of Redis may not run INFO.
    check_version(info)


def check_version(info: bytes) -> None:
    """Check the version of Redis.

    :param info: the answer to INFO.
    :raises ValueError: it is too old.
    """
    found = re.search(rb"redis_version:(\d+)\.(\d+)", info)
    if found and (int(found[1]), int(found[2])) < MIN_VERSION:
        least = ".".join(map(str, MIN_VERSION))
        raise ValueError(f"Redis {found[1].decode()}.{found[2].decode()} is too old: use {least} or newer")
