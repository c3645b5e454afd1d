"""The daemon's code on a simulated clock, without sockets and without waiting; and a simulated cluster for it.

Each node uses the send buffer and the encoding of the client library. Its messages pass through the daemon's stream
handling, registry, decoder, inbox, coalescer and log to the folds. Only the transport and the clock are simulated.
"""

import asyncio
import selectors
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from itertools import chain
from typing import NamedTuple, Self

from twisted.internet.task import Clock

from tests.support.sim.node_process import MANY_EVENTS, Process
from vizd.daemon.log_service import disconnect_mark, known_publishers
from vizd.diagnosis.findings.finding import Finding
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.requests import Carried
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds, Settings
from vizd.ingest.ack_pacer import AckPacer
from vizd.ingest.inbox import Inbox
from vizd.ingest.publish import PublishCalls
from vizd.ingest.registry import Registry
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.model.encoded import EncodedEvent
from vizd.wire.vizd_pb2 import Hello

START_MS = 1_765_000_000_000
SEED = 7
_KEPT_MS = 24 * 3_600_000


def troubled_node(scenario: str, rate: int, seed: int = SEED) -> int:
    """Return the node that has the first publishing problem of the scenario, 5 s after the start. It is the same in
    each simulation with this seed.
    """
    cluster = SimulatedCluster(5, 24, rate, seed, START_MS, scenario)
    for second in range(1, 7):
        cluster.advance_encoded(START_MS + 1_000 * second)
    (node,) = cluster.clock_errors_ms or (
        node for node, uplink in cluster.uplinks.items() if uplink.is_paused or uplink.has_duplicate
    )
    return node


class Keyframe(NamedTuple):
    """:ivar later_windows: grows with the log."""

    position: Position
    pieces_by_part: dict[str, list[bytes]]
    later_windows: list[Window]


def _fold(folds: Folds, window: Window) -> None:
    # Not with ``Folds.fold``, which only logs an error.
    for each in folds.in_order:
        if each is not folds.projection:
            each.fold(window)


