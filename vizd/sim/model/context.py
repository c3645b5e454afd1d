"""The objects that all parts of a simulated cluster share: time, randomness, and the sink for events.

There is no clock. The caller advances the time, in whole milliseconds since the Unix epoch.

Rare events, such as elections, are a little more frequent than in a real cluster, so that viewers see them. If they
would be too large a part of the requested rate, the intervals between them grow. Readings make up the rest of the rate.

Scenarios change these settings, and ``NodeProcess`` applies them.
"""

from collections.abc import Callable
from dataclasses import dataclass
from heapq import heappop, heappush
from random import Random

from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Report", "SimulationContext", "Scheduler", "Pace", "Uplink"]

_CYCLE_EVENTS = 18
"""The approximate number of events of a memtable flush and the compaction that follows."""
_ELECTION_EVENTS = 5
_MOVE_EVENTS = 4


@dataclass(frozen=True, slots=True)
class Pace:
    """Average times between two occurrences in the whole cluster, in milliseconds.

    :ivar cycle_ms: flushes, each with the compaction that follows.
    :ivar election_ms: elections; the shortest time between two.
    :ivar transfer_ms: leadership transfers that only balance the load.
    :ivar move_ms: shard moves.
    :ivar disturbance_ms: nodes that are suspected, die or leave.
    :ivar pressure_ms: increases of the write pressure of an engine.
    :ivar heat_ms: changes of a hot slot.
    :ivar stall_ms: L0 stall events of an engine that is stalled.
    """

    cycle_ms: float
    election_ms: float
    transfer_ms: float
    move_ms: float
    disturbance_ms: float
    pressure_ms: float
    heat_ms: float
    stall_ms: float

    @classmethod
    def for_cluster(cls, engines: int, shards: int, rate: int) -> "Pace":
        """Return the pace for a cluster.

        :param engines: number of replicas of all shards.
        :param shards: number of shards.
        :param rate: events per second of the whole cluster.
        """

        def taking(share: float, events: int) -> float:
            """Return the interval in ms at which things of ``events`` events each use ``share`` of the rate."""
            return events * 1000 / (share * rate)

        return cls(
            cycle_ms=max(30_000 / engines, taking(0.25, _CYCLE_EVENTS)),
            election_ms=max(20, taking(0.15, _ELECTION_EVENTS)),
            transfer_ms=max(20_000, taking(0.05, _ELECTION_EVENTS)),
            move_ms=max(20_000, taking(0.05, _MOVE_EVENTS)),
            disturbance_ms=40_000,
            pressure_ms=25_000,
            heat_ms=max(2_000 / shards, 10),
            stall_ms=max(1, taking(0.1, 1)),
        )


class Scheduler:
    """Scheduled calls. Calls that are due at the same time are made in the order in which they were scheduled.

    :ivar now_ms: the current time.
    """

    def __init__(self, start_ms: int) -> None:
        """:param start_ms: the time at the start."""
        self.now_ms = start_ms
        self._due: list[tuple[int, int, Callable[[], object]]] = []
        self._scheduled_count = 0

    def after(self, delay_ms: float, call: Callable[[], object]) -> None:
        """Schedule ``call`` in ``delay_ms``, rounded to whole milliseconds."""
        self._scheduled_count += 1
        heappush(self._due, (self.now_ms + max(0, round(delay_ms)), self._scheduled_count, call))

    def next_due_ms(self) -> int | None:
        """Return when the next call is due; ``None`` if there is none."""
        return self._due[0][0] if self._due else None

    def run_next_call(self) -> None:
        """Advance to the time of the next call and make it.

        :raises IndexError: if no call is scheduled.
        """
        self.now_ms, _, call = heappop(self._due)
        call()

    def postpone(self, by_ms: int) -> None:
        """Let ``by_ms`` pass without calls. All scheduled calls become due later by this time."""
        self.now_ms += by_ms
        self._due = [(due_ms + by_ms, order, call) for due_ms, order, call in self._due]


Report = Callable[[int, VizEvent], None]
"""Called with the publishing node and an event that has no timestamp yet."""


@dataclass(frozen=True, slots=True)
class SimulationContext:
    """The shared objects.

    :ivar scheduler: the scheduled calls.
    :ivar rng: the only random number generator of the simulation.
    :ivar pace: how often things happen.
    :ivar report: publishes an event with the current simulated time as its timestamp.
    """

    scheduler: Scheduler
    rng: Random
    pace: Pace
    report: Report

    def every(self, interval_ms: float, call: Callable[[], object]) -> None:
        """Call ``call`` repeatedly, about every ``interval_ms``, and for the first time after about half of it."""

        def again() -> None:
            call()
            self.scheduler.after(interval_ms * self.rng.uniform(0.7, 1.3), again)

        self.scheduler.after(interval_ms * self.rng.uniform(0.3, 0.7), again)


@dataclass(slots=True)
class Uplink:
    """The settings of one node.

    :ivar is_paused: nothing reaches the daemon, not even heartbeats, though the stream stays open.
    :ivar is_frozen: the process is stopped, with the same effect.
    :ivar has_duplicate: a second process publishes under its identity while the first one is still running.
    :ivar max_buffered_events: the size of the publisher's buffer; ``None`` for the default. It is read when a process
        starts.
    """

    is_paused: bool = False
    has_duplicate: bool = False
    max_buffered_events: int | None = None
    is_frozen: bool = False

    @property
    def is_silent(self) -> bool:
        """Whether the process sends nothing."""
        return self.is_paused or self.is_frozen
