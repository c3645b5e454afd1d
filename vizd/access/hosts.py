"""Parse and format hosts and origins, as they are written in HTTP headers and in the options of the daemon.

Headers and options pass through the same functions, so that the results can be compared for equality.
"""

import ipaddress
import re
from typing import NamedTuple

__all__ = ["DEFAULT_PORTS", "Origin", "join_address", "parse_host", "parse_host_and_port", "parse_origin"]

DEFAULT_PORTS = {"http": 80, "https": 443}
_MAX_PORT = 65_535
_MAX_SHOWN_CHARS = 80
"""An error message repeats this much of an invalid text, which may come from a client."""
_MAX_HOST_CHARS = 1_024
"""Four times the longest name in DNS. Without a limit, the pattern takes 25 ms to refuse 128 KiB."""
_HOST = re.compile(
    r"""
    (?: \[ (?P<ipv6> [0-9A-Fa-f:.]+ ) \]
      | (?P<name> [\w.-]* [\w-] \.? )
    )
    (?: : (?P<port> [0-9]{0,5} ) )?
    """,
    re.ASCII | re.VERBOSE,
)


class Origin(NamedTuple):
    """The site from which a browser has loaded a page."""

    scheme: str
    host: str
    port: int


def parse_origin(text: str) -> Origin:
    """Parse ``http(s)://host[:port]``. Without a port, the origin has the default port of its scheme.

    :raises ValueError: the text has another form.
    """
    scheme, separator, authority = text.partition("://")
    scheme = scheme.lower()
    if not separator or scheme not in DEFAULT_PORTS:
        raise ValueError(f"{_quote(text)} is not a valid origin: use http(s)://host[:port]")
    host, port = parse_host_and_port(authority)
    return Origin(scheme, host, port or DEFAULT_PORTS[scheme])


def parse_host(text: str) -> str:
    """Return the name or address in ``host[:port]``, in lower case. An IPv6 address is short and has no brackets.

    :raises ValueError: the text is not a valid host.
    """
    host, _ = parse_host_and_port(text)
    return host


def parse_host_and_port(text: str) -> tuple[str, int | None]:
    """Return the host as ``parse_host`` does, and the port if the text has one.

    :raises ValueError: the text is not a valid host.
    """
    if not text.isascii():
        raise ValueError(f"{_quote(text)} is not ASCII: use the form that browsers send, xn--...")
    if len(text) > _MAX_HOST_CHARS:
        raise _invalid_host(text)
    match = _HOST.fullmatch(text)
    if match is None:
        raise _invalid_host(text)

    host = _shortest_form(match["ipv6"]) if match["ipv6"] else match["name"]
    # "example.org." is the absolute form of "example.org".
    host = host.lower().rstrip(".")
    if not match["port"]:
        return host, None
    port = int(match["port"])
    if port > _MAX_PORT:
        raise _invalid_host(text)
    return host, port


def _shortest_form(ipv6: str) -> str:
    """Return one spelling for all those of an IPv6 address. A text that is no address is returned unchanged."""
    try:
        return str(ipaddress.IPv6Address(ipv6))
    except ValueError:
        return ipv6


def _invalid_host(text: str) -> ValueError:
    return ValueError(f"{_quote(text)} is not a valid host: use a name or an IP address")


def _quote(text: str) -> str:
    return repr(text[:_MAX_SHOWN_CHARS])


def join_address(host: str, port: int) -> str:
    """Return an address with its port, such as ``127.0.0.1:9090`` or ``[::1]:9090``."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
