"""Find where a daemon starts to process the log in Redis: at the newest complete keyframe of any daemon.

The windows after the keyframe are processed. The windows before it are kept as they are in the stream. Without a
keyframe, the daemon starts at the oldest window with an empty state.
"""

import re
import secrets
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.multipart_keyframe import STATE
from vizd.eventlog.redis.connection import Connection, RedisRefusal
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.keyframes import KeyframeName, read_names, read_parts
from vizd.eventlog.redis.reader import ReadPoint, read_entries, read_first_position
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, LOG, OPEN, STREAM
from vizd.eventlog.redis.trimming import TrimPoints
from vizd.eventlog.redis.unread_blocks import UnreadHistory
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import decompress

__all__ = ["StartingPoint", "find_starting_point", "open_epoch", "check_version"]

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


async def find_starting_point(connection: Connection, max_bytes: int) -> StartingPoint:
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


async def open_epoch(connection: Connection) -> bytes:
    """Return the epoch of the log in Redis. Create the log if there is none.

    :raises RedisRefusal: there is none, and Redis refuses writes.
    :raises RedisError: Redis does not answer.
    """
    epoch = await connection.run_script(OPEN, [LOG, STREAM], [secrets.token_bytes(EPOCH_BYTES).hex()])
    return bytes.fromhex(epoch.decode())


async def _keyframes(connection: Connection, names: Iterable[KeyframeName], before: Position) -> dict[int, Keyframe]:
    """Return the stored states before a position, by their seqs."""
    found = {}
    for name in names:
        at = name.position
        if at.seq < before.seq:
            found[at.seq] = Keyframe.from_packed(at, (await read_parts(connection, KEYFRAMES, name)).get(STATE, ()))
    return found


async def _read_past(
    connection: Connection, history: UnreadHistory, trim_points: TrimPoints, through: Position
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


async def _check_version(connection: Connection) -> None:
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
