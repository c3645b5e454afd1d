"""The addresses of watched nodes, and how users write them in ``--watch``.

The options of the daemon and of ``vizctl`` import this module at each start, so it does not import gRPC.
"""

import ipaddress
import re
from dataclasses import dataclass

__all__ = ["MAX_ADDRESSES", "NodeAddress", "is_ipv6", "parse_addresses"]

# The default ports of norikv-server.
GRPC_PORT = 7447
HTTP_PORT = 8080

MAX_ADDRESSES = 100
"""The most addresses that one watcher asks. Each takes up to four connections, and with 1,024 shards on each node, this
many addresses need most of a processor core."""

_MAX_PORT = 65_535
_SWIM_OFFSET = 1_000
"""NoriKV listens for Swim on its gRPC port plus this number."""
_DNS_LABEL = r"[a-z0-9_][a-z0-9_-]{0,62}"
_PORT = r"\d{1,5}"
_ADDRESS = re.compile(
    rf"""
    (?: \[ (?P<ipv6> [^]]+ ) \] | (?P<name> {_DNS_LABEL} (?: \. {_DNS_LABEL} )* \.? ) )
    (?: : (?P<grpc> {_PORT} ) (?: : (?P<http> {_PORT} ) )? )?
    """,
    re.ASCII | re.VERBOSE,
)
"""``HOST[:GRPC_PORT[:HTTP_PORT]]`` in lower case. An IPv6 address is in brackets. An IPv4 address matches ``name``."""
_MAX_HOST_LENGTH = 200
"""With its port and some words, a host has to fit into the 256 bytes of a string in an event."""


@dataclass(frozen=True, slots=True)
class NodeAddress:
    """Where a norikv-server listens.

    :ivar host: a name or an IP address, without brackets.
    """

    host: str
    grpc_port: int = GRPC_PORT
    http_port: int = HTTP_PORT

    @property
    def grpc(self) -> str:
        """Host and port for gRPC. It also identifies the address in messages."""
        return self._with_port(self.grpc_port)

    @property
    def http(self) -> str:
        """Host and port for HTTP."""
        return self._with_port(self.http_port)

    @property
    def swim(self) -> str:
        """Host and port for Swim, as other nodes list them if the host is an IP address."""
        return self._with_port(self.grpc_port + _SWIM_OFFSET)

    def _with_port(self, port: int) -> str:
        if is_ipv6(self.host):
            return f"[{self.host}]:{port}"
        return f"{self.host}:{port}"


def is_ipv6(host: str) -> bool:
    """Return whether a host, given without a port, is an IPv6 address. No other host has a colon."""
    return ":" in host


def parse_addresses(text: str) -> tuple[NodeAddress, ...]:
    """Parse a list of ``HOST[:GRPC_PORT[:HTTP_PORT]]``, separated by commas or spaces. Repetitions count once.

    :raises ValueError: the text is invalid. The message says what would be valid.
    """
    words = text.replace(",", " ").split()
    addresses = tuple(dict.fromkeys(map(_parse_address, words)))
    if not 1 <= len(addresses) <= MAX_ADDRESSES:
        raise ValueError(f"use 1 to {MAX_ADDRESSES} addresses, such as 10.0.1.10,10.0.1.11")
    # Equal addresses are already merged, so two with the same host and gRPC port differ in their HTTP port.
    seen: set[str] = set()
    for address in addresses:
        if address.grpc in seen:
            raise ValueError(f"{address.grpc} has two HTTP ports: use one address for each node")
        seen.add(address.grpc)
    return addresses


def _parse_address(text: str) -> NodeAddress:
    match = _ADDRESS.fullmatch(text.lower())
    if match is None:
        raise _not_an_address(text)
    host = match["name"] or _normalize_ipv6(match["ipv6"])
    if host is None or len(host) > _MAX_HOST_LENGTH:
        raise _not_an_address(text)
    grpc_port = int(match["grpc"] or GRPC_PORT)
    http_port = int(match["http"] or HTTP_PORT)
    if not all(1 <= port <= _MAX_PORT for port in (grpc_port, http_port)):
        raise ValueError(f"{text!r} has an invalid port: use 1 to {_MAX_PORT}")
    return NodeAddress(host, grpc_port, http_port)


def _not_an_address(text: str) -> ValueError:
    return ValueError(
        f"{text[:_MAX_HOST_LENGTH]!r} is not an address: use HOST[:GRPC_PORT[:HTTP_PORT]], such as db-1,"
        f" 10.0.1.10:{GRPC_PORT}:{HTTP_PORT} or [fd00::10]"
    )


def _normalize_ipv6(text: str) -> str | None:
    """Return an IPv6 address in its shortest form; ``None`` if it is invalid or has a scope such as ``%eth0``."""
    try:
        address = ipaddress.IPv6Address(text)
    except ValueError:
        return None
    if address.scope_id:
        return None
    return str(address)
