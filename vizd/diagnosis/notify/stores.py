"""The places in which the notifier keeps what the receivers have got: memory, a file, or Redis.

A store also decides which daemon sends. Daemons that share a log in Redis take turns with a lease, so that only one of
them sends at a time. With the other stores, this daemon is always the sender.
"""

import logging
import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from twisted.internet.defer import TimeoutError as TimedOut
from twisted.internet.defer import ensureDeferred

from vizd.diagnosis.notify.state import is_joinable, join_states
from vizd.util.private_file import replace_private_file
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.util.set_aside import set_aside
from vizd.util.thread import NoThread, in_thread

__all__ = ["LEASE_MS", "FileStore", "Memory", "MemoryStore", "RedisStore", "Sender", "Store", "StoreUnavailable"]

_log = logging.getLogger("vizd.notify")

_READ_TIMEOUT_S = 3
"""If a file can't be read in this time, messages are sent without it. A repeated message is better than none."""
LEASE_MS = 5_000
"""Another daemon takes over if the sender has not reached Redis for this time."""
_FAILING_ELSEWHERE = -1
"""The result of ``_ACQUIRE`` if another daemon sends, and none of its receivers works."""
_KEY = "{norikv-vizd}:notifications"
"""A hash with these fields:

- ``sender``: the origin of the daemon that has the lease, and ``until``: when that ends, in ms by the clock of Redis.
- ``term``: the number of changes of the sender.
- ``failing``: 1 if none of the receivers of the sender works.
- ``state``: what was saved last.
"""
_ACQUIRE = """
-- KEYS notifications; ARGV origin, lease in ms, 1 if all receivers fail.
-- Return the term, from 1 on. If another daemon has the lease, return 0, or -1 if all its receivers fail.
local time = redis.call('TIME')
local now = tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000)
local origin = ARGV[1]
local lease_ms = tonumber(ARGV[2])
local sender, held_until, failing = unpack(redis.call('HMGET', KEYS[1], 'sender', 'until', 'failing'))
if sender ~= origin then
  local left_ms = tonumber(held_until or '0') - now
  -- More than a whole lease is left if the clock has gone back. Such a lease does not count.
  if left_ms > 0 and left_ms <= lease_ms then
    if failing == '1' then return -1 end
    return 0
  end
  redis.call('HINCRBY', KEYS[1], 'term', 1)
  -- The new sender has not loaded the state yet, so it does not know whether the receivers fail.
  failing = failing or '0'
else
  failing = ARGV[3]
end
local until_ms = string.format('%.0f', now + lease_ms)
redis.call('HSET', KEYS[1], 'sender', origin, 'until', until_ms, 'failing', failing)
return tonumber(redis.call('HGET', KEYS[1], 'term'))
"""
_SET = """
-- KEYS notifications; ARGV origin, field, value. Set the field if this daemon is the sender.
if redis.call('HGET', KEYS[1], 'sender') == ARGV[1] then redis.call('HSET', KEYS[1], ARGV[2], ARGV[3]) end
return 'ok'
"""


class StoreUnavailable(Exception):
    """A store can't be used at the moment, which says nothing about its content. The message is for users."""


class Sender(NamedTuple):
    """The daemon that sends the notifications.

    :ivar term: ``None`` if that is another daemon. Otherwise a number that changes each time that this one takes over.
    :ivar is_failing: none of its receivers works.
    """

    term: int | None
    is_failing: bool


class Store(ABC):
    """Keeps the state of one schedule. Its methods can raise ``StoreUnavailable``, and ``save`` an ``OSError``.

    Only a store that several daemons share overrides ``acquire`` and ``release``, and sets ``is_shared``.
    """

    is_shared = False

    @abstractmethod
    async def load(self) -> bytes:
        """Return what was saved last; empty if there is nothing."""

    @abstractmethod
    async def save(self, state: bytes) -> None:
        """Replace the state."""

    def mark_damaged(self) -> None:  # noqa: B027 -- only a file can be kept for an operator
        """Note that the loaded state can't be used."""

    async def acquire(self, *, is_failing: bool) -> Sender:
        """Become or remain the sender, if no other daemon is. Return the one that sends now.

        :param is_failing: none of the receivers of this daemon works.
        """
        return Sender(term=1, is_failing=is_failing)

    async def release(self) -> None:  # noqa: B027 -- without other daemons, there is nothing to do
        """Let another daemon send at once. If none does, the next ``acquire`` continues the same term."""


class MemoryStore(Store):
    """A store that lasts as long as the process."""

    def __init__(self) -> None:
        self._state = b""

    async def load(self) -> bytes:
        return self._state

    async def save(self, state: bytes) -> None:
        self._state = state


@dataclass(frozen=True, slots=True)
class Memory:
    """What a process keeps when its daemon is replaced because Redis has lost the log.

    :ivar origin: identifies this process as the holder of the lease, so that its next daemon keeps the lease.
    :ivar incidents: what was sent about the incidents of the log.
    :ivar staleness: what was sent about a log that stores nothing.
    :ivar certificates: what was sent about their expiry.
    :ivar pages: what Prometheus is given about the incidents.
    """

    origin: str = field(default_factory=lambda: secrets.token_hex(8))
    incidents: Store = field(default_factory=MemoryStore)
    staleness: Store = field(default_factory=MemoryStore)
    certificates: Store = field(default_factory=MemoryStore)
    pages: Store = field(default_factory=MemoryStore)


