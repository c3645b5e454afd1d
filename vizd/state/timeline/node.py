"""The data of one node in the timeline."""

from array import array
from bisect import bisect_left

from vizd.state.codec import pack_column, unpack_column
from vizd.state.timeline.readings import merge_readings
from vizd.state.timeline.series import Series

__all__ = ["LIVENESS", "TimelineNode", "LivenessHistory"]


class LivenessHistory:
    """The last liveness state of each second in which it changed.

    :cvar MAX: the maximum number of changes. Beyond it, every second change of the older half is deleted, as if the
        previous state had continued.
    """

    MAX = 1_000

    def __init__(self) -> None:
        self._seconds = array("Q")
        self._states = bytearray()

    def to_columns(self) -> tuple[bytes, bytes]:
        """Return the content for ``from_columns``."""
        return pack_column(self._seconds), bytes(self._states)

    @classmethod
    def from_columns(cls, seconds: bytes, states: bytes) -> "LivenessHistory":
        """Restore the content from ``to_columns``."""
        changes = cls()
        changes._seconds, changes._states = unpack_column("Q", seconds), bytearray(states)
        return changes

    @property
    def newest_change(self) -> tuple[int, int] | None:
        """The second of the last change, and the state since then; ``None`` before the first."""
        return (self._seconds[-1], self._states[-1]) if self._seconds else None

    def record_state(self, second: int, state: int) -> None:
        """Set the state from ``second`` on.

        :param second: not before that of the previous call.
        :param state: 0 to 255.
        """
        if self._seconds and self._seconds[-1] == second:
            self._states[-1] = state
        elif not self._states or self._states[-1] != state:
            self._seconds.append(second)
            self._states.append(state)
            if len(self._states) > self.MAX:
                half = self.MAX // 2
                del self._seconds[1:half:2]
                del self._states[1:half:2]

    def trim(self, before_s: int) -> None:
        """Delete the changes that do not affect the state at or after this second."""
        count = bisect_left(self._seconds, before_s + 1) - 1
        if count > 0:
            del self._seconds[:count]
            del self._states[:count]

    def states_at_step_ends(self, from_s: int, step_s: int, count: int) -> list[int | None]:
        """Return the state at the end of each of ``count`` steps; ``None`` before the first change."""
        states: list[int | None] = []
        at = 0
        for end_s in range(from_s + step_s, from_s + step_s * (count + 1), step_s):
            while at < len(self._seconds) and self._seconds[at] < end_s:
                at += 1
            states.append(self._states[at - 1] if at else None)
        return states


LIVENESS = ("alive", "suspect", "confirm", "leave")
"""The states of ``TimelineNode.liveness``, which stores their indexes."""


class TimelineNode:
    """A node that events are about.

    :ivar readings: packed ``StorageReading`` records.
    :ivar liveness: the reports of Swim, see ``LIVENESS``.
    """

    __slots__ = ("index", "liveness", "node", "pressure", "readings")

    def __init__(self, node: int, index: int) -> None:
        self.node = node
        self.index = index
        self.readings = Series(merge_readings)
        self.liveness = LivenessHistory()
        self.pressure: float | None = None
