"""Converts the notices of releases up to 3.0.0, which counted stops and setbacks instead of naming their faults.

An upgrade repeats no page, and still sends one that was due. The keys of the open alerts are stored, and stay.
"""

import msgspec

from vizd.diagnosis.incidents.response.faults import (
    ANY_LOSS,
    AWAY,
    ENGINE,
    FULL_DISK,
    HANGING_DISK,
    LOW_SPACE,
    OUTAGE,
    SEVERITY,
    Fault,
)
from vizd.diagnosis.incidents.response.known import Known
from vizd.diagnosis.incidents.response.known_outage import KnownOutage
from vizd.diagnosis.notify.briefing import CRITICAL, NOTHING, Briefing, Report, severity_of
from vizd.diagnosis.notify.notice import Notice

__all__ = ["CountedNotice", "CountedOutage", "CountedState", "add_faults"]

_OUTAGE = Report(OUTAGE, "converted")
_LOSS = Report(ANY_LOSS, "converted")
_SETBACK = Report(SEVERITY, "converted")
"""Stands for the further deaths, the relapses, and a forecast that has come true."""


class _Briefing(msgspec.Struct):
    stops: int = 0
    may_have_lost_data: bool = False
    is_forecast: bool = False
    deaths: int = 0


class _Knowledge(msgspec.Struct):
    confirmed: _Briefing = msgspec.field(default_factory=_Briefing)
    attempted: _Briefing = msgspec.field(default_factory=_Briefing)
    loss_alerts: list[str] = []


class CountedOutage(msgspec.Struct):
    """:ivar shards: the number that receivers were told."""

    shards: int = 0
    stops: int = 0
    returns: int = 0
    paged_s: float = 0
    is_only_risk: bool = False


class _Relapses(msgspec.Struct):
    """:ivar reported: 0 after a long calm, 1 if only a forecast has paged since, and otherwise 2."""

    reported: int = 2


class _SlowFlushes(msgspec.Struct):
    is_known: bool = False
    overdue_s: dict[str, float] = {}


class CountedNotice(msgspec.Struct):
    """The fields that a ``Notice`` does not have any more.

    :ivar known: only a notice that needs no conversion has it.
    :ivar reported_nodes: the nodes whose absence has paged; ``None`` in a record of an early release.
    :ivar failed_nodes: those that are away, have a critical problem, or are on a side of a partition.
    """

    known: Known | None = None
    outage: CountedOutage = msgspec.field(default_factory=CountedOutage)
    may_have_lost_data: bool = False
    is_forecast: bool = False
    deaths: int = 0
    reported_nodes: dict[int, float | None] | None = None
    away_nodes: frozenset[int] = frozenset()
    failed_nodes: frozenset[int] | None = None
    relapses: _Relapses = msgspec.field(default_factory=_Relapses)
    slow_flushes: _SlowFlushes = msgspec.field(default_factory=_SlowFlushes)
    knowledge: dict[str, _Knowledge] = {}


class CountedState(msgspec.Struct):
    """The same for a ``State``."""

    notices: dict[str, CountedNotice] = {}
    others: list[CountedState] = []


def add_faults(notice: Notice, old: CountedNotice, stored_s: float) -> None:
    """Complete a notice that was read without its counters.

    :param stored_s: when it was stored. A receiver that ``old`` does not list knows all of it.
    """
    notice.known = _known(notice, old, stored_s)
    notice.shards_now = old.outage.shards
    present = _Briefing(old.outage.stops, old.may_have_lost_data, old.is_forecast, old.deaths)
    notice.reports = _reports(present, present)
    for key, knowledge in notice.knowledge.items():
        counted = old.knowledge.get(key, _Knowledge(present, present))
        knowledge.confirmed = _with_reports(knowledge.confirmed, _reports(counted.confirmed, present))
        knowledge.attempted = _with_reports(knowledge.attempted, _reports(counted.attempted, present))
        if counted.attempted.may_have_lost_data:
            # An early release did not list them. Its newest alert also says that writes may be lost.
            alerts = [alert for alert in knowledge.alerts if alert in counted.loss_alerts] or knowledge.alerts[-1:]
            knowledge.losses_by_alert = dict.fromkeys(alerts, frozenset({_LOSS}))


def _with_reports(briefing: Briefing, reports: frozenset[Report]) -> Briefing:
    return briefing if briefing == NOTHING else msgspec.structs.replace(briefing, reports=reports)


def _reports(known: _Briefing, present: _Briefing) -> frozenset[Report]:
    """Return the reports that somebody has who knows one briefing, while the incident has another."""
    has_come_true = known.is_forecast and not present.is_forecast
    is_known = {
        _OUTAGE: known.stops >= present.stops > 0,
        _LOSS: known.may_have_lost_data,
        _SETBACK: known.deaths >= present.deaths and not has_come_true,
    }
    return frozenset(report for report in is_known if is_known[report])


def _known(notice: Notice, old: CountedNotice, stored_s: float) -> Known:
    faults = {Fault(AWAY, node) for node in old.reported_nodes or ()}
    # The record does not say what is wrong with the other nodes. The wrong guesses end like faults that are over.
    kinds = (
        [LOW_SPACE] if old.is_forecast or old.relapses.reported < 2 else [LOW_SPACE, FULL_DISK, HANGING_DISK, ENGINE]
    )
    failed_nodes = set(notice.nodes if old.failed_nodes is None else old.failed_nodes) - old.away_nodes
    if notice.level == CRITICAL and old.relapses.reported:
        faults |= {Fault(kind, node) for kind in kinds for node in failed_nodes}
    if old.may_have_lost_data:
        faults.add(ANY_LOSS)
    outage = KnownOutage(
        shards=dict.fromkeys(notice.shards if old.outage.shards else ()),
        size=old.outage.shards,
        is_only_risk=old.outage.is_only_risk,
        recoveries=old.outage.returns,
    )
    return Known(
        severity=severity_of(min(notice.level, CRITICAL)) if notice.level else None,
        faults=frozenset(faults),
        outage=outage,
        page_ms=round(1_000 * (old.outage.paged_s or stored_s)),
        are_flushes_slow=old.slow_flushes.is_known,
        overdue_ms={key: round(1_000 * at_s) for key, at_s in old.slow_flushes.overdue_s.items()},
        lacks_nodes=old.reported_nodes is None and notice.level == CRITICAL,
    )
