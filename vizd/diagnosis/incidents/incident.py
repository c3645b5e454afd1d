"""Incidents and the summary of the cluster, as the daemon stores them.

Clients receive the attributes that ``vizd/messages/incidents.py`` declares and describes. Only the others are described
here. Times are those of the log.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from vizd.diagnosis.verdicts.phrases import duration_text, upper_bound_text
from vizd.eventlog.window import Position
from vizd.messages import incidents as declared
from vizd.messages.fields import sent_fields

__all__ = [
    "AGE",
    "SIMULATION_FORGOTTEN",
    "Acknowledgement",
    "Action",
    "Advice",
    "Change",
    "Effect",
    "Headline",
    "Impact",
    "Incident",
    "NodeVersion",
    "Observation",
    "Outline",
    "Step",
    "Stop",
    "Summary",
    "Unseen",
]

AGE = "{age}"
"""Stands for a duration in a stored ``Summary.also``, so that the summary needs no new version each second."""
SIMULATION_FORGOTTEN = "This was a simulation, which was forgotten when a real node connected."
"""The last sentence of an incident that has ended in this way. Stored ones are recognised by it, so it must stay."""


@dataclass(frozen=True, slots=True)
class Step:
    """One thing that happened."""

    at_ms: int
    text: str
    position: Position | None = None
    subject: dict[str, Any] = field(default_factory=dict)
    is_over: bool = True

    @property
    def over(self) -> bool:
        """The name of ``is_over`` in messages. The field keeps its name, because keyframes store it."""
        return self.is_over


@dataclass(frozen=True, slots=True)
class Effect:
    """What is affected now."""

    text: str
    shards: tuple[int, ...] = ()
    nodes: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Advice:
    """One thing to do."""

    text: str
    command: str = ""


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """An operator works on the incident."""

    by: str | None
    at_ms: int
    until_ms: int
    note: str = ""


@dataclass(frozen=True, slots=True)
class Action:
    """One thing that an operator has done, or the end of an acknowledgement.

    :ivar silence_id: that of the silence that it is about; else empty.
    """

    at_ms: int
    kind: str
    by: str | None
    text: str
    silence_id: str = ""


@dataclass(frozen=True, slots=True)
class Change:
    """A measurement that differs from the minute before the incident."""

    measure: str
    node: int | None
    before: float
    now: float
    text: str = ""


@dataclass(frozen=True, slots=True)
class Impact:
    """What users of the database have noticed.

    :ivar no_writes_ms: the time in which at least one shard took no writes, without the time since ``stopped_ms``.
    :ivar stopped_ms: since when a shard takes no writes; ``None`` if no shard is stopped now.
    :ivar unknown_ms: as ``no_writes_ms``, for the shards at risk and ``at_risk_ms``.
    :ivar at_risk_ms: since when a shard is at risk; ``None`` if none is.
    :ivar stopped_now: the number of shards that take no writes at this instant.
    :ivar at_risk_now: the number of shards that are at risk at this instant.
    :ivar outages: the start and the end of each time in which shards took no writes or were at risk. The end is
        ``None`` while it lasts.
    :ivar has_failed_writes: nodes have counted writes that failed or were overdue.
    :ivar may_have_failed_writes: the same, or a disk had errors, or writes had no outcome. Writes to the shards at risk
        may have worked.
    :ivar is_forecast: it has critical problems, and all of them only foresee harm.
    :ivar is_upper_limit: an outage may have ended earlier than these times say, while the daemon did not run.
    :ivar outage_ms: as ``no_writes_ms``, for the whole outage and ``in_outage_ms``.
    :ivar in_outage_ms: since when a shard may take no writes; ``None`` if all have recovered.
    :ivar is_recovery_unknown: the findings about the shards are over, but one of these may still take no writes.
    """

    shards: int = 0
    no_writes_ms: int = 0
    may_have_lost_data: bool = False
    stopped_ms: int | None = None
    unknown_shards: int = 0
    unknown_ms: int = 0
    at_risk_ms: int | None = None
    stopped_now: int = 0
    at_risk_now: int = 0
    outages: tuple[tuple[int, int | None], ...] = ()
    has_failed_writes: bool = False
    stops: int = 0
    may_have_failed_writes: bool = False
    is_forecast: bool = False
    is_upper_limit: bool = False
    outage_ms: int = 0
    in_outage_ms: int | None = None
    is_recovery_unknown: bool = False

    def __post_init__(self) -> None:
        # The incidents that release 1.1.0 has stored have only ``has_failed_writes``.
        if self.has_failed_writes:
            object.__setattr__(self, "may_have_failed_writes", True)

    @property
    def is_only_possible(self) -> bool:
        """Whether writes may have failed, while nothing shows that any has failed or stopped."""
        return self.may_have_failed_writes and not (self.has_failed_writes or self.shards)


class Outline(NamedTuple):
    """What notifications need to know about a problem.

    :ivar kind: that of its ``Fault``.
    :ivar node: the node that it is about; ``None`` if it is about a shard, or about the whole cluster.
    :ivar from_ms: since when its condition has held without a break.
    """

    kind: str
    node: int | None
    severity: str
    from_ms: int


class Stop(NamedTuple):
    """Shards that have taken no writes since the same instant, or probably none."""

    from_ms: int
    shards: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Headline:
    """What the summary needs to know about an incident. Clients do not receive it.

    :ivar clause: the title as a clause, without a duration.
    :ivar since_ms: when the problem in the title started.
    :ivar ended_ms: when the last problem ended; ``None`` while one lasts.
    :ivar lasted_ms: how long the problem in the title lasted; 0 if it has no single duration.
    :ivar is_notable: the summary repeats ``Incident.rest`` when it names this as the last incident.
    :ivar severity: that of the problems that last.
    :ivar stake: how bad it is for writes, see ``stake_of`` in ``vizd.diagnosis.incidents.text.affected``.
    :ivar hold_ms: for how long the summary keeps these sentences, so that they can be read; 0: it follows each change.
    :ivar has_timed_out: it has ended without evidence of a recovery, as when a node was away for too long.
    :ivar totals: sentences for a notification, if the first effect alone would mislead; else empty. They count all
        shards without writes or at risk, or those of each side of a partition.
    :ivar about_writes: the sentence of the title or the rest that says which shards take no writes; empty if none does.
    :ivar is_recurring: writes keep stopping, so a recovery does not count yet.
    :ivar sentences: the parts of ``Incident.rest``.
    :ivar down_nodes: the nodes that are dead, missing or displaced.
    :ivar away_nodes: these, and those that may turn out to be; ``None`` if an older daemon has stored the incident.
    :ivar cut_nodes: the nodes that ``clause`` is about, if all of them are partitioned.
    :ivar past_clause: replaces a held ``clause`` when one of ``cut_nodes`` is back.
    :ivar looping_nodes: the nodes that are in a restart loop, whether or not they run now.
    :ivar is_end_unknown: the problems may have ended before ``ended_ms``, while the daemon did not run.
    :ivar problems: those whose condition holds now, one for each kind, node and severity; ``None`` if an older daemon
        has stored the incident.
    :ivar worst: the newest problem of the highest severity, also if it is over.
    :ivar losses: the kind and the node of each ``Fault`` that may have lost data, also if its problem is over.
    :ivar newest_losses: the newest problem of each of them whose rule can tell when the data was lost.
    :ivar named_losses: the node and the shard of each problem of a loss that the sentences surely include; at most
        ``MAX_NUMBERS``.
    :ivar loss_title: after its end, one sentence with the losses of all rules. Its title has only those of one.
    :ivar overdue_flushes: the keys of their problems, if no flush has lost data provided that these finish.
    :ivar stops: the shards that take no writes or are at risk, the newest stop first; at most ``MAX_NUMBERS``.
    :ivar failed_disks: the disks under these shards whose probes fail, even if they are no problems yet.
    :ivar recurring_shards: those whose writes keep stopping; at most ``MAX_NUMBERS``.
    :ivar disputed_nodes: they all send data, and their reports about each other keep changing; at most ``MAX_NUMBERS``.
    """

    clause: str = ""
    since_ms: int = 0
    ended_ms: int | None = None
    lasted_ms: int = 0
    is_notable: bool = False
    severity: str = ""
    stake: int = 0
    hold_ms: int = 0
    has_timed_out: bool = False
    totals: tuple[str, ...] = ()
    about_writes: str = ""
    is_recurring: bool = False
    sentences: tuple[str, ...] = ()
    down_nodes: tuple[int, ...] = ()
    away_nodes: tuple[int, ...] | None = None
    cut_nodes: tuple[int, ...] = ()
    past_clause: str = ""
    looping_nodes: tuple[int, ...] = ()
    is_end_unknown: bool = False
    problems: tuple[Outline, ...] | None = None
    worst: Outline | None = None
    losses: tuple[tuple[str, int | None], ...] = ()
    overdue_flushes: tuple[str, ...] = ()
    stops: tuple[Stop, ...] = ()
    failed_disks: tuple[Outline, ...] = ()
    recurring_shards: tuple[int, ...] = ()
    disputed_nodes: tuple[int, ...] = ()
    newest_losses: tuple[Outline, ...] = ()
    named_losses: tuple[tuple[int | None, int | None], ...] = ()
    loss_title: str = ""


@dataclass(frozen=True, slots=True)
class NodeVersion:
    """The versions of NoriKV that some nodes ran during an incident.

    :ivar nodes: a text such as "nodes 2 and 5".
    :ivar versions: in order. An empty string stands for a version that was not reported.
    """

    nodes: str
    versions: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Unseen:
    """A time in which events are missing, and why.

    :ivar to_ms: ``None`` while it lasts.
    """

    from_ms: int
    to_ms: int | None
    text: str


@dataclass(frozen=True, slots=True)
class Observation:
    """What the report says about the daemon's view of an incident. Clients do not receive it.

    :ivar is_truncated: ``versions`` or ``unseen`` is not complete.
    :ivar rules_without_data: the rules that had received none of the events that they need.
    :ivar log_began_ms: when the log started, if that was just before the incident.
    :ivar is_interrupted: the log was lost before the incident ended. ``Incident.to_ms`` is when it was last saved.
    :ivar at_ms: when it was made; for an ended incident, the time of its last version.
    """

    versions: tuple[NodeVersion, ...] = ()
    unseen: tuple[Unseen, ...] = ()
    is_truncated: bool = False
    rules_without_data: tuple[str, ...] = ()
    log_began_ms: int | None = None
    is_interrupted: bool = False
    at_ms: int = 0


@dataclass(frozen=True, slots=True)
class Incident:
    """One version of an incident. A later version has the same ``id`` and a higher ``change``.

    Its sentences do not depend on when they are read.

    :ivar change: the number of the change that made this version. It increases over all incidents.
    :ivar observation: added at its end, and by ``Incidents.get`` while it is open. It is ``None`` for an incident that
        was merged, or that an older daemon has ended.
    :ivar node_labels: those of ``nodes``, for the report; empty if they are so few that the sentences name all.
    """

    id: str
    severity: str
    title: str
    rest: str
    cause: str
    open: bool
    from_ms: int
    to_ms: int | None
    steps: tuple[Step, ...] = ()
    effects: tuple[Effect, ...] = ()
    changes: tuple[Change, ...] = ()
    findings: tuple[str, ...] = ()
    nodes: tuple[int, ...] = ()
    shards: tuple[int, ...] = ()
    sides: tuple[tuple[int, ...], ...] = ()
    omitted: dict[str, int] = field(default_factory=dict)
    part_of: str | None = None
    change: int = 0
    impact: Impact = Impact()
    headline: Headline = Headline()
    observation: Observation | None = None
    advice: tuple[Advice, ...] = ()
    archived: bool = False
    node_labels: tuple[str, ...] = ()
    acknowledgement: Acknowledgement | None = None
    actions: tuple[Action, ...] = ()
    worsened_ms: int | None = None

    def overlaps(self, from_ms: int | None, to_ms: int | None) -> bool:
        """Return whether the incident overlaps a time range; ``None``: the range is open at this end."""
        starts_later = to_ms is not None and self.from_ms > to_ms
        ends_earlier = from_ms is not None and self.to_ms is not None and self.to_ms < from_ms
        return not starts_later and not ends_earlier

    @property
    def has_ended_with_simulation(self) -> bool:
        """Whether it was open when the daemon forgot its simulation."""
        return self.rest.endswith(SIMULATION_FORGOTTEN)

    def duration_text(self, ended_ms: int) -> str:
        """Return how long it lasted until its problems ended, such as "36 s" or "at most 36 s"."""
        lasted_ms = ended_ms - self.from_ms
        return f"at most {upper_bound_text(lasted_ms)}" if self.headline.is_end_unknown else duration_text(lasted_ms)

    def last_ms(self, margin_ms: int) -> int | None:
        """Return the time at which its incident file ends; ``None`` while it is open.

        That is ``margin_ms`` after its end, or later if the file would otherwise lack its last version.
        """
        if self.to_ms is None:
            return None
        closed_ms = self.observation.at_ms if self.observation else 0
        return max(self.to_ms + margin_ms, closed_ms + 1)

    def as_of(self, at_ms: int) -> Incident:
        """Return this version at a later instant: the time without writes continues while shards take none."""
        impact = self.impact
        if impact.stopped_ms is not None:
            no_writes_ms = impact.no_writes_ms + max(0, at_ms - impact.stopped_ms)
            impact = replace(impact, no_writes_ms=no_writes_ms, stopped_ms=at_ms)
        if impact.at_risk_ms is not None:
            unknown_ms = impact.unknown_ms + max(0, at_ms - impact.at_risk_ms)
            impact = replace(impact, unknown_ms=unknown_ms, at_risk_ms=at_ms)
        if impact.in_outage_ms is not None:
            outage_ms = impact.outage_ms + max(0, at_ms - impact.in_outage_ms)
            impact = replace(impact, outage_ms=outage_ms, in_outage_ms=at_ms)
        if impact is self.impact:
            return self
        return replace(self, impact=impact)

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields that clients receive."""
        return sent_fields(declared.IncidentUpdate, self, position_text)


@dataclass(frozen=True, slots=True)
class Summary:
    """The cluster in one or two sentences, at one instant.

    :ivar since_ms: the start of the duration that ``AGE`` stands for, until ``as_of`` has replaced it.
    :ivar last_incident: the id of the incident that ``also`` names as the last one. It is not stored, because a
        file must not have the ids of other times.
    :ivar last_clause: the ``Headline.clause`` of that incident; ``since_ms`` is then its end.
    """

    severity: str | None
    title: str
    rest: str
    also: str
    short: str
    nodes: dict[str, int]
    shards: dict[str, int]
    since_ms: int = 0
    at_ms: int | None = None
    last_incident: str | None = None
    last_clause: str = ""

    def as_of(self, at_ms: int) -> Summary:
        """Return the summary as it reads at an instant."""
        age = duration_text(at_ms - self.since_ms)
        return replace(self, also=self.also.replace(AGE, age), since_ms=0, last_clause="")

    def fields(self) -> dict[str, Any]:
        """Return the fields that clients receive."""
        return sent_fields(declared.Summary, self)
