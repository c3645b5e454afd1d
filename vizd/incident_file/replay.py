"""The replay of an incident: its events are published to a daemon again, over one stream per node.

The daemon therefore receives the events from the same nodes, with the same disconnects. The order of events is kept
between nodes, too: the daemon has received the events of one node before another node sends any. If the daemon loses
its log and requests the state, the publishers restate it, as those of real nodes do.
"""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from itertools import batched, groupby, repeat
from operator import itemgetter
from typing import Any, NamedTuple, Unpack

from vizd.client.publisher import Publisher
from vizd.client.simulated import SimulatedAccess, simulated_publishers
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.events.from_json import event_from_json
from vizd.incident_file.reader import IncidentReader, is_of_watcher
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["MAX_NODES", "NODE_VERSION", "CannotReplay", "Replay", "ReplayResult", "publishing_node"]

MAX_NODES = 1_000
"""At most so many nodes publish at the same time, since each needs a connection."""
MAX_RUN_EVENTS = 1_000
"""The maximum number of events that one node sends at a time. Its publisher can buffer a hundred times as many."""
WELCOME_TIMEOUT_S = 10.0
"""The maximum time to wait for a stream while no other is open. If one is, the daemon exists, and there is no limit."""
_WELCOME_POLL_S = 0.01
FLUSH_TIMEOUT_S = 30.0
"""The maximum time to wait for the last acks of a node."""
NODE_VERSION = "replayed"
"""What the nodes report as their version. The page shows it."""
_TIMING = StreamTiming(linger_s=0.0, confirms=True)
"""Events are sent at once, and the daemon confirms their receipt, for which the next node waits."""

# The publishers get a logger that drops all lines. The result of the replay contains all that matters.
_log = logging.getLogger("vizd.incident")
_log.addHandler(logging.NullHandler())
_log.propagate = False


class _Disconnect(NamedTuple):
    """A time in which a node had no stream."""

    from_ms: int
    to_ms: int


class CannotReplay(Exception):
    """The incident cannot be replayed. The text is the reason."""


@dataclass(slots=True)
class ReplayResult:
    """The result of a replay.

    :ivar windows: the number of windows that were published.
    :ivar events: the number of events that the daemon has received, including those of the state.
    :ivar skipped: the number of events that are invalid or of a kind that this version does not know.
    :ivar behind_s: the maximum delay relative to the requested speed, in seconds.
    :ivar stored: whether the daemon has acked all events of the streams that were open at the end.
    """

    windows: int = 0
    events: int = 0
    skipped: int = 0
    behind_s: float = 0.0
    stored: bool = False


def publishing_node(event: Any) -> int | None:
    """Return the node that has published an event of a file; ``None`` if the event is invalid and names none."""
    try:
        return int(event["node"])
    except KeyError, TypeError, ValueError, OverflowError:
        return None


class _Streams:
    """The streams of the nodes. One opens with the next event of its node, and ends when the node was disconnected."""

    def __init__(self, target: str, create_publisher: Callable[[int, str], Publisher]) -> None:
        """
        :param target: the daemon's gRPC port, for error messages.
        :param create_publisher: is called with the number and the name of a node.
        """
        self._target = target
        self._create_publisher = create_publisher
        self._publishers: dict[int, Publisher] = {}
        self._node_names: dict[int, str] = {}
        self._disconnects: dict[int, deque[_Disconnect]] = {}
        """By node, those that have not passed yet, in order."""

    def store_coverage(self, coverage: Any) -> None:
        """Note the names of the nodes, and when they were disconnected."""
        for node in coverage["nodes"]:
            spans = [_Disconnect(span["from_ms"], span["to_ms"]) for span in node["disconnected"]]
            self._node_names[node["node"]] = node["name"]
            self._disconnects[node["node"]] = deque(sorted(spans))

    async def send(self, node: int, events: Sequence[VizEvent]) -> None:
        """Send events of one node, and wait until the daemon has received them."""
        if node not in self._publishers:
            await self._start_publisher(node)
        publisher = self._publishers[node]
        publisher.emit_all(events)
        if not await publisher.wait_received():
            raise CannotReplay(f"another process publishes as {self._node_name(node)}")

    async def end_disconnected(self, at_ms: int) -> None:
        """End the streams of the nodes that were disconnected at this time. The time must never go back."""
        for node in list(self._publishers):
            disconnects = self._disconnects.get(node)
            while disconnects and disconnects[0].to_ms < at_ms:
                disconnects.popleft()
            if disconnects and disconnects[0].from_ms < at_ms:
                await self._publishers.pop(node).wait_closed(FLUSH_TIMEOUT_S)

    async def flush(self) -> None:
        """Wait until the daemon has acked the events of all streams, for at most ``FLUSH_TIMEOUT_S``."""
        await asyncio.gather(*(publisher.wait_flushed(FLUSH_TIMEOUT_S) for publisher in self._publishers.values()))

    async def close(self, timeout_s: float) -> bool:
        """Close all streams. Return whether the daemon has acked their events."""
        closings = [publisher.wait_closed(timeout_s) for publisher in self._publishers.values()]
        return all(await asyncio.gather(*closings))

    def _node_name(self, node: int) -> str:
        return self._node_names.get(node, f"node-{node}")

    async def _start_publisher(self, node: int) -> None:
        """Open a stream for a node. If no other one is open, wait until a daemon has accepted it."""
        if len(self._publishers) >= MAX_NODES:
            raise CannotReplay(f"the incident has more than {MAX_NODES} nodes at the same time")
        is_only_stream = not self._publishers
        try:
            publisher = self._create_publisher(node, self._node_name(node))
        except ValueError as error:
            raise CannotReplay(str(error)) from None
        self._publishers[node] = publisher
        # ``start`` must not be called in the thread of the publisher, and this event loop runs in that thread.
        await asyncio.to_thread(publisher.start)
        if is_only_stream:
            await self._wait_for_welcome(publisher)

    async def _wait_for_welcome(self, publisher: Publisher) -> None:
        give_up_s = time.monotonic() + WELCOME_TIMEOUT_S
        while not publisher.connected:
            error = publisher.stats.last_error
            # A daemon that is only slow gets the whole time. Any other error ends the replay at once.
            has_failed = error and not error.startswith("DEADLINE")
            if has_failed or time.monotonic() > give_up_s:
                raise CannotReplay(f"no daemon at {self._target} accepted a stream ({error or 'no answer'})")
            await asyncio.sleep(_WELCOME_POLL_S)


