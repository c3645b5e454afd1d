"""What the two dispatchers of a daemon report: the incidents of the log, and that the log stores nothing.

Each class is the ``Source`` of one dispatcher. Its situation also counts the open incidents of the other one, so that
no message says that all is well while any incident is open.
"""

from collections.abc import Callable, Iterable, Sequence

from vizd.folds import Folds
from vizd.incidents.incident import Incident
from vizd.notify.inputs import Situation
from vizd.notify.schedule import Schedule
from vizd.notify.stake import level_of
from vizd.notify.stale_alarm import StaleAlarm
from vizd.staleness import Staleness
from vizd.state.silences import Silence

__all__ = ["LogSource", "StalenessSource"]


class LogSource:
    """The incidents of the log."""

    def __init__(self, folds: Folds, staleness: Callable[[], Staleness | None], alarm: StaleAlarm) -> None:
        self._folds = folds
        self._staleness = staleness
        self._alarm = alarm

    def incidents(self) -> Iterable[Incident]:
        return self._folds.incidents.changed_since(0)

    def poll(self) -> None:
        """Return nothing, because the fold passes each new version to the dispatcher."""

    def situation(self) -> Situation:
        staleness = self._staleness()
        silences = _current_silences(self._folds, staleness)
        caveat = ""
        if staleness is not None:
            caveat = f"{staleness.sentence} What follows may be out of date."
        return Situation(
            count_unseen=self._folds.cluster.statuses.count_unknown,
            is_silenced=any(not silence.nodes for silence in silences),
            silenced_nodes=frozenset(node for silence in silences for node in silence.nodes),
            caveat=caveat,
            open_elsewhere=len(self._alarm.incidents),
        )


class StalenessSource:
    """The incident of the ``StaleAlarm``."""

    def __init__(
        self,
        folds: Folds,
        staleness: Callable[[], Staleness | None],
        alarm: StaleAlarm,
        *,
        severity: str,
        wall_ms: Callable[[], int],
    ) -> None:
        """:param severity: an incident of the log is sent when it reaches this one."""
        self._folds = folds
        self._staleness = staleness
        self._alarm = alarm
        self._least_level = level_of(severity)
        self._wall_ms = wall_ms

    def incidents(self) -> Iterable[Incident]:
        return self._alarm.incidents

    def poll(self) -> Incident | None:
        return self._alarm.check(self._staleness(), self._wall_ms())

    def situation(self) -> Situation:
        incidents = self._folds.incidents
        summary = incidents.newest_summary()
        # The daemon can store events again while the cluster is still down, or its nodes are not connected.
        shard_count = summary.shards["total"]
        is_all_well = summary.severity is None and shard_count > 0 and summary.shards["with_writes"] == shard_count
        open_count = sum(level_of(incident.severity) >= self._least_level for incident in incidents.newest_open())
        silences = _current_silences(self._folds, self._staleness())
        return Situation(
            is_silenced=any(not silence.nodes for silence in silences),
            is_in_doubt=not is_all_well,
            open_elsewhere=open_count,
        )

    def resume(self, schedule: Schedule) -> None:
        """Continue an alarm that was open when the last daemon stopped, so that its end is sent."""
        # A daemon that was never stale needs no file.
        schedule.has_changed = False
        for incident_id in schedule.open_ids:
            self._alarm.resume(incident_id)


def _current_silences(folds: Folds, staleness: Staleness | None) -> Sequence[Silence]:
    if staleness is None:
        return folds.silences.current
    # The time of the log stands still, and a silence must end nevertheless.
    return folds.silences.holding_at(folds.cluster.time.now_ms + staleness.duration_ms)
