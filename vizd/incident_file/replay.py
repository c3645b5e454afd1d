"""The replay of an incident: its events are published to a daemon again, over one stream per node.

The daemon therefore receives the events from the same nodes, with the same disconnects. The order of events is kept
between nodes, too: the daemon has received the events of one node before another node sends any. If the daemon loses
its log and requests the state, the publishers restate it, as those of real nodes do.
"""

import asyncio
import logging
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from itertools import groupby
from operator import itemgetter
from typing import Any

import grpc

from vizd.client.address import Token
from vizd.client.publisher import Publisher
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.events.from_json import event_from_json
from vizd.incident_file.reader import IncidentReader, is_of_watcher
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["MAX_NODES", "CannotReplay", "Replay", "ReplayResult"]

MAX_NODES = 1_000
"""Each node needs a connection and a stream."""
MAX_RUN_EVENTS = 1_000
"""The maximum number of events that one node sends at a time. Its publisher can buffer a hundred times as many."""
WELCOME_TIMEOUT_S = 10.0
"""The maximum time to wait for the first stream. There is no limit for later streams."""
FLUSH_TIMEOUT_S = 30.0
"""The maximum time to wait for the last acks of a node."""
_TIMING = StreamTiming(linger_s=0.0, confirms=True)

_log = logging.getLogger("vizd.incident")
_log.addHandler(logging.NullHandler())
_log.propagate = False  # The result of the replay contains all that matters.


class CannotReplay(Exception):
    """The incident cannot be replayed. The text is the reason."""


@dataclass(slots=True)
class ReplayResult:
    """The result of a replay.

    :ivar skipped: number of events that are invalid or of a kind that this version does not know.
    :ivar stored: whether the daemon has acked all other events.
    :ivar behind_s: the maximum delay relative to the requested speed, in seconds.
    """

    windows: int = 0
    events: int = 0
    skipped: int = 0
    behind_s: float = 0.0
    stored: bool = False


