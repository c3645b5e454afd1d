"""The times in which a node was not up: how its verdict changed, which shards it lost, and how the time ended.

``Absences`` follows the verdicts, and records an ``Absence`` from its first moment, before any rule has found it. An
incident can therefore take it over with its whole history. That history has three parts:

- The ``Milestone`` of each change, such as the end of the stream, or the confirmation of Swim that the node is dead.
  Swim is the protocol with which the nodes probe each other.
- The elections that have replaced the node as a leader. Each is a ``Handover``.
- The links to other nodes that Swim has reported as broken.
"""

from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from vizd.eventlog.window import CLOSED, INTERRUPTED, SILENT, Position
from vizd.incidents.spans import Span
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import GONE, Members
from vizd.verdicts.reports import CONFIRMED, Link, Report
from vizd.verdicts.status import (
    DEAD,
    FORGOTTEN,
    LEFT,
    NOT_REPORTING,
    PARTITIONED,
    TALKING,
    UNREACHABLE,
    UP,
    NodeStatus,
    ShardStatus,
)

__all__ = [
    "BACK",
    "EXPIRED",
    "NEW_PROCESS",
    "NOTICED_MS",
    "REFUSING",
    "REMOVED",
    "SUSPECTED",
    "Absence",
    "Absences",
    "Handover",
    "Milestone",
    "current_links",
]

SUSPECTED = "suspected"
"""A kind of absence: the node sends no data, and Swim suspects it."""
REFUSING = "refusing"
"""A kind of milestone: the node counts as dead only because its watched port is closed."""

# The ways in which an absence ends.
BACK = "back"
"""The same process is up again."""
NEW_PROCESS = "new-process"
"""Another process of the node has connected."""
REMOVED = "forgotten"
"""An operator has removed the node from the members."""
EXPIRED = "expired"
"""The node was away for so long that it is no member any more."""
_UNKNOWN = "unknown"
"""Only the reports about the node have ended."""

NOTICED_MS = 6_000
"""Shards can elect new leaders this long before Swim reports their node."""
_HANDOVER_KEPT_MS = 2 * NOTICED_MS
"""How long an election waits for an absence that explains it. An absence can be noticed after its start, too."""
_CLOSED_NOTICED_MS = 1_000
"""Shards can elect new leaders this long before the end of the stream of their node arrives."""
_RESTART_MS = 15_000
"""A new process that connects within this time is a restart."""
_KEPT_MS = 30_000
"""An absence that has ended can join an incident for this time."""
_ELECTION_MS = 10_000
"""Elections this long after a restart still replace the old process."""
_LATE_MS = 1_000
"""A report that arrives this late was made while the stream of its node was away."""
_MAX_LINKS = 200
"""An absence stops collecting broken links at this number, because each keyframe stores them."""
_MAX_HANDOVERS = 65_536
"""Enough for one election in each shard of the largest cluster, ``Shards.MAX_SHARDS``."""


class Milestone(msgspec.Struct, array_like=True, frozen=True):
    """A point in the history of an absence, such as the end of the stream, or the return of the node.

    :ivar kind: a kind of absence, a way in which one ends, ``REFUSING``, or ``elected``.
    :ivar position: the position after the window that shows it.
    """

    kind: str
    at_ms: int
    position: Position


class Absence(msgspec.Struct, array_like=True, eq=False):
    """A time in which a node is not up.

    :ivar number: identifies it within the log.
    :ivar incarnation: that of the process that went away.
    :ivar kind: ``CLOSED``, ``SILENT`` or ``SUSPECTED`` while the node is not reporting; else its verdict.
    :ivar milestone_by_kind: when it first got each kind that it has had; in order.
    :ivar end: how it ended, such as ``BACK``; ``None`` while it lasts.
    :ivar new_leaders: the shards that have elected another leader in place of the node, each with that leader.
    :ivar elected: the last of these elections.
    :ivar links: who could not reach whom in this time, from Swim's reports about the node and by the node.
    :ivar incident: the id of the open incident that it belongs to.
    """

    number: int
    node: int
    incarnation: int | None
    since_ms: int
    kind: str
    milestone_by_kind: dict[str, Milestone] = {}
    end: Milestone | None = None
    new_leaders: dict[int, int] = {}
    elected: Milestone | None = None
    links: set[Link] = set()
    incident: str | None = None

    def has_been(self, kind: str) -> bool:
        """Return whether it has had this kind at any time."""
        return kind in self.milestone_by_kind

    def has_ended_as(self, kind: str) -> bool:
        """Return whether it has ended in this way, such as ``BACK``."""
        return self.end is not None and self.end.kind == kind

    def end_ms(self, now_ms: int) -> int:
        """Return when it ended; ``now_ms`` while it lasts."""
        return self.end.at_ms if self.end else now_ms

    @property
    def milestones(self) -> list[Milestone]:
        """The milestones before its end, in order."""
        return list(self.milestone_by_kind.values())

    @property
    def failed_ms(self) -> int:
        """When the node closed its stream, if it has; else ``since_ms``. They differ if it was partitioned first."""
        if self.has_been(CLOSED):
            return self.milestone_by_kind[CLOSED].at_ms
        return self.since_ms

    @property
    def span(self) -> Span:
        """Its start and its end. The end is ``None`` while it lasts."""
        end_ms = self.end.at_ms if self.end else None
        return self.since_ms, end_ms

    @property
    def is_restart(self) -> bool:
        """Whether a new process of the node has connected within seconds."""
        return self.end is not None and self.end.kind == NEW_PROCESS and self.end.at_ms - self.since_ms <= _RESTART_MS

    @property
    def was_only_partitioned(self) -> bool:
        """Whether it has had no other kind than ``PARTITIONED``. Gossip alone can cause this."""
        return self.milestone_by_kind.keys() == {PARTITIONED}

    @property
    def has_own_reports(self) -> bool:
        """Whether the node has reported others in this time, which shows that it was running."""
        return any(reporter == self.node for reporter, _ in self.links)


