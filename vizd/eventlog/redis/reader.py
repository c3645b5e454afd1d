"""Reads the entries of the stream, and checks that it is still the stream that the daemon has read so far.

Redis can lose its newest entries in a failover, or all of them in a restart. The daemon has already given their
positions to clients, so it must not continue as if nothing had happened. It checks its position on each new connection.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NamedTuple

from twisted.logger import Logger

from vizd.eventlog.redis.clock import RedisClock
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.entry import StoredEntry
from vizd.eventlog.redis.scripts import CHECK_POSITION, LOG, STREAM, daemon_key
from vizd.eventlog.redis.sentinel import SentinelWatch
from vizd.eventlog.stall_detector import STALLED_AFTER_S
from vizd.eventlog.window import START, Position

__all__ = [
    "EXCERPT_ENTRIES",
    "FIRST_ID",
    "LogReplaced",
    "ReadPoint",
    "ReadResult",
    "StreamEnd",
    "StreamReader",
    "check_position",
    "read_entries",
    "read_first_position",
    "read_head",
    "until_next_read_s",
]

_logger = Logger("vizd.log")

EXCERPT_ENTRIES = 120
"""The most entries of one read. It is above the number of daemons, so that dashboards receive the windows of one tick
as one batch. More would block the reactor for longer: a large entry takes a millisecond.
"""
READ_DELAY_S = 0.01
"""How long after the appends of a tick the daemons read. The windows of all daemons are then in the stream."""
READ_DELAY_SHARE = 0.2
"""With short ticks, the delay is at most this share of a tick."""
FIRST_ID = "0-0"
"""The id before all entries."""
_HEADER_BYTES = 128
"""So many bytes at the start of an entry identify its window: they have its position and its times, then its origin."""


class LogReplaced(Exception):
    """Redis does not contain the log of this daemon any more. The message contains the reason.

    :ivar lacking_epoch: the epoch of the log in Redis, if that log has lost windows. Clients may have positions in the
        lost part, so this epoch has to be changed. ``None``: the daemon can join the log in Redis as it is.
    """

    def __init__(self, why: str, lacking_epoch: bytes | None = None) -> None:
        super().__init__(why)
        self.lacking_epoch = lacking_epoch


@dataclass(slots=True)
class ReadPoint:
    """How far a daemon has read the stream.

    :ivar entry_id: the id of the last entry that it has read.
    :ivar entry_start: the first bytes of this entry. Two servers can give the same id to different windows.
    :ivar own_number: the number of the last of its own windows that it has read.
    :ivar own_ms: when Redis stored that window.
    """

    entry_id: str = FIRST_ID
    entry_start: bytes = b""
    own_number: int = 0
    own_ms: int = 0

    def advance(self, entry_id: str, entry: bytes, own_number: int | None = None) -> None:
        """Move past this entry.

        :param own_number: the number of its window, if this daemon has appended it.
        """
        self.entry_id = entry_id
        self.entry_start = entry[:_HEADER_BYTES]
        if own_number is not None:
            stored_ms, _, _ = entry_id.partition("-")
            self.own_number = own_number
            self.own_ms = int(stored_ms)


class StreamEnd(NamedTuple):
    """The seq of the newest window in Redis, and the time of Redis, in milliseconds since the Unix epoch."""

    seq: int
    time_ms: int


class ReadResult(NamedTuple):
    """What is known after one read.

    :ivar is_at_end: the stream had no further entries.
    :ivar is_late: the entries may have waited in the stream for as long as a stall takes.
    """

    is_at_end: bool
    is_late: bool


class StreamReader:
    """Passes the windows of the stream to the log, in order, and remembers how far it has read.

    :ivar sentinel: holds back entries while a failover may be under way.
    :ivar read_until_s: all entries that the stream had at this time have been read; by ``monotonic``.
    """

    def __init__(
        self,
        *,
        epoch: bytes,
        origin: str,
        point: ReadPoint,
        clock: RedisClock,
        sentinel_watch: SentinelWatch,
        monotonic: Callable[[], float],
        pace_s: float,
        continue_at: Callable[[Position], None],
        on_entry: Callable[[str, StoredEntry], None],
    ) -> None:
        """
        :param origin: the name of this daemon.
        :param point: where reading starts.
        :param pace_s: the time between two ticks.
        :param continue_at: is called with the position before each window. If it raises, the entry stays unread.
        :param on_entry: is then called with the id and the content of the entry, which already counts as read.
        """
        self.sentinel = sentinel_watch
        self.read_until_s = monotonic()
        self._epoch = epoch
        self._origin = origin
        # A copy, because reading advances it.
        self._point = replace(point)
        self._clock = clock
        self._monotonic = monotonic
        self._pace_s = pace_s
        self._continue_at = continue_at
        self._on_entry = on_entry

    async def check_position(self, connection: RedisConnection, head_seq: int) -> int:
        """Check that Redis has the log up to ``head_seq``, and return its newest seq. This also corrects the clock.

        :raises RedisError: Redis does not answer, or refuses the check.
        :raises LogReplaced: Redis lacks what this daemon has read.
        """
        sent_ms = self._clock.local_ms()
        end = await check_position(connection, self._epoch, self._origin, head_seq, self._point)
        self._clock.process_time(end.time_ms, sent_ms, self._clock.local_ms())
        return end.seq

    async def read_next_entries(self, connection: RedisConnection) -> ReadResult:
        """Read up to ``EXCERPT_ENTRIES`` entries, and pass them on.

        :raises RedisError: Redis does not answer, or is not the primary any more.
        """
        sent_s = self._monotonic()
        excerpt = await read_entries(connection, self._point.entry_id)
        if excerpt:
            await self.sentinel.confirm_primary(connection)
        for entry_id, entry in excerpt:
            self._process_entry(entry_id, entry)
        is_late = self._monotonic() - self.read_until_s > self._pace_s + STALLED_AFTER_S
        is_at_end = len(excerpt) < EXCERPT_ENTRIES
        if is_at_end:
            self.read_until_s = sent_s
        return ReadResult(is_at_end, is_late)

    def _process_entry(self, entry_id: str, entry: bytes) -> None:
        try:
            stored = StoredEntry.parse(entry)
        except ValueError as why:
            _logger.error("entry {entry} of the stream is ignored: {why}", entry=entry_id, why=why)
            self._point.advance(entry_id, entry)
            return
        self._continue_at(stored.before)
        own_number = stored.number if stored.origin == self._origin else None
        self._point.advance(entry_id, entry, own_number)
        self._on_entry(entry_id, stored)

    def delay_after_s(self, read: ReadResult) -> float:
        """Return the time until the next read: 0 if further entries wait, else until just after the next tick."""
        if not read.is_at_end:
            return 0.0
        return until_next_read_s(self._clock.now_ms(), self._pace_s)


async def check_position(
    connection: RedisConnection, epoch: bytes, origin: str, seq: int, point: ReadPoint
) -> StreamEnd:
    """Check that the log in Redis contains everything that the daemon ``origin`` has read, up to the window ``seq``.

    :raises RedisError: Redis does not answer, refuses the script, or gives an unknown answer.
    :raises LogReplaced: the daemon can't continue.
    """
    answer = await connection.run_script(
        CHECK_POSITION,
        [LOG, STREAM, daemon_key(origin)],
        [epoch.hex(), seq, point.entry_id, point.entry_start, point.own_number, point.own_ms],
    )
    match answer:
        case [b"ok", newest_seq, time_ms]:
            return StreamEnd(int(newest_seq), int(time_ms))
        case [b"behind", newest_seq]:
            raise LogReplaced(
                f"the log in Redis lacks windows that it had: it ends at {int(newest_seq)}", lacking_epoch=epoch
            )
        case [b"elsewhere", other_epoch]:
            raise LogReplaced(
                "there is another log in Redis, which lacks windows that were stored on another server since it began",
                lacking_epoch=bytes.fromhex(other_epoch.decode()),
            )
        case [b"trimmed", _]:
            raise LogReplaced(f"the windows before {seq + 1} have been trimmed from the log in Redis")
        case [b"epoch"]:
            raise LogReplaced("there is another log in Redis")
        case _:
            raise RedisError(f"Redis gave an unknown answer to a check of the position: {answer!r}")


async def read_entries(connection: RedisConnection, after_id: str) -> list[tuple[str, bytes]]:
    """Return up to ``EXCERPT_ENTRIES`` entries after the one with this id, each with its own id."""
    answer = await connection.call("XREAD", "COUNT", EXCERPT_ENTRIES, "STREAMS", STREAM, after_id)
    if not answer:
        return []
    [[_stream, entries]] = answer
    return [(entry_id.decode(), _first_value(fields)) for entry_id, fields in entries]


def until_next_read_s(now_ms: int, pace_s: float) -> float:
    """Return the time until the next windows of all daemons should be in the stream.

    :param now_ms: the time of Redis. All daemons append when it is a multiple of ``pace_s``.
    """
    read_delay_s = min(READ_DELAY_S, pace_s * READ_DELAY_SHARE)
    since_last_read_s = (now_ms / 1000 - read_delay_s) % pace_s
    return pace_s - since_last_read_s


async def read_first_position(connection: RedisConnection) -> Position | None:
    """Return the position before the first window of the stream; ``None`` if the stream is empty.

    :raises ValueError: the first entry is not a window.
    """
    entries = await connection.call("XRANGE", STREAM, "-", "+", "COUNT", 1)
    if not entries:
        return None
    [[_entry_id, fields]] = entries
    return StoredEntry.parse(_first_value(fields)).before


async def read_head(connection: RedisConnection) -> Position:
    """Return the position after the newest window that was appended, even if the stream does not have it any more."""
    seq, total_events, end_ms = await connection.call("HMGET", LOG, "seq", "events", "end")
    if seq is None:
        return START
    return Position(int(seq), int(total_events), int(end_ms))


def _first_value(fields: list[bytes]) -> bytes:
    """Return the content of an entry. Redis lists the name and the value of each field, and a window has one."""
    _name, value, *_ = fields
    return value
