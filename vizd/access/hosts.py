"""Parse, check and format hosts and origins, as they are written in HTTP headers and in the options of the daemon.

Headers and options pass through the same functions, so that the results can be compared for equality.
"""

import errno
import ipaddress
import re
from collections.abc import Collection
from typing import NamedTuple

__all__ = [
    "DEFAULT_PORTS",
    "LOOPBACK_NAMES",
    "WILDCARDS",
    "Origin",
    "is_allowed_host",
    "join_address",
    "listen_remedy",
    "parse_host",
    "parse_host_and_port",
    "parse_origin",
]

DEFAULT_PORTS = {"http": 80, "https": 443}
LOOPBACK_NAMES = frozenset({"localhost", "127.0.0.1", "::1"})
WILDCARDS = frozenset({"0.0.0.0", "::", ""})  # noqa: S104 -- compared, not bound
"""The interfaces that mean all addresses of the machine."""
_MAX_PORT = 65_535
_MAX_SHOWN_CHARS = 80
"""An error message repeats this much of an invalid text, which may come from a client."""
_MAX_HOST_CHARS = 1_024
"""Four times the longest name in DNS. Without a limit, the pattern takes 25 ms to refuse 128 KiB."""
_SCHEME = re.compile(r"(?!wss?$)[a-z][a-z0-9+.-]*")
"""Apps and browser extensions have their own, such as ``tauri``. No page has the scheme of a WebSocket."""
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
    """The site from which a browser has loaded a page. The port is 0 if its scheme has no default."""

    scheme: str
    host: str
    port: int


def parse_origin(text: str) -> Origin:
    """Parse ``scheme://host[:port]``. Without a port, the origin has the default port of its scheme.

    :raises ValueError: the text has another form.
    """
    scheme, separator, authority = text.partition("://")
    scheme = scheme.lower()
    if not separator or not _SCHEME.fullmatch(scheme):
        raise ValueError(f"{_quote(text)} is not a valid origin: use http(s)://host[:port], or the scheme of an app")
    if "/" in authority:
        raise ValueError(f"{_quote(text)} has a path: use only scheme://host[:port]")
    host, port = parse_host_and_port(authority)
    return Origin(scheme, host, port or DEFAULT_PORTS.get(scheme, 0))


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


def is_allowed_host(host: str, allowed_hosts: Collection[str], interfaces: Collection[str]) -> bool:
    """Return whether a daemon that listens on ``interfaces`` accepts requests for a result of ``parse_host``."""
    if host in LOOPBACK_NAMES or host in allowed_hosts or host in interfaces:
        return True
    # In a container, the daemon does not know the addresses of its published port. Any address is safe to allow,
    # because DNS rebinding needs a name.
    listens_on_all_addresses = not WILDCARDS.isdisjoint(interfaces)
    return listens_on_all_addresses and _is_address(host)


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def join_address(host: str, port: int) -> str:
    """Return an address with its port, such as ``127.0.0.1:9090`` or ``[::1]:9090``."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def listen_remedy(error: OSError, prefix: str = "") -> str:
    """Return the option and the variable to change if a port cannot be opened.

    :param prefix: the start of the names of the port's options, such as ``grpc-``.
    """
    is_about_port = error.errno in (errno.EADDRINUSE, errno.EACCES)
    option = prefix + ("port" if is_about_port else "interface")
    variable = option.upper().replace("-", "_")
    return f"set another --{option} or VIZD_{variable}"