class SimulatedDaemon:
    """The ingest, the log and the folds of a daemon. A subclass publishes to ``calls`` in ``publish``.

    :ivar told: each version of each finding in order, with ``opened``, ``updated`` or ``closed``.
    :ivar allowance: the events that the nodes may deliver in a tick; ``None``: no limit.
    :ivar after_fold: is called with each window that the present process of the daemon has folded.
    :ivar folded_ms: the end of the window that is being folded, or was folded last.
    """

    def __init__(self, tick_ms: int = 100, start_ms: int = START_MS, allowance: int | None = None) -> None:
        """
        :param tick_ms: the interval at which nodes send and the daemon writes a window.
        """
        self.told: list[tuple[Finding, str]] = []
        self.log = MemoryLog("here", _KEPT_MS, 1 << 30)
        self._unfolded: deque[Window] = deque()
        self.log.listen(self._unfolded.append)
        self.log.listen(lambda window: self._acks.add_window(window))
        self.start_ms = self.now_ms = self.folded_ms = start_ms
        self.allowance = allowance
        self._tick_ms = tick_ms
        self.tick_s = tick_ms / 1_000
        self._start_process(Folds(Settings(_KEPT_MS)))

    def _start_process(self, folds: Folds) -> None:
        """Create all that ends with the process of the daemon."""
        self.folds = folds
        self.after_fold: Callable[[Window], None] = lambda _: None
        self.insight, self.incidents = folds.insight, folds.incidents
        self.insight.listen(lambda finding, word: self.told.append((finding, word)))
        self.loop = _SimulatedLoop()
        self.loop.now_s = (self.now_ms - self.start_ms) / 1_000
        self._inbox = Inbox()
        self._requests: list[Carried] = []
        self._inbox.allowance = self.allowance
        self._builder = WindowBuilder(self.log, self.now_ms, self.now_ms - self.start_ms)
        self.calls = self.loop.run_until_complete(self._made_calls())
        self._inbox.on_drained = self.calls.resume_reading
        self._ack_clock = Clock()
        self._acks = AckPacer(self._ack_clock, self.calls.acknowledge_marks)
        self._watching = self.loop.create_task(self.calls.mark_silent_nodes())  # Loops keep weak references.

    def take_keyframe(self) -> Keyframe:
        """Return a keyframe of the last window, which must have been folded."""
        pieces_by_part = defaultdict(list)
        for part, piece in self.folds.keyframe_parts(whole=True):
            pieces_by_part[part].append(piece)
        keyframe = Keyframe(self.log.head, pieces_by_part, later_windows=[])
        self.log.listen(keyframe.later_windows.append)
        return keyframe

    def start_again(self, keyframe: Keyframe | None = None) -> None:
        """After ``end``, start a daemon on the same log.

        :param keyframe: it restores this one, and folds the later windows again; ``None``: one of the last window.
        """
        position, pieces_by_part, later_windows = keyframe or self.take_keyframe()
        folds = Folds(self.folds.settings)
        folds.restore(position, pieces_by_part.__getitem__, lambda part: [pieces_by_part[part]])
        for window in later_windows:
            _fold(folds, window)
        self._start_process(folds)
        marks = [disconnect_mark(publisher, stored) for publisher, stored in folds.publishers if stored.connected]
        if marks:
            self.log.append(WindowDraft(opened_ms=self.folded_ms, length_ms=0, facets=[], fragments=[], marks=marks))

    def append_mark(self, mark: PublisherMark) -> None:
        """Store a mark in the next window."""
        self._inbox.append_mark(mark)

    def submit(self, request: Carried) -> None:
        """Store the request of an operator in the next window."""
        self._requests.append(request)

    async def _made_calls(self) -> PublishCalls:
        registry = self.registry = Registry()
        for publisher in known_publishers(self.folds.publishers):
            registry.add_stored_publisher(publisher)
        return PublishCalls(registry, self._inbox, lambda: self.now_ms, lambda *_: None, lambda *_: lambda: None)

    def publish(self) -> None:
        """Send what the nodes send until ``now_ms``."""
        raise NotImplementedError

    def has_unread(self) -> bool:
        """Return whether the daemon has not read all that was sent."""
        raise NotImplementedError

    def run(self, seconds: float) -> Self:
        """Simulate this many seconds."""
        self.receive(seconds)
        self.fold_until(self.now_ms)
        return self

    def stand_still(self, seconds: float) -> None:
        """Let this many seconds pass in which the nodes run, and the daemon is frozen or has ended."""
        self.now_ms += round(1_000 * seconds)
        self.loop.now_s += seconds
        self.publish()

    def receive(self, seconds: float) -> Self:
        """Simulate this many seconds, but only store the windows. The folds have no effect on what is stored.

        It is faster to do one thing for many windows, because the processor's caches hold the code of only one.
        """
        for _ in range(round(seconds * 1_000 / self._tick_ms)):
            self.now_ms += self._tick_ms
            self.loop.now_s += self._tick_ms / 1_000
            self.publish()
            self.loop.settle(self.has_unread)
            requests, self._requests = self._requests, []
            self._builder.tick(self._inbox.drain_messages(), self.now_ms, self.now_ms - self.start_ms, requests)
            self._ack_clock.advance(self._tick_ms / 1_000)
            if self.allowance is not None:
                self._inbox.renew_allowance(self.allowance)
        return self

    def fold_until(self, at_ms: int) -> None:
        """Fold the stored windows that have ended by this time."""
        while self._unfolded and self._unfolded[0].end_ms <= at_ms:
            window = self._unfolded.popleft()
            self.folded_ms = window.end_ms
            _fold(self.folds, window)
            self.after_fold(window)

    def end(self) -> Self:
        """Close the event loop, as a daemon does that is killed. ``run`` then needs ``start_again``."""
        self.loop.end()
        return self

    def window(self, position: Position) -> Window:
        """Return the window before ``position``, read from the log."""
        reading = self.log.read_excerpt(Position(position.seq - 1, 0, None), position, lambda summary: True)
        try:
            reading.send(None)
        except StopIteration as done:  # A log in memory returns the excerpt without waiting.
            (window,) = done.value.windows
            return window
        raise AssertionError("the log has not answered")


