"""Open a connection to the Redis server that stores the log: directly, or through a Sentinel or a Redis Cluster."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, TypeVar

from OpenSSL import crypto
from twisted.internet.error import ConnectError, DNSLookupError
from twisted.logger import Logger

from vizd.eventlog.redis.address import RedisAddress
from vizd.eventlog.redis.connection import CONNECT_TIMEOUT_S, Connection, RedisError, RedisRefusal, open_connection
from vizd.eventlog.redis.redirects import MAX_REDIRECTS, cluster_nodes, moved_address, sentinel_primaries
from vizd.eventlog.redis.scripts import LOG
from vizd.util.tcp_client import connect_to_host

__all__ = ["Connector"]

_logger = Logger("vizd.connector")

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

    async def connect(self) -> Connection:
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

    async def connect_to_sentinel(self) -> Connection:
        """Return a new connection to a Sentinel. The address must lead to one.

        :raises RedisError: no Sentinel answers.
        """

        async def log_in(connection: Connection) -> None:
            with suppress(RedisRefusal):  # The Sentinel may have no password.
                await _authenticate(connection)
            await connection.call("ROLE")

        connection, _ = await self._connect_to(self.address, log_in)
        return connection

    async def _follow_redirects(self, address: RedisAddress) -> Connection:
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
        self, address: RedisAddress, log_in: Callable[[Connection], Awaitable[T]]
    ) -> tuple[Connection, T]:
        """Return the first connection to an address of this host on which ``log_in`` succeeds, and its result."""

        async def attempt(endpoint: Any) -> tuple[Connection, T]:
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

    async def _log_in(self, connection: Connection) -> tuple[RedisAddress, bool] | None:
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

    async def _inspect_server(self, connection: Connection) -> None:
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


async def _authenticate(connection: Connection) -> None:
    address = connection.address
    if address.password is not None:
        await connection.call("AUTH", *filter(None, (address.username, address.password)))


async def _find_primary(connection: Connection, refusal: RedisRefusal) -> RedisAddress | None:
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
