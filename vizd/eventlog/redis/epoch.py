"""Creates and changes the epoch of the log in Redis.

The epoch identifies a log, and each position that a client receives contains it. A log that has lost its newest windows
gets another epoch, because it will give their positions to other windows.
"""

import secrets
from collections.abc import Awaitable, Callable

from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.scripts import CHANGE_EPOCH, FOLDS, KEYFRAMES, LOG, OPEN, STREAM

__all__ = ["open_epoch", "prepare_next_log"]


async def open_epoch(connection: RedisConnection) -> bytes:
    """Return the epoch of the log in Redis. Create the log if there is none.

    :raises RedisRefusal: there is none, and Redis refuses writes.
    :raises RedisError: Redis does not answer.
    """
    proposed = secrets.token_bytes(EPOCH_BYTES)
    epoch = await connection.run_script(OPEN, [LOG, STREAM], [proposed.hex()])
    return bytes.fromhex(epoch.decode())


async def prepare_next_log(
    connection: RedisConnection,
    lacking_epoch: bytes | None,
    check_position: Callable[[RedisConnection], Awaitable[object]],
) -> None:
    """Make sure that Redis has a log, and that it has a new epoch if it has lost windows.

    :param lacking_epoch: the epoch of a log that is already known to have lost windows.
    :param check_position: raises ``LogReplaced`` if Redis lacks what this daemon has read.
    :raises RedisError: Redis does not answer, or refuses writes.
    """
    if lacking_epoch is None:
        # The server behind the connection may be another one now.
        try:
            await check_position(connection)
        except LogReplaced as why:
            lacking_epoch = why.lacking_epoch
    if lacking_epoch is None:
        await open_epoch(connection)
    else:
        await _change_epoch(connection, lacking_epoch)


async def _change_epoch(connection: RedisConnection, old_epoch: bytes) -> None:
    """Give the log in Redis another epoch. Do nothing if another daemon has already changed ``old_epoch``.

    :raises RedisError: Redis does not answer, or refuses writes.
    """
    new_epoch = _next_epoch(old_epoch)
    await connection.run_script(CHANGE_EPOCH, [LOG, KEYFRAMES, FOLDS], [old_epoch.hex(), new_epoch.hex()])


def _next_epoch(epoch: bytes) -> bytes:
    """Return ``epoch`` plus one. It is not random, so that all daemons choose the same."""
    number = (int.from_bytes(epoch) + 1) % 256 ** len(epoch)
    return number.to_bytes(len(epoch))
