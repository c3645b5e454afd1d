"""The messages and answers about incidents, the summary, reachability, and the replicas of shards.

``vizd.messages.fields`` explains the annotations.

The WebSocket messages ``IncidentUpdate`` and ``Summary`` are structs. The HTTP answers have the same fields, but are
plain maps, like all answers of ``vizd.client.api``. A type checker can't derive the type of a map from a struct, so
``Incident`` and ``ClusterSummary`` repeat the fields, and a test keeps them equal.
"""

from typing import Annotated, Any, NotRequired, TypedDict

import msgspec

from vizd.messages.fields import IF_SET, U32, Format, Ms, PositionText, Ref
from vizd.messages.limits import MayBeIncomplete, MayBeOutside, MayBeStale, MayBeUnrecorded, Stale, Unrecorded

__all__ = [
    "Acknowledgement",
    "Action",
    "Advice",
    "ArchivedPart",
    "Change",
    "ClusterSummary",
    "Copies",
    "Effect",
    "Impact",
    "Incident",
    "IncidentUpdate",
    "Incidents",
    "OneIncident",
    "Reachability",
    "ReachabilityNode",
    "Report",
    "ShardCopies",
    "Silence",
    "Step",
    "Summary",
]

_Sides = Annotated[list[list[U32]], "the nodes of each side, if the cluster is partitioned; else empty"]


class _StepSubject(TypedDict):
    """The keys that this daemon sends in ``Step.subject``. A client accepts any."""

    node: NotRequired[U32]
    nodes: NotRequired[list[U32]]
    shard: NotRequired[U32]
    shards: NotRequired[list[U32]]


class Step(TypedDict):
    """One thing that happened."""

    at_ms: Annotated[Ms, "when it happened"]
    text: Annotated[str, "one sentence"]
    position: Annotated[PositionText | None, "the position after the window that shows it; `null` if it is not known"]
    subject: Annotated[
        dict[str, Any], _StepSubject, "what it is about: `node`, `shard`, or up to 100 `nodes` or `shards`"
    ]
    over: Annotated[bool, "`false`: a problem that still lasts"]


class Effect(TypedDict):
    """What is affected now."""

    text: Annotated[str, "such as `2 shards have 1 of 3 replicas and take no writes.`"]
    shards: NotRequired[Annotated[list[U32], "the affected shards, if there are any"]]
    nodes: NotRequired[Annotated[list[U32], "the affected nodes, if there are any"]]


class Advice(TypedDict):
    """One thing to do."""

    text: Annotated[str, "one or two sentences; times in them are UTC"]
    command: NotRequired[Annotated[str, "a command for a POSIX shell that belongs to the text, if there is one"]]


class Change(TypedDict):
    """A measurement that differs from the minute before the incident."""

    measure: Annotated[
        str,
        "`fsync_p99_ms`, `write_pressure_percent`, `successful_requests_per_s`, `failed_requests_percent`,"
        " `request_mean_ms`, `shards_led` or `elections_per_minute`",
    ]
    node: Annotated[U32 | None, "`null`: the value is that of the whole cluster"]
    before: Annotated[float, "the median of the minute before the incident"]
    now: Annotated[float, "the newest value"]
    text: Annotated[str, "the same for people, such as `fsync p99 of node 4: 7 → 197 ms`"]


class Impact(TypedDict):
    """What users of the database have noticed."""

    shards: Annotated[int, "the number of shards that are known to have taken no writes"]
    no_writes_ms: Annotated[int, "for how long at least one of them took none"]
    may_have_lost_data: Annotated[bool, "whether acknowledged writes may be lost"]
    unknown_shards: Annotated[int, "the number of further shards that were at risk: they probably took no writes"]
    unknown_ms: Annotated[
        int, "for how long at least one shard was at risk; if `unknown_shards` is 0, without the time of `no_writes_ms`"
    ]
    outage_ms: Annotated[
        int,
        "the longest time for which shards can have taken no writes: from the failure until they were known to take"
        " writes again. 0 if that was not recorded",
    ]
    is_recovery_unknown: Annotated[bool, "a shard may still take no writes, so the outage can outlast `outage_ms`"]
    has_failed_writes: Annotated[bool, "nodes counted writes that failed or were overdue"]
    may_have_failed_writes: Annotated[
        bool,
        "some writes may have failed: nodes counted failed or overdue writes, a disk had errors, or writes had no"
        " outcome. Other writes may have succeeded",
    ]
    stops: Annotated[
        int,
        "shards stopped taking writes, or came to be at risk, at least this many times. The durations are"
        " totals over all these times. 0 if that never happened, or was not recorded",
    ]


class Acknowledgement(TypedDict):
    """An operator works on an incident, which stops its reminders."""

    by: Annotated[str | None, "the name of the operator"]
    at_ms: Annotated[Ms, "when it was made"]
    until_ms: Annotated[Ms, "when it ends at the latest"]
    note: Annotated[str, "the operator's text; can be empty"]


