"""Chooses the proxy for the heartbeat from the variables of the environment.

httpx can do this, but it fails at any value that it does not support, even one that is about another host. The
functions of ``urllib`` and ``requests`` know no IPv6 networks, and ignore forms of ``NO_PROXY`` that httpx accepts.
"""

import os
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from urllib.parse import SplitResult, urlsplit
from urllib.request import getproxies

__all__ = ["Proxy", "proxy_for"]


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy, and the name of the variable that has it. Its URL can have a password."""

    variable: str
    url: str = field(repr=False)


def proxy_for(url: str) -> Proxy | None:
    """Return the proxy for a valid HTTP URL; ``None`` if it is requested directly."""
    target = urlsplit(url)
    proxies = getproxies()
    exemptions = proxies.get("no", "").split(",")
    if any(_exempts(entry.strip(), target) for entry in exemptions):
        return None
    for scheme in (target.scheme, "all"):
        if value := proxies.get(scheme):
            lower_case = f"{scheme}_proxy"
            variable = lower_case if lower_case in os.environ else lower_case.upper()
            return Proxy(variable, value if "://" in value else f"http://{value}")
    return None


def _exempts(entry: str, target: SplitResult) -> bool:
    """Return whether an entry of ``NO_PROXY`` applies to a URL. An invalid one does not."""
    if entry == "*":
        return True
    host = target.hostname or ""
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry.strip("[]"), strict=False)
    try:
        pattern = urlsplit(entry if "://" in entry else f"all://{entry}")
        has_other_port = pattern.port is not None and _port_of(target) != pattern.port
    except ValueError:
        return False
    if has_other_port or pattern.scheme not in ("all", target.scheme):
        return False
    name = (pattern.hostname or "").removeprefix("*")
    if not name:
        # Such as ``https://*`` or ``:8080``, but not an empty entry.
        return "://" in entry or pattern.port is not None
    # A name also stands for its subdomains. With a leading dot, it stands only for these.
    return host == name or host.endswith("." + name.removeprefix("."))


def _port_of(target: SplitResult) -> int:
    return target.port or (443 if target.scheme == "https" else 80)
