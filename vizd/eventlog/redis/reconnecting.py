"""Keeps a log connected to Redis: it connects again after each error, and remembers the error until it is over.

All tasks of the log share one connection. With several, they could use different servers after a failover.
"""

from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, Literal

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import deferLater
from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.reader import LogReplaced

__all__ = ["RETRY_S", "ReconnectingConnection"]

_logger = Logger("vizd.links")

RETRY_S = 0.5
"""Time from an error to the next connection. The other tasks continue meanwhile, so a daemon still reads while Redis
refuses its windows.
"""

Work = Callable[[RedisConnection], Coroutine[Any, Any, None]]
Activity = Literal["read", "append"]
"""What a task does. Each activity has its own error, because Redis can answer reads and refuse all writes."""


class ReconnectingConnection:
    """Runs tasks on a connection. When one of them fails, all start again on a new connection.

    :ivar working_since_s: when ``error`` last became ``None``, or when this object was created; by ``monotonic``.
    """

    def __init__(
        self,
        connector: Connector,
        reactor: IReactorTime,
        monotonic: Callable[[], float],
        on_error: Callable[[], object],
        on_replaced: Callable[[RedisConnection, LogReplaced], Coroutine[Any, Any, None]],
    ) -> None:
        """
        :param on_error: is called when there is an error.
        :param on_replaced: is called if Redis contains another log. It raises ``RedisError`` if it can't handle that.
        """
        self._connector = connector
        self._reactor = reactor
        self._monotonic = monotonic
        self._on_error = on_error
        self._on_replaced = on_replaced
        self._works: list[tuple[Activity, Work]] = []
        self._loop: Deferred[None] | None = None
        self._connection: RedisConnection | None = None
        self._extra_connections: set[RedisConnection] = set()
        self._tasks: list[Deferred[None]] = []
        self._failed: Deferred[None] = Deferred()
        """Fires at the first error on the current connection."""
        self._errors: dict[Activity, str] = {}
        self.working_since_s = monotonic()
        self._is_closed = False

    @property
    def error(self) -> str | None:
        """The error of the activity that has been failing the longest; ``None`` if there is none."""
        return next(iter(self._errors.values()), None)

    def keep_running(self, activity: Activity, work: Work) -> None:
        """Run ``work`` on the current connection and on each later one, until ``close``. The first call connects.

        An error of ``work`` lasts until ``clear_error`` is called for its ``activity``.
        """
        self._works.append((activity, work))
        if self._connection is not None:
            self._tasks.append(ensureDeferred(self._run_task(activity, work, self._connection)))
        elif self._loop is None:
            self._loop = ensureDeferred(self._run_until_closed())

    @asynccontextmanager
    async def extra_connection(self) -> AsyncIterator[RedisConnection]:
        """Open a further connection, which ends with the current one at the latest. It may lead to another server.

        :raises RedisError: that has failed, or the current one has ended meanwhile.
        """
        current = self._connection
        extra = await self._connector.connect()
        self._extra_connections.add(extra)
        try:
            if current is None or current is not self._connection:
                raise RedisError("the connection to Redis is lost")
            yield extra
        finally:
            self._extra_connections.remove(extra)
            await extra.close()

    def clear_error(self, activity: Activity) -> None:
        """Note that this activity succeeds again."""
        cleared_error = self._errors.pop(activity, None)
        if cleared_error and not self._errors:
            _logger.info("the log in Redis is available again")
            self.working_since_s = self._monotonic()

    async def close(self) -> None:
        """End all tasks and close the connection."""
        self._is_closed = True
        loop = self._loop
        self._loop = None
        if loop is not None:
            loop.cancel()
            await loop

    async def _run_until_closed(self) -> None:
        while not self._is_closed:
            try:
                await self._run_once()
            except CancelledError:
                return

    async def _run_once(self) -> None:
        """Run all tasks on a new connection, until ``RETRY_S`` after the first error."""
        self._failed = Deferred()
        try:
            await self._connect_and_start_tasks()
            await self._failed
            await deferLater(self._reactor, RETRY_S)
        finally:
            await self._end_connection()

    async def _connect_and_start_tasks(self) -> None:
        try:
            connection = await self._connector.connect()
        except CancelledError:
            raise
        except Exception as why:
            self._fail([activity for activity, _ in self._works], why)
            return
        self._connection = connection
        self._tasks = [ensureDeferred(self._run_task(activity, work, connection)) for activity, work in self._works]

    async def _end_connection(self) -> None:
        connection = self._connection
        tasks = self._tasks
        self._connection = None
        self._tasks = []
        for extra in list(self._extra_connections):
            extra.abort()
        for task in tasks:
            task.cancel()
        for task in tasks:
            await task
        if connection is not None:
            await connection.close()

    async def _run_task(self, activity: Activity, work: Work, connection: RedisConnection) -> None:
        # The outer handlers also receive the errors of ``on_replaced``.
        try:
            try:
                await work(connection)
            except LogReplaced as why:
                await self._on_replaced(connection, why)
                raise
        except CancelledError:
            return
        except Exception as why:
            self._fail([activity], why)

    def _fail(self, activities: list[Activity], why: Exception) -> None:
        """Record the error of these activities, and end the current connection after ``RETRY_S``.

        Call this in the ``except`` block, from which the logger takes the traceback of an unexpected error.
        """
        error = str(why)
        if not isinstance(why, RedisError | LogReplaced):
            _logger.failure("unexpected error with the log in Redis")
            error = f"{type(why).__name__}: {why}"
        if not self._errors:
            _logger.error("the log in Redis is unavailable: {why}; no events are acked", why=error)
        self._errors |= dict.fromkeys(activities, error)
        if not self._failed.called:
            self._failed.callback(None)
        self._on_error()
