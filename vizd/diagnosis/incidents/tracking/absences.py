"""Follows the verdicts and the reports of Swim, and records an ``Absence`` for each node that is not up.

An absence is recorded from its first moment, before any rule has found it. An incident can therefore take it over with
its whole history.
"""

from collections.abc import Iterable, Sequence
from itertools import product

from msgspec.structs import replace

from vizd.diagnosis.incidents.tracking.absence import (
    BACK,
    ELECTED,
    EXPIRED,
    NEW_PROCESS,
    REFUSING,
    REMOVED,
    SUSPECTED,
    UNKNOWN_END,
    Absence,
    Milestone,
)
from vizd.diagnosis.incidents.tracking.downtime import Downtime
from vizd.diagnosis.incidents.tracking.handovers import Handover, Handovers
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.partitions import Link
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED, Report
from vizd.diagnosis.verdicts.status import (
    ALIVE,
    DEAD,
    FORGOTTEN,
    LEFT,
    NOT_REPORTING,
    PARTITIONED,
    SUSPECT,
    TALKING,
    UNREACHABLE,
    UP,
    NodeStatus,
    ShardStatus,
)
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS, USUAL_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED, INTERRUPTED, SILENT

__all__ = ["Absences", "current_links", "take_back_restarts"]

_KEPT_MS = 30_000
"""An absence that has ended can join an incident for this time."""
_LEAD_MS = USUAL_SUSPECTING_MS
"""One side of a partition suspects the other one at most this much earlier than it is suspected."""
_LATE_MS = 1_000
"""A report that arrives this late was made while the stream of its node was away."""
_MAX_LINKS = 200
"""An absence stops collecting broken links at this number, because each keyframe stores them. One of 100 nodes has
at most 198."""


