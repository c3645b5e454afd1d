"""Host names for tests, in place of the resolver of the machine."""

from typing import Any

from twisted.internet import reactor
from twisted.internet.address import IPv4Address

__all__ = ["install_hosts"]


class _Resolver:
    def __init__(self, hosts: dict[str, list[int]]) -> None:
        self._hosts = hosts

    def resolveHostName(self, receiver: Any, host: str, portNumber: int = 0) -> None:
        for port in [portNumber] if host == "127.0.0.1" else self._hosts.get(host, ()):
            receiver.addressResolved(IPv4Address("TCP", "127.0.0.1", port))
        receiver.resolutionComplete()


def install_hosts(case: Any, **hosts: list[int]) -> dict[str, list[int]]:
    """Let each name lead to ports of this machine until the end of the test. The result can be changed later."""
    pluggable: Any = reactor
    case.addCleanup(pluggable.installNameResolver, pluggable.installNameResolver(_Resolver(hosts)))
    return hosts
