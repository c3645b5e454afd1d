"""Finds where a daemon starts to process the log in Redis: at the newest complete keyframe of any daemon.

A keyframe is the saved content of the folds, so only the windows after it have to be processed. The windows before it
are only kept, for readers of the history: see ``unread_blocks``. Without a keyframe, the daemon starts at the oldest
window with an empty state.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.epoch import open_epoch
from vizd.eventlog.redis.keyframes import KeyframeName, read_names, read_other_parts, read_state
from vizd.eventlog.redis.reader import ReadPoint, read_entries, read_first_position, read_head
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES
from vizd.eventlog.redis.trimming import TrimPoints
from vizd.eventlog.redis.unread_blocks import UnreadHistory
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import decompress

__all__ = ["StartingPoint", "check_version", "find_starting_point"]

MIN_VERSION = (6, 2)
"""The minimum version of Redis: earlier ones can't trim a stream by time."""


@dataclass(frozen=True, slots=True)
class StartingPoint:
    """Where a daemon starts to process the log.

    :ivar epoch: identifies the log.
    :ivar position: the position of the keyframe; without one, that before the oldest window.
    :ivar parts: the compressed pieces of the keyframe by part; empty if there is no keyframe.
    :ivar segments: the windows before the position.
    :ivar read_point: the end of these windows in the stream.
    :ivar trim_points: the ids of some of these windows, by which they are deleted from the stream when they are old.
    :ivar unusable_seq: without a keyframe: those that Redis has up to this position are of no use.
    """

    epoch: bytes
    position: Position = START
    parts: Mapping[str, Sequence[bytes]] = field(default_factory=dict)
    segments: Sequence[Segment] = ()
    read_point: ReadPoint = field(default_factory=ReadPoint)
    trim_points: TrimPoints = field(default_factory=TrimPoints)
    unusable_seq: int = 0

    @property
    def lacks_state(self) -> bool:
        """Whether the log is trimmed and has no usable keyframe."""
        return self.position.seq > 0 and not self.parts

    @property
    def latest_before_ms(self) -> int:
        """The end of the last window before the oldest one that is kept."""
        oldest = self.segments[0].blocks[0].before if self.segments else self.position
        return oldest.end_ms or 0

    def pieces(self, part: str) -> Iterable[bytes]:
        """Return the decompressed pieces of one part of the keyframe."""
        return map(decompress, self.parts.get(part, ()))


async def find_starting_point(connection: RedisConnection, max_bytes: int) -> StartingPoint:
    """Return where this daemon starts. Create the log if there is none.

    :param max_bytes: the maximum size of the windows before that position. The newest ones are kept.
    :raises RedisError: Redis does not answer, or refuses a command.
    :raises ValueError: this version can't use the Redis server or the stream.
    """
    await _check_server(connection)
    epoch = await open_epoch(connection)
    # The head is read first, so that it is before any window that another daemon adds to an empty stream meanwhile.
    head = await read_head(connection)
    first = await read_first_position(connection)
    if first is None:
        # The log is new, or its stream has been deleted or evicted. The next window follows the head in both cases.
        return StartingPoint(epoch, head, unusable_seq=head.seq)
    state_names = await read_names(connection, KEYFRAMES, epoch, first)
    complete_names = await read_names(connection, FOLDS, epoch, first)
    for name in reversed(complete_names):
        starting_point = await _start_from(connection, name, state_names, max_bytes)
        if starting_point is not None:
            return starting_point
    unusable_seq = complete_names[-1].position.seq if complete_names else 0
    return StartingPoint(epoch, first, unusable_seq=unusable_seq)


async def _start_from(
    connection: RedisConnection, name: KeyframeName, state_names: Iterable[KeyframeName], max_bytes: int
) -> StartingPoint | None:
    """Read a keyframe and the history before it. Return ``None`` if it is unreadable, or the stream lacks its position.

    :param state_names: all keyframes that have the state. The earlier ones start the segments of the history.
    """
    state = await read_state(connection, name)
    other_parts = await read_other_parts(connection, name)
    if state is None or other_parts is None:
        return None
    earlier_keyframes = await _read_states(connection, state_names, before=name.position)
    history = UnreadHistory(earlier_keyframes, max_bytes, EntryDecoder())
    trim_points = TrimPoints()
    read_point = await _read_history(connection, history, trim_points, stop=name.position)
    if history.end_position.seq != name.position.seq:
        return None
    return StartingPoint(
        epoch=name.epoch,
        position=name.position,
        parts={STATE: state, **other_parts},
        segments=history.segments,
        read_point=read_point,
        trim_points=trim_points,
    )


async def _read_states(
    connection: RedisConnection, names: Iterable[KeyframeName], before: Position
) -> dict[int, Keyframe]:
    """Return the readable states before a position, by their seqs."""
    earlier_names = [name for name in names if name.position.seq < before.seq]
    keyframes = {}
    for name in earlier_names:
        state = await read_state(connection, name)
        if state is not None:
            keyframes[name.position.seq] = Keyframe.from_packed(name.position, state)
    return keyframes


async def _read_history(
    connection: RedisConnection, history: UnreadHistory, trim_points: TrimPoints, stop: Position
) -> ReadPoint:
    """Add all windows before ``stop`` to ``history`` and ``trim_points``. Return the point after them."""
    point = ReadPoint()
    while history.end_position.seq < stop.seq:
        excerpt = await read_entries(connection, point.entry_id)
        if not excerpt:
            break
        for entry_id, entry in excerpt:
            point.advance(entry_id, entry)
            try:
                stored = StoredEntry.parse(entry)
            except ValueError:
                # The entry is no window. The daemons that read it live have logged it.
                continue
            history.add_entry(stored)
            trim_points.add_entry(stored.end_ms, entry_id)
            if history.end_position.seq >= stop.seq:
                break
    history.finish_block()
    return point


async def _check_server(connection: RedisConnection) -> None:
    """Ask Redis for its version, and raise ``ValueError`` if it is too old."""
    try:
        info = await connection.call("INFO", "server")
    except RedisRefusal:
        # The user of Redis may lack the right to run INFO.
        return
    check_version(info)


def check_version(info: bytes) -> None:
    """Check the version of Redis. A server that does not name one is accepted.

    :param info: the answer to INFO.
    :raises ValueError: it is too old.
    """
    version = re.search(rb"redis_version:(\d+)\.(\d+)", info)
    if version is None:
        return
    major, minor = map(int, version.groups())
    if (major, minor) < MIN_VERSION:
        required = ".".join(map(str, MIN_VERSION))
        raise ValueError(f"Redis {major}.{minor} is too old: use {required} or newer")
