"""Finds the times of which the daemon has no record: it did not run, stored nothing, or has deleted what it knew."""

from collections.abc import Iterable

from vizd.diagnosis.availability.fold import MAX_STEP_MS
from vizd.messages.limits import Unrecorded

__all__ = ["unrecorded_times"]


def unrecorded_times(recorded: Iterable[tuple[int, int]], from_ms: int, to_ms: int) -> list[Unrecorded]:
    """Return the times before and between the recorded ones that overlap a range, without cutting them to it.

    :param recorded: the start and the end of each time, in the order of their starts. They may overlap.
    """
    unrecorded = []
    reached_ms = 0
    for start_ms, end_ms in recorded:
        if reached_ms >= to_ms:
            break
        if start_ms - reached_ms > MAX_STEP_MS and start_ms > from_ms:
            unrecorded.append(Unrecorded(from_ms=reached_ms, to_ms=start_ms))
        reached_ms = max(reached_ms, end_ms)
    return unrecorded