class Handover(NamedTuple):
    """An election in which a shard got another leader.

    :ivar former: the node that led it before.
    :ivar election: when it happened.
    """

    shard: int
    former: int
    leader: int
    election: Milestone


class Absences:
    """The newest absence of each node, while it lasts and shortly after.

    :ivar newest: by node.
    :ivar handovers: the recent ones that no absence explains yet.
    :ivar count: the number of absences so far.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.newest: dict[int, Absence] = {}
        self.handovers: deque[Handover] = deque(maxlen=_MAX_HANDOVERS)
        self.count = 0
        self._cluster = cluster

    def of_nodes(self, nodes: Iterable[int]) -> list[Absence]:
        """Return the newest absence of each of these nodes that has one."""
        return [self.newest[node] for node in nodes if node in self.newest]

    def restore(self, count: int, newest: Iterable[Absence], handovers: Iterable[Handover]) -> None:
        """Restore the attributes from a keyframe."""
        self.count = count
        self.newest = {absence.node: absence for absence in newest}
        self.handovers.extend(handovers)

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
            elif status.leader is not None and before is not None:
                self._process_leader(status, before)

        # A new absence may explain elections that came before it was noticed.
        if self.count != count_before:
            unexplained = list(self.handovers)
            self.handovers.clear()
            for handover in unexplained:
                self._assign(handover)

        for report in cluster.members.reports.of_window:
            self._add_link(report)

    def _remove_old(self) -> None:
        now_ms = self._cluster.time.now_ms
        for absence in list(self.newest.values()):
            if absence.end_ms(now_ms) < now_ms - _KEPT_MS:
                del self.newest[absence.node]
        while self.handovers and self.handovers[0].election.at_ms < now_ms - _HANDOVER_KEPT_MS:
            self.handovers.popleft()

    def _milestone(self, kind: str, at_ms: int | None = None) -> Milestone:
        """Return a milestone that the current window shows. ``at_ms`` is ``None`` if it happens now."""
        time = self._cluster.time
        if at_ms is None:
            at_ms = time.now_ms
        return Milestone(kind, at_ms, time.position)

    # Nodes.

    def _process_node(self, status: NodeStatus) -> None:
        """Start, change or end the absence of a node."""
        kind = _kind_of(status)
        if kind is not None:
            self._process_away(status, kind)
            return
        absence = self._lasting_absence(status.node)
        # That the daemon has ended the stream does not show that the node is back.
        is_undecided = status.stream == INTERRUPTED and status.state != FORGOTTEN
        if absence is not None and not is_undecided:
            absence.end = self._milestone(self._end_of(absence, status))

    def _process_away(self, status: NodeStatus, kind: str) -> None:
        """Start or continue the absence of a node whose status shows this kind."""
        member = self._cluster.members[status.node]
        away_ms = member.away_ms
        # A partitioned node still sends data, and an interrupted stream does not show when its node went away.
        if away_ms is None or status.stream == INTERRUPTED:
            away_ms = status.changed_ms

        absence = self._lasting_absence(status.node)
        if absence is None:
            absence = self._start(status.node, kind, away_ms)
            absence.links.update(self._earlier_links(status.node))
        elif absence.incarnation not in (None, member.incarnation):
            # A new process has connected, and is not up either.
            absence.end = self._milestone(NEW_PROCESS)
            absence = self._start(status.node, kind, away_ms)
        absence.kind = kind
        absence.since_ms = min(absence.since_ms, away_ms)

        if status.stream in (CLOSED, SILENT) and kind != LEFT:
            absence.milestone_by_kind.setdefault(status.stream, self._milestone(status.stream, away_ms))
        # The milestone of a partition already says that Swim suspects the node.
        has_milestone = absence.has_been(kind) or (kind == SUSPECTED and absence.has_been(PARTITIONED))
        if not has_milestone:
            absence.milestone_by_kind[kind] = self._milestone_of_new_kind(absence, status, away_ms)

    def _lasting_absence(self, node: int) -> Absence | None:
        absence = self.newest.get(node)
        if absence is None or absence.end is not None:
            return None
        return absence

    def _start(self, node: int, kind: str, since_ms: int) -> Absence:
        self.count += 1
        absence = Absence(self.count, node, self._cluster.members.incarnation(node), since_ms, kind)
        self.newest[node] = absence
        return absence

    def _milestone_of_new_kind(self, absence: Absence, status: NodeStatus, away_ms: int) -> Milestone:
        """Return the milestone for the kind that an absence has just got."""
        members = self._cluster.members
        confirmations_ms = []
        if absence.kind in (DEAD, UNREACHABLE):
            reports = members.reports.about(absence.node).values()
            confirmations_ms = [report.since_ms for report in reports if report.state == CONFIRMED]
        # The first milestone is at the start of the absence. A later one is when Swim or the daemon noticed the change.
        if absence.milestone_by_kind:
            noticed_ms = min(confirmations_ms, default=status.changed_ms)
            at_ms = max(noticed_ms, absence.since_ms)
        else:
            at_ms = away_ms
        is_refusing = absence.kind == DEAD and not confirmations_ms and members[absence.node].is_seen_from_outside
        return self._milestone(REFUSING if is_refusing else absence.kind, at_ms)

    def _end_of(self, absence: Absence, status: NodeStatus) -> str:
        """Return the way in which an absence ends with this status."""
        members = self._cluster.members
        if status.state == FORGOTTEN:
            former = members.former.get(status.node)
            return REMOVED if former and former.by_operator else EXPIRED
        if status.stream != TALKING:
            return BACK if status.state == "alive" else _UNKNOWN
        is_same_process = absence.incarnation in (None, members.incarnation(status.node))
        return BACK if is_same_process else NEW_PROCESS

    # Elections.

    def _process_leader(self, status: ShardStatus, before: ShardStatus) -> None:
        former = before.latest_leader
        if former is not None and status.leader is not None and former != status.leader:
            self._assign(Handover(status.shard, former, status.leader, self._milestone("elected")))

    def _assign(self, handover: Handover) -> None:
        """Add a handover to the absence of its former leader, or keep it for an absence that is noticed later."""
        absence = self.newest.get(handover.former)
        if absence is not None and _explains_election(absence, handover.election.at_ms):
            absence.new_leaders[handover.shard] = handover.leader
            absence.elected = handover.election
        else:
            self.handovers.append(handover)

    # Reports of Swim.

    def _earlier_links(self, node: int) -> list[Link]:
        """Return the links that were already reported as broken when a node went away, by others or by itself."""
        members = self._cluster.members
        reports = list(members.reports.about(node).values())
        # That it still misses a node that has ended or left long ago shows no partition.
        reports += [report for report in members.reports.by(node).values() if members.liveness(report.node) != GONE]
        return [(report.reporter, report.node) for report in reports[:_MAX_LINKS]]

    def _add_link(self, report: Report) -> None:
        """Add a report to the absences of its two nodes, unless these had ended when it was made."""
        is_late = self._cluster.time.now_ms - report.since_ms > _LATE_MS
        for node in (report.node, report.reporter):
            absence = self.newest.get(node)
            if absence is None or len(absence.links) >= _MAX_LINKS:
                continue
            if absence.end and absence.end.at_ms <= report.since_ms:
                continue
            # A process that was frozen misses the others when it continues. That shows no partition. A late report
            # does, because the node made it while it was silent.
            may_have_been_frozen = node != report.node and absence.has_been(SILENT) and not is_late
            if not may_have_been_frozen:
                absence.links.add((report.reporter, report.node))


def current_links(members: Members, absences: Iterable[Absence]) -> frozenset[Link]:
    """Return the broken links between the nodes that are partitioned now and those that send data."""
    links: set[Link] = set()
    for absence in absences:
        if absence.kind == PARTITIONED and absence.end is None:
            node = absence.node
            links.update((other, node) for other in members.reports.about(node) if members.is_talking(other))
            links.update((node, other) for other in members.reports.by(node) if members.is_talking(other))
    return frozenset(links)


def _kind_of(status: NodeStatus) -> str | None:
    """Return the kind of absence that a status shows; ``None`` if it shows none."""
    if status.state == FORGOTTEN or status.verdict == UP:
        return None
    if status.verdict != NOT_REPORTING:
        return status.verdict
    if status.stream == CLOSED:
        return CLOSED
    if status.state == "suspect":
        return SUSPECTED
    # A node has a name if it has published, or if a watched node lists it. Of any other node, no data is expected.
    is_data_expected = status.name is not None
    if is_data_expected and status.stream != INTERRUPTED:
        return SILENT
    return None


def _explains_election(absence: Absence, elected_ms: int) -> bool:
    """Return whether an election at this time has replaced the node because it was away."""
    first_kind = next(iter(absence.milestone_by_kind), None)
    delay_ms = _CLOSED_NOTICED_MS if first_kind in (CLOSED, LEFT) else NOTICED_MS
    if elected_ms < absence.since_ms - delay_ms:
        return False
    if absence.end is None:
        return True
    return absence.is_restart and elected_ms <= absence.end.at_ms + _ELECTION_MS
