"""Find the server that stores the log if ``--redis-url`` leads to another node of a Redis Cluster, or to a Sentinel."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from vizd.eventlog.redis.address import RedisAddress

__all__ = ["MAX_REDIRECTS", "cluster_nodes", "moved_address", "sentinel_primaries"]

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