class Replay:
    """One replay of one incident."""

    def __init__(
        self,
        incident: IncidentReader,
        target: str,
        *,
        speed: float | None = 1.0,
        shift: bool = True,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        tls_name: str | None = None,
        progress: Callable[[int], None] = lambda _at_ms: None,
    ) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param speed: a multiple of real time; ``None``: as fast as the daemon accepts the events.
        :param shift: whether to move the times of the events so that the incident begins now.
        :param token: see ``Publisher``, also for ``credentials`` and ``tls_name``.
        :param progress: called in another thread, with the end of the next window.
        """
        self._incident = incident
        self._target = target
        self._speed = speed
        self._shift = shift
        self._options: dict[str, Any] = {"token": token, "credentials": credentials, "tls_name": tls_name}
        self._progress = progress
        self._thread = PublisherThread("vizd-replay")
        self._publishers: dict[int, Publisher] = {}
        self._node_names: dict[int, str] = {}
        self._disconnects: dict[int, list[tuple[int, int]]] = {}
        self._began_s = 0.0
        self._shift_ms = 0
        self.result = ReplayResult()

    def start(self) -> "Future[None]":
        """Start the replay. Cancel the returned future to stop it.

        The future fails with ``CannotReplay`` or ``NotAnIncident``.
        """
        self._thread.start()
        return self._thread.submit(self._run())

    def close(self) -> None:
        """Stop the thread. Call this after the replay has ended."""
        self._thread.stop()

    async def _run(self) -> None:
        try:
            first_ms: int | None = None
            state: list[dict[str, Any]] = []
            for kind, item in self._incident.items():
                if kind == "coverage":
                    self._store_coverage(item)
                elif kind == "state":
                    state.append(item)
                elif kind == "window":
                    if first_ms is None:
                        first_ms = item["window_end"]
                        self._began_s = time.monotonic()
                        self._shift_ms = time.time_ns() // 1_000_000 - first_ms if self._shift else 0
                        await self._publish(state)
                        state.clear()
                    self._progress(item["window_end"])
                    # Use the end of the window: in a quiet cluster, its start can be long before its first event.
                    await self._wait_until(item["window_end"] - first_ms)
                    await self._end_disconnected(item["window_end"])
                    await self._publish(item["events"])
                    self.result.windows += 1
            if first_ms is None:
                raise CannotReplay("the file has no undamaged window: " + "; ".join(self._incident.damage))
            stored = await asyncio.gather(*(each.wait_closed(FLUSH_TIMEOUT_S) for each in self._publishers.values()))
            self.result.stored = all(stored)
        except BaseException:
            await asyncio.gather(*(each.wait_closed(0) for each in self._publishers.values()))
            raise

    def _store_coverage(self, coverage: Any) -> None:
        for node in coverage["nodes"]:
            self._node_names[node["node"]] = node["name"]
            self._disconnects[node["node"]] = sorted(
                ((each["from_ms"], each["to_ms"]) for each in node["disconnected"]), reverse=True
            )

    async def _wait_until(self, at_ms: int) -> None:
        if self._speed is None:
            return
        left_s = self._began_s + at_ms / 1_000 / self._speed - time.monotonic()
        self.result.behind_s = max(self.result.behind_s, -left_s)
        if left_s > 0:
            await asyncio.sleep(left_s)

    async def _end_disconnected(self, at_ms: int) -> None:
        """End the streams of the nodes that were disconnected at this time. The times of the calls increase."""
        for node in list(self._publishers):
            spans = self._disconnects.get(node, [])  # The earliest one is last.
            while spans and spans[-1][1] < at_ms:
                spans.pop()
            if spans and spans[-1][0] < at_ms:
                await self._publishers.pop(node).wait_closed(FLUSH_TIMEOUT_S)

    async def _publish(self, events: list[dict[str, Any]]) -> None:
        for node, run in groupby(filter(None, map(self._parse_event, events)), itemgetter(0)):
            parsed = [event for _, event in run]
            for begin in range(0, len(parsed), MAX_RUN_EVENTS):
                publisher = await self._get_publisher(node)
                some = parsed[begin : begin + MAX_RUN_EVENTS]
                publisher.emit_all(some)
                if not await publisher.wait_received():
                    raise CannotReplay(f"another process publishes as {self._node_name(node)}")
                self.result.events += len(some)

    def _parse_event(self, item: dict[str, Any]) -> tuple[int, VizEvent] | None:
        """Return the node that publishes an event, and the event; ``None`` if it is not published."""
        try:
            event = event_from_json(item)
        except ValueError:
            self.result.skipped += 1
            return None
        event.ts_ms = max(1, event.ts_ms + self._shift_ms)
        if is_of_watcher(item):  # As a node, the watcher would become a member of the cluster.
            return (event.requests.node, event) if event.HasField("requests") else None
        return int(item["node"]), event

    def _node_name(self, node: int) -> str:
        return self._node_names.get(node, f"node-{node}")

    async def _get_publisher(self, node: int) -> Publisher:
        if node in self._publishers:
            return self._publishers[node]
        if len(self._publishers) >= MAX_NODES:
            raise CannotReplay(f"the incident has more than {MAX_NODES} nodes at the same time")
        is_first = not self._publishers
        publisher = Publisher(
            self._target, node, self._node_name(node), thread=self._thread, timing=_TIMING, log=_log, **self._options
        )
        self._publishers[node] = publisher
        await asyncio.to_thread(publisher.start)  # It cannot be called in the thread of this event loop.
        if is_first:
            await self._wait_for_welcome(publisher)
        return publisher

    async def _wait_for_welcome(self, publisher: Publisher) -> None:
        give_up_s = time.monotonic() + WELCOME_TIMEOUT_S
        while not publisher.connected:
            error = publisher.stats.last_error
            if time.monotonic() > give_up_s or (error and not error.startswith("DEADLINE")):
                raise CannotReplay(f"no daemon at {self._target} accepted a stream ({error or 'no answer'})")
            await asyncio.sleep(0.01)
