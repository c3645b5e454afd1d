"""Creates and changes the epoch of the log in Redis.

The epoch identifies a log, and each position that a client receives contains it. A log that has lost its newest windows
gets another epoch, because it will give their positions to other windows.
"""

import secrets

from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.scripts import CHANGE_EPOCH, FOLDS, KEYFRAMES, LOG, OPEN, STREAM

__all__ = ["change_epoch", "open_epoch"]


async def open_epoch(connection: RedisConnection) -> bytes:
    """Return the epoch of the log in Redis. Create the log if there is none.

    :raises RedisRefusal: there is none, and Redis refuses writes.
    :raises RedisError: Redis does not answer.
    """
    proposed = secrets.token_bytes(EPOCH_BYTES)
    epoch = await connection.run_script(OPEN, [LOG, STREAM], [proposed.hex()])
    return bytes.fromhex(epoch.decode())


async def change_epoch(connection: RedisConnection, old_epoch: bytes) -> None:
    """Give the log in Redis another epoch. Do nothing if another daemon has already changed ``old_epoch``.

    :raises RedisError: Redis does not answer, or refuses writes.
    """
    new_epoch = _next_epoch(old_epoch)
    await connection.run_script(CHANGE_EPOCH, [LOG, KEYFRAMES, FOLDS], [old_epoch.hex(), new_epoch.hex()])


def _next_epoch(epoch: bytes) -> bytes:
    """Return ``epoch`` plus one. It is not random, so that all daemons choose the same."""
    number = (int.from_bytes(epoch) + 1) % 256 ** len(epoch)
    return number.to_bytes(len(epoch))
