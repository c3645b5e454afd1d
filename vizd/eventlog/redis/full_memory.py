"""Makes room in a Redis whose memory is full. Each function returns whether it has deleted anything.

Windows come before keyframes: a daemon without a keyframe can ask the nodes to restate, but one that can't append
knows nothing new. All functions raise ``RedisError`` if Redis does not answer.
"""

from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal
from vizd.eventlog.redis.keyframes import prune_keyframes, read_stream_start
from vizd.eventlog.redis.reader import PAGE_ENTRIES
from vizd.eventlog.redis.scripts import DROP_KEYFRAMES, FOLDS, KEYFRAMES, LOG, STREAM, TRIM, TRIM_BYTES

__all__ = ["make_room_for_keyframe", "make_room_for_window"]

_logger = Logger("vizd.stream_writer")

MIN_WINDOWS = 2 * PAGE_ENTRIES
"""Windows that always stay in the stream: twice as many as daemons read at once."""
MIN_WINDOWS_BESIDE_KEYFRAME = MIN_WINDOWS * 3 // 2
"""Windows that stay when room is made for a keyframe, so that the next append does not displace it."""
ROOM_FACTOR = 2
"""While Redis receives a value, it needs up to this many times its size."""
COMMAND_BYTES = 16 << 10
"""The memory that Redis needs for a command beside its values: the usual size of its input buffer."""


async def make_room_for_window(connection: RedisConnection, epoch: bytes, oldest_id: str, size_bytes: int) -> bool:
    """Delete the keyframes whose windows are gone, or else the oldest windows, or else the remaining keyframes.

    :param oldest_id: as in ``StreamLimits``.
    :param size_bytes: the size of the window that Redis has refused.
    """
    stream = await read_stream_start(connection, epoch)
    if await prune_keyframes(connection, epoch, stream.trimmed_seq):
        return True
    if await _trim(connection, TRIM, [epoch.hex(), oldest_id, MIN_WINDOWS]):
        return True
    return await _drop_keyframes(connection, epoch, size_bytes)


async def make_room_for_keyframe(connection: RedisConnection, epoch: bytes, size_bytes: int) -> bool:
    """Delete the oldest windows, if that makes enough room for a keyframe of this size."""
    return await _trim(connection, TRIM_BYTES, [epoch.hex(), ROOM_FACTOR * size_bytes, MIN_WINDOWS_BESIDE_KEYFRAME])


async def _trim(connection: RedisConnection, script: str, arguments: list[str | bytes | int]) -> bool:
    deleted = int(await connection.run_script(script, [LOG, STREAM], arguments))
    if deleted:
        _logger.warn("the memory of Redis is full: the {count} oldest windows were deleted", count=deleted)
    return deleted > 0


async def _drop_keyframes(connection: RedisConnection, epoch: bytes, window_bytes: int) -> bool:
    """Delete all keyframes, if that makes room for a window. Otherwise they would stall the log for good."""
    try:
        memory = await connection.read_info("memory")
        counted_bytes = int(memory["used_memory"]) - int(memory.get("mem_not_counted_for_evict", 0))
        free_bytes = int(memory["maxmemory"]) - counted_bytes
    except (RedisRefusal, KeyError):
        # The user may lack the right to run INFO, and a hosted Redis may hide its limit.
        return False
    missing_bytes = ROOM_FACTOR * window_bytes + COMMAND_BYTES - free_bytes
    if missing_bytes <= 0:
        # Another client has freed memory since the refusal.
        return False
    is_deleted = await connection.run_script(DROP_KEYFRAMES, [LOG, KEYFRAMES, FOLDS], [epoch.hex(), missing_bytes])
    if is_deleted:
        _logger.warn("the memory of Redis is full: the keyframes were deleted; increase its maxmemory")
    return bool(is_deleted)