class Absences:
    """The newest absence of each node, while it lasts and shortly after.

    :ivar newest: by node.
    :ivar handovers: adds the elections to them.
    :ivar count: the number of absences so far.
    """

    def __init__(self, cluster: Cluster, downtime: Downtime) -> None:
        self.newest: dict[int, Absence] = {}
        self.handovers = Handovers()
        self.count = 0
        self._cluster = cluster
        self._downtime = downtime

    def of_nodes(self, nodes: Iterable[int]) -> list[Absence]:
        """Return the newest absence of each of these nodes that has one."""
        return [self.newest[node] for node in nodes if node in self.newest]

    def restore(self, count: int, newest: Iterable[Absence], handovers: Iterable[Handover]) -> None:
        """Restore the attributes from a keyframe. No window may have been folded yet."""
        self.count = count
        self.newest = {absence.node: absence for absence in newest}
        self.handovers.waiting.extend(handovers)

    def start_from_statuses(self) -> None:
        """Start an absence for each node that is not up now. This is for a keyframe that has no absences."""
        for status in self._cluster.statuses.nodes.values():
            self._process_node(status)

    def fold(self) -> None:
        """Process the new statuses and reports of the current window."""
        cluster = self._cluster
        if cluster.time.is_new_second:
            self._remove_old()

        count_before = self.count
        for status, before in cluster.statuses.of_window:
            if isinstance(status, NodeStatus):
                self._process_node(status)
            elif before is not None:
                self._process_shard(status, before)

        # A successor can turn out to work without a new status.
        for node in sorted(self._outlasting):
            if node in cluster.statuses.nodes and not cluster.members.deaths.is_still_down(node):
                self._process_node(cluster.statuses.nodes[node])

        # A new absence may explain elections that came before it was noticed.
        if self.count != count_before:
            self.handovers.assign_waiting(self.newest)

        for report in cluster.members.reports.of_window:
            self._add_link(report)

    def forget_all(self) -> None:
        """Drop all absences and elections, so that no later incident takes them over."""
        self.newest.clear()
        self.handovers.waiting.clear()

    @property
    def _outlasting(self) -> list[int]:
        """The nodes whose absence lasts although a successor is talking."""
        is_talking = self._cluster.members.is_talking
        dead = (absence for absence in self.newest.values() if absence.end is None and absence.kind == DEAD)
        return [absence.node for absence in dead if is_talking(absence.node)]

    def _remove_old(self) -> None:
        now_ms = self._cluster.time.now_ms
        for absence in list(self.newest.values()):
            if absence.end_ms(now_ms) < now_ms - _KEPT_MS:
                del self.newest[absence.node]
        # An election in the downtime is old already, and the absence that explains it may be noticed only now.
        if not self._downtime.backlog.is_catching_up(now_ms):
            self.handovers.drop_old(now_ms)

    def _milestone(self, kind: str, at_ms: int | None = None) -> Milestone:
        """Return a milestone that the current window shows. ``at_ms`` is ``None`` if it happens now."""
        time = self._cluster.time
        if at_ms is None:
            at_ms = time.now_ms
        return Milestone(kind, at_ms, time.position)

    # Nodes.

    def _process_node(self, status: NodeStatus) -> None:
        """Start, change or end the absence of a node."""
        absence = self._lasting_absence(status.node)
        if absence is not None and self._cluster.members.deaths.is_still_down(status.node) and status.verdict != LEFT:
            # Its successor shows that the process has ended, and is no return until it works.
            absence.kind = DEAD
            return
        kind = _kind_of(status)
        # The others miss a duplicate, or a start that hangs. That shows no broken link.
        if kind == PARTITIONED and self._cluster.members.deaths.is_held_dead_by_name(status.node):
            kind = DEAD
        if kind is not None:
            self._process_away(status, kind)
            return
        # That the daemon has ended the stream does not show that the node is back.
        is_undecided = status.stream == INTERRUPTED and status.state != FORGOTTEN
        if absence is not None and not is_undecided:
            end = self._end_of(absence, status)
            member = self._cluster.members[status.node] if end == NEW_PROCESS else None
            absence.end = self._milestone(end, member.returned_ms(self._cluster.time.now_ms) if member else None)

    def _process_away(self, status: NodeStatus, kind: str) -> None:
        """Start or continue the absence of a node whose status shows this kind."""
        member = self._cluster.members[status.node]
        away_ms = member.away_ms
        # A partitioned node still sends data, and an interrupted stream does not show when its node went away.
        if away_ms is None or status.stream == INTERRUPTED:
            away_ms = status.changed_ms
        missed_ms = self._downtime.missed_ms(status.node)
        away_ms = missed_ms or away_ms
        # A process that has never worked was no return.
        deaths = self._cluster.members.deaths
        if deaths.is_held_dead_by_name(status.node) and deaths.is_beyond_doubt(status.node):
            away_ms = min(away_ms, deaths.by_node[status.node].since_ms)

        absence = self._absence_of_process(status.node, kind, away_ms)
        # The daemon did not see the stream end, so the first step is the report of Swim.
        if missed_ms is not None and not absence.milestone_by_kind:
            absence.milestone_by_kind[SUSPECTED] = self._milestone(SUSPECTED, missed_ms)
        # A daemon that was frozen can read the end of the stream before the reports that date it.
        if missed_ms is not None and absence.failed_ms > missed_ms and absence.has_been(CLOSED):
            absence.milestone_by_kind[CLOSED] = self._milestone(CLOSED, missed_ms)
        absence.kind = kind
        absence.since_ms = min(absence.since_ms, away_ms)
        self._add_milestones(absence, status, kind, away_ms)

    def _absence_of_process(self, node: int, kind: str, away_ms: int) -> Absence:
        """Return the absence of the present process of a node. If none lasts, start one of this kind."""
        absence = self._lasting_absence(node)
        if absence is None:
            absence = self._start(node, kind, away_ms)
            absence.links.update(self._earlier_links(node))
        elif self._has_restarted(absence):
            # A new process has connected, and is not up either.
            absence.end = self._milestone(NEW_PROCESS)
            absence = self._start(node, kind, away_ms)
        return absence

    def _lasting_absence(self, node: int) -> Absence | None:
        absence = self.newest.get(node)
        if absence is None or absence.end is not None:
            return None
        return absence

    def _start(self, node: int, kind: str, since_ms: int) -> Absence:
        self.count += 1
        members = self._cluster.members
        label = members.labels[node] if self._cluster.node_name(node) else ""
        absence = Absence(self.count, node, members.incarnation(node), since_ms, kind, label=label)
        absence.is_start_unknown = self._downtime.hides_start(node, since_ms)
        absence.disk_failed_ms = self._cluster.shards.disks.probes.failed_since_ms(node)
        self.newest[node] = absence
        return absence

    def _add_milestones(self, absence: Absence, status: NodeStatus, kind: str, away_ms: int) -> None:
        """Add the milestones for the end of the stream and for ``kind``, unless the absence has them."""
        milestones = absence.milestone_by_kind
        if status.stream == SILENT and SILENT not in milestones and away_ms <= _missed_ms(absence):
            # It has sent nothing since the others missed it. The nodes that it missed before may be frozen too.
            members = self._cluster.members
            missed = members.reports.by(absence.node)
            without_data = [node for node in missed if not members.is_talking(node) or members.seems_frozen(node)]
            absence.links -= {(absence.node, node) for node in without_data}
        if status.stream in (CLOSED, SILENT) and kind != LEFT:
            milestones.setdefault(status.stream, self._milestone(status.stream, away_ms))
        # The milestone of a partition already says that Swim suspects the node.
        if absence.has_been(kind) or (kind == SUSPECTED and absence.has_been(PARTITIONED)):
            return

        confirmed_ms = self._confirmed_ms(status.node) if kind in (DEAD, UNREACHABLE) else None
        # The first milestone is at the start of the absence. A later one is when Swim or the daemon noticed the change.
        if not milestones:
            at_ms = away_ms
        elif confirmed_ms is None:
            at_ms = max(status.changed_ms, absence.since_ms)
        else:
            at_ms = max(confirmed_ms, absence.since_ms)
        is_refusing = kind == DEAD and confirmed_ms is None and self._cluster.members[status.node].is_seen_from_outside
        milestones[kind] = self._milestone(REFUSING if is_refusing else kind, at_ms)

    def _confirmed_ms(self, node: int) -> int | None:
        """Return when Swim first confirmed that a node has failed; ``None`` if no report says so."""
        reports = self._cluster.members.reports.about(node).values()
        return min((report.since_ms for report in reports if report.state == CONFIRMED), default=None)

    def _end_of(self, absence: Absence, status: NodeStatus) -> str:
        """Return the way in which an absence ends with this status."""
        members = self._cluster.members
        if self._cluster.has_forgotten_simulation:
            return UNKNOWN_END
        if status.state == FORGOTTEN:
            former = members.former.get(status.node)
            return REMOVED if former and former.by_operator else EXPIRED
        if status.stream != TALKING:
            return BACK if status.state == ALIVE else UNKNOWN_END
        # A process that gets its number back from a duplicate has not restarted.
        return NEW_PROCESS if self._has_restarted(absence) and members[status.node].is_new else BACK

    def _has_restarted(self, absence: Absence) -> bool:
        member = self._cluster.members[absence.node]
        # The incarnation also changes when a node takes over from its watcher.
        return absence.incarnation not in (None, member.incarnation) and member.is_restart

    # Elections.

    def _process_shard(self, status: ShardStatus, before: ShardStatus) -> None:
        """Note a handover if a shard has got another leader."""
        former = before.latest_leader
        if former is not None and status.leader is not None and former != status.leader:
            election = self._cluster.shards.evidence[status.shard].leadership.election
            elected_ms = election.at_ms if election and self._downtime.backlog.covers(election.at_ms) else None
            handover = Handover(status.shard, former, status.leader, self._milestone(ELECTED, elected_ms))
            self.handovers.assign(handover, self.newest)

    # Reports of Swim.

    def _earlier_links(self, node: int) -> list[Link]:
        """Return the links that were already reported as broken when a node went away, by others or by itself."""
        members = self._cluster.members
        reports = list(members.reports.about(node).values())
        # That it misses a node which sends no data either shows no partition.
        about_talking = (report for report in members.reports.by(node).values() if members.is_talking(report.node))
        reports += [report for report in about_talking if not self._was_node_away(report)]
        return [(report.reporter, report.node) for report in reports[:_MAX_LINKS]]

    def _was_node_away(self, report: Report) -> bool:
        """Return whether the node of a report seems frozen, is not back, or was away when the report was made."""
        members = self._cluster.members
        if members.seems_frozen(report.node) or members.deaths.is_held_dead(report.node):
            return True
        absence = self.newest.get(report.node)
        if absence is None or not any(map(absence.has_been, (SILENT, UNREACHABLE, DEAD))):
            return False
        return absence.since_ms <= report.since_ms <= absence.end_ms(NEVER_MS)

    def _add_link(self, report: Report) -> None:
        """Add a report to the absences of its two nodes, unless these had ended when it was made."""
        for node in (report.node, report.reporter):
            absence = self.newest.get(node)
            if absence is None or len(absence.links) >= _MAX_LINKS:
                continue
            if absence.end and absence.end.at_ms <= report.since_ms:
                continue
            if node == report.node or self._shows_running(absence, report):
                absence.links.add((report.reporter, report.node))

    def _shows_running(self, absence: Absence, report: Report) -> bool:
        """Return whether a report by the node of an absence shows a partition.

        A process that was frozen misses the others only before that, or when it continues. The two sides of a
        partition miss each other at about the same time.
        """
        time = self._cluster.time
        if not absence.was_only_partitioned and self._was_node_away(report):
            return False
        missed_ms = min(_missed_ms(absence), self._downtime.backlog.missed_ms.get(absence.node, NEVER_MS))
        is_mutual = missed_ms == NEVER_MS or -_LEAD_MS <= report.since_ms - missed_ms <= LONGEST_SUSPECTING_MS
        if absence.has_been(SILENT):
            is_late = time.now_ms - report.since_ms > _LATE_MS
            return is_late and is_mutual and report.since_ms >= absence.since_ms
        # A pause of the daemon hides that the node has sent no data.
        was_observed = absence.since_ms > time.pause.reconnected_ms
        return was_observed or is_mutual or absence.has_own_reports


