"""Opens a connection to the Redis server that stores the log, and logs in.

``--redis-url`` can name that server, a Sentinel, or any node of a Redis Cluster. To find out which, the daemon tries to
read the log. A node of a cluster then refers to the right node. A Sentinel refuses the command, and is asked for its
primary.
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from OpenSSL import crypto
from twisted.internet.error import ConnectError, DNSLookupError

from vizd.eventlog.redis.cluster_name import claim_database
from vizd.eventlog.redis.connection import CONNECT_TIMEOUT_S, RedisConnection, RedisError, RedisRefusal, open_connection
from vizd.eventlog.redis.eviction import EvictionPolicy
from vizd.eventlog.redis.scripts import LOG
from vizd.eventlog.redis.url import RedisAddress
from vizd.util.reactor_interfaces import INetworkReactor
from vizd.util.tcp_client import connect_to_host
from vizd.util.tls_client import AddCertificate

__all__ = ["SENTINEL_RIGHTS", "Connector", "moved_address", "sentinel_primaries"]

SENTINEL_RIGHTS = "+role +sentinel|get-master-addr-by-name"
"""The commands that the daemon sends to a Sentinel, in the syntax of an ACL."""
MAX_REDIRECTS = 5
"""Redirects that one attempt follows. One is normal: from a Sentinel to its primary, or between two nodes of a cluster.
The limit ends a cycle while a cluster changes; the daemon then tries again.
"""
MAX_PRIMARIES = 10
"""Primaries of one Sentinel that are read. The log needs exactly one, so further ones only appear in the error."""
MAX_CLUSTER_NODES = 16
"""Nodes of a cluster that are remembered. Any one of them that works leads to the log."""
_MOVED = re.compile(r"\bMOVED \d+ (\S*):(\d+)")
"""How a node of a cluster refers to another one: ``MOVED slot host:port``."""
_UNKNOWN_HOSTS = ("", "?")
"""What a node of a cluster answers if it does not know the host of another node. Its own host is used then."""


class _Redirect(NamedTuple):
    """The server to try next, and whether a Sentinel has named it."""

    address: RedisAddress
    is_from_sentinel: bool


class Connector:
    """Opens connections to the server that stores the log.

    It remembers the nodes of a Redis Cluster, and tries them if the configured one fails.

    :ivar eviction: whether that server may delete the log.
    """

    def __init__(
        self,
        address: RedisAddress,
        ca: Sequence[crypto.X509] | None,
        reactor: INetworkReactor,
        add_certificate: AddCertificate | None = None,
        cluster_name: str | None = None,
        *,
        is_new_installation: bool = False,
    ) -> None:
        """
        :param ca: trusted certificates for TLS; ``None``: OpenSSL's defaults.
        :param cluster_name: the name of the NoriKV cluster; ``None``: it has none.
        :param is_new_installation: nothing on this machine shows that a daemon has run before.
        """
        self.address = address
        self._cluster_name = cluster_name
        self._ca = ca
        self._add_certificate = add_certificate
        self._reactor = reactor
        self._cluster_nodes: list[RedisAddress] = []
        self._is_new_installation = is_new_installation
        self._has_joined = False
        """Whether a database has passed the checks."""
        self.eviction = EvictionPolicy()

    async def connect(self) -> RedisConnection:
        """Return a new connection to the server that stores the log, after the login.

        :raises UnsuitableDatabase: it belongs to another NoriKV cluster, or a new log would not be safe in it.
        :raises RedisError: the connection or the login failed.
        """
        connection = await self._connect_to_log()
        try:
            await self._check_database(connection)
        except BaseException:
            await connection.close()
            raise
        return connection

    async def _check_database(self, connection: RedisConnection) -> None:
        # This is first, because a stored name would make the database look used at the next start.
        if self._is_new_installation and not self._has_joined:
            await self.eviction.check_new_database(connection)
        # The address can lead to another server at any time. But a name that is stored later must not lock out a
        # running daemon without one.
        if self._cluster_name is not None or not self._has_joined:
            await claim_database(connection, self._cluster_name)
        self._has_joined = True

    async def _connect_to_log(self) -> RedisConnection:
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
            # Report the error of the configured address, not that of the other node.
            raise

    async def connect_to_sentinel(self) -> RedisConnection:
        """Return a new connection to a Sentinel. The address must lead to one.

        :raises RedisError: no Sentinel answers.
        """

        async def log_in(connection: RedisConnection) -> None:
            # The Sentinel may have no password.
            with suppress(RedisRefusal):
                await _authenticate(connection)
            await connection.call("ROLE")

        connection, _ = await self._connect_to(self.address, log_in)
        return connection

    async def _follow_redirects(self, address: RedisAddress) -> RedisConnection:
        """Connect to ``address``, and to each server that it leads to, until one stores the log."""
        is_from_sentinel = False
        for _ in range(MAX_REDIRECTS + 1):
            connection, redirect = await self._connect_to(address, self._log_in)
            if redirect is None:
                connection.is_from_sentinel = is_from_sentinel
                return connection
            await connection.close()
            address, is_from_sentinel = redirect
        raise RedisError(f"{self.address}: more than {MAX_REDIRECTS} redirects, the last one to {address}")

    async def _connect_to[T](
        self, address: RedisAddress, log_in: Callable[[RedisConnection], Awaitable[T]]
    ) -> tuple[RedisConnection, T]:
        """Try the IP addresses of a host until ``log_in`` succeeds. Return that connection and the result."""

        async def attempt(endpoint: Any) -> tuple[RedisConnection, T]:
            connection = await open_connection(endpoint, address, self._ca, self._reactor, self._add_certificate)
            try:
                return connection, await log_in(connection)
            except BaseException:
                await connection.close()
                raise

        try:
            return await connect_to_host(self._reactor, address.host, address.port, CONNECT_TIMEOUT_S, attempt)
        except (ConnectError, DNSLookupError) as why:
            raise RedisError(f"{address} can't be reached: {str(why).rstrip('.')}") from None

    async def _log_in(self, connection: RedisConnection) -> _Redirect | None:
        """Log in, and try to read the log. Return a redirect if another server stores it."""
        address = connection.address
        # This names the current step, for the error.
        problem = "login failed"
        try:
            await _authenticate(connection)
            if address.database:
                await connection.call("SELECT", address.database)
            problem = "the log can't be read"
            await connection.call("HLEN", LOG)
        except RedisRefusal as why:
            cluster_node = moved_address(str(why), address)
            if cluster_node is not None:
                return _Redirect(cluster_node, is_from_sentinel=False)
            primary = await _find_primary(connection, why)
            if primary is not None:
                return _Redirect(primary, is_from_sentinel=True)
            raise RedisRefusal(f"{address}: {problem}: {why}") from None
        # The user of Redis may lack the rights for these commands.
        with suppress(RedisRefusal):
            await self._inspect_server(connection)
        return None

    async def _inspect_server(self, connection: RedisConnection) -> None:
        """Note whether the server may delete the log, and remember the other nodes of its cluster."""
        info = await connection.read_info("default")
        self.eviction.process_info(info)
        if info.get("cluster_enabled") == "1":
            nodes = await _read_cluster_nodes(connection)
            self._cluster_nodes = [node for node in nodes if node != self.address]


async def _authenticate(connection: RedisConnection) -> None:
    address = connection.address
    if address.password is None:
        return
    if address.username:
        await connection.call("AUTH", address.username, address.password)
    else:
        await connection.call("AUTH", address.password)


# Redis Cluster.


def moved_address(refusal: str, address: RedisAddress) -> RedisAddress | None:
    """Return the address to which a node of a cluster refers; ``None`` if it refuses for another reason.

    :param address: the address of this node.
    """
    moved = _MOVED.search(refusal)
    if moved is None:
        return None
    host, port = moved.groups()
    return _node_address(host, int(port), address)


async def _read_cluster_nodes(connection: RedisConnection) -> list[RedisAddress]:
    """Return up to ``MAX_CLUSTER_NODES`` primaries and replicas of the cluster."""
    addresses = []
    for _first_slot, _last_slot, *nodes in await connection.call("CLUSTER", "SLOTS"):
        for host, port, *_ in nodes:
            host_text = host.decode() if host else ""
            addresses.append(_node_address(host_text, port, connection.address))
    distinct = list(dict.fromkeys(addresses))
    return distinct[:MAX_CLUSTER_NODES]


def _node_address(host: str, port: int, named_by: RedisAddress) -> RedisAddress:
    """Return the address of a node, with the credentials of the node that has named it."""
    if host in _UNKNOWN_HOSTS:
        host = named_by.host
    return replace(named_by, host=host, port=port)


# Redis Sentinel.


async def sentinel_primaries(connection: RedisConnection) -> dict[str, RedisAddress] | None:
    """Return the primaries that a Sentinel monitors, by their names; ``None`` if the server is no Sentinel.

    Their addresses have the database and the credentials of ``connection``.
    """
    role, *details = await connection.call("ROLE")
    if role != b"sentinel":
        return None
    names = details[0]
    primaries = {}
    for name in names[:MAX_PRIMARIES]:
        answer = await connection.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
        if answer:
            host, port = answer
            primaries[name.decode(errors="replace")] = replace(connection.address, host=host.decode(), port=int(port))
    return primaries


async def _find_primary(connection: RedisConnection, refusal: RedisRefusal) -> RedisAddress | None:
    """Return the primary if this is a Sentinel, and ``None`` if it is not.

    :param refusal: the answer of this server to the login, or to the attempt to read the log.
    :raises RedisError: the Sentinel refuses to answer, or does not name exactly one primary.
    """
    address = connection.address
    try:
        primaries = await sentinel_primaries(connection)
    except RedisRefusal as why:
        # The server has not said what it is. But only a Sentinel answers "unknown command" to SELECT or HLEN. That
        # answer to AUTH proves nothing.
        seems_sentinel = "unknown command" in str(refusal) and "AUTH" not in str(refusal).upper()
        if not seems_sentinel:
            return None
        raise RedisRefusal(
            f"{address} seems to be a Redis Sentinel, but does not name its primary: the user in --redis-url must be"
            f" able to log in there and needs the rights {SENTINEL_RIGHTS} ({why})"
        ) from None
    if primaries is None:
        return None
    if len(primaries) != 1:
        monitored = ", ".join(f"{primary} ({name})" for name, primary in primaries.items()) or "none"
        raise RedisError(
            f"{address} is a Redis Sentinel that does not monitor exactly one primary: set --redis-url to the"
            f" address of the right one; it monitors {monitored}"
        )
    [primary] = primaries.values()
    return primary
