"""The answer of ``/api/availability``: one ``Times`` for each day, and one for their total.

``vizd.messages.fields`` explains the annotations.
"""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import Ms, Ref
from vizd.messages.limits import MayBeStale

__all__ = ["Availability", "Times"]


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


class Availability(MayBeStale):
    """For how long all shards took writes, in total and on each day."""

    total: Annotated[Times, Ref("Times")]
    days: list[Annotated[Times, Ref("Times")]]
    zone: NotRequired[Annotated[str, "only if the days are those of the requested `zone`: its name"]]
