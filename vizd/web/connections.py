"""Tracks the open HTTP connections, and limits their number, so that idle ones cannot lock other clients out.

At the limit, a new connection displaces the one that has waited longest for its client: for a TLS handshake, a request
or the rest of one. A connection that is being answered is never closed. So clients that send nothing displace each
other, and a client that sends its request immediately gets an answer.

WebSockets are not counted here: ``--max-clients`` limits them.
"""

from collections import Counter
from collections.abc import Callable
from typing import Protocol

from twisted.internet.defer import Deferred, succeed

__all__ = ["Connections", "TrackedConnection"]


class TrackedConnection(Protocol):
    """An HTTP connection, as this module needs it."""

    def close_immediately(self) -> None:
        """Close the connection without an answer."""

    def close_when_sent(self) -> None:
        """End the connection when it has sent what is written, and then call ``Connections.mark_sent``."""


class Connections:
    """The open HTTP connections. Each one either waits for its client, or is being answered."""

    def __init__(self, max_connections: Callable[[], int], refusals: Counter[str]) -> None:
        """
        :param max_connections: returns the current limit.
        :param refusals: by reason; counts the connections that are closed or refused at the limit.
        """
        self._max_connections = max_connections
        self._refusals = refusals
        # An ordered set: the one that has waited longest is first.
        self._waiting: dict[TrackedConnection, None] = {}
        self._answering: set[TrackedConnection] = set()
        self.is_closing = False
        self._unsent: set[TrackedConnection] = set()
        """After ``close_all``: those that are being answered, or still have data in their write buffer."""
        self._all_sent: Deferred[None] | None = None

    def __len__(self) -> int:
        return len(self._waiting) + len(self._answering)

    def add_connection(self, connection: TrackedConnection) -> bool:
        """Add a new connection, which waits for its client, and return whether there was room for it.

        There is none if the limit is reached and all connections are being answered.
        """
        if len(self) >= self._max_connections():
            self._refusals["connections"] += 1
            if not self._waiting:
                return False
            oldest = next(iter(self._waiting))
            del self._waiting[oldest]
            oldest.close_immediately()
        self._waiting[connection] = None
        return True

    def mark_answering(self, connection: TrackedConnection) -> None:
        """Mark the connection as being answered, unless it has been removed."""
        if connection in self._waiting:
            del self._waiting[connection]
            self._answering.add(connection)

    def mark_waiting(self, connection: TrackedConnection) -> None:
        """Mark the connection as waiting for its client, unless it has been removed."""
        if connection in self._answering:
            self._answering.remove(connection)
            self._waiting[connection] = None
            if self.is_closing:
                connection.close_when_sent()

    def close_all(self) -> None:
        """Set ``is_closing``. Close the waiting connections now, and each other one after its answer."""
        self.is_closing = True
        self._unsent = {*self._waiting, *self._answering}
        for connection in list(self._waiting):
            connection.close_when_sent()

    def mark_sent(self, connection: TrackedConnection) -> None:
        """Note that a connection has nothing left to send after ``close_all``."""
        self._unsent.discard(connection)
        if not self._unsent and self._all_sent is not None and not self._all_sent.called:
            self._all_sent.callback(None)

    @property
    def unsent_count(self) -> int:
        """The number of connections for which ``when_all_sent`` still waits."""
        return len(self._unsent)

    def when_all_sent(self) -> Deferred[None]:
        """Return a Deferred that fires when each connection has sent all, or is lost. Call ``close_all`` first."""
        self._all_sent = Deferred() if self._unsent else succeed(None)
        return self._all_sent

    def remove_connection(self, connection: TrackedConnection) -> None:
        """Remove a connection that was closed or became a WebSocket."""
        self._waiting.pop(connection, None)
        self._answering.discard(connection)
        self.mark_sent(connection)
