"""A WebSocket client as ``Clients`` and ``ClientWaker`` see it. An error in one must not affect the others."""

from collections.abc import Callable, Iterable
from typing import Protocol

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from vizd.messages.daemon import StatsClient
from vizd.stream.traffic import Traffic

__all__ = ["ConnectedClient", "abort_after_error", "call_each"]

_logger = Logger("vizd.clients")


class ConnectedClient(Protocol):
    """One connection. ``Dashboard`` implements it."""

    @property
    def encoding(self) -> str:
        """The name of its encoding."""

    def lag_ms(self) -> int:
        """Return how long the next window for this client has been in the log; 0 at the head, and during a pause."""

    def add_traffic_to(self, traffic: Traffic) -> None:
        """Add the traffic of this client to ``traffic``."""

    def stats_fields(self) -> StatsClient:
        """Return the values of this client for ``/api/stats``."""

    def wake(self) -> None:
        """Send new events: the log has grown."""

    def leave_group(self) -> None:
        """Leave the group of clients, if it is in one, to be woken individually."""

    def check_liveness(self, now_s: float) -> None:
        """Send a ping if it is time, and disconnect a client that has been silent or stuck for too long."""

    def drain_and_close(self) -> Deferred[None]:
        """Send the remaining events and close with 1001. The result fires when the connection has ended."""

    def abort(self) -> None:
        """Close the connection immediately."""


def call_each(clients: Iterable[ConnectedClient], function: Callable[[ConnectedClient], None]) -> None:
    """Call ``function`` for each client. An error closes the connection of that client only."""
    # A copy, because the call can change ``clients``.
    for client in list(clients):
        try:
            function(client)
        except Exception:
            abort_after_error(client)


def abort_after_error(client: ConnectedClient) -> None:
    """Log the exception that is being handled, and close the connection of the client that has raised it."""
    _logger.failure("error in a client, closing its connection")
    client.abort()
