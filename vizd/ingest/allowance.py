"""How many events the daemon takes from the nodes in one tick: as many as it can process until the next.

The cost of an event depends on its kind, the log, the dashboards and the machine. So it is not estimated. The allowance
follows the CPU time that the last ticks have really used.
"""

from typing import NamedTuple

__all__ = ["Allowance", "CpuTimes"]

BUSY_SHARE = 0.91
"""The share of a window that is filled. The rest keeps a tick that takes a little longer from delaying the next."""
YIELDING_SHARE = 0.08
"""Work that gives way to the nodes counts up to this share, because it still delays a tick while it runs."""
LIVE_SHARE = 0.45
"""Live dashboards count up to this share. If they need more, they are served less often, and the nodes lose nothing."""
MIN_READING_SHARE = 0.1
"""The gRPC thread keeps this share whatever else uses the CPU, such as a flood of requests. Together with storing and
folding the events that it reads, that is about a quarter of a core."""
MAX_STEP = 0.15
"""The allowance changes by at most this share in a tick, so that one long step, such as a keyframe, has little effect.
"""
FIRST_EVENTS_PER_MS = 100
"""Until there are measurements: about what a core takes."""
MIN_EVENTS_PER_MS = 5
"""Far below what a core takes. It keeps wrong measurements from stopping the nodes."""
MAX_EVENTS_PER_MS = 1_000
"""Far above what a core takes. From here, the allowance falls to ``FIRST_EVENTS_PER_MS`` in 15 ticks."""


class CpuTimes(NamedTuple):
    """Times since the start, in seconds.

    :ivar process_s: the CPU time of all threads.
    :ivar reading_s: the part of it in the gRPC thread.
    :ivar live_s: the part for live dashboards.
    :ivar scheduled_s: the part for the turns of ``ReadScheduler``, which give way to the nodes.
    """

    process_s: float = 0.0
    reading_s: float = 0.0
    live_s: float = 0.0
    scheduled_s: float = 0.0

    def since(self, earlier: CpuTimes) -> CpuTimes:
        """Return the times that were used after ``earlier``."""
        return CpuTimes(
            process_s=self.process_s - earlier.process_s,
            reading_s=self.reading_s - earlier.reading_s,
            live_s=self.live_s - earlier.live_s,
            scheduled_s=self.scheduled_s - earlier.scheduled_s,
        )


class Allowance:
    """Raises or lowers the number of events after each tick, by how much of the window the tick has filled.

    :ivar events: the number of events for the next tick.
    """

    def __init__(self, window_ms: int) -> None:
        self.events = FIRST_EVENTS_PER_MS * window_ms
        self._window_ms = window_ms
        self._previous: CpuTimes | None = None

    def adjust(self, times: CpuTimes, *, was_used_up: bool) -> None:
        """Adjust the allowance at the end of a tick.

        :param was_used_up: a node had to wait since the previous tick.
        """
        previous = self._previous or times
        self._previous = times
        factor = self._fitting_factor(times.since(previous))
        # A tick that has not used its allowance does not show that a larger one would fit.
        if factor > 1 and not was_used_up:
            return
        step = min(max(factor, 1 - MAX_STEP), 1 + MAX_STEP)
        least = MIN_EVENTS_PER_MS * self._window_ms
        most = MAX_EVENTS_PER_MS * self._window_ms
        self.events = min(max(round(self.events * step), least), most)

    def _fitting_factor(self, spent: CpuTimes) -> float:
        """Return by which factor the work of the last tick could grow to fill ``BUSY_SHARE`` of a window.

        The factor is at least so large that the gRPC thread keeps ``MIN_READING_SHARE``.
        """
        window_s = self._window_ms / 1000
        excess_live_s = max(0.0, spent.live_s - LIVE_SHARE * window_s)
        yielding_s = spent.scheduled_s + excess_live_s
        uncounted_s = max(0.0, yielding_s - YIELDING_SHARE * window_s)
        busy_s = spent.process_s - uncounted_s
        if busy_s <= 0 or spent.reading_s <= 0:
            # The tick had no events, so it is no reason to lower the allowance.
            return 1 + MAX_STEP
        filling_factor = BUSY_SHARE * window_s / busy_s
        least_factor = MIN_READING_SHARE * window_s / spent.reading_s
        return max(filling_factor, least_factor)
