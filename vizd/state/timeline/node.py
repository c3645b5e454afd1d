"""What the timeline keeps of one node: its readings, and what Swim has reported about its liveness."""

from array import array
from bisect import bisect_right
from typing import NamedTuple

from vizd.state.columns import pack_column, unpack_column
from vizd.state.timeline.readings import merge_readings
from vizd.state.timeline.reports import merge_reports
from vizd.state.timeline.series import Series

__all__ = ["LIVENESS", "LivenessChange", "LivenessHistory", "TimelineNode"]

LIVENESS = ("alive", "suspect", "confirm", "leave")
"""The states that Swim reports. ``LivenessHistory`` stores their indexes."""


class LivenessChange(NamedTuple):
    """From this second on, the node has this state, an index of ``LIVENESS``."""

    second: int
    state: int


class LivenessHistory:
    """The changes of a node's liveness. Of several changes in one second, only the last is kept.

    :cvar MAX: limits the memory of a node whose state keeps changing. A change in each second of an hour fits.
    """

    MAX = 3_700

    def __init__(self) -> None:
        self._seconds = array("Q")
        self._states = bytearray()

    def to_columns(self) -> tuple[bytes, bytes]:
        """Return the content for a keyframe."""
        return pack_column(self._seconds), bytes(self._states)

    @classmethod
    def from_columns(cls, seconds: bytes, states: bytes) -> LivenessHistory:
        """Return the history for which ``to_columns`` has returned these values."""
        history = cls()
        history._seconds = unpack_column("Q", seconds)
        history._states = bytearray(states)
        return history

    @property
    def newest_change(self) -> LivenessChange | None:
        """The last change; ``None`` before the first."""
        if not self._seconds:
            return None
        return LivenessChange(self._seconds[-1], self._states[-1])

    def record_state(self, second: int, state: int) -> None:
        """Set the state from ``second`` on.

        :param second: not before that of the previous call.
        :param state: an index of ``LIVENESS``.
        """
        if self._seconds and self._seconds[-1] == second:
            self._states[-1] = state
        elif not self._states or self._states[-1] != state:
            self._seconds.append(second)
            self._states.append(state)

    def shrink(self) -> bool:
        """Delete the oldest changes beyond ``MAX``, and return whether there were any."""
        has_too_many = len(self._states) > self.MAX
        del self._seconds[: -self.MAX]
        del self._states[: -self.MAX]
        return has_too_many

    def trim(self, before_s: int) -> None:
        """Delete the changes that do not affect the state at or after this second."""
        # The last change up to this second stays, because its state still holds.
        count = bisect_right(self._seconds, before_s) - 1
        if count > 0:
            del self._seconds[:count]
            del self._states[:count]

    def states_at_step_ends(self, from_s: int, step_s: int, count: int) -> list[int | None]:
        """Return the state at the end of ``count`` steps from ``from_s`` on; ``None`` before the first change."""
        states: list[int | None] = []
        state = None
        index = 0
        for step in range(count):
            end_s = from_s + (step + 1) * step_s
            while index < len(self._seconds) and self._seconds[index] < end_s:
                state = self._states[index]
                index += 1
            states.append(state)
        return states


class TimelineNode:
    """A node that events are about.

    :ivar number: its number in the cluster.
    :ivar index: identifies its records in keyframes. A node that was removed and returns gets a new index.
    :ivar readings: packed ``StorageReading`` records.
    :ivar reports: packed ``Report`` records. Keyframes have them under ``-index``, which releases up to 1.1.0 skip.
    :ivar liveness: the reports of Swim.
    """

    __slots__ = ("index", "liveness", "number", "readings", "reports")

    def __init__(self, number: int, index: int) -> None:
        self.number = number
        self.index = index
        self.readings = Series(merge_readings)
        self.reports = Series(merge_reports)
        self.liveness = LivenessHistory()
