"""The connected WebSocket clients. ``Clients`` limits, pings and closes them, and its ``ClientWaker`` wakes them.

Each new window wakes all clients. They are served in slices of time, so that a thousand of them do not delay the tick.
"""

import math
import time
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Protocol

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import Window
from vizd.stream.groups import ClientGroups
from vizd.stream.traffic import Traffic
from vizd.web.admission import Refused

__all__ = ["ClientWaker", "Clients", "ConnectedClient"]

_logger = Logger("vizd.clients")

DRAIN_TIMEOUT_S = 5.0
"""At shutdown, clients have this long to receive the last events and answer the close. Then they are cut off."""
RETRY_AFTER_S = 5
"""The ``Retry-After`` for a client that is refused."""
SLICE_S = 0.025
"""A slice serves groups for this time, and then single clients for as long. Then the reactor does other work."""
LIVENESS_EVERY_S = 1.0
"""How often each client is checked for a ping or a timeout. Both are up to this much late."""


class ConnectedClient(Protocol):
    """A connection, as this module needs it."""

    @property
    def encoding(self) -> str:
        """The name of its encoding."""

    def lag_ms(self) -> int:
        """Return how long the next window for this client has been in the log; 0 at the head."""

    def add_traffic_to(self, traffic: Traffic) -> None:
        """Add the traffic of this client to ``traffic``."""

    def stats_fields(self) -> dict[str, Any]:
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


