"""Runs a simulated cluster in real time. The daemon sees one process per node; in fact one thread publishes for all.

The daemon may be missing at any time: the publishers reconnect as those of real nodes do. ``cluster`` decides what
happens in the cluster.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from functools import partial
from typing import Any

import grpc

from vizd.client.address import Token
from vizd.client.publisher import Publisher
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.sim.accounting import Accounting, NodeAccount
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.model.context import Uplink
from vizd.sim.model.encoded import EncodedEvent

__all__ = ["SimulationRunner", "wall_ms", "NodeProcess"]

PublisherMaker = Callable[[Callable[[], Awaitable[object]]], Publisher]
"""Creates the publisher of a new incarnation without starting it. The argument is awaited before each message."""

CLOSE_TIMEOUT_S = 1.0
"""How long a process that ends may take to deliver its last events, so that the simulation itself loses none."""


class NodeProcess:
    """A process with one publisher per incarnation. Call methods on the publishers' loop, unless noted otherwise."""

    def __init__(self, node: int, node_name: str, make_publisher: PublisherMaker) -> None:
        """:param node: the number under which it publishes."""
        self._node = node
        self._name = node_name
        self._make_publisher = make_publisher
        self._may_send = asyncio.Event()
        self._may_send.set()
        self._publisher: Publisher | None = make_publisher(self._may_send.wait)
        self._duplicate_publisher: Publisher | None = None
        # One tuple, which other threads read at once: the sum of the ended incarnations, and the other publishers.
        self._incarnations: tuple[NodeAccount, tuple[Publisher, ...]] = (
            NodeAccount.empty(node, node_name),
            (self._publisher,),
        )
        self._tasks: set[asyncio.Task[Any]] = set()

    def start(self) -> None:
        """Start the first incarnation; from any thread except the publishers' own."""
        if self._publisher is not None:
            self._publisher.start()

    @property
    def is_running(self) -> bool:
        """Whether the process is running."""
        return self._publisher is not None

    @property
    def connected(self) -> bool:
        """Whether a daemon has accepted its current stream; from any thread."""
        present = self._publisher
        return present is not None and present.connected

    @property
    def account(self) -> NodeAccount:
        """The event counts of all incarnations so far; from any thread."""
        past, publishers = self._incarnations
        return sum(map(self._account_of, publishers), start=past)

    def apply_uplink(self, uplink: Uplink) -> None:
        """Apply the settings of ``uplink``. Calls without a change have no effect."""
        if uplink.is_silent:
            self._may_send.clear()
        else:
            self._may_send.set()
        if uplink.has_duplicate and self._duplicate_publisher is None and self._publisher is not None:
            self._duplicate_publisher, self._publisher = self._publisher, None
            self.start_incarnation()
        elif self._duplicate_publisher is not None and not uplink.has_duplicate:
            self._start_task(self._close_publisher(self._duplicate_publisher))
            self._duplicate_publisher = None

    def emit(self, events: Iterable[EncodedEvent]) -> None:
        """Publish ``events`` if the process is running."""
        if self._publisher is not None:
            self._publisher.emit_encoded(events)

    def end_incarnation(self) -> None:
        """End the current incarnation. Return without waiting for it."""
        if self._publisher is not None:
            publisher, self._publisher = self._publisher, None
            self._start_task(self._close_publisher(publisher))

    def start_incarnation(self) -> None:
        """Start a new incarnation if none is running. Return without waiting for it."""
        if self._publisher is None:
            publisher = self._publisher = self._make_publisher(self._may_send.wait)
            past, publishers = self._incarnations
            self._incarnations = (past, (*publishers, publisher))
            # ``start`` waits for this event loop, so it has to be called from another thread.
            self._start_task(asyncio.to_thread(publisher.start))

    async def wait_closed(self, timeout_s: float) -> None:
        """Reset the uplink, deliver what is left for at most ``timeout_s``, and end the current incarnation."""
        self.apply_uplink(Uplink())
        await asyncio.gather(*self._tasks)
        if self._publisher is not None:
            await self._publisher.wait_closed(timeout_s)

    def _start_task(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _close_publisher(self, publisher: Publisher) -> None:
        await publisher.wait_closed(CLOSE_TIMEOUT_S)
        past, publishers = self._incarnations
        others = tuple(each for each in publishers if each is not publisher)
        self._incarnations = (past + self._account_of(publisher), others)

    def _account_of(self, publisher: Publisher) -> NodeAccount:
        return NodeAccount.from_stats(self._node, self._name, publisher.stats)


TICK_S = 0.02
"""As long as a publisher collects events for a message. Shorter ticks would not deliver events sooner."""

MAX_MESSAGES_PER_S = 2_000
"""A message costs about 50 us on each side. With very many nodes, each collects events a little longer."""
MAX_LINGER_S = 0.1

MAX_BUFFERED_EVENTS = 500_000
"""For all nodes together. It limits the memory of a simulation in the daemon's process while the daemon stalls."""
BYTES_PER_BUFFERED_EVENT = 64

CONNECTED_LOGGED_EVERY_S = 1.0

_VERSION = "simulated"

_log = logging.getLogger("vizd.sim")
_nodes_log = logging.getLogger("vizd.sim.nodes")
# All nodes lose the daemon at the same time. One line reports the number of connected nodes instead.
_nodes_log.setLevel(logging.ERROR)


def wall_ms() -> int:
    """Return the wall clock time, in milliseconds since the Unix epoch."""
    return time.time_ns() // 1_000_000


class SimulationRunner:
    """Runs a simulation once, until it is stopped. A node that is down has no stream."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        target: str,
        *,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        tls_name: str | None = None,
    ) -> None:
        """
        :param cluster: a new cluster whose start time is ``wall_ms()``.
        :param target: address of the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param token: see ``Publisher``, also for the other parameters.
        """
        self._cluster = cluster
        self._thread = PublisherThread("vizd-simulation")
        nodes = len(cluster.names)
        events = max(1_000, min(100_000, MAX_BUFFERED_EVENTS // nodes))
        linger_s = min(MAX_LINGER_S, max(TICK_S, nodes / MAX_MESSAGES_PER_S))

        def publisher(node: int, name: str, cleared: Callable[[], Awaitable[object]]) -> Publisher:
            bound = cluster.uplinks[node].max_buffered_events or events
            return Publisher(
                target,
                node,
                name,
                node_version=_VERSION,
                thread=self._thread,
                token=token,
                credentials=credentials,
                tls_name=tls_name,
                max_buffered_events=bound,
                max_buffered_bytes=bound * BYTES_PER_BUFFERED_EVENT,
                timing=StreamTiming(linger_s=linger_s),
                now_ms=lambda: wall_ms() + cluster.clock_errors_ms.get(node, 0),
                cleared=cleared,
                log=_nodes_log,
            )

        self._processes = {
            node: NodeProcess(node, name, partial(publisher, node, name)) for node, name in cluster.names.items()
        }
        self._target = target
        self._connected_logged = (-1, -1)
        self._running: Future[None] | None = None
        self._stopping = asyncio.Event()

    def start(self) -> None:
        """Start the simulation and return. The daemon does not have to be running yet."""
        self._thread.start()
        for process in self._processes.values():
            process.start()
        self._running = self._thread.submit(self._run())
        self._running.add_done_callback(_log_failure)

    def stop(self, timeout_s: float) -> Accounting:
        """End the simulation, deliver the remaining events, close the streams and return the event counts.

        Any thread may call this. It blocks, so if the daemon runs in this process, do not call it in a thread that the
        daemon needs to store events.

        :param timeout_s: time to deliver, in seconds. Closing the streams can take another second.
        """
        if self._running is not None:
            self._thread.submit(self._stop(timeout_s)).result()
            self._running = None
        self._thread.stop()
        return self.accounting

    @property
    def accounting(self) -> Accounting:
        """The event counts so far; from any thread."""
        return Accounting(tuple(process.account for process in self._processes.values()))

    @property
    def connected_count(self) -> int:
        """The number of nodes that have a stream; from any thread."""
        return sum(process.connected for process in self._processes.values())

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        # The wall clock only gives the start time, so setting it later causes no jump.
        began_ms, began_s = wall_ms(), loop.time()
        log_connected_s = began_s + CONNECTED_LOGGED_EVERY_S
        while not self._stopping.is_set():
            now_s = loop.time()
            self._emit_until(began_ms + int((now_s - began_s) * 1000))
            if now_s >= log_connected_s:
                log_connected_s = now_s + CONNECTED_LOGGED_EVERY_S
                self._log_connected()
            try:
                async with asyncio.timeout(TICK_S):
                    await self._stopping.wait()
            except TimeoutError:
                continue

    def _emit_until(self, now_ms: int) -> None:
        by_node: dict[int, list[EncodedEvent]] = {node: [] for node in self._processes}
        for node, event in self._cluster.advance_encoded(now_ms):
            by_node[node].append(event)
        down = self._cluster.down_nodes
        for node, process in self._processes.items():
            if not process.is_running and node not in down:
                process.start_incarnation()
                _log.info("%s restarted as a new process", self._cluster.names[node])
            process.apply_uplink(self._cluster.uplinks[node])
            if events := by_node[node]:
                process.emit(events)
            if process.is_running and node in down:
                process.end_incarnation()
                _log.info("%s is down, closing its stream", self._cluster.names[node])

    def _log_connected(self) -> None:
        connected, running = self.connected_count, sum(process.is_running for process in self._processes.values())
        if (connected, running) != self._connected_logged:
            level = logging.INFO if connected == running else logging.WARNING
            _log.log(level, "%d of %d simulated nodes are connected to %s", connected, running, self._target)
            self._connected_logged = (connected, running)

    async def _stop(self, timeout_s: float) -> None:
        self._stopping.set()
        await asyncio.gather(*(process.wait_closed(timeout_s) for process in self._processes.values()))


def _log_failure(running: "Future[None]") -> None:
    if not running.cancelled() and (error := running.exception()) is not None:
        _log.error("the simulation failed", exc_info=error)