class FileStore(Store):
    """A file of one process. It is never replaced unless it has been read.

    While it can't be read, as when it belongs to root, the state is saved in an interim file. The first start that
    can read both joins them. Damaged files are set aside.
    """

    def __init__(self, path: Path, reactor: IThreadedReactor) -> None:
        self._paths = (path, path.with_stem(f"{path.stem}-interim"))
        self._reactor = reactor
        self._unread: set[Path] = set()
        self._damaged: set[Path] = set()
        self._newest: bytes | None = None
        """The last argument of ``save``. The next daemon of this process needs it, even if the disk is full."""

    async def load(self) -> bytes:
        if self._newest is not None:
            return self._newest
        self._unread.clear()
        contents = {path: await self._read(path) for path in self._paths}
        if all(contents.values()):
            # Damage in one of them must not cost the other. A single file is checked by the caller.
            self._damaged = {path for path, stored in contents.items() if not is_joinable(stored)}
        usual, interim = [b"" if path in self._damaged else stored for path, stored in contents.items()]
        return join_states(usual, interim)

    async def _read(self, path: Path) -> bytes:
        """Return the content of a file. It is empty if the file is missing, or can't be read, which is logged."""
        reading = ensureDeferred(self._in_thread(path.read_bytes))
        try:
            return await reading.addTimeout(_READ_TIMEOUT_S, self._reactor)
        except FileNotFoundError:
            return b""
        except TimedOut:
            reason = f"the read has not ended in {_READ_TIMEOUT_S} s"
        except OSError as error:
            reason = str(error.strerror)
        self._unread.add(path)
        _log.warning(
            "the record of sent notifications can't be read, so some may be repeated: %s: %s; it counts again at the"
            " first start that can read it",
            path,
            reason,
        )
        return b""

    def mark_damaged(self) -> None:
        self._damaged = set(self._paths) - self._unread

    async def save(self, state: bytes) -> None:
        self._newest = state
        await self._in_thread(lambda: self._replace_files(state))

    async def _in_thread[T](self, call: Callable[[], T]) -> T:
        try:
            return await in_thread(self._reactor, call)
        except NoThread as error:
            raise StoreUnavailable(str(error)) from error

    def _replace_files(self, state: bytes) -> None:
        """Replace the files that were read by one with this state. This blocks."""
        if self._unread:
            # A read can time out although there is no such file.
            self._unread.intersection_update(self._paths[0].parent.iterdir())
        replaceable = [path for path in self._paths if path not in self._unread]
        if not replaceable:
            raise OSError(f"neither {self._paths[0]} nor its interim file could be read; correct them, and restart")
        for path in self._damaged:
            set_aside(path, _log)
        self._damaged.clear()
        first, *others = replaceable
        replace_private_file(first, state)
        for path in others:
            path.unlink(missing_ok=True)


class _Connection(Protocol):
    """The part of ``RedisConnection`` that is used here. Only a daemon with Redis imports that class."""

    async def call(self, *command: str | bytes | int) -> Any: ...

    async def run_script(self, script: str, keys: list[str], arguments: list[str | bytes | int]) -> Any: ...


class RedisStore(Store):
    """A hash beside the shared log. The daemon that has its lease sends."""

    is_shared = True

    def __init__(self, connection: Callable[[], _Connection], memory: Memory, key: str = _KEY) -> None:
        """
        :param connection: returns the connection of the log, and raises an error while there is none.
        :param memory: has a copy of the state while this daemon sends, for the case that Redis restarts empty.
        :param key: that of the hash.
        """
        self._key = key
        self._copy = memory.incidents
        self._connection = connection
        self._origin = memory.origin

    async def acquire(self, *, is_failing: bool) -> Sender:
        with self._redis() as redis:
            result = int(await redis.run_script(_ACQUIRE, [self._key], [self._origin, LEASE_MS, int(is_failing)]))
        if result > 0:
            return Sender(term=result, is_failing=is_failing)
        # Another daemon sends, so the copy is out of date from now on.
        await self._copy.save(b"")
        return Sender(term=None, is_failing=result == _FAILING_ELSEWHERE)

    async def load(self) -> bytes:
        with self._redis() as redis:
            state: bytes | None = await redis.call("HGET", self._key, "state")
        if not state:
            state = await self._copy.load()
        await self._copy.save(state)
        return state

    async def save(self, state: bytes) -> None:
        await self._copy.save(state)
        with self._redis() as redis:
            await redis.run_script(_SET, [self._key], [self._origin, "state", state])

    async def release(self) -> None:
        with self._redis() as redis:
            await redis.run_script(_SET, [self._key], [self._origin, "until", 0])

    @contextmanager
    def _redis(self) -> Iterator[_Connection]:
        """Yield the connection for one command, and convert its errors to ``StoreUnavailable``."""
        try:
            yield self._connection()
        except Exception as error:
            # ``RedisError`` can't be named here, because its module loads the library for Redis.
            raise StoreUnavailable(str(error)) from error
