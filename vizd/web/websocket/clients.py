"""The connected WebSocket clients: their limit, statistics, pings and shutdown."""

from collections import Counter
from collections.abc import Callable, Iterator

from twisted.application.service import Service
from twisted.internet.defer import DeferredList
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall

from vizd.eventlog.interfaces import ILog
from vizd.messages.daemon import StatsClient
from vizd.stream.traffic import Traffic
from vizd.web.admission import Refused
from vizd.web.websocket.client_waker import ClientWaker
from vizd.web.websocket.connected_client import ConnectedClient, call_each

__all__ = ["Clients"]

DRAIN_TIMEOUT_S = 5.0
"""At shutdown, clients have this long to receive the last events and answer the close. Then they are cut off."""
RETRY_AFTER_S = 5
"""The ``Retry-After`` for a client that is refused."""
LIVENESS_EVERY_S = 1.0
"""How often each client is checked for a ping or a timeout. Both are up to this much late."""


class Clients(Service):
    """All connected clients. The service pings them while it runs.

    :ivar is_accepting: new clients may connect; false from the start of the drain.
    :ivar closes: the number of closed connections, by close code.
    :ivar waker: lets the clients send when the log grows.
    """

    name = "sessions"

    def __init__(
        self,
        log: ILog,
        max_clients: int,
        reactor: IReactorTime,
        monotonic: Callable[[], float],
        count_updates: Callable[[], int],
        reactor_limit: Callable[[], float],
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param count_updates: returns a number that grows with each new finding, incident or summary.
        :param reactor_limit: returns how many clients the reactor can serve at present.
        """
        self.is_accepting = True
        self.closes: Counter[int] = Counter()
        self.waker = ClientWaker(log, reactor, monotonic, count_updates)
        self._max_clients = max_clients
        self._reactor_limit = reactor_limit
        self._reactor = reactor
        self._monotonic = monotonic
        self._disconnected_traffic = Traffic()
        # An ordered set.
        self._clients: dict[ConnectedClient, None] = {}
        self._liveness_loop = LoopingCall(self._check_liveness)
        self._liveness_loop.clock = reactor

    def __len__(self) -> int:
        return len(self._clients)

    def startService(self) -> None:
        super().startService()
        self._start_liveness_loop()

    # Statistics.

    def total_traffic(self) -> Traffic:
        """Return the traffic of all clients since the start, including disconnected ones."""
        traffic = self._disconnected_traffic.copy()
        for client in self._clients:
            client.add_traffic_to(traffic)
        return traffic

    def encodings_and_lags(self) -> Iterator[tuple[str, int]]:
        """Return the encoding and the lag in milliseconds of each client."""
        return ((client.encoding, client.lag_ms()) for client in self._clients)

    def stats_fields(self) -> list[StatsClient]:
        """Return the values of each client for ``/api/stats``."""
        return [client.stats_fields() for client in self._clients]

    # Connecting and disconnecting.

    def unused_count(self) -> float:
        """Return how many further clients may connect."""
        return max(0, min(self._max_clients, self._reactor_limit()) - len(self._clients))

    def check_capacity(self) -> None:
        """Check whether another client can connect.

        :raises Refused: 503: there are too many clients, or the daemon is shutting down.
        """
        if not self.is_accepting:
            raise Refused(503, "draining", "the daemon is shutting down", RETRY_AFTER_S)
        if len(self._clients) >= self._max_clients:
            text = f"{self._max_clients} clients are connected (--max-clients)"
            raise Refused(503, "max_clients", text, RETRY_AFTER_S)
        if len(self._clients) >= self._reactor_limit():
            text = f"{len(self._clients)} clients are connected, the limit of the daemon's reactor (twistd --reactor)"
            raise Refused(503, "max_clients", text, RETRY_AFTER_S)

    def add_client(self, client: ConnectedClient) -> None:
        """Add a client that has connected."""
        self._clients[client] = None
        self.waker.add_client(client)
        self._start_liveness_loop()

    def remove_client(self, client: ConnectedClient, code: int) -> None:
        """Remove a client whose connection has ended with this close code."""
        if client not in self._clients:
            return
        del self._clients[client]
        self.waker.remove_client(client)
        self.closes[code] += 1
        client.add_traffic_to(self._disconnected_traffic)

    # Liveness.

    def _start_liveness_loop(self) -> None:
        if self.running and self._clients and not self._liveness_loop.running:
            self._liveness_loop.start(LIVENESS_EVERY_S, now=False)

    def _check_liveness(self) -> None:
        if not self._clients:
            self._liveness_loop.stop()
            return
        now_s = self._monotonic()
        call_each(self._clients, lambda client: client.check_liveness(now_s))

    # Shutdown.

    async def drain(self) -> None:
        """Send the rest of the log to every client, close with 1001, and wait until all are disconnected."""
        self.is_accepting = False
        disconnections = [client.drain_and_close() for client in list(self._clients)]
        timeout = self._reactor.callLater(DRAIN_TIMEOUT_S, self._abort_all)
        await DeferredList(disconnections, consumeErrors=True)
        if timeout.active():
            timeout.cancel()

    def _abort_all(self) -> None:
        for client in list(self._clients):
            client.abort()

    def stopService(self) -> None:
        super().stopService()
        self.waker.cancel_timers()
        if self._liveness_loop.running:
            self._liveness_loop.stop()