class ClientWaker:
    """Lets the clients send when the log has grown.

    Clients that receive the same frames are served together by ``groups``. The others are woken one by one. If that
    takes longer than a window, each is served less often, with the events of several windows.

    :ivar cpu_s: the CPU time of all slices so far.
    :ivar groups: the groups of clients that receive the same frames.
    """

    def __init__(
        self, log: ILog, reactor: IReactorTime, monotonic: Callable[[], float], count_updates: Callable[[], int]
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param count_updates: returns a number that grows with each new finding, incident or summary.
        """
        self.cpu_s = 0.0
        self.groups = ClientGroups()
        self._reactor = reactor
        self._monotonic = monotonic
        self._count_updates = count_updates
        self._update_count = 0
        self._clients: set[ConnectedClient] = set()

        # These three are ordered sets.
        # Each window wakes these: they are in no group, and wait for no read.
        self._woken_individually: dict[ConnectedClient, None] = {}
        # Only a new finding, incident or summary wakes these.
        self._woken_by_updates: dict[ConnectedClient, None] = {}
        # These were woken, and wait for their place in a slice.
        self._due: OrderedDict[ConnectedClient, None] = OrderedDict()

        self._scheduled_wake: IDelayedCall | None = None
        self._scheduled_group_wake: IDelayedCall | None = None
        self._next_slice: IDelayedCall | None = None
        log.listen(self._on_append)
        # A log that stalls appends nothing, but clients may receive its windows as provisional batches.
        as_stalling(log).listen_stalled(self.schedule_wake)

    def add_client(self, client: ConnectedClient) -> None:
        """Wake ``client`` individually from now on."""
        self._clients.add(client)
        self._woken_individually[client] = None

    def remove_client(self, client: ConnectedClient) -> None:
        """Never wake ``client`` again."""
        self._clients.remove(client)
        self._woken_individually.pop(client, None)
        self._woken_by_updates.pop(client, None)
        self._due.pop(client, None)

    def stop_waking(self, client: ConnectedClient, *, until_update: bool = False) -> None:
        """Stop waking ``client`` individually, because a group serves it, or it waits for a read.

        :param until_update: call its ``leave_group`` when there is a new finding, incident or summary.
        """
        self._woken_individually.pop(client, None)
        self._due.pop(client, None)
        if until_update:
            self._woken_by_updates[client] = None

    def resume_waking(self, client: ConnectedClient) -> None:
        """Wake ``client`` individually again if it is still connected."""
        self._woken_by_updates.pop(client, None)
        if client in self._clients:
            self._woken_individually[client] = None

    def _on_append(self, _: Window) -> None:
        """Wake the clients once for all windows of a tick, so that they receive these as one batch."""
        self.schedule_wake()

    def schedule_wake(self) -> None:
        """Let each client send what it can, in the next reactor iteration."""
        if self._scheduled_wake is None and self._clients:
            self._scheduled_wake = self._reactor.callLater(0, self._wake_all)

    def _wake_all(self) -> None:
        self._scheduled_wake = None
        # A group sends only batches, so its members leave it to receive an update.
        if self._woken_by_updates:
            update_count = self._count_updates()
            if update_count != self._update_count:
                self._update_count = update_count
                _call_each(self._woken_by_updates, lambda client: client.leave_group())
        # A client that is still due keeps its place.
        self._due.update(self._woken_individually)
        self._wake_groups()

    def _wake_groups(self) -> None:
        self._cancel_group_wake()
        self.groups.wake()
        if self._next_slice is None:
            self._serve_slice()

    def _serve_slice(self) -> None:
        """Serve the groups and the clients that are due, or as many as ``SLICE_S`` allows."""
        self._next_slice = None
        start_s = time.thread_time()
        self._serve_groups()
        self._serve_single_clients()
        self.cpu_s += time.thread_time() - start_s
        if self.groups.has_due_group or self._due:
            self._next_slice = self._reactor.callLater(0, self._serve_slice)

    def _serve_groups(self) -> None:
        groups = self.groups
        if not groups.has_due_group:
            return
        now_s = self._monotonic()
        until_s = now_s + SLICE_S
        while groups.has_due_group and now_s < until_s:
            groups.serve_next_group(now_s * 1000)
            now_s = self._monotonic()
        if groups.has_due_group:
            return
        # A group with an ``interval_ms`` may hold events back. They are due even if no further window arrives.
        due_ms = groups.due_in_ms(now_s * 1000)
        if due_ms is not None:
            self._scheduled_group_wake = self._reactor.callLater(due_ms / 1000, self._wake_groups)

    def _serve_single_clients(self) -> None:
        if not self._due:
            return
        # The time starts after the first client, because that one reads the new windows for all others.
        self._serve_next_client()
        until_s = self._monotonic() + SLICE_S
        while self._due and self._monotonic() < until_s:
            self._serve_next_client()

    def _serve_next_client(self) -> None:
        client, _ = self._due.popitem(last=False)
        try:
            client.wake()
        except Exception:
            _abort_after_error(client)

    def _cancel_group_wake(self) -> None:
        if self._scheduled_group_wake is not None and self._scheduled_group_wake.active():
            self._scheduled_group_wake.cancel()
        self._scheduled_group_wake = None

    def cancel_timers(self) -> None:
        """Cancel the wakes and the slice that are scheduled."""
        self._cancel_group_wake()
        if self._scheduled_wake is not None:
            self._scheduled_wake.cancel()
            self._scheduled_wake = None
        if self._next_slice is not None:
            self._next_slice.cancel()
            self._next_slice = None


class Clients(Service):
    """All connected clients: their limit, statistics, pings and shutdown.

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
        count_updates: Callable[[], int] = lambda: 0,
        reactor_limit: Callable[[], float] = lambda: math.inf,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param count_updates: returns a number that grows with each new finding, incident or summary. By
            default, there are none.
        :param reactor_limit: returns how many clients the reactor can serve at present. By default, any number.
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

    def schedule_wake(self) -> None:
        """Let each client send what it can, in the next reactor iteration."""
        self.waker.schedule_wake()

    # Statistics.

    @property
    def cpu_s(self) -> float:
        """The CPU time that serving the clients after appends has taken so far."""
        return self.waker.cpu_s

    def total_traffic(self) -> Traffic:
        """Return the traffic of all clients since the start, including disconnected ones."""
        traffic = self._disconnected_traffic.copy()
        for client in self._clients:
            client.add_traffic_to(traffic)
        return traffic

    def encodings_and_lags(self) -> Iterator[tuple[str, int]]:
        """Return the encoding and the lag in milliseconds of each client."""
        return ((client.encoding, client.lag_ms()) for client in self._clients)

    def stats_fields(self) -> list[dict[str, Any]]:
        """Return the values of each client for ``/api/stats``."""
        return [client.stats_fields() for client in self._clients]

    # Connecting and disconnecting.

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
        _call_each(self._clients, lambda client: client.check_liveness(now_s))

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


def _call_each(clients: Iterable[ConnectedClient], function: Callable[[ConnectedClient], None]) -> None:
    """Call ``function`` for each client. An error closes the connection of that client only."""
    # A copy, because the call can add the client to one of the sets, or remove it.
    for client in list(clients):
        try:
            function(client)
        except Exception:
            _abort_after_error(client)


def _abort_after_error(client: ConnectedClient) -> None:
    """Log the exception that is being handled, and close the connection of the client that has raised it."""
    _logger.failure("error in a client, closing its connection")
    client.abort()
