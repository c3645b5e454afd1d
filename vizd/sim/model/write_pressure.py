"""The write pressure of a simulated storage engine, and the stalls of writes in which it ends."""

from collections.abc import Callable

from vizd.sim.model.replica import Replica
from vizd.wire.vizd_pb2 import LsmEvt

__all__ = ["HIGH_PRESSURE", "L0_STALL_THRESHOLD", "WritePressure"]

HIGH_PRESSURE = 0.8
"""Write pressure is a ratio from 0 to 1. Above this one, the engine reports it as high."""
_CALM_PRESSURE = 0.25
"""The usual pressure of an engine is at most this."""
_PRESSURE_OFFSETS = (0.0, 0.02, -0.01, 0.03, -0.02, 0.01, -0.03, 0.0, 0.04, -0.04)
"""The noise of the pressure readings, which is used in rotation."""

_PRESSURE_STEP = 0.12
"""Under too many writes, the pressure rises by this much in each ``_PRESSURE_STEP_MS``."""
_PRESSURE_STEP_MS = 500

L0_STALL_THRESHOLD = 12
"""With more files in L0, writes stall."""


class WritePressure:
    """The write pressure of one engine.

    :ivar usual: the ratio of a calm engine.
    :ivar ratio: the current ratio, without the noise of its readings.
    """

    def __init__(self, replica: Replica) -> None:
        """:param replica: the replica that reports the pressure."""
        self._replica = replica
        self._context = replica.context
        self.usual = self._context.rng.uniform(0.1, _CALM_PRESSURE)
        self.ratio = self.usual
        self._offset_index = self._context.rng.randrange(len(_PRESSURE_OFFSETS))

    def next_reading(self) -> LsmEvt:
        """Return a WritePressureUpdate event, with the next value of the noise."""
        self._offset_index = (self._offset_index + 1) % len(_PRESSURE_OFFSETS)
        noisy_pressure = self.ratio + _PRESSURE_OFFSETS[self._offset_index]
        ratio = round(min(1.0, max(0.0, noisy_pressure)), 2)
        reading = LsmEvt.WritePressureUpdate(ratio=ratio, high=ratio > HIGH_PRESSURE, threshold=HIGH_PRESSURE)
        return LsmEvt(node=self._replica.node, write_pressure_update=reading)

    def change_to(self, ratio: float) -> None:
        """Change the pressure, and report it."""
        self.ratio = ratio
        self._replica.report_lsm(self.next_reading())

    def reset(self) -> None:
        """Return to the usual pressure, without a report."""
        self.ratio = self.usual

    def rise_and_stall(self, max_ratio: float, stalled_ms: float, then: Callable[[], object]) -> None:
        """Rise in steps to ``max_ratio``, stall for ``stalled_ms``, and call ``then``."""
        self.change_to(min(max_ratio, self.ratio + _PRESSURE_STEP))
        if self.ratio < max_ratio:
            self._replica.after(_PRESSURE_STEP_MS, lambda: self.rise_and_stall(max_ratio, stalled_ms, then))
        else:
            until_ms = self._context.scheduler.now_ms + stalled_ms
            self.report_stalls_until(self._l0_files_at_stall(), until_ms, then)

    def _l0_files_at_stall(self) -> int:
        """Return the number of L0 files at which write pressure ends in a stall."""
        return L0_STALL_THRESHOLD + 1 + self._context.rng.randint(1, 6)

    def report_stalls_until(self, files: int, until_ms: float, then: Callable[[], object]) -> None:
        """Report stalls with ``files`` in L0 until the time ``until_ms``, and call ``then``."""
        if self._context.scheduler.now_ms >= until_ms:
            then()
            return
        self._replica.report_lsm(LsmEvt(l0_stall=LsmEvt.L0Stall(file_count=files, threshold=L0_STALL_THRESHOLD)))
        self._replica.after(self._context.pace.stall_ms, lambda: self.report_stalls_until(files, until_ms, then))
