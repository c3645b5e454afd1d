"""Keeps what the receivers have got in Redis. The daemons of a log take turns with a lease, so only one of them sends.

Redis can lose the record, or return to an earlier one, as when it restarts from a snapshot. An earlier record lists
alerts as open that were closed since, so their faults would not page again. Each daemon therefore keeps a copy, because
any of them can get the lease afterwards. The sender continues with the state that has the higher revision.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Protocol

from vizd.diagnosis.notify.stores import LastRedisState, Sender, Store, StoreUnavailable

__all__ = ["LEASE_MS", "RedisStore"]

LEASE_MS = 5_000
"""Another daemon takes over if the sender has not reached Redis for this time."""
_FAILING_ELSEWHERE = -1
"""The term from ``_ACQUIRE`` if another daemon sends, and none of its receivers works."""
_NOW = """
local time = redis.call('TIME')
local now = tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000)
"""
_ACQUIRE = f"""
-- KEYS record; ARGV origin, lease in ms, 1 if all receivers fail. Return the term, from 1 on, and the revision.
-- If another daemon has the lease, the term is 0, or -1 if all its receivers fail.
{_NOW}
local origin = ARGV[1]
local lease_ms = tonumber(ARGV[2])
local sender, held_until, failing = unpack(redis.call('HMGET', KEYS[1], 'sender', 'until', 'failing'))
local revision = tonumber(redis.call('HGET', KEYS[1], 'revision') or '0')
if sender ~= origin then
  local left_ms = tonumber(held_until or '0') - now
  -- More than a whole lease is left if the clock has gone back. Such a lease does not count.
  if left_ms > 0 and left_ms <= lease_ms then
    if failing == '1' then return {{-1, revision}} end
    return {{0, revision}}
  end
  redis.call('HINCRBY', KEYS[1], 'term', 1)
  -- The new sender has not loaded the state yet, so it does not know whether the receivers fail.
  failing = failing or '0'
else
  failing = ARGV[3]
end
local until_ms = string.format('%.0f', now + lease_ms)
redis.call('HSET', KEYS[1], 'sender', origin, 'until', until_ms, 'failing', failing)
return {{tonumber(redis.call('HGET', KEYS[1], 'term')), revision}}
"""
_SAVE = f"""
-- KEYS record; ARGV origin, state, least revision. Return the new revision; 0 if this daemon is not the sender.
if redis.call('HGET', KEYS[1], 'sender') ~= ARGV[1] then return 0 end
{_NOW}
local revision = math.max(now, tonumber(ARGV[3]))
redis.call('HSET', KEYS[1], 'state', ARGV[2], 'revision', string.format('%.0f', revision))
return revision
"""
_RELEASE = """
-- KEYS record; ARGV origin.
if redis.call('HGET', KEYS[1], 'sender') == ARGV[1] then redis.call('HSET', KEYS[1], 'until', 0) end
return 'ok'
"""


class _Connection(Protocol):
    """The part of ``RedisConnection`` that is used here. Only a daemon with Redis imports that class."""

    async def call(self, *command: str | bytes | int) -> Any: ...

    async def run_script(self, script: str, keys: list[str], arguments: list[str | bytes | int]) -> Any: ...


class RedisStore(Store):
    """A hash beside the shared log, with these fields.

    - ``sender``: the origin of the daemon with the lease, and ``until``: when that ends, in ms by the clock of Redis.
    - ``term``: the number of changes of the sender.
    - ``failing``: 1 if none of the receivers of the sender works.
    - ``state``: what was saved last.
    - ``revision``: when that was, by the same clock, but always more than for the state that it continues. A counter
      would not do, because it returns to an earlier value with the record. Releases up to 3.1.0 do not write it.
    """

    is_shared = True

    def __init__(self, connection: Callable[[], _Connection], key: str, origin: str, copy: LastRedisState) -> None:
        """
        :param connection: returns the connection of the log, and raises an error while there is none.
        :param key: that of the hash.
        :param origin: identifies this process.
        :param copy: is kept up to date.
        """
        self._connection = connection
        self._key = key
        self._origin = origin
        self._copy = copy

    async def acquire(self, *, is_failing: bool) -> Sender:
        with self._redis() as redis:
            term, revision = await redis.run_script(_ACQUIRE, [self._key], [self._origin, LEASE_MS, int(is_failing)])
        if term > 0:
            return Sender(term=term, is_failing=is_failing)
        if revision > self._copy.revision:
            await self.load()
        return Sender(term=None, is_failing=term == _FAILING_ELSEWHERE)

    async def load(self) -> bytes:
        with self._redis() as redis:
            state, stored_revision = await redis.call("HMGET", self._key, "state", "revision")
        revision = int(stored_revision or 0)
        if state and revision >= self._copy.revision:
            self._copy.state = state
            self._copy.revision = revision
        return self._copy.state

    async def save(self, state: bytes) -> None:
        copy = self._copy
        copy.state = state
        # If Redis does not take it, the copy is newer than its last save, and older than one of a later sender.
        copy.revision += 1
        with self._redis() as redis:
            revision = await redis.run_script(_SAVE, [self._key], [self._origin, state, copy.revision])
        copy.revision = max(copy.revision, revision)

    async def release(self) -> None:
        with self._redis() as redis:
            await redis.run_script(_RELEASE, [self._key], [self._origin])

    @contextmanager
    def _redis(self) -> Iterator[_Connection]:
        """Yield the connection for one command, and convert its errors to ``StoreUnavailable``."""
        try:
            yield self._connection()
        except Exception as error:
            # ``RedisError`` can't be named here, because its module loads the library for Redis.
            raise StoreUnavailable(str(error)) from error
