"""Finds the client of a request that has passed through trusted proxies.

A proxy appends the address of its own client to ``X-Forwarded-For`` or ``Forwarded``. What a client has sent in these
headers comes before it. So they are read from the end, for as long as the address is that of a trusted proxy.

The scheme has no such protection: if the proxy does not set one, the client can.
"""

import ipaddress
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice

__all__ = ["Client", "Network", "find_client", "is_trusted_proxy", "parse_network"]

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
Address = ipaddress.IPv4Address | ipaddress.IPv6Address

MAX_PROXIES = 16
"""The most proxies in front of the daemon. Longer lists are not read to their beginning."""
MAX_READ_CHARS = 4_096
"""How much of a header is read, from its end: 256 for each proxy. What a client has sent before that costs no time."""

# ``Forwarded`` has an element for each proxy, and each element has pairs: ``for=a;proto=https, for="[::1]:80"``.
# Patterns can't match backwards, so these are for the reversed text. They never backtrack (``*+``, ``++``).
_REVERSED_QUOTED = r'"(?:[^"]|"\\)*+"'
"""A quoted string. An escaped quote in it is followed by its backslash."""
_REVERSED_ELEMENT = re.compile(rf'(?P<element>(?:[^",]|{_REVERSED_QUOTED})*+)(?P<comma>,|\Z)')
_REVERSED_PAIR = re.compile(rf'(?:[^";]|{_REVERSED_QUOTED})++')

_ESCAPE = re.compile(r"\\(.)")
_ADDRESS_WITH_PORT = re.compile(r"\[(?P<ipv6>[^\]]+)\](?::\w+)?|(?P<ipv4>[\d.]+):\w+")
"""``[::1]``, ``[::1]:80`` or ``10.0.0.1:80``. A proxy may hide the port behind a word."""


@dataclass(frozen=True, slots=True)
class Client:
    """The client of a request.

    :ivar address: its IP address.
    :ivar is_proxied: whether a trusted proxy has reported the address.
    :ivar scheme: ``http`` or ``https``, if a request through a trusted proxy names one. The client may have chosen it,
        so it is only a hint for messages to that client, and must not decide about access.
    """

    address: str
    is_proxied: bool = False
    scheme: str | None = None


def parse_network(text: str) -> Network:
    """Parse a network such as ``10.0.0.0/8``. A single address becomes a network that contains only itself.

    Mapped addresses such as ``::ffff:10.1.2.3`` become IPv4 addresses, as those of requests do.

    :raises ValueError: the text is something else.
    """
    try:
        network = ipaddress.ip_network(text.strip("[]"), strict=False)
    except ValueError:
        raise ValueError(
            f"{text[:80]!r} is not an IP address or network: use addresses such as 10.1.2.3 or 10.0.0.0/8"
        ) from None
    if isinstance(network, ipaddress.IPv6Network) and network.network_address.ipv4_mapped is not None:
        host_bits = ipaddress.IPV6LENGTH - network.prefixlen
        return ipaddress.IPv4Network((network.network_address.ipv4_mapped, ipaddress.IPV4LENGTH - host_bits))
    return network


def is_trusted_proxy(trusted: Collection[Network], peer: str) -> bool:
    """Return whether the address ``peer`` is that of a trusted proxy."""
    address = _parse_address(peer)
    return address is not None and _is_trusted(address, trusted)


def find_client(trusted: Collection[Network], peer: str, headers: Callable[[str], Sequence[str]]) -> Client:
    """Return the client of a request.

    If ``X-Forwarded-For`` and ``Forwarded`` name different clients, a client has probably sent one of them, and the
    result has the address of the proxy itself.

    :param trusted: the addresses of the proxies.
    :param peer: the address that the request comes from.
    :param headers: returns all lines of the header with a name.
    """
    proxy = _parse_address(peer)
    if proxy is None or not _is_trusted(proxy, trusted):
        return Client(peer)

    # In all these lists, the entry of the nearest proxy comes first.
    elements = list(islice(_last_elements(headers("forwarded")), MAX_PROXIES))
    forwarded = [element.get("for", "") for element in elements]
    x_forwarded_for = _last_entries(headers("x-forwarded-for"))
    x_forwarded_proto = _last_entries(headers("x-forwarded-proto"))

    clients = {_follow_proxies(proxy, chain, trusted) for chain in (x_forwarded_for, forwarded) if chain}
    client = clients.pop() if len(clients) == 1 else proxy
    return Client(str(client), is_proxied=client != proxy, scheme=_nearest_scheme(x_forwarded_proto, elements))


