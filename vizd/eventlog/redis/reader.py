"""Reads the entries of the stream, and checks that it is still the stream that the daemon has read so far.

Redis can lose its newest entries in a failover, or all of them in a restart. The daemon has already given their
positions to clients, so it must not continue as if nothing had happened. It checks its position on each new connection.
"""

from dataclasses import dataclass

from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.entry import StoredEntry
from vizd.eventlog.redis.scripts import CHECK_POSITION, LOG, STREAM, daemon_key
from vizd.eventlog.window import Position

__all__ = [
    "FIRST_ID",
    "PAGE_ENTRIES",
    "LogReplaced",
    "ReadPoint",
    "check_position",
    "read_first_position",
    "read_entries",
]

PAGE_ENTRIES = 120
"""Entries of one read. This is more than all daemons of one Redis append in a tick, so that dashboards receive them as
one batch. Each entry may have 1 MiB of events before compression, and takes some tens of microseconds to a millisecond.
"""
FIRST_ID = "0-0"
"""The id before all entries."""
_HEADER_BYTES = 128
"""The first bytes of an entry contain its header, by which it differs from all other windows."""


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


async def check_position(
    connection: RedisConnection, epoch: bytes, origin: str, seq: int, point: ReadPoint
) -> tuple[int, int]:
    """Check that the log in Redis contains everything that the daemon ``origin`` has read, up to the window ``seq``.

    :returns: the newest seq of the log, and the time of Redis in ms.
    :raises LogReplaced: the daemon can't continue.
    """
    answer = await connection.run_script(
        CHECK_POSITION,
        [LOG, STREAM, daemon_key(origin)],
        [epoch.hex(), seq, point.entry_id, point.entry_start, point.own_number, point.own_ms],
    )
    match answer:
        case [b"ok", newest_seq, time_ms]:
            return int(newest_seq), int(time_ms)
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
        case _:
            raise LogReplaced("there is another log in Redis")


async def read_entries(connection: RedisConnection, after_id: str) -> list[tuple[str, bytes]]:
    """Return up to ``PAGE_ENTRIES`` entries after the one with this id, each with its own id."""
    answer = await connection.call("XREAD", "COUNT", PAGE_ENTRIES, "STREAMS", STREAM, after_id)
    if not answer:
        return []
    [[_stream, entries]] = answer
    return [(entry_id.decode(), _first_value(fields)) for entry_id, fields in entries]


async def read_first_position(connection: RedisConnection) -> Position | None:
    """Return the position before the first window of the stream; ``None`` if the stream is empty."""
    entries = await connection.call("XRANGE", STREAM, "-", "+", "COUNT", 1)
    if not entries:
        return None
    [[_entry_id, fields]] = entries
    return StoredEntry.parse(_first_value(fields)).before


def _first_value(fields: list[bytes]) -> bytes:
    """Return the content of an entry. Redis lists the name and the value of each field, and a window has one."""
    return fields[1]
