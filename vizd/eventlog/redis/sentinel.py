"""Notices a failover by Redis Sentinel, so that no events are acked that only the old primary has stored.

A Sentinel promotes a replica without stopping the old primary, which stores windows for about 10 s more. The promoted
replica leaves the old primary immediately, but the Sentinel names it only about a second later. So the daemon asks the
Sentinel regularly, and also stops reading for a moment whenever a replica leaves its server.
"""

from contextlib import suppress

from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import deferLater
from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisError, RedisRefusal
from vizd.eventlog.redis.connector import Connector, sentinel_primaries
from vizd.eventlog.redis.url import RedisAddress

__all__ = ["SentinelWatch"]

_logger = Logger("vizd.sentinel")

ASK_INTERVAL_S = 0.5
"""The time between two questions to the Sentinel. Several of them fit into ``FAILOVER_WAIT_S``."""
FAILOVER_WAIT_S = 3.0
"""The time in which a Sentinel names a replica that it has promoted, with a margin. It is shorter than
``ownership.SILENT_AFTER_S``, after which a daemon counts as dead.
"""


class SentinelWatch:
    """Watches for a failover. It does nothing for connections that were not opened through a Sentinel."""

    def __init__(self, connector: Connector, reactor: IReactorTime) -> None:
        self._connector = connector
        self._reactor = reactor
        self._primary: RedisAddress | None = None
        self._replica_count = 0
        self._wait_until_s = 0.0
        """Until then, a replica that has left ``_primary`` may still be named as the new primary."""
        self._has_warned = False
        """A warning says that the Sentinel can't be asked, and it has not answered since."""

    async def watch(self, connection: RedisConnection) -> None:
        """Wait until the Sentinel names another primary, and close ``connection``.

        If no Sentinel answers, this logs one warning, and the connection stays open.

        :raises RedisError: the Sentinel has named another primary.
        """
        if not connection.is_from_sentinel:
            return
        while True:
            try:
                primary = await self._wait_for_other_primary(connection.address)
            except RedisError as why:
                if not self._has_warned:
                    self._has_warned = True
                    _logger.warn("the Sentinel can't be asked, so a failover may not be noticed: {why}", why=why)
                await deferLater(self._reactor, ASK_INTERVAL_S)
            else:
                connection.abort()
                raise RedisError(f"the Sentinel names another primary, {primary}")

    async def _wait_for_other_primary(self, current: RedisAddress) -> RedisAddress:
        """Ask a Sentinel until it names a primary other than ``current``, and return that one.

        :raises RedisError: the Sentinel does not answer.
        """
        connection = await self._connector.connect_to_sentinel()
        try:
            while True:
                primaries = await sentinel_primaries(connection)
                if self._has_warned:
                    self._has_warned = False
                    _logger.info("the Sentinel answers again")
                if primaries is not None and len(primaries) == 1:
                    [primary] = primaries.values()
                    if primary != current:
                        return primary
                await deferLater(self._reactor, ASK_INTERVAL_S)
        finally:
            await connection.close()

    async def confirm_primary(self, connection: RedisConnection) -> None:
        """Return when the entries that were just read may be processed.

        If a replica has left the server, wait until the Sentinel would have named it as the new primary. If it does,
        ``watch`` closes the connection in the meantime.

        :raises RedisError: the connection was closed.
        """
        if not connection.is_from_sentinel:
            return
        # The user of Redis may lack the right to run INFO.
        with suppress(RedisRefusal):
            while True:
                info = await connection.read_info("replication")
                self._note_replicas(connection.address, int(info.get("connected_slaves", 0)))
                if self._reactor.seconds() >= self._wait_until_s:
                    return
                await deferLater(self._reactor, ASK_INTERVAL_S)

    def _note_replicas(self, primary: RedisAddress, replica_count: int) -> None:
        """Start to wait if the same primary has fewer replicas than before."""
        if primary != self._primary:
            # The failover has happened, or this is the first connection.
            self._wait_until_s = 0.0
        elif replica_count < self._replica_count:
            self._wait_until_s = self._reactor.seconds() + FAILOVER_WAIT_S
            _logger.info(
                "a replica has left {primary}: acks wait up to {seconds:g} s for a failover",
                primary=str(primary),
                seconds=FAILOVER_WAIT_S,
            )
        self._primary = primary
        self._replica_count = replica_count
