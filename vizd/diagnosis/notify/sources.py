"""What the dispatchers of a daemon report: the incidents of the log, that it stores nothing, and expiring certificates.

Each class is the ``Source`` of one dispatcher. The first two also count each other's open incidents, so that no message
says that all is well while one is open. A certificate does not count: its warning can last for weeks.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

from vizd.diagnosis.deliveries.fold import Deliveries
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.certificate_alarm import CertificateAlarm
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.schedules import Schedules
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.staleness import Staleness
from vizd.state.silences import Silence, Silences
from vizd.util.certificate_expiry import Expiry

__all__ = ["CertificateSource", "LogSource", "ReportedFolds", "StalenessSource", "resume_alarm"]


class ReportedFolds(Protocol):
    """Those folds of a daemon that notifications depend on."""

    @property
    def cluster(self) -> Cluster: ...

    @property
    def incidents(self) -> Incidents: ...

    @property
    def silences(self) -> Silences: ...

    @property
    def deliveries(self) -> Deliveries: ...


@dataclass(frozen=True)
class LogSource:
    """The incidents of the log."""

    folds: ReportedFolds
    staleness: Callable[[], Staleness | None]
    alarm: StaleAlarm

    def incidents(self) -> Iterable[Incident]:
        return self.folds.incidents.changed_since(0)

    def poll(self) -> None:
        """Return nothing, because the fold passes each new version to the dispatcher."""

    def situation(self) -> Situation:
        staleness = self.staleness()
        silences = _current_silences(self.folds, staleness)
        caveat = ""
        if staleness is not None:
            caveat = f"{staleness.sentence} What follows may be out of date."
        cluster = self.folds.cluster
        return Situation(
            count_unrecovered=cluster.statuses.count_unrecovered,
            find_troubled=cluster.shards.find_troubled,
            count_threatened=cluster.shards.count_threatened,
            describe_faults=self.folds.incidents.describe_faults,
            failing_nodes=frozenset(cluster.client_writes.failing),
            log_ms=cluster.time.now_ms,
            log_seq=cluster.time.position.seq,
            silenced=Silenced.by(silences),
            silences=silences,
            pause=cluster.time.pause,
            has_just_resumed=cluster.has_just_resumed,
            caveat=caveat,
            # The next outage can begin some seconds before its incident does.
            is_in_doubt=bool(cluster.statuses.stopped_count or cluster.statuses.shards_at_risk),
            open_elsewhere=[incident.severity for incident in self.alarm.incidents],
        )


@dataclass(frozen=True)
class StalenessSource:
    """The incident of the ``StaleAlarm``."""

    folds: ReportedFolds
    staleness: Callable[[], Staleness | None]
    alarm: StaleAlarm
    wall_ms: Callable[[], int]

    def incidents(self) -> Iterable[Incident]:
        return self.alarm.incidents

    def poll(self) -> Incident | None:
        return self.alarm.check(self.staleness(), self.wall_ms())

    def situation(self) -> Situation:
        incidents = self.folds.incidents
        summary = incidents.newest_summary()
        # The daemon can store events again while the cluster is still down, or its nodes are not connected.
        shard_count = summary.shards["total"]
        is_all_well = summary.severity is None and shard_count > 0 and summary.shards["with_writes"] == shard_count
        silences = _current_silences(self.folds, self.staleness())
        return Situation(
            silenced=Silenced.by(silences),
            silences=silences,
            is_in_doubt=not is_all_well,
            open_elsewhere=[incident.severity for incident in incidents.newest_open()],
        )


@dataclass(frozen=True)
class CertificateSource:
    """The incident of the ``CertificateAlarm``."""

    folds: ReportedFolds
    staleness: Callable[[], Staleness | None]
    alarm: CertificateAlarm
    expiries: Callable[[], Sequence[Expiry]]
    wall_ms: Callable[[], int]

    def incidents(self) -> Iterable[Incident]:
        return self.alarm.incidents

    def poll(self) -> Incident | None:
        return self.alarm.check(self.expiries(), self.wall_ms())

    def situation(self) -> Situation:
        silences = _current_silences(self.folds, self.staleness())
        # A renewal says nothing about the cluster, so it is never a ``success``.
        return Situation(silenced=Silenced.by(silences), silences=silences, is_in_doubt=True)


def resume_alarm(alarm: StaleAlarm | CertificateAlarm, schedules: Schedules) -> None:
    """Continue an alarm that was open when the last daemon stopped, so that its end is sent."""
    # A daemon that never had this alarm needs no file.
    schedules.has_changed = bool(schedules.open_ids)
    for incident_id in schedules.open_ids:
        alarm.resume(incident_id)


def _current_silences(folds: ReportedFolds, staleness: Staleness | None) -> Sequence[Silence]:
    time = folds.cluster.time
    silences = folds.silences
    if staleness is not None:
        # The time of the log stands still, and a silence must end nevertheless.
        return silences.holding_at(time.now_ms + staleness.duration_ms)
    if folds.cluster.has_just_resumed:
        # Work that has ended while no daemon ran looks unfinished until its nodes have reconnected.
        missed = [silence for silence in silences.ended if time.pause.has_missed(silence.end_ms)]
        return [*silences.current, *missed]
    return silences.current
