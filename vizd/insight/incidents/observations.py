"""What incidents need to know about the cluster besides its findings."""

from collections.abc import Iterator

from vizd.insight.incidents.cluster_view import Absences, ClusterView, RecentChanges, StatusChange, Streams
from vizd.insight.incidents.copies import Copies
from vizd.insight.incidents.keyframe import Stored
from vizd.insight.incidents.measurements import Elections, Measurements, RecentTimes
from vizd.insight.incidents.reachability import Reports
from vizd.insight.status import FORGOTTEN, NodeStatus, ShardStatus, Statuses, SubjectStatus
from vizd.log.window import START, Position, Window
from vizd.state.coverage import Coverage
from vizd.state.timeline import Timeline

__all__ = ["Observations"]


class Observations:
    """The parts that follow the log. Each of them has a limited size.

    :ivar suspicions: when each node was suspected. :ivar seen_statuses: the number of status changes so far.
    :ivar position: the position after the newest window.
    """

    def __init__(self, coverage: Coverage, timeline: Timeline, statuses: Statuses) -> None:
        self._statuses = statuses
        self.coverage = coverage
        self.view = ClusterView(coverage)
        self.streams = Streams()
        self.absences = Absences()
        self.reports = Reports()
        self.elections = Elections()
        self.suspicions = RecentTimes()
        self.copies = Copies()
        self.recent = RecentChanges()
        self.measurements = Measurements(timeline, self.view, self.elections)
        self.seen_statuses = 0
        self.position = START
        self._past: tuple[tuple[int, int], ClusterView] | None = None

    def fold(self, window: Window) -> tuple[list[StatusChange], bool]:
        """Process the next window of the log. Return the new statuses, and whether reports of Swim have changed."""
        self.position = window.position
        self.measurements.second = window.start_ms // 1_000
        self.streams.fold(window)
        self.copies.fold(window)
        self.elections.fold(window)
        changes, has_ended_reports = self.fold_statuses()
        return changes, self.reports.fold(window, self.view) or has_ended_reports

    @property
    def has_new_statuses(self) -> bool:
        """Whether ``fold_statuses`` has something to process."""
        return self._statuses.change_count != self.seen_statuses

    def fold_statuses(self) -> tuple[list[StatusChange], bool]:
        """Process the statuses since the last call. Return them, and whether reports of Swim have ended."""
        changes: list[StatusChange] = []
        has_ended_reports = False
        if self.has_new_statuses:
            for status in self._new_statuses():
                before = self.view.store_status(status)
                if status != before:
                    changes.append(StatusChange(status, before, self.position))
                    has_ended_reports |= self._fold_status(status, before, self.position)
                    self.recent.add_change(changes[-1])
        return changes, has_ended_reports

    @property
    def newest_ms(self) -> int:
        """The end of the newest window."""
        return self.coverage.newest_ms or 0

    def view_at(self, at_ms: int) -> ClusterView:
        """Return the cluster at an earlier instant. It is made once for all answers about the same instant."""
        key = (at_ms, self.seen_statuses)
        if self._past is None or self._past[0] != key:
            self._past = key, ClusterView(self.coverage, self._statuses.at(at_ms))
        return self._past[1]

    def _new_statuses(self) -> Iterator[SubjectStatus]:
        count = self._statuses.change_count - self.seen_statuses
        changed = self._statuses.changed_since(self.seen_statuses)
        self.seen_statuses = self._statuses.change_count
        yield from changed
        if len(changed) != count:  # Not all changes were kept, so these are all subjects.
            known = {status.key for status in changed}
            now_ms = max((status.since_ms for status in changed), default=0)
            for node in [each for each in self.view.nodes if ("node", each) not in known]:
                yield NodeStatus(node, self.view.name(node), FORGOTTEN, now_ms)
            for shard in [each for each in self.view.shards if ("shard", each) not in known]:
                yield ShardStatus(shard, FORGOTTEN, "unreported", now_ms)

    def _fold_status(self, status: SubjectStatus, before: SubjectStatus | None, position: Position) -> bool:
        """Return whether reports of Swim have ended."""
        now_ms = position.end_ms or 0
        if isinstance(status, ShardStatus):
            self.elections.fold_status(status, before, now_ms)
            return False
        self.absences.fold_status(status, self.streams, position)
        if status.state == "suspect":
            self.suspicions.add_time(status.node, status.since_ms)
        elif status.state == FORGOTTEN:
            self.copies.remove_node(status.node)
        return self.reports.fold_status(status, self.view, now_ms)

    # Keyframes.

    def restore_statuses(self) -> None:
        """Take over the newest statuses, which are not in the keyframes of incidents."""
        self.seen_statuses = self._statuses.change_count
        for status in self._statuses.newest():
            self.view.store_status(status)

    def restore(self, stored: Stored) -> None:
        """Restore the other parts from a keyframe."""
        place = stored.place
        for part, of_keyframe in (
            (self.streams, place.streams), (self.elections, place.elections), (self.suspicions, place.suspicions),
        ):  # fmt: skip
            for name in of_keyframe.__struct_fields__:
                setattr(part, name, getattr(of_keyframe, name))
        self.absences.update(place.absences)
        self.recent.restore(stored.changes)
        self.reports.restore(stored.reports, stored.ended_reports)
        self.copies.restore(place.copies, stored.copies)
        self.seen_statuses = place.seen_statuses
