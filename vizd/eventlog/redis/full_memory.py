"""Makes room in a Redis whose memory is full.

Windows come before keyframes: a daemon without a keyframe can ask the nodes to restate, but one that can't append
knows nothing new. All functions raise ``RedisError`` if Redis does not answer.
"""

from collections.abc import Sequence

from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal
from vizd.eventlog.redis.keyframes import prune_keyframes, read_stream_start
from vizd.eventlog.redis.reader import EXCERPT_ENTRIES
from vizd.eventlog.redis.scripts import DROP_KEYFRAMES, FOLDS, KEYFRAMES, LOG, STREAM, TRIM, TRIM_BYTES

__all__ = ["make_room_for_keyframe", "make_room_for_window"]

_logger = Logger("vizd.stream_writer")

MIN_WINDOWS = 2 * EXCERPT_ENTRIES
"""Windows that always stay in the stream: twice as many as daemons read at once."""
ALLOCATOR_FACTOR = 1.25
"""The allocator of Redis rounds the size of a value up by at most a quarter."""
COMMAND_BYTES = 64 << 10
"""The memory that Redis needs beside the values, for the buffers of a connection."""
KEYFRAMES_SHARE = 16
"""Keyframes that take less than 1/KEYFRAMES_SHARE of ``maxmemory`` are not deleted: something else fills Redis."""


async def make_room_for_window(connection: RedisConnection, epoch: bytes, oldest_id: str, size_bytes: int) -> bool:
    """Delete the keyframes whose windows are gone, or else the oldest windows, or else the remaining keyframes.

    :param oldest_id: as in ``StreamLimits``.
    :param size_bytes: the size of the window that Redis has refused.
    :returns: whether anything was deleted.
    """
    if await _prune_lost_keyframes(connection, epoch):
        return True
    if await _trim(connection, TRIM, [epoch.hex(), oldest_id, MIN_WINDOWS]):
        return True
    return await _drop_keyframes(connection, epoch, size_bytes)


async def make_room_for_keyframe(connection: RedisConnection, epoch: bytes, sizes: Sequence[int]) -> bool:
    """Return whether values of these sizes in bytes fit. The oldest windows are deleted only if that makes them fit."""
    await _prune_lost_keyframes(connection, epoch)
    missing_bytes = _missing_bytes(await _read_memory(connection), sizes)
    return not missing_bytes or await _trim(connection, TRIM_BYTES, [epoch.hex(), missing_bytes, MIN_WINDOWS])


async def _read_memory(connection: RedisConnection) -> dict[str, str]:
    try:
        return await connection.read_info("memory")
    except RedisRefusal:
        # The user of Redis may lack the right to run INFO.
        return {}


def _missing_bytes(memory: dict[str, str], sizes: Sequence[int]) -> int:
    """Return how much memory Redis lacks for values of these sizes; 0 if it lacks none, or does not tell."""
    max_bytes = int(memory.get("maxmemory", 0))
    # With another policy, Redis may make room by itself.
    if not max_bytes or memory.get("maxmemory_policy") != "noeviction":
        return 0
    used_bytes = int(memory["used_memory"]) - int(memory.get("mem_not_counted_for_evict", 0))
    # Redis also allocates an input buffer as large as the value that it receives.
    needed_bytes = int(ALLOCATOR_FACTOR * (sum(sizes) + max(sizes))) + COMMAND_BYTES
    return max(0, used_bytes + needed_bytes - max_bytes)


async def _prune_lost_keyframes(connection: RedisConnection, epoch: bytes) -> bool:
    stream = await read_stream_start(connection, epoch)
    return await prune_keyframes(connection, epoch, stream.trimmed_seq) > 0


async def _trim(connection: RedisConnection, script: str, arguments: list[str | bytes | int]) -> bool:
    deleted = int(await connection.run_script(script, [LOG, STREAM], arguments))
    if deleted:
        _logger.warn("the memory of Redis is full: the {count} oldest windows were deleted", count=deleted)
    return deleted > 0


async def _drop_keyframes(connection: RedisConnection, epoch: bytes, window_bytes: int) -> bool:
    """Delete all keyframes, if they are why a window has no room. Otherwise they would stall the log for good."""
    memory = await _read_memory(connection)
    missing_bytes = _missing_bytes(memory, [window_bytes])
    if not missing_bytes:
        return False
    min_bytes = max(missing_bytes, int(memory["maxmemory"]) // KEYFRAMES_SHARE)
    is_deleted = await connection.run_script(DROP_KEYFRAMES, [LOG, KEYFRAMES, FOLDS], [epoch.hex(), min_bytes])
    if is_deleted:
        _logger.warn("the memory of Redis is full: the keyframes were deleted; increase its maxmemory")
    return bool(is_deleted)