class Action(TypedDict):
    """One thing that an operator has done."""

    at_ms: Annotated[Ms, "when it took effect; a silence can be older than the incident"]
    kind: Annotated[str, "`acknowledged`, `withdrawn`, `lapsed`, `silenced`, `unsilenced` or `forgotten`"]
    by: Annotated[str | None, "the name of the operator; `null` without operators, and for `lapsed`"]
    text: Annotated[str, "one sentence, with the name, and the note or reason"]


class IncidentUpdate(msgspec.Struct, tag_field="type", tag="incident", frozen=True, kw_only=True):
    """Findings that belong together have opened, changed or ended. A later message with the same `id` replaces it."""

    id: Annotated[str, Format.INCIDENT_ID, "identifies the incident from its beginning to its end"]
    severity: Annotated[str, Format.SEVERITY, "that of its worst problem so far"]
    title: Annotated[str, "the first sentence"]
    rest: Annotated[str, "the second sentence; can be empty"]
    cause: Annotated[str, Format.RULE, "the rule of the finding that explains the others"]
    open: Annotated[bool, "`false`: the incident has ended"]
    from_ms: Annotated[Ms, "when the first problem began"]
    to_ms: Annotated[Ms | None, "when the last problem ended; `null` while the incident is open"]
    steps: Annotated[list[Step], "what happened, in the order of time"]
    effects: Annotated[list[Effect], "what is affected now"]
    changes: Annotated[list[Change], "up to three measurements that differ most from the minute before"]
    findings: Annotated[list[str], "the `id` of its findings"]
    nodes: Annotated[list[U32], "the nodes that it is about"] = []
    shards: Annotated[list[U32], "the shards that it is about"] = []
    sides: _Sides = []
    omitted: Annotated[dict[str, int], 'how many items the lists leave out, such as `{"steps":12}`'] = {}
    part_of: Annotated[str | None, Format.INCIDENT_ID, "the `id` of the incident into which this one was merged"] = None
    impact: Annotated[Impact | None, Impact, "what users of the database have noticed; it stays after the end"] = None
    advice: Annotated[list[Advice], "up to three things to do, the most urgent first; afterwards, what to look at"] = []
    archived: Annotated[bool, "`true` if only the archive still has it"] = False
    acknowledgement: Annotated[Acknowledgement | None, "`null` unless an operator works on the open incident"] = None
    actions: Annotated[list[Action], "up to 50 things that operators have done, in the order of time"] = []
    worsened_ms: Annotated[Ms | None, "when it last became worse, which ends an acknowledgement; or `null`"] = None


class Incident(TypedDict):
    """``IncidentUpdate`` as a map."""

    id: str
    severity: str
    title: str
    rest: str
    cause: str
    open: bool
    from_ms: Ms
    to_ms: Ms | None
    steps: list[Step]
    effects: list[Effect]
    changes: list[Change]
    findings: list[str]
    nodes: list[U32]
    shards: list[U32]
    sides: list[list[U32]]
    omitted: dict[str, int]
    part_of: str | None
    impact: Impact | None
    advice: list[Advice]
    archived: bool
    acknowledgement: Acknowledgement | None
    actions: list[Action]
    # A daemon of 3.1.0 does not send it.
    worsened_ms: NotRequired[Ms | None]


class _NodeCounts(TypedDict):
    """The keys that this daemon sends in ``Summary.nodes``."""

    total: Annotated[int, "the members that have not left"]
    up: Annotated[int, "those that are talking, or known only from Swim as alive"]


class _ShardCounts(TypedDict):
    """The keys that this daemon sends in ``Summary.shards``."""

    total: Annotated[int, "all shards"]
    led: Annotated[int, "those that have a leader"]
    with_writes: Annotated[int, "those whose `writes` is `yes`"]
    without_writes: Annotated[int, "those whose `writes` is `no`"]
    at_risk: NotRequired[Annotated[int, "those that are `at_risk`; missing if there are none"]]
    unopened: NotRequired[Annotated[int, "those that are `not-open` or `partly-open`; missing if there are none"]]
    pausing: NotRequired[
        Annotated[int, "those that are `quiet`, or in an ordinary election; missing if there are none"]
    ]


RECORDING_ENDED = "the recording has ended"
"""The ``Stale.reason`` of a daemon that has replayed its ``--demo-file``. The page compares it."""


class Silence(TypedDict):
    """A time of planned work in which no notifications are sent."""

    id: Annotated[str, "identifies the silence"]
    by: Annotated[str | None, "the name of its owner; `null` if it was made without operators"]
    nodes: Annotated[list[U32], "the nodes that it is for; empty: the whole cluster"]
    about: Annotated[str, "these nodes as text, such as `nodes 2 and 3`; empty for the whole cluster"]
    from_ms: Annotated[Ms, "when it begins"]
    until_ms: Annotated[Ms, "when it ends"]
    reason: Annotated[str, "the operator's text; can be empty"]


