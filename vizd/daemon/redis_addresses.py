"""Keeps the last IP addresses of the watched names beside a shared log, for a restart while DNS is down."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.internet.interfaces import IReactorFromThreads

from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.scripts import WATCHED_ADDRESSES
from vizd.watch.last_addresses import checked_addresses

__all__ = ["RedisAddresses"]

_TIMEOUT_S = 2.0
"""A Redis that hangs must not keep the watcher from resolving its names."""

_log = logging.getLogger("vizd.watch")


class RedisAddresses:
    """The ``LastAddresses`` of all daemons of a log. Its methods run in the watcher's thread.

    The hash has a field for each name that a daemon has watched. None is deleted, because daemons can watch different
    names. Only operators can add names, so the hash stays small.
    """

    def __init__(self, connection: Callable[[], RedisConnection], reactor: IReactorFromThreads) -> None:
        """:param connection: returns the connection of the log, and raises ``RedisError`` while there is none."""
        self._connection = connection
        self._reactor = reactor
        self._saved: dict[str, Sequence[str]] = {}

    async def of(self, host: str) -> Sequence[str]:
        try:
            stored: bytes | None = await self._call("HGET", WATCHED_ADDRESSES, host)
            return checked_addresses((stored or b"").decode().split())
        except (RedisError, TimeoutError, ValueError) as error:
            # The daemon reports a Redis that fails, and the watcher asks again.
            _log.debug("the last addresses of %s can't be read from Redis: %r", host, error)
            return []

    async def remember(self, host: str, addresses: Sequence[str]) -> None:
        if addresses == self._saved.get(host):
            return
        try:
            await self._call("HSET", WATCHED_ADDRESSES, host, " ".join(addresses))
            self._saved[host] = addresses
        except (RedisError, TimeoutError) as error:
            # The next look-up tries again.
            _log.debug("the addresses of %s can't be written to Redis: %r", host, error)

    async def _call(self, *command: str) -> Any:
        """Send a command from the reactor's thread, which owns the connection, and return the answer.

        :raises RedisError: Redis refuses it, or there is no connection.
        :raises TimeoutError: there is no answer in time.
        """
        answer: Future[Any] = Future()
        # A running future can't be cancelled, so the reactor can always set its result.
        answer.set_running_or_notify_cancel()

        async def send() -> None:
            try:
                answer.set_result(await self._connection().call(*command))
            except RedisError as error:
                answer.set_exception(error)

        self._reactor.callFromThread(lambda: ensureDeferred(send()))
        return await asyncio.wait_for(asyncio.wrap_future(answer), _TIMEOUT_S)