class Simulation(SimulatedDaemon):
    """A simulated cluster, and what the daemon concludes about it.

    :ivar refused_nodes: nodes whose connections to the daemon are reset, and which can't open new ones.
    :ivar names: the name with which the next process of each node connects.
    :ivar starting_nodes: nodes that are down, but whose new process is connected already. It sends no events.
    :ivar strays: processes that use the number of a node, and are no part of the cluster.
    """

    def __init__(
        self,
        scenario: str,
        rate: int = 200,
        *,
        as_of_today: bool = False,
        tick_ms: int = 100,
        seed: int = SEED,
        start_ms: int = START_MS,
        nodes: int = 5,
        shards: int = 24,
    ) -> None:
        """
        :param rate: events per second of the whole cluster.
        """
        super().__init__(tick_ms, start_ms)
        self.cluster = SimulatedCluster(nodes, shards, rate, seed, start_ms, scenario, as_of_today)
        self.refused_nodes: set[int] = set()
        self.names = dict(self.cluster.names)
        self.starting_nodes: set[int] = set()
        self.strays: list[Process] = []
        self._incarnations = 0
        self._nodes: dict[int, list[Process]] = {node: [] for node in self.cluster.names}
        self._ended: dict[int, list[Process]] = {node: [] for node in self.cluster.names}
        """The processes whose end has not reached the daemon yet."""

    def has_unread(self) -> bool:
        return any(process.unread for process in self._running_processes())

    def _running_processes(self) -> Iterator[Process]:
        return chain(*self._nodes.values(), self.strays)

    def start_again(self, keyframe: Keyframe | None = None) -> None:
        super().start_again(keyframe)
        for process in self._running_processes():
            process.move_to(self.loop, self.calls)

    def process_of(self, node: int) -> Process:
        """Return the process of a node that runs."""
        return self._nodes[node][0]

    def start_stray(self, node: int, name: str) -> Process:
        """Start a further process with the number of a node."""
        stray = self._process(node, name, MANY_EVENTS)
        self.strays.append(stray)
        return stray

    def make_stray(self, node: int) -> Process:
        """Take the process of a node out of the cluster, without ending it."""
        stray = self._nodes[node].pop(0)
        self.strays.append(stray)
        return stray

    def end_stray(self, stray: Process) -> None:
        self.strays.remove(stray)
        stray.end()

    def take_events(self) -> list[tuple[int, EncodedEvent]]:
        """Return the events that the nodes publish until ``now_ms``."""
        return self.cluster.advance_encoded(self.now_ms)

    def publish(self) -> None:
        by_node: dict[int, list[EncodedEvent]] = {node: [] for node in self._nodes}
        for node, event in self.take_events():
            by_node[node].append(event)
        for node, processes in self._nodes.items():
            uplink = self.cluster.uplinks[node]
            is_gone = node in self.cluster.down_nodes and node not in self.starting_nodes
            wanted = 0 if is_gone else 1 + uplink.has_duplicate
            while len(processes) < wanted:
                processes.append(self._process(node, self.names[node], uplink.max_buffered_events or MANY_EVENTS))
            if processes:
                processes[0].emit(by_node[node])
            if node in self.refused_nodes:
                for process in processes:
                    process.disconnect()
            elif not uplink.is_silent:
                for process in processes:
                    process.speak(self.now_ms + self.cluster.clock_errors_ms.get(node, 0))
            while len(processes) > wanted:
                self._ended[node].append(processes.pop())
            while self._ended[node] and not uplink.is_paused:
                self._ended[node].pop().end()
        for stray in self.strays:
            if stray.node in self.refused_nodes:
                stray.disconnect()
            else:
                stray.speak(self.now_ms)

    def _process(self, node: int, name: str, max_buffered_events: int) -> Process:
        self._incarnations += 1
        hello = Hello(node=node, node_name=name, incarnation=self._incarnations, voters=self.cluster.voters)
        return Process(hello, max_buffered_events, self.loop, self.calls)


class _IdleSelector(selectors.SelectSelector):
    """The selector of a loop without sockets. It calls ``on_idle`` instead of waiting."""

    def __init__(self) -> None:
        super().__init__()
        self.on_idle: Callable[[], object] = lambda: None

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is None or timeout > 1e-10:  # Not 0, because the simulated time has rounding errors.
            self.on_idle()
        return []


class _SimulatedLoop(asyncio.SelectorEventLoop):
    """:ivar now_s: the current time."""

    now_s = 0.0

    def __init__(self) -> None:
        self._idle = _IdleSelector()
        super().__init__(self._idle)

    def time(self) -> float:
        return self.now_s

    def settle(self, is_busy: Callable[[], bool]) -> None:
        """Run the loop until nothing is left to do at the current time."""
        self._idle.on_idle = lambda: is_busy() or self.stop()
        self.run_forever()
        self._idle.on_idle = lambda: None

    def end(self) -> None:
        tasks = asyncio.all_tasks(self)
        for task in tasks:
            task.cancel()
        self.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
        self.close()
