"""A ``SimulationContext`` that records events, for tests of one part of a cluster."""

from random import Random

from vizd.events.proto_kinds import kind_of
from vizd.sim.model.context import Pace, Scheduler, SimulationContext
from vizd.wire.vizd_pb2 import VizEvent

START_MS = 1_765_000_000_000


class RecordingContext(SimulationContext):
    """:ivar reported: each event with the node that published it."""

    reported: list[tuple[int, VizEvent]]

    def __init__(self, seed: int = 1, rate: int = 1_000) -> None:
        reported: list[tuple[int, VizEvent]] = []
        super().__init__(
            Scheduler(START_MS),
            Random(seed),
            Pace.for_cluster(15, 5, rate),
            lambda node, event: reported.append((node, event)),
        )
        object.__setattr__(self, "reported", reported)

    def run_for(self, ms: int) -> None:
        end_ms = self.scheduler.now_ms + ms
        while (due_ms := self.scheduler.next_due_ms()) is not None and due_ms <= end_ms:
            self.scheduler.run_next_call()
        self.scheduler.now_ms = end_ms

    @property
    def kinds(self) -> list[str]:
        """The kinds of the recorded events."""
        return [str(kind_of(event)) for _, event in self.reported]
