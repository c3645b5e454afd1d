"""The defaults that can't be written as a text, or that depend on other options."""

import socket
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from vizd.access.hosts import join_address, parse_host
from vizd.diagnosis.findings.thresholds import Thresholds

__all__ = ["fill_in_defaults", "has_ipv6_loopback"]


def fill_in_defaults(values: dict[str, Any], environment: Mapping[str, str]) -> None:
    """Complete ``values``, which has the value of each option by its attribute, in place."""
    values["interface"] = _listen_addresses(values["interface"])
    if values["grpc_interface"] is None:
        values["grpc_interface"] = values["interface"]
    else:
        values["grpc_interface"] = _listen_addresses(values["grpc_interface"])

    defaults = {
        "allowed_hosts": frozenset(),
        "trusted_proxies": frozenset(),
        "insight_config": Thresholds(),
    }
    # A viewer has no certificate, so here the token of one is not enough to publish.
    if values["tls_client_ca"] is not None:
        defaults["publish_token_file"] = values["token_file"]
    # An empty VIZD_DATA_DIR asks for a log in memory, although a service file has given a default directory.
    if values["redis_url"] is None and "VIZD_DATA_DIR" not in environment:
        defaults["data_dir"] = values["default_data_dir"]
    for name, default in defaults.items():
        if values[name] is None:
            values[name] = default
    values["allowed_hosts"] |= _public_hosts(values["public_url"])


def _public_hosts(public_url: str | None) -> frozenset[str]:
    """Return the host of ``--public-url`` as an allowed host, so that the links in notifications work."""
    host = urlsplit(public_url or "").hostname
    if host is None:
        return frozenset()
    try:
        return frozenset({parse_host(join_address(host, 0))})
    except ValueError:
        # A valid URL can have a host that no request can name, such as one that ends with two dots.
        return frozenset()


def _listen_addresses(interface: str | None) -> tuple[str, ...]:
    if interface is not None and interface != "localhost":
        return (interface,)
    if has_ipv6_loopback():
        return ("127.0.0.1", "::1")
    return ("127.0.0.1",)


def has_ipv6_loopback() -> bool:
    """Return whether this machine has the address ``::1``."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return False
    return True
