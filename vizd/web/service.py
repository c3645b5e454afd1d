"""The HTTP port as a Twisted service."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, cast

from twisted.application.service import Service
from twisted.internet.address import IPv4Address, IPv6Address
from twisted.internet.defer import Deferred, gatherResults, maybeDeferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import CannotListenError
from twisted.internet.interfaces import IListeningPort, IProtocolFactory
from twisted.internet.protocol import ServerFactory

from vizd.access.hosts import join_address, listen_remedy
from vizd.util.reactor_interfaces import INetworkReactor
from vizd.web.site import HttpSite

__all__ = ["HttpService"]

BACKLOG = 1_024
"""How many new connections the kernel holds until the reactor accepts them. With Twisted's default of 50, one client
that opens many connections at once fills this queue, and the others have to try again a second later."""


class HttpService(Service):
    """Listens for HTTP and WebSocket clients while it runs.

    :ivar factory: the site, or the factory that adds TLS to it.
    :ivar hosts: the addresses to listen on.
    :ivar port: the configured port; after the start, the actual one. 0 selects a free port, the same on all addresses.
    """

    name = "http"

    def __init__(
        self,
        site: HttpSite,
        hosts: Sequence[str],
        port: int,
        reactor: INetworkReactor,
        remedy: Callable[[OSError], str] = listen_remedy,
        tls_factory: IProtocolFactory | None = None,
    ) -> None:
        """
        :param remedy: returns what to change if the port cannot be opened.
        :param tls_factory: serves the site with TLS; ``None``: the port has no TLS.
        """
        self._remedy = remedy
        self._connections = site.connections
        # Twisted declares that ``listenTCP`` needs a ``ServerFactory``, but any factory works.
        self.factory = cast(ServerFactory, tls_factory or site)
        self.hosts = hosts
        self.port = port
        self._reactor = reactor
        self._listening: list[IListeningPort] = []

    def startService(self) -> None:
        """Open the port on each address.

        :raises OSError: the port cannot be opened; the message names it, and the option to change.
        """
        for host in self.hosts:
            try:
                listening = self._reactor.listenTCP(self.port, self.factory, backlog=BACKLOG, interface=host)
            except CannotListenError as why:
                address = join_address(host, self.port)
                error = why.socketError
                text = f"can't listen on {address} for HTTP: {error.strerror or error}"
                raise OSError(f"{text}; {self._remedy(error)}") from None
            # If the port was 0, the next address gets the one that the system has selected.
            self.port = cast(IPv4Address | IPv6Address, listening.getHost()).port
            self._listening.append(listening)
        super().startService()

    def stopService(self) -> Deferred[Any]:
        """Close the port and the waiting connections. Each other one is closed after its answer."""
        super().stopService()
        ports = self._listening
        self._listening = []
        return gatherResults([maybeDeferred(port.stopListening) for port in ports])

    async def wait_for_answers(self, deadline_s: float) -> int:
        """After the stop, wait until all connections have sent their answers, or until this time of the reactor.

        :returns: the number of answers that are not complete.
        """
        remaining_s = max(0, deadline_s - self._reactor.seconds())
        with suppress(DeferredTimeout):
            await self._connections.when_all_sent().addTimeout(remaining_s, self._reactor)
        return self._connections.unsent_count
