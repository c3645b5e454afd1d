"""Open a connection to the Redis server that stores the log: directly, or through a Sentinel or a Redis Cluster.

A Sentinel promotes a replica without stopping the old primary, which stores windows for about 10 s more. The promoted
replica leaves the old primary immediately, but the Sentinel names it only about a second later.
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypeVar

from OpenSSL import crypto
from twisted.internet.error import ConnectError, DNSLookupError
from twisted.internet.task import deferLater
from twisted.logger import Logger

from vizd.eventlog.redis.connection import CONNECT_TIMEOUT_S, RedisConnection, RedisError, RedisRefusal, open_connection
from vizd.eventlog.redis.scripts import LOG
from vizd.eventlog.redis.url import RedisAddress
from vizd.util.tcp_client import connect_to_host

__all__ = ["Connector", "moved_address", "SentinelWatch"]

_logger = Logger("vizd.connector")
_sentinel_logger = Logger("vizd.sentinel")

MAX_REDIRECTS = 5
"""Redirects of one connection. Two are normal: from a Sentinel to a server, or from a node of a cluster to another one.
More can only be necessary while a cluster changes, and then the next attempt to connect succeeds.
"""
MAX_PRIMARIES = 10
"""Primaries of one Sentinel that are read. The log needs exactly one."""
MAX_CLUSTER_NODES = 16
"""Nodes of a cluster that are remembered. Any one of them that works leads to the log."""
_MOVED = re.compile(r"\bMOVED \d+ (\S*):(\d+)")
_UNKNOWN_HOSTS = ("", "?")
"""What a node of a cluster answers if it does not know the host of the other node: the same host."""


def moved_address(refusal: str, address: RedisAddress) -> RedisAddress | None:
    """Return the address to which a node of a cluster refers; ``None`` if it refuses for another reason.

    :param address: the address of this node.
    """
    moved = _MOVED.search(refusal)
    if moved is None:
        return None
    host, port = moved.groups()
    return _node_address(host, int(port), address)


async def cluster_nodes(call: Callable[..., Awaitable[Any]], address: RedisAddress) -> list[RedisAddress]:
    """Return primaries and replicas of a cluster.

    :param call: sends a command to the node with this address, and returns the answer.
    """
    nodes = (node for _, _, *of_slots in await call("CLUSTER", "SLOTS") for node in of_slots)
    addresses = dict.fromkeys(_node_address((host or b"").decode(), port, address) for host, port, *_ in nodes)
    return list(addresses)[:MAX_CLUSTER_NODES]


def _node_address(host: str, port: int, named_by: RedisAddress) -> RedisAddress:
    return replace(named_by, host=named_by.host if host in _UNKNOWN_HOSTS else host, port=port)


async def sentinel_primaries(
    call: Callable[..., Awaitable[Any]], address: RedisAddress
) -> dict[str, RedisAddress] | None:
    """Return the primaries that a Sentinel monitors, by their names; ``None`` if the server is no Sentinel.

    :param call: sends a command and returns the answer.
    :param address: the address of the Sentinel. Its database and credentials are used for the primaries.
    """
    role, *rest = await call("ROLE")
    if role != b"sentinel":
        return None
    primaries = {}
    for name in rest[0][:MAX_PRIMARIES]:
        found = await call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
        if found:
            host, port = found
            primaries[name.decode(errors="replace")] = replace(address, host=host.decode(), port=int(port))
    return primaries


SENTINEL_RIGHTS = "+role +sentinel|get-master-addr-by-name"

T = TypeVar("T")


class Connector:
    """Opens connections to the server that stores the log. It remembers the nodes of a Redis Cluster."""

    def __init__(self, address: RedisAddress, ca: Sequence[crypto.X509] | None, reactor: Any) -> None:
        """
        :param ca: trusted certificates for TLS; ``None``: those that the machine trusts.
        :param reactor: provides IReactorTCP, IReactorTime and IReactorPluggableNameResolver.
        """
        self.address = address
        self._ca = ca
        self._reactor = reactor
        self._cluster_nodes: list[RedisAddress] = []
        self._eviction_policy = "noeviction"

    async def connect(self) -> RedisConnection:
        """Return a new connection to the server that stores the log, after the login.

        :raises RedisError: the connection or the login failed.
        """
        try:
            return await self._follow_redirects(self.address)
        except RedisError:
            if not self._cluster_nodes:
                raise
            # One node in each attempt, so that nodes that hang do not delay the next attempt at the address itself.
            node = self._cluster_nodes.pop(0)
            self._cluster_nodes.append(node)
            with suppress(RedisError):
                return await self._follow_redirects(node)
            raise

    async def connect_to_sentinel(self) -> RedisConnection:
        """Return a new connection to a Sentinel. The address must lead to one.

        :raises RedisError: no Sentinel answers.
        """

        async def log_in(connection: RedisConnection) -> None:
            with suppress(RedisRefusal):  # The Sentinel may have no password.
                await _authenticate(connection)
            await connection.call("ROLE")

        connection, _ = await self._connect_to(self.address, log_in)
        return connection

    async def _follow_redirects(self, address: RedisAddress) -> RedisConnection:
        is_from_sentinel = False
        for _ in range(MAX_REDIRECTS + 1):
            connection, redirect = await self._connect_to(address, self._log_in)
            if redirect is None:
                connection.is_from_sentinel = is_from_sentinel
                return connection
            await connection.close()
            address, is_from_sentinel = redirect
        raise RedisError(f"{self.address}: more than {MAX_REDIRECTS} redirects, the last one to {address}")

    async def _connect_to(
        self, address: RedisAddress, log_in: Callable[[RedisConnection], Awaitable[T]]
    ) -> tuple[RedisConnection, T]:
        """Return the first connection to an address of this host on which ``log_in`` succeeds, and its result."""

        async def attempt(endpoint: Any) -> tuple[RedisConnection, T]:
            connection = await open_connection(endpoint, address, self._ca, self._reactor)
            try:
                return connection, await log_in(connection)
            except BaseException:
                await connection.close()
                raise

        try:
            return await connect_to_host(self._reactor, address.host, address.port, CONNECT_TIMEOUT_S, attempt)
        except (ConnectError, DNSLookupError) as why:
            raise RedisError(f"{address} can't be reached: {str(why).rstrip('.')}") from None

    async def _log_in(self, connection: RedisConnection) -> tuple[RedisAddress, bool] | None:
        """Log in. If another server stores the log, return its address and whether a Sentinel has named it."""
        address, step = connection.address, "login failed"
        try:
            await _authenticate(connection)
            if address.database:
                await connection.call("SELECT", address.database)
            step = "the log can't be read"
            await connection.call("HLEN", LOG)
        except RedisRefusal as why:
            if moved := moved_address(str(why), address):
                return moved, False
            if primary := await _find_primary(connection, why):
                return primary, True
            raise RedisRefusal(f"{address}: {step}: {why}") from None
        with suppress(RedisRefusal):  # The user of Redis may not run these commands.
            await self._inspect_server(connection)
        return None

    async def _inspect_server(self, connection: RedisConnection) -> None:
        """Warn if the server may delete the log, and remember the other nodes of its cluster."""
        info = await connection.read_info("default")
        policy = info.get("maxmemory_policy", "noeviction")
        if policy not in ("noeviction", self._eviction_policy):
            _logger.warn(
                "Redis has the maxmemory-policy {policy} and may delete the log or parts of it when its memory is full:"
                " set it to noeviction",
                policy=policy,
            )
        self._eviction_policy = policy
        if info.get("cluster_enabled") == "1":
            nodes = await cluster_nodes(connection.call, connection.address)
            self._cluster_nodes = [each for each in nodes if each != self.address]


async def _authenticate(connection: RedisConnection) -> None:
    address = connection.address
    if address.password is not None:
        await connection.call("AUTH", *filter(None, (address.username, address.password)))


async def _find_primary(connection: RedisConnection, refusal: RedisRefusal) -> RedisAddress | None:
    """Return the primary if this is a Sentinel, and ``None`` if it is not.

    :param refusal: the answer of this server to the login.
    :raises RedisError: the Sentinel does not name exactly one primary.
    """
    address = connection.address
    try:
        primaries = await sentinel_primaries(connection.call, address)
    except RedisRefusal as why:
        if "unknown command" not in str(refusal) or "AUTH" in str(refusal).upper():
            return None  # Another server, or the login itself failed.
        raise RedisRefusal(
            f"{address} seems to be a Redis Sentinel, but does not name its primary: the user in --redis-url must be"
            f" able to log in there and needs the rights {SENTINEL_RIGHTS} ({why})"
        ) from None
    if primaries is None:
        return None
    if len(primaries) != 1:
        found = ", ".join(f"{each} ({name})" for name, each in primaries.items()) or "none"
        raise RedisError(
            f"{address} is a Redis Sentinel that does not monitor exactly one primary: set --redis-url to the"
            f" address of the right one; it monitors {found}"
        )
    return next(iter(primaries.values()))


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

    async def watch(self, connection: RedisConnection) -> None:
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

    async def confirm_primary(self, connection: RedisConnection) -> None:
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
            _sentinel_logger.info(
                "a replica has left {primary}: acks wait up to {seconds:g} s for a failover",
                primary=str(primary), seconds=FAILOVER_WAIT_S,
            )  # fmt: skip
        self._primary, self._replicas = primary, replicas
