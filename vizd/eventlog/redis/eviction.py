"""The ``maxmemory-policy`` of Redis. With one of ``allkeys-*``, a full Redis deletes the whole log.

A new installation refuses such a server. One that has run before only warns, because it must keep sending its alarms.
"""

from contextlib import suppress
from typing import NoReturn

from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import deferLater
from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal, UnsuitableDatabase
from vizd.eventlog.redis.scripts import CLUSTER_NAME, LOG, STREAM

__all__ = ["EvictionPolicy"]

_logger = Logger("vizd.connector")

CHECK_INTERVAL_S = 10.0
"""The policy can be changed at any time, and the warning should end soon after the repair."""
_SAFE_POLICY = "noeviction"


class EvictionPolicy:
    """The policy as Redis has last named it. A server that hides it counts as safe."""

    def __init__(self) -> None:
        self._policy = _SAFE_POLICY

    @property
    def warning(self) -> str | None:
        """Why Redis may delete the log, and what to do; ``None`` if it does not."""
        # The other policies delete only keys that expire.
        if not self._policy.startswith("allkeys-"):
            return None
        return (
            f"Redis has the maxmemory-policy {self._policy}, and deletes the log with its incidents and silences when"
            f" its memory is full: set it to {_SAFE_POLICY}, or use a Redis of its own"
        )

    def process_info(self, info: dict[str, str]) -> None:
        """Take the policy from an answer to INFO, and log a new one that evicts keys."""
        policy = info.get("maxmemory_policy", _SAFE_POLICY)
        # Without a limit, Redis evicts nothing.
        if info.get("maxmemory") == "0":
            policy = _SAFE_POLICY
        if policy not in (self._policy, _SAFE_POLICY):
            _logger.warn(
                "Redis has the maxmemory-policy {policy} and may delete the log or parts of it when its memory is full:"
                " set it to noeviction",
                policy=policy,
            )
        self._policy = policy

    async def watch(self, connection: RedisConnection, *, reactor: IReactorTime) -> NoReturn:
        """Keep the policy up to date.

        :raises RedisError: Redis does not answer.
        """
        while True:
            await deferLater(reactor, CHECK_INTERVAL_S)
            # The user of Redis may lack the right to run INFO.
            with suppress(RedisRefusal):
                self.process_info(await connection.read_info("memory"))

    async def check_new_database(self, connection: RedisConnection) -> None:
        """Check that no log is begun in a Redis that may delete it.

        :raises UnsuitableDatabase: it may, and no daemon has stored anything in the database.
        :raises RedisError: Redis does not answer.
        """
        if self.warning is None:
            return
        for command in ("HLEN", LOG), ("XLEN", STREAM), ("GET", CLUSTER_NAME):
            if await connection.call(*command):
                return
        raise UnsuitableDatabase(self.warning)
