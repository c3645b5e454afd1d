"""Follow the failovers of Redis Sentinel without acking events that the new primary does not have.

A Sentinel promotes a replica without stopping the old primary, which stores windows for about 10 s more. The promoted
replica leaves the old primary immediately, but the Sentinel names it only about a second later.
"""

from contextlib import suppress
from typing import Any

from twisted.internet.task import deferLater
from twisted.logger import Logger

from vizd.eventlog.redis.address import RedisAddress
from vizd.eventlog.redis.connection import Connection, RedisError, RedisRefusal
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.redirects import sentinel_primaries

__all__ = ["SentinelWatch"]

_logger = Logger("vizd.sentinel")

ASK_INTERVAL_S = 0.5
"""The time between two questions to the Sentinel."""
FAILOVER_WAIT_S = 3.0
"""The time in which a Sentinel names a replica that it has promoted, with a margin. It is shorter than the 5 s after
which a daemon counts as silent.
"""


class SentinelWatch:
    """Notices a failover. It does nothing for connections that were not opened through a Sentinel."""

    def __init__(self, connector: Connector, reactor: Any) -> None:
        """:param reactor: provides IReactorTime."""
        self._connector = connector
        self._reactor = reactor
        self._primary: RedisAddress | None = None
        self._replicas = 0
        self._wait_until_s = 0.0

    async def watch(self, connection: Connection) -> None:
        """Close ``connection`` when the Sentinel names another primary. While no Sentinel answers, it stays open.

        :raises RedisError: it was closed.
        """
        while connection.is_from_sentinel:
            try:
                primary = await self._wait_for_other_primary(connection.address)
            except RedisError:
                await deferLater(self._reactor, ASK_INTERVAL_S)
            else:
                connection.abort()
                raise RedisError(f"the Sentinel names another primary, {primary}")

    async def _wait_for_other_primary(self, current: RedisAddress) -> RedisAddress:
        sentinel = await self._connector.connect_to_sentinel()
        try:
            while True:
                primaries = list((await sentinel_primaries(sentinel.call, sentinel.address) or {}).values())
                if len(primaries) == 1 and primaries[0] != current:
                    return primaries[0]
                await deferLater(self._reactor, ASK_INTERVAL_S)
        finally:
            await sentinel.close()

    async def confirm_primary(self, connection: Connection) -> None:
        """Return when the entries that were just read may be processed. If a replica has left the server, wait until
        the Sentinel would have named it as the new primary.

        :raises RedisError: the connection was closed.
        """
        with suppress(RedisRefusal):  # The user of Redis may not run INFO.
            while connection.is_from_sentinel:
                self._note_replicas(connection.address, await connection.read_info("replication"))
                if self._reactor.seconds() >= self._wait_until_s:
                    return
                await deferLater(self._reactor, ASK_INTERVAL_S)

    def _note_replicas(self, primary: RedisAddress, info: dict[str, str]) -> None:
        replicas = int(info.get("connected_slaves", 0))
        if primary != self._primary:
            self._wait_until_s = 0.0
        elif replicas < self._replicas:
            self._wait_until_s = self._reactor.seconds() + FAILOVER_WAIT_S
            _logger.info(
                "a replica has left {primary}: acks wait up to {seconds:g} s for a failover",
                primary=str(primary), seconds=FAILOVER_WAIT_S,
            )  # fmt: skip
        self._primary, self._replicas = primary, replicas