def _missed_ms(absence: Absence) -> int:
    """Return when Swim first reported the node of an absence; ``NEVER_MS`` if it has not."""
    reported = (each for each in absence.milestones if each.kind in (PARTITIONED, SUSPECTED, UNREACHABLE))
    return min((each.at_ms for each in reported), default=NEVER_MS)


def take_back_restarts(members: Members, absences: Sequence[Absence]) -> None:
    """If a process has its number again, its node has not restarted: a second process had connected meanwhile."""
    returned_ms: dict[int, int] = {}
    for absence in absences:
        if absence.has_ended_as(NEW_PROCESS) and members.incarnation(absence.node) == absence.incarnation:
            returned_ms.setdefault(absence.node, absence.since_ms)
    for absence in absences if returned_ms else ():
        is_later = absence.since_ms >= returned_ms.get(absence.node, NEVER_MS)
        if absence.end is not None and absence.end.kind == NEW_PROCESS and is_later:
            absence.end = replace(absence.end, kind=BACK)


def current_links(members: Members, absences: Iterable[Absence]) -> frozenset[Link]:
    """Return the broken links between the nodes that are partitioned now and those that send data."""
    partitioned = {absence.node for absence in absences if absence.kind == PARTITIONED and absence.end is None}
    if not partitioned:
        return frozenset()
    # This runs for each window with a report, and 100 nodes have up to 9,900 links. So it has no loop over the links.
    talking = set(filter(members.is_talking, members.evidence))
    others = talking - partitioned
    links: list[Link] = []
    for node in partitioned:
        links += product(talking.intersection(members.reports.about(node)), [node])
        links += product([node], members.reports.by(node).keys() & others)
    return frozenset(links)


def _kind_of(status: NodeStatus) -> str | None:
    """Return the kind of absence that a status shows; ``None`` if it shows none."""
    if status.state == FORGOTTEN or status.verdict == UP:
        return None
    if status.verdict != NOT_REPORTING:
        return status.verdict
    if status.stream == CLOSED:
        return CLOSED
    if status.state == SUSPECT:
        return SUSPECTED
    # A node has a name if it has published, or if a watched node lists it. Of any other node, no data is expected.
    is_data_expected = status.name is not None
    if is_data_expected and status.stream != INTERRUPTED:
        return SILENT
    return None
