"""A daemon whose log is in Redis. It reads the log before it opens its ports, and restarts when the log is replaced.

Positions, states and sessions belong to one log. If Redis has lost the log or its newest windows, a new daemon is
created in the same process and on the same ports. If Redis is not available at the start, the daemon runs without
stored history, and shows the events of its own nodes until Redis is available.
"""

import secrets
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any

from twisted.application.service import MultiService
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred, maybeDeferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from vizd.config.options import Config
from vizd.daemon.installation import record_run
from vizd.daemon.log_service import create_folds
from vizd.daemon.systemd import LOADING_INTERVAL_S, SupervisorNotifier
from vizd.eventlog.interfaces import EPOCH_BYTES
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.redis.connection import RedisError, UnsuitableDatabase
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.reconnecting import RETRY_S
from vizd.eventlog.redis.startup import StartingPoint, find_starting_point
from vizd.folds import Folds
from vizd.util.reactor_interfaces import INetworkReactor

__all__ = ["SharedLog", "SharedLogDaemon", "open_shared_log"]

_logger = Logger("vizd.shared")


@dataclass(frozen=True, slots=True)
class SharedLog:
    """A log in Redis.

    :ivar folds: the folds over the whole log.
    :ivar replaced: fires with the reason when Redis contains another log.
    """

    log: RedisLog
    folds: Folds
    replaced: Deferred[str]


async def open_shared_log(
    config: Config,
    reactor: INetworkReactor,
    connector: Connector | None = None,
    *,
    is_first: bool = True,
) -> SharedLog:
    """Return the log in Redis, after reading it to its end.

    If Redis is not available, return an empty log. Its ``replaced`` fires as soon as Redis is available.

    :param connector: makes the connections to Redis; ``None``: one that trusts OpenSSL's default CAs.
    :param is_first: the process is starting, and has had no log before.
    :raises UnsuitableDatabase: the daemon must not use the database, and ``is_first`` is true.
    """
    assert config.redis_url is not None  # noqa: S101 -- only such a daemon has a shared log
    connector = connector or Connector(config.redis_url, None, reactor, cluster_name=config.cluster_name)
    while True:
        try:
            starting_point = await _read_starting_point(connector, config.buffer_bytes, reactor)
        except RedisError as error:
            # A daemon that has been running stays, so that it can report that it stores nothing.
            if is_first and isinstance(error, UnsuitableDatabase):
                raise
            # The log reports errors of the connection itself, until Redis is available.
            empty = StartingPoint(secrets.token_bytes(EPOCH_BYTES))
            shared = _create_shared_log(config, connector, empty, reactor)
            shared.log.start_without_redis()
            return shared
        shared = _create_shared_log(config, connector, starting_point, reactor)
        try:
            await _read_and_start(shared.log, where=str(connector.address))
        except LogReplaced as error:
            _logger.warn("{why}: restarting with the current log", why=error)
            await deferLater(reactor, RETRY_S)
        else:
            if shared.folds.lacks_state:
                shared.folds.publishers.require_restating()
            return shared


async def _read_and_start(log: RedisLog, where: str) -> None:
    """Read the log to its end, and start it. After any error, the log is closed.

    :param where: the address of Redis, for a log line.
    :raises LogReplaced: Redis has begun another log meanwhile.
    """
    try:
        await log.catch_up()
        log.start()
        await log.wait_connected()
    except BaseException:
        # This includes the cancellation when the daemon is stopped.
        await log.close()
        raise
    _logger.info(
        "read the log in {where}: {windows} windows, {events} events",
        where=where,
        windows=log.head.seq,
        events=log.head.total_events,
    )


async def _read_starting_point(connector: Connector, max_bytes: int, reactor: INetworkReactor) -> StartingPoint:
    """Return the point at which to start reading. Waits while Redis contains something that cannot be read.

    :raises RedisError: Redis can't be reached, does not answer, or refuses a command.
    """
    logged_error = ""
    while True:
        connection = await connector.connect()
        try:
            return await find_starting_point(connection, max_bytes)
        except RedisError as error:
            _logger.error("can't read the log in Redis, starting without it: {why}", why=error)
            raise
        except ValueError as error:
            if str(error) != logged_error:
                logged_error = str(error)
                _logger.error("can't read the log in Redis, trying again: {why}", why=logged_error)
        finally:
            await connection.close()
        await deferLater(reactor, RETRY_S)