def _nearest_scheme(x_forwarded_proto: Sequence[str], elements: Sequence[dict[str, str]]) -> str | None:
    """Return the nearest scheme in ``X-Forwarded-Proto``, or else in ``Forwarded``; ``None`` unless it is HTTP(S).

    The scheme is only a hint. So unlike the address, it may come from any entry, and the two headers need not agree.
    """
    schemes = x_forwarded_proto or [element["proto"] for element in elements if "proto" in element]
    if not schemes:
        return None
    scheme = schemes[0].lower()
    return scheme if scheme in ("http", "https") else None


def _follow_proxies(proxy: Address, chain: Sequence[str], trusted: Collection[Network]) -> Address:
    """Return the nearest address that is not a trusted proxy. If the chain ends before one, return its last proxy.

    :param chain: the client of ``proxy``, then the client of that one, and so on.
    """
    address = proxy
    for text in chain:
        client = _parse_address(text)
        # A proxy may write "unknown", or a name.
        if client is None:
            break
        address = client
        if not _is_trusted(address, trusted):
            break
    return address


def _is_trusted(address: Address, trusted: Collection[Network]) -> bool:
    return any(address in network for network in trusted)


def _last_entries(lines: Sequence[str]) -> list[str]:
    """Return up to ``MAX_PROXIES`` entries of a header that separates them by commas, the last one first."""
    text = ",".join(lines)
    entries = text[-MAX_READ_CHARS:].split(",")
    if len(text) > MAX_READ_CHARS:
        # The first entry may be cut, and its rest could look like another address.
        entries[0] = "unknown"
    # Iterators, so that a client can't make the daemon strip thousands of entries.
    stripped = map(str.strip, reversed(entries))
    not_empty = filter(None, stripped)
    return list(islice(not_empty, MAX_PROXIES))


def _last_elements(lines: Sequence[str]) -> Iterator[dict[str, str]]:
    """Yield the parameters of the elements of ``Forwarded`` (RFC 7239), the last one first.

    Each line is read from its end, so that a quote that a client has left open does not include the element of the
    proxy. An element that is malformed or not within ``MAX_READ_CHARS`` has no parameters, and nothing follows it.
    """
    chars_left = MAX_READ_CHARS
    for line in reversed(lines):
        reversed_text = line[::-1][:chars_left]
        is_truncated = len(reversed_text) < len(line)
        offset = 0
        has_more = True
        while has_more:
            match = _REVERSED_ELEMENT.match(reversed_text, offset)
            # In a truncated line, only a comma proves that the element is complete.
            if match is None or (is_truncated and not match["comma"]):
                yield {}
                return
            if match["element"].strip():
                yield _parse_parameters(match["element"])
            # A match ends after a comma, or at the end of the text.
            has_more = bool(match["comma"])
            offset = match.end()
        chars_left -= len(reversed_text)


def _parse_parameters(reversed_element: str) -> dict[str, str]:
    """Return the parameters by their names in lower case."""
    parameters = {}
    for reversed_pair in reversed(_REVERSED_PAIR.findall(reversed_element)):
        pair = reversed_pair[::-1].strip()
        name, _, value = pair.partition("=")
        parameters[name.lower()] = _ESCAPE.sub(r"\1", value.strip('"'))
    return parameters


def _parse_address(text: str) -> Address | None:
    """Return the IP address in a text that may also have a port or a zone; ``None`` if it has none."""
    match = _ADDRESS_WITH_PORT.fullmatch(text)
    if match:
        text = match["ipv6"] or match["ipv4"]
    without_zone, _, _ = text.partition("%")
    try:
        address = ipaddress.ip_address(without_zone)
    except ValueError:
        return None
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address