class Summary(msgspec.Struct, tag_field="type", tag="summary", frozen=True, kw_only=True):
    """The whole cluster in one or two sentences. A later message replaces it."""

    severity: Annotated[str | None, Format.SEVERITY, "that of the worst open problem; `null` if there is none"]
    title: Annotated[str, "the first sentence"]
    rest: Annotated[str, "the second sentence; can be empty"]
    also: Annotated[
        str, "when the problem began, and other open incidents; without a problem, the last incident; can be empty"
    ]
    short: Annotated[str, "a short form of the title, for the title of a window"]
    nodes: Annotated[dict[str, int], _NodeCounts, "numbers of nodes"]
    shards: Annotated[dict[str, int], _ShardCounts, "numbers of shards"]
    at_ms: Annotated[
        Ms | None, "the time that this summary and the open incidents describe; `null` if it is not known"
    ] = None
    stale: Annotated[Stale | None, IF_SET, "only while the daemon stores no new events"] = None
    silences: Annotated[list[Silence], IF_SET, "the active silences; missing without any, and for the past"] = []
    last_incident: Annotated[str | None, IF_SET, "the `id` of the last incident; only if `also` names it"] = None


class ClusterSummary(TypedDict):
    """``Summary`` as a map."""

    severity: str | None
    title: str
    rest: str
    also: str
    short: str
    nodes: dict[str, int]
    shards: dict[str, int]
    at_ms: Ms | None
    stale: NotRequired[Stale | None]
    silences: NotRequired[list[Silence]]
    last_incident: NotRequired[str | None]


class _ArchiveCounts(TypedDict):
    total: Annotated[int, Format.U64]
    matching: Annotated[int, Format.U64]


class Incidents(MayBeStale, MayBeOutside, MayBeUnrecorded, MayBeIncomplete):
    """The answer of `/api/incidents`. Open incidents are first."""

    summary: Annotated[ClusterSummary, Ref("ClusterSummary")]
    incidents: list[Annotated[Incident, Ref("Incident")]]
    at_ms: NotRequired[Annotated[Ms, "only with `at`: that time, or the end of the log if that is earlier"]]
    archive: NotRequired[Annotated[_ArchiveCounts, "only with `max_archived`: the incidents of the archive"]]


class ArchivedPart(TypedDict):
    """A part of an incident that has a file in the archive."""

    part: Annotated[str, Format.PART, "the name of the part"]
    from_ms: Annotated[Ms, "the start of its events"]
    to_ms: Annotated[Ms, "the end of its events"]
    page: Annotated[str, "the address of its page, relative to the live page"]


class OneIncident(MayBeStale):
    """One incident, and the parts of it that the archive has."""

    incident: Annotated[Incident, Ref("Incident")]
    parts: list[Annotated[ArchivedPart, Ref("ArchivedPart")]]


class ReachabilityNode(TypedDict):
    """A node in ``Reachability``."""

    node: Annotated[U32, "the number of the node"]
    name: Annotated[str | None, "its name; `null` if it is not known"]
    connected: Annotated[bool, "whether its stream is open"]


# ``from`` is a keyword, so the class syntax can't declare this field. ``Report`` inherits it instead.
_From = TypedDict("_From", {"from": Annotated[U32, "the node that reports"]})


class Report(_From):
    """One node reports another one as unreachable."""

    to: Annotated[U32, "the node that it can't reach"]
    state: Annotated[str, ("suspect", "dead"), "`suspect` or `dead`"]
    since_ms: Annotated[Ms, "when this was first reported"]


class Reachability(TypedDict):
    """Which nodes can't reach which others."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]
    at_ms: NotRequired[Annotated[Ms, "only with `at`: that time, or the end of the log if that is earlier"]]
    nodes: Annotated[list[ReachabilityNode], "the nodes that have not left"]
    reports: Annotated[list[Report], "which node reports which other one as unreachable"]
    sides: _Sides
    truncated: NotRequired[Annotated[bool, "true: there was more data than the daemon keeps"]]
    complete_from_ms: NotRequired[Annotated[Ms, "only with `truncated`: data before this time is missing"]]
    unrecorded: NotRequired[Annotated[list[Unrecorded], "only if the daemon has no record of the time `at`"]]


class ShardCopies(TypedDict):
    """A shard, and the nodes that have a replica of it."""

    shard: Annotated[U32, "the number of the shard"]
    nodes: Annotated[list[U32], "the nodes that have a replica, by rising number"]


class Copies(TypedDict):
    """Which nodes have a replica of each shard."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]
    copies: Annotated[list[ShardCopies], "the shards of which a replica is known, by rising number"]
