"""The objects that all parts of a simulated cluster share: time, randomness, and the sink for events."""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from vizd.sim.model.pace import Pace
from vizd.sim.model.scheduler import Timeline
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Report", "SimulationContext"]

Report = Callable[[int, VizEvent], None]
"""Called with the publishing node and an event that has no timestamp yet."""


@dataclass(frozen=True, slots=True)
class SimulationContext:
    """The shared objects.

    :ivar timeline: the scheduled calls.
    :ivar rng: the only random number generator of the simulation.
    :ivar pace: how often things happen.
    :ivar report: publishes an event with the current simulated time as its timestamp.
    """

    timeline: Timeline
    rng: Random
    pace: Pace
    report: Report

    def every(self, interval_ms: float, call: Callable[[], object]) -> None:
        """Call ``call`` repeatedly, about every ``interval_ms``, and for the first time after about half of it."""

        def again() -> None:
            call()
            self.timeline.after(interval_ms * self.rng.uniform(0.7, 1.3), again)

        self.timeline.after(interval_ms * self.rng.uniform(0.3, 0.7), again)