def _create_shared_log(
    config: Config,
    connector: Connector,
    starting_point: StartingPoint,
    reactor: INetworkReactor,
) -> SharedLog:
    folds = create_folds(config)

    def pieces_by_keyframe(part: str) -> list[Iterable[bytes]]:
        # A log on disk also has older keyframes. Here there is only this one.
        return [starting_point.pieces(part)]

    if starting_point.lacks_state:
        folds.start_without_keyframe(starting_point.position)
    elif starting_point.parts:
        folds.restore(starting_point.position, starting_point.pieces, pieces_by_keyframe)

    def keyframe_parts(whole: bool) -> Iterable[tuple[str, bytes]]:
        # Only a keyframe from which other daemons may start needs more than the state.
        if whole:
            return folds.keyframe_parts(whole=True)
        return ((STATE, piece) for piece in folds.state_pieces())

    log = RedisLog(
        connector=connector,
        starting_point=starting_point,
        origin=secrets.token_hex(8),
        max_age_ms=config.buffer_ms,
        max_bytes=config.buffer_bytes,
        reactor=reactor,
        parts=keyframe_parts,
        pace_s=config.coalesce_ms / 1000,
    )
    folds.subscribe_to(log)
    return SharedLog(log, folds, log.when_replaced)


class SharedLogDaemon(MultiService):
    """Runs a daemon, and replaces it by a new one whenever its log is replaced."""

    name = "shared"

    def __init__(
        self,
        config: Config,
        reactor: INetworkReactor,
        connector: Connector,
        supervisor: SupervisorNotifier,
        create_daemon: Callable[[Config, SharedLog], Any],
        on_failure: Callable[[BaseException], object],
    ) -> None:
        """
        :param connector: all logs share it, because it remembers the servers of a Redis Cluster.
        :param supervisor: is told while a log is being read.
        :param create_daemon: creates a ``Vizd`` for a log.
        :param on_failure: called with the error if the daemon cannot start.
        """
        super().__init__()
        self._config = config
        self._reactor = reactor
        self._connector = connector
        self._supervisor = supervisor
        self._create_daemon = create_daemon
        self._on_failure = on_failure
        self._running: Deferred[None] | None = None

    def startService(self) -> None:
        """Start to read the log. The ports open when it has been read."""
        super().startService()
        self._running = ensureDeferred(self._run()).addErrback(self._report_failure)

    def stopService(self) -> Deferred[Any]:
        """Drain the daemon, and stop it."""
        if self._running is not None:
            self._running.cancel()
        return maybeDeferred(super().stopService)

    async def _run(self) -> None:
        config = self._config
        is_first = True
        while True:
            shared = await self._open_log(config, is_first=is_first)
            if is_first:
                record_run(config)
            is_first = False
            daemon = self._create_daemon(config, shared)
            daemon.setServiceParent(self)
            # The next daemon opens the same ports, even if the options were 0.
            config = replace(config, port=daemon.http_port, grpc_port=daemon.grpc_port)
            reason = await shared.replaced
            _logger.warn("{why}: restarting with the current log", why=reason)
            daemon.is_replaced = True
            # This drains and stops it.
            await maybeDeferred(daemon.disownServiceParent)

    async def _open_log(self, config: Config, *, is_first: bool) -> SharedLog:
        stop_reporting = self._supervisor.report_loading(LOADING_INTERVAL_S)
        try:
            return await open_shared_log(config, self._reactor, connector=self._connector, is_first=is_first)
        finally:
            stop_reporting()

    def _report_failure(self, failure: Failure) -> None:
        # ``stopService`` ends the loop with a cancellation.
        if not failure.check(CancelledError):
            self._on_failure(failure.value or Exception(str(failure)))
