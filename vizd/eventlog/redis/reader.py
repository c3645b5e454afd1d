"""Read the entries of the stream, and find those that can be trimmed.

The ids of entries contain the time of Redis. After a step of its clock, all entries would seem too old, or none.
"""

from collections import deque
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
    "TrimPoints",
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

    :ivar lacking_epoch: the epoch of the log in Redis, if its clients do not know yet that it lacks windows. This epoch
        has to be changed.
    """

    def __init__(self, why: str, lacking_epoch: bytes | None = None) -> None:
        super().__init__(why)
        self.lacking_epoch = lacking_epoch


@dataclass(slots=True)
class ReadPoint:
    """How far a daemon has read the stream.

    :ivar entry_id: of the last entry.
    :ivar entry_start: its first bytes.
    :ivar own_number: of the last window of this daemon.
    :ivar own_ms: when Redis has stored it.
    """

    entry_id: str = FIRST_ID
    entry_start: bytes = b""
    own_number: int = 0
    own_ms: int = 0

    def advance(self, entry_id: str, entry: bytes, own_number: int | None = None) -> None:
        """Move behind this entry.

        :param own_number: the number of its window, if this daemon has appended it.
        """
        self.entry_id, self.entry_start = entry_id, entry[:_HEADER_BYTES]
        if own_number is not None:
            self.own_number, self.own_ms = own_number, int(entry_id.partition("-")[0])


async def check_position(
    connection: RedisConnection, epoch: bytes, origin: str, seq: int, point: ReadPoint
) -> tuple[int, int]:
    """Check that the log in Redis contains everything that the daemon ``origin`` has read, up to the window ``seq``.
    Return the newest seq of the log and the time of Redis in ms.

    :raises LogReplaced: the daemon can't continue.
    """
    word, *rest = await connection.run_script(
        CHECK_POSITION,
        [LOG, STREAM, daemon_key(origin)],
        [epoch.hex(), seq, point.entry_id, point.entry_start, point.own_number, point.own_ms],
    )
    match word:
        case b"ok":
            return int(rest[0]), int(rest[1])
        case b"behind":
            raise LogReplaced(f"the log in Redis lacks windows that it had: it ends at {int(rest[0])}", epoch)
        case b"elsewhere":
            raise LogReplaced(
                "there is another log in Redis, which lacks windows that were stored on another server since it began",
                bytes.fromhex(rest[0].decode()),
            )
        case b"trimmed":
            raise LogReplaced(f"the windows before {seq + 1} have been trimmed from the log in Redis")
        case _:
            raise LogReplaced("there is another log in Redis")


async def read_entries(connection: RedisConnection, entry_id: str) -> list[tuple[str, bytes]]:
    """Return the entries after this one, with their ids."""
    answer = await connection.call("XREAD", "COUNT", PAGE_ENTRIES, "STREAMS", STREAM, entry_id)
    if not answer:
        return []
    [[_, entries]] = answer
    return [(each_id.decode(), fields[1]) for each_id, fields in entries]


async def read_first_position(connection: RedisConnection) -> Position | None:
    """Return the position before the first window of the stream; ``None`` if the stream is empty."""
    entries = await connection.call("XRANGE", STREAM, "-", "+", "COUNT", 1)
    return StoredEntry.parse(entries[0][1][1]).before if entries else None


INTERVAL_MS = 60_000
"""The time between two points. A day of history has 1,700 of them."""


class TrimPoints:
    """Entries of the stream, about one a minute, with the time at which their windows end."""

    def __init__(self) -> None:
        self._points: deque[tuple[int, str]] = deque()

    def add_entry(self, end_ms: int, entry_id: str) -> None:
        """Add the next entry of the stream, whose window ends at ``end_ms``."""
        if not self._points or end_ms - self._points[-1][0] >= INTERVAL_MS:
            self._points.append((end_ms, entry_id))

    def last_ended_entry(self, end_ms: int) -> str | None:
        """Return the id of an entry before which all windows had ended at ``end_ms``; ``None`` if there is none.

        :param end_ms: must not decrease, because earlier points are forgotten.
        """
        while len(self._points) > 1 and self._points[1][0] <= end_ms:
            self._points.popleft()
        return self._points[0][1] if self._points and self._points[0][0] <= end_ms else None
