"""The data of one node in the timeline."""

from vizd.state.timeline.liveness_history import LivenessHistory
from vizd.state.timeline.readings import merge_readings
from vizd.state.timeline.series import Series

__all__ = ["LIVENESS", "TimelineNode"]

LIVENESS = ("alive", "suspect", "confirm", "leave")
"""The states of ``TimelineNode.liveness``, which stores their indexes."""


class TimelineNode:
    """A node that events are about.

    :ivar readings: packed ``StorageReading`` records. :ivar liveness: the reports of Swim, see ``LIVENESS``.
    """

    __slots__ = ("index", "liveness", "node", "pressure", "readings")

    def __init__(self, node: int, index: int) -> None:
        self.node = node
        self.index = index
        self.readings = Series(merge_readings)
        self.liveness = LivenessHistory()
        self.pressure: float | None = None
