"""The client of a request that has passed through trusted proxies.

A proxy appends the address of its own client to ``X-Forwarded-For`` or ``Forwarded``. What a client has sent in these
headers comes before it. So they are read from the end, for as long as the address is that of a trusted proxy.
"""

import ipaddress
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice

__all__ = ["Client", "Network", "find_client", "is_trusted_proxy", "join_address", "parse_network"]

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
Address = ipaddress.IPv4Address | ipaddress.IPv6Address

MAX_PROXIES = 16
"""In front of the daemon. Longer lists are not read to their beginning."""
MAX_READ_CHARS = 4_096
"""Of a header, from its end: 256 for each proxy. What a client has sent before that costs no time."""

# These patterns are for a text that is reversed. A quote in a quoted string is then followed by its backslash.
_REVERSED_ELEMENT = re.compile(r'((?:[^",]|"(?:[^"]|"\\)*+")*+)(,|\Z)')
_REVERSED_PAIR = re.compile(r'(?:[^";]|"(?:[^"]|"\\)*+")++')
_ESCAPE = re.compile(r"\\(.)")
_ADDRESS_WITH_PORT = re.compile(r"\[([^\]]+)\](?::\w+)?|([\d.]+):\w+")


@dataclass(frozen=True, slots=True)
class Client:
    """The client of a request.

    :ivar address: its IP address.
    :ivar is_proxied: whether a trusted proxy has reported the address.
    :ivar scheme: ``http`` or ``https``, as the client has sent the request; ``None``: no trusted proxy has reported it.
    """

    address: str
    is_proxied: bool = False
    scheme: str | None = None


def parse_network(text: str) -> Network:
    """Return an IP address or network.

    :raises ValueError: the text is something else.
    """
    try:
        return ipaddress.ip_network(text.strip("[]"), strict=False)
    except ValueError:
        raise ValueError(
            f"{text[:80]!r} is not an IP address or network: use addresses such as 10.1.2.3 or 10.0.0.0/8"
        ) from None


def join_address(host: str, port: int) -> str:
    """Return an address with its port, such as ``127.0.0.1:9090`` or ``[::1]:9090``."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_trusted_proxy(trusted: Collection[Network], peer: str) -> bool:
    """Return whether the address ``peer`` is that of a trusted proxy."""
    address = _parse_address(peer)
    return address is not None and _is_trusted(address, trusted)


def find_client(trusted: Collection[Network], peer: str, headers: Callable[[str], Sequence[str]]) -> Client:
    """Return the client of a request.

    If both headers are present and name different clients, a client has probably sent one of them, and the result is
    the proxy itself.

    :param trusted: the addresses of the proxies.
    :param peer: the address that the request comes from.
    :param headers: returns all values of a header.
    """
    address = _parse_address(peer)
    if address is None or not _is_trusted(address, trusted):
        return Client(peer)
    forwarded_for = _last_entries(headers("x-forwarded-for"))
    elements = list(islice(_last_elements(headers("forwarded")), MAX_PROXIES))
    found = {
        _walk(address, addresses, trusted)
        for addresses in (forwarded_for, [each.get("for", "") for each in elements])
        if addresses
    }
    schemes = _last_entries(headers("x-forwarded-proto")) or [each["proto"] for each in elements if "proto" in each]
    scheme = schemes[0].lower() if schemes else None
    client = found.pop() if len(found) == 1 else address
    return Client(str(client), client != address, scheme if scheme in ("http", "https") else None)


def _walk(proxy: Address, addresses: Sequence[str], trusted: Collection[Network]) -> Address:
    """Return the last address that is not a trusted proxy, or the first proxy that does not name its client.

    :param addresses: the last one first.
    """
    address = proxy
    for text in addresses:
        client = _parse_address(text)
        if client is None:  # Such as "unknown".
            break
        address = client
        if not _is_trusted(address, trusted):
            break
    return address


def _is_trusted(address: Address, trusted: Collection[Network]) -> bool:
    return any(address in network for network in trusted)


def _last_entries(lines: Sequence[str]) -> list[str]:
    """Return the last entries of a list that is separated by commas, the last one first."""
    text = ",".join(lines)
    entries = text[-MAX_READ_CHARS:].split(",")
    if len(text) > MAX_READ_CHARS:
        entries[0] = "unknown"  # It may be the end of a longer one.
    return list(islice(filter(None, map(str.strip, reversed(entries))), MAX_PROXIES))


def _last_elements(lines: Sequence[str]) -> Iterator[dict[str, str]]:
    """Yield the parameters of the elements of ``Forwarded`` (RFC 7239), the last one first.

    Each line is read from its end, so that a quote that a client has left open does not include the element of the
    proxy. An element that is malformed or not within ``MAX_READ_CHARS`` has no parameters, and nothing follows it.
    """
    left = MAX_READ_CHARS
    for line in reversed(lines):
        text, at = line[::-1][:left], 0
        while at < len(line):
            found = _REVERSED_ELEMENT.match(text, at)
            if found is None or (not found[2] and len(text) < len(line)):
                yield {}
                return
            at = found.end()
            if found[1].strip():
                yield _parse_parameters(found[1])
        left -= len(text)


def _parse_parameters(reversed_element: str) -> dict[str, str]:
    """Return the parameters by their names in lower case."""
    pairs = (each[::-1].strip().partition("=") for each in reversed(_REVERSED_PAIR.findall(reversed_element)))
    return {name.lower(): _ESCAPE.sub(r"\1", value.strip('"')) for name, _, value in pairs}


def _parse_address(text: str) -> Address | None:
    with_port = _ADDRESS_WITH_PORT.fullmatch(text)
    if with_port:
        text = with_port[1] or with_port[2]
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
