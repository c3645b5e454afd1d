"""What all parts of a simulated cluster share: simulated time, random numbers, and the sink for events.

A part never waits. It asks the ``Scheduler`` to call it later, and ``SimulatedCluster`` makes these calls as it
advances the time. Times are whole milliseconds since the Unix epoch.
"""

from collections.abc import Callable
from dataclasses import dataclass
from heapq import heappop, heappush
from random import Random

from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Pace", "Report", "Scheduler", "SimulationContext"]

_CYCLE_EVENTS = 18
"""The approximate number of events of a memtable flush and the compaction that follows."""
_ELECTION_EVENTS = 5
"""A request for votes, three votes, and the result."""
_MOVE_EVENTS = 4
"""The plan, the start and the end of the snapshot, and the cutover."""
_MIN_MOVE_MS = 20_000
"""The average time between two moves is at least this."""


@dataclass(frozen=True, slots=True)
class Pace:
    """Average times between two occurrences in the whole cluster, in milliseconds.

    Rare events, such as elections, are a little more frequent than in a real cluster, so that viewers see them. If they
    would be too large a part of the requested rate, the intervals between them grow. The frequent measurements of
    ``readings`` make up the rest of the rate.

    :ivar cycle_ms: flushes, each with the compaction that follows.
    :ivar election_ms: elections; the shortest time between two.
    :ivar transfer_ms: leadership transfers that only balance the load.
    :ivar move_ms: shard moves.
    :ivar heat_ms: changes of a hot slot.
    :ivar stall_ms: L0 stall events of an engine that is stalled.
    """

    cycle_ms: float
    election_ms: float
    transfer_ms: float
    move_ms: float
    heat_ms: float
    stall_ms: float

    @classmethod
    def for_cluster(cls, engines: int, shards: int, rate: int) -> Pace:
        """Return the pace for a cluster.

        :param engines: number of replicas of all shards.
        :param shards: number of shards.
        :param rate: events per second of the whole cluster.
        """

        def interval_ms(events: int, share: float) -> float:
            """Return the interval at which an occurrence with so many events uses ``share`` of the rate."""
            return events * 1000 / (share * rate)

        # In each ``max``, the first interval looks natural to a viewer, and the second limits the number of events.
        return cls(
            cycle_ms=max(30_000 / engines, interval_ms(_CYCLE_EVENTS, share=0.25)),
            election_ms=max(20, interval_ms(_ELECTION_EVENTS, share=0.15)),
            transfer_ms=max(20_000, interval_ms(_ELECTION_EVENTS, share=0.05)),
            move_ms=max(_MIN_MOVE_MS, interval_ms(_MOVE_EVENTS, share=0.05)),
            heat_ms=max(2_000 / shards, 10),
            stall_ms=max(1, interval_ms(1, share=0.1)),
        )


class Scheduler:
    """Scheduled calls. Calls that are due at the same time are made in the order in which they were scheduled.

    :ivar now_ms: the current time.
    """

    def __init__(self, start_ms: int) -> None:
        self.now_ms = start_ms
        self._due: list[tuple[int, int, Callable[[], object]]] = []
        """A heap of (due time, serial number, call). The number keeps the order of calls with the same time."""
        self._scheduled_count = 0

    def after(self, delay_ms: float, call: Callable[[], object]) -> None:
        """Schedule ``call`` in ``delay_ms``, rounded to whole milliseconds."""
        self._scheduled_count += 1
        due_ms = self.now_ms + max(0, round(delay_ms))
        heappush(self._due, (due_ms, self._scheduled_count, call))

    def next_due_ms(self) -> int | None:
        """Return when the next call is due; ``None`` if there is none."""
        if not self._due:
            return None
        due_ms, _, _ = self._due[0]
        return due_ms

    def run_next_call(self) -> None:
        """Advance to the time of the next call and make it.

        :raises IndexError: if no call is scheduled.
        """
        self.now_ms, _, call = heappop(self._due)
        call()

    def postpone(self, by_ms: int) -> None:
        """Let ``by_ms`` pass without calls. All scheduled calls become due later by this time."""
        self.now_ms += by_ms
        # Their order does not change, so the list is still a heap.
        self._due = [(due_ms + by_ms, serial, call) for due_ms, serial, call in self._due]


Report = Callable[[int, VizEvent], None]
"""Called with the publishing node and an event that has no timestamp yet."""


@dataclass(frozen=True, slots=True)
class SimulationContext:
    """The objects that each part of the cluster receives.

    :ivar scheduler: the scheduled calls.
    :ivar rng: the only random number generator of the simulation. So the order of all draws decides the events.
    :ivar pace: how often things happen.
    :ivar report: publishes an event with the current simulated time as its timestamp.
    """

    scheduler: Scheduler
    rng: Random
    pace: Pace
    report: Report

    def every(self, interval_ms: float, call: Callable[[], object]) -> None:
        """Call ``call`` repeatedly, about every ``interval_ms``, and for the first time after about half of it."""

        def repeat() -> None:
            call()
            self.scheduler.after(interval_ms * self.rng.uniform(0.7, 1.3), repeat)

        self.scheduler.after(interval_ms * self.rng.uniform(0.3, 0.7), repeat)

    def after_random(self, range_ms: tuple[float, float], call: Callable[[], object]) -> None:
        """Call ``call`` once, after a random delay in ``range_ms``."""
        self.scheduler.after(self.rng.uniform(*range_ms), call)
