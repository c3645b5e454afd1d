"""Divides the time range of a request into the equal steps of a chart, so that each step consists of whole records."""

from collections.abc import Callable
from dataclasses import dataclass

from vizd.util.rounding import divide_up, round_down, round_up

__all__ = ["MAX_STEPS", "Steps", "steps_of"]

MAX_STEPS = 3_600
"""Limits the size of an answer, which has a value for each step in each array of each node."""
_DEFAULT_STEPS = 240
"""The most full steps for a request without ``step_ms``. More would show finer detail, in a larger answer."""
_ROUND_STEPS_S = (1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 21_600, 43_200, 86_400)
"""The steps from which the default is chosen. Each divides a day, so the steps start at round times."""


@dataclass(frozen=True, slots=True)
class Steps:
    """Step ``i`` is [from_s + i * step_s, from_s + (i + 1) * step_s), in seconds since the Unix epoch.

    ``from_s`` is a multiple of ``step_s``.
    """

    from_s: int
    step_s: int
    count: int

    @property
    def to_s(self) -> int:
        """The end of the last step."""
        return self.from_s + self.step_s * self.count

    def index(self, second: int) -> int:
        """Return the index of the step that contains ``second``."""
        return (second - self.from_s) // self.step_s


def steps_of(from_ms: int, to_ms: int, step_ms: int | None, width_at: Callable[[int], int]) -> Steps:
    """Return the steps that cover [from_ms, to_ms).

    :param step_ms: rounded up to a multiple of the width of the records. Default: a round number of seconds for which
        at most ``_DEFAULT_STEPS`` full steps fit into the range.
    :param width_at: returns the width in seconds of the finest records that are available for a second.
    :raises ValueError: there would be more than ``MAX_STEPS`` steps.
    """
    range_ms = to_ms - from_ms
    first_s = from_ms // 1_000
    width_s = width_at(first_s)
    # The first step can start before the range, where only wider records may be left. The step is then chosen again.
    # Each repetition therefore has wider records than the one before, and the widest ones end the loop.
    while True:
        step_s = _choose_step_s(range_ms, step_ms, width_s)
        from_s = round_down(first_s, step_s)
        width_s = width_at(from_s)
        if step_s % width_s == 0:
            break

    if range_ms <= 0:
        return Steps(from_s, step_s, count=0)
    count = divide_up(to_ms - from_s * 1_000, step_s * 1_000)
    if count > MAX_STEPS:
        # One step more can be necessary, because the first one starts before the range.
        min_step_ms = round_up(divide_up(range_ms, MAX_STEPS - 1), 1_000)
        raise ValueError(
            f"step_ms: {step_ms} results in {count} steps for {range_ms} ms, but {MAX_STEPS} is the maximum:"
            f" use {min_step_ms} or more"
        )
    return Steps(from_s, step_s, count)


def _choose_step_s(range_ms: int, step_ms: int | None, width_s: int) -> int:
    """Return the length of a step, for records that are ``width_s`` seconds wide."""
    if step_ms is not None:
        return round_up(divide_up(step_ms, 1_000), width_s)
    min_step_s = divide_up(range_ms, _DEFAULT_STEPS * 1_000)
    for step_s in _ROUND_STEPS_S:
        if step_s >= min_step_s and step_s % width_s == 0:
            return step_s
    # Whole days.
    return round_up(min_step_s, _ROUND_STEPS_S[-1])
