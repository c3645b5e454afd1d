"""Converts the time of an event from the clock of its node, which may be wrong, to the clock of the log."""

from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.nodes.members import Members

__all__ = ["event_time_ms"]

_MAX_EVENT_AGE_MS = 10_000
"""If the skew of a node is not known, an event that seems older than this is taken to come from a wrong clock."""


def event_time_ms(event: Event, members: Members, now_ms: int) -> int:
    """Return when an event happened, by the clock of the log. A future or implausibly old time becomes ``now_ms``."""
    clock_ahead_ms = members.clock_ahead_ms(event.node)
    if clock_ahead_ms is None:
        at_ms = event.ts
        max_age_ms = _MAX_EVENT_AGE_MS
    else:
        at_ms = event.ts - clock_ahead_ms
        max_age_ms = members.forget_after_ms
    # A restated event repeats what happened at any earlier time.
    if at_ms < now_ms - max_age_ms and not event.restated:
        return now_ms
    return min(max(at_ms, 0), now_ms)
