"""The disk of a simulated node, which can become slow."""

from vizd.sim.model.scheduler import Timeline

__all__ = ["Disk"]

_STEPS = 12
_STEP_MS = 1_000


class Disk:
    """The disk that all engines of a node share.

    :ivar slowness: the factor by which an fsync takes longer than on a normal disk.
    """

    def __init__(self) -> None:
        self.slowness = 1.0

    def slow_down(self, timeline: Timeline, slowness: float, for_ms: float) -> None:
        """Become slower over 12 s, stay slow for ``for_ms``, and recover over 12 s.

        :param slowness: the highest ``slowness``.
        """
        for step in range(1, _STEPS + 1):
            # Equal factors per step, because charts show latencies on a logarithmic scale.
            self._schedule_slowness(timeline, step * _STEP_MS, slowness ** (step / _STEPS))
            self._schedule_slowness(timeline, (_STEPS + step) * _STEP_MS + for_ms, slowness ** (1 - step / _STEPS))

    def _schedule_slowness(self, timeline: Timeline, delay_ms: float, slowness: float) -> None:
        def become() -> None:
            self.slowness = slowness

        timeline.after(delay_ms, become)
