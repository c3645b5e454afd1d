"""Runs a simulated cluster in real time, and publishes its events to a daemon.

The daemon sees one process per node; in fact one thread publishes for all. The daemon may be missing at any time: the
publishers reconnect as those of real nodes do.
"""

import asyncio
import logging
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Unpack

from vizd.client.publisher import Publisher
from vizd.client.simulated import SimulatedAccess, simulated_publishers
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.sim.accounting import Accounting
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.model.encoded import EncodedEvent
from vizd.sim.process import NodeProcess, WaitUntilCleared
from vizd.util.suspend import suspended_ms

__all__ = ["NODE_VERSION", "SimulationRunner", "wall_ms"]

TICK_S = 0.02
"""The time between two steps. A publisher collects events for as long, so shorter ticks would deliver none sooner."""

MAX_MESSAGES_PER_S = 2_000
"""For all nodes together; a message costs each side about 50 us. Many nodes keep to it by collecting for longer."""
MAX_LINGER_S = 0.1
"""The longest time for which a node collects events for a message, however many nodes there are."""

MAX_BUFFERED_EVENTS = 500_000
"""For all nodes together. It limits the memory of a simulation in the daemon's process while the daemon stalls."""
MIN_EVENTS_PER_NODE = 1_000
"""The smallest buffer of a node. In a very large cluster, the sum therefore exceeds ``MAX_BUFFERED_EVENTS``."""
MAX_EVENTS_PER_NODE = 100_000
"""The largest buffer of a node."""
BYTES_PER_BUFFERED_EVENT = 64
"""More than a serialized event has on average, so that the number of events is what limits a buffer."""

CONNECTED_LOGGED_EVERY_S = 1.0
"""How often the number of connected nodes is checked. It is logged if it has changed."""

NODE_VERSION = "simulated"
"""What the nodes report as their version. The page shows it."""

_log = logging.getLogger("vizd.sim")
_nodes_log = logging.getLogger("vizd.sim.nodes")
# All nodes lose the daemon at the same time. One line reports the number of connected nodes instead.
_nodes_log.setLevel(logging.ERROR)


def wall_ms() -> int:
    """Return the wall clock time, in milliseconds since the Unix epoch."""
    return time.time_ns() // 1_000_000


class SimulationRunner:
    """Runs a simulation once, until it is stopped. A node that is down has no stream."""

    def __init__(self, cluster: SimulatedCluster, target: str, **access: Unpack[SimulatedAccess]) -> None:
        """
        :param cluster: a new cluster whose start time is ``wall_ms()``.
        :param target: address of the daemon's gRPC port, such as ``127.0.0.1:9091``.
        """
        self._cluster = cluster
        self._thread = PublisherThread("vizd-simulation")
        node_count = len(cluster.names)
        events_per_node = max(MIN_EVENTS_PER_NODE, min(MAX_EVENTS_PER_NODE, MAX_BUFFERED_EVENTS // node_count))
        linger_s = max(TICK_S, min(MAX_LINGER_S, node_count / MAX_MESSAGES_PER_S))
        create_publisher = simulated_publishers(target, NODE_VERSION, self._thread, _nodes_log, **access)

        def make_publisher(node: int, name: str, cleared: WaitUntilCleared, *, may_force: bool = True) -> Publisher:
            max_events = cluster.uplinks[node].max_buffered_events or events_per_node
            return create_publisher(
                node,
                name,
                may_force=may_force,
                voters=cluster.voters,
                max_buffered_events=max_events,
                max_buffered_bytes=max_events * BYTES_PER_BUFFERED_EVENT,
                timing=StreamTiming(linger_s=linger_s),
                now_ms=lambda: wall_ms() + cluster.clock_errors_ms.get(node, 0),
                cleared=cleared,
            )

        def make_process(node: int, name: str) -> NodeProcess:
            make = partial(make_publisher, node, name)
            # A forced duplicate would replace the node, and not be refused.
            return NodeProcess(node, name, make, make_duplicate=partial(make, may_force=False))

        self._processes = {node: make_process(node, name) for node, name in cluster.names.items()}
        self._target = target
        self._logged_counts: tuple[int, int] | None = None
        """The numbers of connected and of running nodes that were logged last."""
        self._running: Future[None] | None = None
        self._stopping = asyncio.Event()

    def start(self, on_failure: Callable[[BaseException], object] = lambda error: None) -> None:
        """Start the simulation and return. The daemon does not have to be running yet.

        :param on_failure: is called in any thread, if the simulation ends with an exception.
        """
        self._thread.start()
        for process in self._processes.values():
            process.start()
        self._running = self._thread.submit(self._run())
        self._running.add_done_callback(partial(_report_failure, on_failure))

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
        start_ms = wall_ms()
        suspended_before_ms = suspended_ms()
        start_s = loop.time()
        log_connected_s = start_s + CONNECTED_LOGGED_EVERY_S
        while not self._stopping.is_set():
            now_s = loop.time()
            elapsed_ms = int((now_s - start_s) * 1000)
            # The clock of the loop stands still during a suspend. The cluster skips that time.
            slept_ms = suspended_ms() - suspended_before_ms
            self._emit_until(start_ms + elapsed_ms + slept_ms)
            if now_s >= log_connected_s:
                log_connected_s = now_s + CONNECTED_LOGGED_EVERY_S
                self._log_connected()
            # Sleep until the next tick, or until the stop.
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_S):
                    await self._stopping.wait()

    def _emit_until(self, now_ms: int) -> None:
        """Advance the cluster and publish its events. Start and end the processes of nodes that it has changed.

        A node that crashes and restarts within one step keeps its incarnation.
        """
        events_by_node: dict[int, list[EncodedEvent]] = {node: [] for node in self._processes}
        for node, event in self._cluster.advance_encoded(now_ms):
            events_by_node[node].append(event)
        down_nodes = self._cluster.down_nodes
        for node, process in self._processes.items():
            if not process.is_running and node not in down_nodes:
                process.start_incarnation()
                _log.info("%s restarted as a new process", self._cluster.names[node])
            process.apply_uplink(self._cluster.uplinks[node])
            if events_by_node[node]:
                process.emit(events_by_node[node])
            # This comes last, because a node that has died in this step still publishes its events from before.
            if process.is_running and node in down_nodes:
                process.end_incarnation()
                _log.info("%s is down, closing its stream", self._cluster.names[node])

    def _log_connected(self) -> None:
        connected = self.connected_count
        running = sum(process.is_running for process in self._processes.values())
        if (connected, running) != self._logged_counts:
            level = logging.INFO if connected == running else logging.WARNING
            _log.log(level, "%d of %d simulated nodes are connected to %s", connected, running, self._target)
            self._logged_counts = (connected, running)

    async def _stop(self, timeout_s: float) -> None:
        self._stopping.set()
        await asyncio.gather(*(process.wait_closed(timeout_s) for process in self._processes.values()))


def _report_failure(on_failure: Callable[[BaseException], object], running: Future[None]) -> None:
    if running.cancelled():
        return
    error = running.exception()
    if error is not None:
        _log.error("the simulation failed", exc_info=error)
        on_failure(error)
