"""What clients receive about an incident, and the summary of the cluster."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from vizd.eventlog.window import Position
from vizd.verdicts.phrases import duration_text

__all__ = ["AGE", "Change", "Effect", "Headline", "Impact", "Incident", "Step", "Summary"]

AGE = "{age}"
"""Stands for a duration in ``Summary.also``. No label of a node contains a brace."""


@dataclass(frozen=True, slots=True)
class Step:
    """One thing that happened.

    :ivar at_ms: when it happened, in the time of the log.
    :ivar position: the position after the window that shows it; ``None`` if it is not known.
    :ivar subject: what it is about: ``node``, ``shard``, ``nodes`` or ``shards``.
    :ivar is_over: ``False``: it describes a problem that still lasts.
    """

    at_ms: int
    text: str
    position: Position | None = None
    subject: dict[str, Any] = field(default_factory=dict)
    is_over: bool = True

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``."""
        return {
            "at_ms": self.at_ms,
            "text": self.text,
            "position": None if self.position is None else position_text(self.position),
            "subject": self.subject,
            "over": self.is_over,
        }


@dataclass(frozen=True, slots=True)
class Effect:
    """What is affected now.

    :ivar shards: the affected shards, and ``nodes``: the affected nodes; empty if the effect has none.
    """

    text: str
    shards: tuple[int, ...] = ()
    nodes: tuple[int, ...] = ()

    def fields(self) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``, without empty lists."""
        lists = {"shards": list(self.shards), "nodes": list(self.nodes)}
        return {"text": self.text} | {name: numbers for name, numbers in lists.items() if numbers}


@dataclass(frozen=True, slots=True)
class Change:
    """A measurement that differs from the minute before the incident.

    :ivar measure: such as ``fsync_p99_ms``.
    :ivar node: ``None``: it is measured for the whole cluster.
    :ivar before: the median of the minute before; ``now``: the newest value.
    :ivar text: such as ``fsync p99 of node 4: 7 → 197 ms``.
    """

    measure: str
    node: int | None
    before: float
    now: float
    text: str = ""

    def fields(self) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``."""
        return {
            "measure": self.measure,
            "node": self.node,
            "before": self.before,
            "now": self.now,
            "text": self.text,
        }


@dataclass(frozen=True, slots=True)
class Impact:
    """What users of the database have noticed.

    :ivar shards: the number of shards that have taken no writes.
    :ivar no_writes_ms: the time in which at least one of them took none, without the time since ``stopped_ms``.
    :ivar may_have_lost_data: acknowledged writes may be lost.
    :ivar stopped_ms: since when a shard takes no writes; ``None`` if none does. Clients do not receive it.
    """

    shards: int = 0
    no_writes_ms: int = 0
    may_have_lost_data: bool = False
    stopped_ms: int | None = None

    def fields(self) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``."""
        return {"shards": self.shards, "no_writes_ms": self.no_writes_ms, "may_have_lost_data": self.may_have_lost_data}


@dataclass(frozen=True, slots=True)
class Headline:
    """What the summary needs to know about an incident. Clients do not receive it.

    :ivar clause: the title as a clause, without a duration.
    :ivar since_ms: when the problem in the title began.
    :ivar ended_ms: when the last problem ended; ``None`` while one lasts.
    :ivar lasted_ms: how long the problem in the title lasted; 0 if it has no single duration.
    :ivar is_notable: the second sentence matters even after the end.
    """

    clause: str = ""
    since_ms: int = 0
    ended_ms: int | None = None
    lasted_ms: int = 0
    is_notable: bool = False


@dataclass(frozen=True, slots=True)
class Incident:
    """One version of an incident. A later version has the same ``id`` and a higher ``change``.

    :ivar id: identifies the incident within the log. It consists of at most 128 letters, digits and ``_.-``.
    :ivar severity: that of the worst problem that lasts; after the end, the worst of all.
    :ivar title: the first sentence, and ``rest``: the second one, or an empty string. Neither depends on when it is
        read.
    :ivar cause: the rule of the finding that explains the others.
    :ivar open: its findings are open, or have closed only recently.
    :ivar from_ms: when the first problem began, in the time of the log.
    :ivar to_ms: when the last problem ended; ``None`` while the incident is open.
    :ivar steps: what happened, in the order of time.
    :ivar effects: what is affected now; empty if the incident is not open.
    :ivar changes: the measurements that have changed most.
    :ivar findings: the ids of its findings.
    :ivar nodes: the nodes, and ``shards``: the shards that it is about.
    :ivar sides: if the cluster is partitioned, the nodes of each side.
    :ivar omitted: how many items the limits leave out, by field, such as ``{"steps": 12}``.
    :ivar part_of: the id of the incident into which this one was merged.
    :ivar change: the number of the change that made this version. It increases over all incidents.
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

    def overlaps(self, from_ms: int | None, to_ms: int | None) -> bool:
        """Return whether the incident overlaps a time range; ``None``: the range is open at this end."""
        has_begun = to_ms is None or self.from_ms <= to_ms
        return has_begun and (from_ms is None or self.to_ms is None or self.to_ms >= from_ms)

    def as_of(self, at_ms: int) -> "Incident":
        """Return this version at a later instant: the time without writes continues while shards take none."""
        impact = self.impact
        if impact.stopped_ms is None:
            return self
        no_writes_ms = impact.no_writes_ms + max(0, at_ms - impact.stopped_ms)
        return replace(self, impact=replace(impact, no_writes_ms=no_writes_ms, stopped_ms=at_ms))

    def fields(self, position_text: Callable[[Position], str]) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``."""
        return {
            "id": self.id,
            "severity": self.severity,
            "title": self.title,
            "rest": self.rest,
            "cause": self.cause,
            "open": self.open,
            "from_ms": self.from_ms,
            "to_ms": self.to_ms,
            "steps": [each.fields(position_text) for each in self.steps],
            "effects": [each.fields() for each in self.effects],
            "changes": [each.fields() for each in self.changes],
            "findings": list(self.findings),
            "nodes": list(self.nodes),
            "shards": list(self.shards),
            "sides": [list(each) for each in self.sides],
            "omitted": self.omitted,
            "part_of": self.part_of,
            "impact": self.impact.fields(),
        }


@dataclass(frozen=True, slots=True)
class Summary:
    """The cluster in one or two sentences, at one instant.

    :ivar severity: that of the worst open problem; ``None`` if there is none.
    :ivar title: the first sentence, and ``rest``: the second one, or an empty string.
    :ivar also: when the problem began and other open incidents, or the last one that has ended; can be empty.
    :ivar short: the title without the full stop, for the title of a window.
    :ivar nodes: ``total`` and ``up``.
    :ivar shards: ``total``, ``led``, ``with_writes`` and ``without_writes``.
    :ivar since_ms: the beginning of the duration that ``AGE`` stands for, until ``as_of`` has replaced it.
    """

    severity: str | None
    title: str
    rest: str
    also: str
    short: str
    nodes: Mapping[str, int]
    shards: Mapping[str, int]
    since_ms: int = 0

    def as_of(self, at_ms: int) -> "Summary":
        """Return the summary as it reads at an instant."""
        return replace(self, also=self.also.replace(AGE, duration_text(at_ms - self.since_ms)), since_ms=0)

    def fields(self) -> dict[str, Any]:
        """Return the fields in the order of ``/api/incidents``."""
        return {
            "severity": self.severity,
            "title": self.title,
            "rest": self.rest,
            "also": self.also,
            "short": self.short,
            "nodes": dict(self.nodes),
            "shards": dict(self.shards),
        }
