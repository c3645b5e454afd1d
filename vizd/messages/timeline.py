"""The answers of ``/api/timeline`` and ``/api/coverage``. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import U32, Format, Ms
from vizd.messages.limits import MayBeOutside, MayBeStale, MayBeTruncated, MayBeUnrecorded

__all__ = ["Column", "Coverage", "FirstStep", "LostSpan", "NodeCoverage", "NodeTimeline", "Timeline"]

Column = list[float | None]
"""A value for each time step."""
_Requests = Annotated[Column, "requests of this kind per second"]
_Node = Annotated[U32, "the number of the node"]


class NodeTimeline(TypedDict):
    """The measurements of a node. It has an optional array only if it reports requests, probes or counts."""

    node: _Node
    name: Annotated[str | None, "its name; null if it is not known"]
    fsync_p50: Annotated[Column, "the median duration of its fsyncs, in milliseconds"]
    fsync_p99: Annotated[Column, "the 99th percentile of these durations"]
    fsync_max: Annotated[Column, "the longest of these durations"]
    pressure: Annotated[Column, "the highest write pressure ratio"]
    fsyncs: Annotated[Column, "fsyncs per second; null in a step that is partial or not over"]
    liveness: Annotated[
        list[Annotated[str | None, Format.LIVENESS]],
        "what Swim reports at the end of the step; without a report, `connected` or `unknown`",
    ]
    coverage: Annotated[
        list[Annotated[str | None, Format.COVERAGE]],
        "whether the daemon has all events of the node; `lossy`: some were lost",
    ]
    requests: NotRequired[_Requests]
    requests_not_leader: NotRequired[_Requests]
    requests_failed: NotRequired[_Requests]
    request_mean_ms: NotRequired[Annotated[Column, "the mean duration of the answered requests, in milliseconds"]]
    writes_succeeded: NotRequired[_Requests]
    writes_not_leader: NotRequired[_Requests]
    writes_failed: NotRequired[_Requests]
    writes_unanswered: NotRequired[_Requests]
    reads_succeeded: NotRequired[_Requests]
    reads_not_leader: NotRequired[_Requests]
    reads_failed: NotRequired[_Requests]
    reads_unanswered: NotRequired[_Requests]
    disk_free_bytes: NotRequired[Annotated[Column, "the free space of its disk, by the last probe of the step"]]
    disk_size_bytes: NotRequired[Annotated[Column, "the size of that disk"]]
    disk_lasts_s: NotRequired[Annotated[Column, "the estimated seconds until it is full; null: that is not in sight"]]
    disk_probe_ms: NotRequired[Annotated[Column, "the longest probe, also if it has failed or still waits"]]
    engine_reads: NotRequired[
        Annotated[Column, "reads per second that have begun in its engines; null in a step that is partial or not over"]
    ]
    engine_writes: NotRequired[Annotated[Column, "the same for writes, which each replica of a shard counts"]]


# ``from`` is a keyword, so the class syntax can't declare this field.
FirstStep = TypedDict(
    "FirstStep", {"from": Annotated[Ms | None, "the start of the first step, in milliseconds since the Unix epoch"]}
)


class Timeline(FirstStep, MayBeStale, MayBeTruncated, MayBeOutside, MayBeUnrecorded):
    """Arrays with one value for each time step; null: no data."""

    step_ms: Annotated[int, "the length of each step, in milliseconds"]
    counts: Annotated[dict[str, list[int | None]], Format.COUNTS_BY_TYPE, "the events of all nodes, by type"]
    nodes: list[NodeTimeline]


class _Span(TypedDict):
    from_ms: Annotated[Ms, "the start"]
    to_ms: Annotated[Ms, "the end"]


class LostSpan(_Span):
    """Seconds in which the daemon learned of lost events."""

    events: Annotated[int | None, "how many were lost; null if that is not known"]


class NodeCoverage(TypedDict):
    """When events of a node are missing. Unlike the timeline, the answer has only nodes that have connected."""

    node: _Node
    name: Annotated[str, "the name that it has sent"]
    connected: Annotated[bool, "whether its stream was open at the end of the range"]
    skew_ms: Annotated[int | None, Format.SIGNED, "its clock minus the daemon's, in milliseconds"]
    received: Annotated[int, "its events in the range, which is first widened to multiples of 10 s"]
    lost: Annotated[list[LostSpan], "the seconds in which the daemon learned of lost events"]
    disconnected: Annotated[list[_Span], "the times without an open stream"]
    late: Annotated[list[_Span], "the times whose measurements arrived late"]


class Coverage(MayBeStale, MayBeTruncated, MayBeOutside, MayBeUnrecorded):
    """When events are missing."""

    nodes: list[NodeCoverage]
