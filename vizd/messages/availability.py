"""The answer of ``/api/availability``: one ``Times`` for each day, and one for their total.

``vizd.messages.fields`` explains the annotations.
"""

from typing import Annotated, TypedDict

from vizd.messages.fields import Ms

__all__ = ["Times", "Unrecorded"]


class Times(TypedDict):
    """For how long shards took writes in a time range. The first four durations add up to the range."""

    from_ms: Annotated[Ms, "the start of the range"]
    to_ms: Annotated[Ms, "the end of the range"]
    with_writes_ms: Annotated[int, "all shards that were in use took writes"]
    no_writes_ms: Annotated[int, "at least one shard took no writes"]
    at_risk_ms: Annotated[int, "at least one shard was at risk, and none was known to take no writes"]
    not_known_ms: Annotated[int, "the daemon saw nothing, or not enough"]
    judged_ms: Annotated[
        int, "the sum of the first three durations, except for outages that are known only from archived incidents"
    ]
    share: Annotated[float | None, "`with_writes_ms` / `judged_ms`, rounded down; null if no time was judged"]


class Unrecorded(TypedDict):
    """A time of which the daemon has no record: it did not run, stored nothing, or has deleted what it knew."""

    from_ms: Annotated[Ms, "its start; 0 for the time before the record"]
    to_ms: Annotated[Ms, "its end"]