class _Schedule:
    """When each time of the file is due, from the moment at which this object is made.

    :ivar shift_ms: is added to the time of each event.
    """

    def __init__(self, first_ms: int, speed: float | None, *, shift: bool) -> None:
        """:param first_ms: the time of the file that is due now. ``Replay`` describes the other parameters."""
        self._first_ms = first_ms
        self._speed = speed
        self._started_s = time.monotonic()
        self.shift_ms = time.time_ns() // 1_000_000 - first_ms if shift else 0

    def seconds_until(self, at_ms: int) -> float:
        """Return how long it is until a time of the file is due; less than 0 if it is overdue."""
        if self._speed is None:
            return 0.0
        due_s = self._started_s + (at_ms - self._first_ms) / 1_000 / self._speed
        return due_s - time.monotonic()


class Replay:
    """One replay of one incident.

    :ivar result: what has been published so far. It is complete when the future of ``start`` has ended.
    """

    def __init__(
        self,
        incident: IncidentReader,
        target: str,
        *,
        speed: float | None = 1.0,
        shift: bool = True,
        progress: Callable[[int], None] | None = None,
        on_stored: Callable[[], None] = lambda: None,
        **access: Unpack[SimulatedAccess],
    ) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param speed: a multiple of real time; ``None``: as fast as the daemon accepts the events.
        :param shift: whether to move the times of the events so that the incident starts now.
        :param progress: called in another thread, with the end of the next window.
        :param on_stored: called in another thread after the last event, before the streams are closed.
        """
        self._incident = incident
        self._speed = speed
        self._shift = shift
        self._progress = progress
        self._on_stored = on_stored
        self._thread = PublisherThread("vizd-replay")
        create_publisher = simulated_publishers(target, NODE_VERSION, self._thread, _log, **access)
        self._streams = _Streams(target, partial(create_publisher, timing=_TIMING))
        self.result = ReplayResult()

    def start(self) -> Future[None]:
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
            await self._publish_file()
            await self._streams.flush()
            self._on_stored()
            self.result.stored = await self._streams.close(timeout_s=0)
        except BaseException:
            await self._streams.close(timeout_s=0)
            raise

    async def _publish_file(self) -> None:
        state: list[dict[str, Any]] = []
        schedule: _Schedule | None = None
        for kind, item in self._incident.items():
            if kind == "coverage":
                self._streams.store_coverage(item)
            elif kind == "state":
                state.append(item)
            elif kind == "window":
                # The state waits for the first window, which decides how its times are shifted.
                if schedule is None:
                    schedule = _Schedule(int(item["window_end"]), self._speed, shift=self._shift)
                    await self._publish(state, schedule.shift_ms)
                    state.clear()
                await self._publish_window(item, schedule)
        if not self.result.windows:
            reasons = self._incident.damage or ["it was exported without any; export a time span that has events"]
            raise CannotReplay("the file has no undamaged window: " + "; ".join(reasons))

    async def _publish_window(self, window: dict[str, Any], schedule: _Schedule) -> None:
        # The end of the window counts: in a quiet cluster, its start can be long before its first event.
        end_ms = window["window_end"]
        if self._progress is not None:
            self._progress(end_ms)
        left_s = schedule.seconds_until(end_ms)
        self.result.behind_s = max(self.result.behind_s, -left_s)
        if left_s > 0:
            await asyncio.sleep(left_s)
        await self._streams.end_disconnected(end_ms)
        await self._publish(window["events"], schedule.shift_ms)
        self.result.windows += 1

    async def _publish(self, items: list[dict[str, Any]], shift_ms: int) -> None:
        """Publish events in their order. Consecutive ones of one node are sent together."""
        nodes_and_events = filter(None, map(self._parse_event, items, repeat(shift_ms)))
        for node, run in groupby(nodes_and_events, key=itemgetter(0)):
            events = [event for _, event in run]
            for batch in batched(events, MAX_RUN_EVENTS, strict=False):
                await self._streams.send(node, batch)
                self.result.events += len(batch)

    def _parse_event(self, item: dict[str, Any], shift_ms: int) -> tuple[int, VizEvent] | None:
        """Return the node that publishes an event, and the event; ``None`` if it is not published."""
        try:
            event = event_from_json(item)
            # A time can't be negative, and the daemon would replace 0 with its own time.
            event.ts_ms = max(1, event.ts_ms + shift_ms)
        except ValueError:
            self.result.skipped += 1
            return None
        node = publishing_node(item)
        if node is None:
            self.result.skipped += 1
            return None
        if not is_of_watcher(item):
            return node, event
        # The watcher gets no stream, because it would become a member of the cluster. So each node reports its
        # requests itself, and the watcher's troubles are left out.
        if event.HasField("requests"):
            return event.requests.node, event
        return None
