"""The types of the answers about incidents. They are plain maps, as all answers of ``vizd.client.api``.

Times are milliseconds since the Unix epoch.
"""

from typing import Any, NotRequired, TypedDict

__all__ = [
    "Change",
    "ClusterSummary",
    "Effect",
    "Impact",
    "Incident",
    "Incidents",
    "Reachability",
    "ReachabilityNode",
    "ShardCopies",
    "Report",
    "Step",
]


class Step(TypedDict):
    """One thing that happened.

    ``position``: directly after the window that shows it; ``None`` if it is not known. ``subject``: what the step is
    about, such as ``{"node": 2}`` or ``{"shards": [3, 7]}``. ``over``: ``False`` if it describes a problem that still
    lasts.
    """

    at_ms: int
    text: str
    position: str | None
    subject: dict[str, Any]
    over: bool


class Effect(TypedDict):
    """What is affected now. ``shards`` and ``nodes``: the affected ones, if the effect has any."""

    text: str
    shards: NotRequired[list[int]]
    nodes: NotRequired[list[int]]


class Change(TypedDict):
    """A measurement that differs from the minute before the incident.

    ``measure``: such as ``fsync_p99_ms``. ``node``: ``None`` if it is measured for the whole cluster. ``text``: the
    change for people, such as ``fsync p99 of node 4: 7 → 197 ms``.
    """

    measure: str
    node: int | None
    before: float
    now: float
    text: str


class Impact(TypedDict):
    """What users of the database have noticed.

    ``shards``: the number of shards that have taken no writes. ``no_writes_ms``: the time in which at least one of them
    took none. ``may_have_lost_data``: acknowledged writes may be lost.
    """

    shards: int
    no_writes_ms: int
    may_have_lost_data: bool


class Incident(TypedDict):
    """One incident. ``IncidentUpdate`` in ``vizd.client.messages`` has the same fields, and describes them."""

    id: str
    severity: str
    title: str
    rest: str
    cause: str
    open: bool
    from_ms: int
    to_ms: int | None
    steps: list[Step]
    effects: list[Effect]
    changes: list[Change]
    findings: list[str]
    nodes: list[int]
    shards: list[int]
    sides: list[list[int]]
    omitted: dict[str, int]
    part_of: str | None
    impact: Impact | None


class ClusterSummary(TypedDict):
    """The whole cluster in one or two sentences. ``Summary`` in ``vizd.client.messages`` has the same fields, and
    describes them.
    """

    severity: str | None
    title: str
    rest: str
    also: str
    short: str
    nodes: dict[str, int]
    shards: dict[str, int]


class Incidents(TypedDict):
    """The answer of ``/api/incidents``. Open incidents are first."""

    summary: ClusterSummary
    incidents: list[Incident]


class ReachabilityNode(TypedDict):
    """A node in ``Reachability``. ``connected``: whether the daemon receives its events."""

    node: int
    name: str | None
    connected: bool


_From = TypedDict("_From", {"from": int})  # A class can't have an attribute with this name.


class Report(_From):
    """The node ``from`` reports the node ``to`` as ``suspect`` or ``dead``."""

    to: int
    state: str
    since_ms: int


class Reachability(TypedDict):
    """The answer of ``/api/reachability``: which nodes can't reach which others.

    ``sides``: the nodes of each side if the cluster is partitioned; else empty.
    """

    nodes: list[ReachabilityNode]
    reports: list[Report]
    sides: list[list[int]]


class ShardCopies(TypedDict):
    """A shard, and the nodes that have a replica of it."""

    shard: int
    nodes: list[int]
