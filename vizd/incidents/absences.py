"""The times in which a node was not up: how its verdict changed, which shards it lost, and how the time ended.

An absence is recorded from its first moment, before any rule has found it. An incident can therefore take it over with
all its steps.
"""

from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from vizd.eventlog.window import CLOSED, INTERRUPTED, SILENT, Position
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

__all__ = ["NOTICED_MS", "REFUSING", "Absence", "Absences", "Handover", "Turn", "current_links"]

REFUSING = "refusing"
"""The kind of the turn in which a node is dead by its watched port alone."""
_RESTART_MS = 15_000
"""A new process that connects within this time is a restart."""
_KEPT_MS = 30_000
"""An absence that has ended can join an incident for this time."""
NOTICED_MS, _CLOSED_NOTICED_MS = 6_000, 1_000
"""Shards can elect new leaders this long before Swim reports a node, or before the end of its stream arrives."""
_ELECTION_MS = 10_000
"""Elections this long after a restart still replace the old process."""
_LATE_MS = 1_000
"""A report that arrives this late was made while the stream of its node was away."""
_MAX_LINKS = 200
"""The number of broken links of a node that are kept."""
_MAX_HANDOVERS = 65_536
"""As ``Shards.MAX_SHARDS``."""


class Turn(msgspec.Struct, array_like=True, frozen=True):
    """Something that has happened to a node.

    :ivar position: the position after the window that shows it.
    """

    kind: str
    at_ms: int
    position: Position


class Absence(msgspec.Struct, array_like=True, eq=False):
    """A time in which a node is not up.

    :ivar number: identifies it within the log.
    :ivar incarnation: that of the process that went away.
    :ivar kind: ``closed``, ``silent`` or ``suspected`` while the node is not reporting; else its verdict.
    :ivar turns: the first change to each kind.
    :ivar end: ``back``, ``new-process``, ``forgotten``, ``expired``, or ``unknown`` if only the reports about the node
        have ended; ``None`` while the absence lasts.
    :ivar new_leaders: the shards that have elected another leader in its place, each with that leader.
    :ivar elected: the last of these elections.
    :ivar links: the reports about the node in this time, and those that it made.
    :ivar incident: the id of the open incident that it belongs to.
    """

    number: int
    node: int
    incarnation: int | None
    since_ms: int
    kind: str
    turns: dict[str, Turn] = {}
    end: Turn | None = None
    new_leaders: dict[int, int] = {}
    elected: Turn | None = None
    links: set[Link] = set()
    incident: str | None = None

    @property
    def began_ms(self) -> int:
        """When what its kind says began: a partitioned node dies when it closes its connection."""
        return self.turns[CLOSED].at_ms if CLOSED in self.turns else self.since_ms

    @property
    def span(self) -> tuple[int, int | None]:
        """Its begin, and its end; ``None`` while it lasts."""
        return self.since_ms, self.end.at_ms if self.end else None

    @property
    def is_restart(self) -> bool:
        """Whether a new process of the node has connected within seconds."""
        return self.end is not None and self.end.kind == "new-process" and self.end.at_ms - self.since_ms <= _RESTART_MS


class Handover(NamedTuple):
    """An election in which a shard got another leader."""

    shard: int
    former: int
    leader: int
    turn: Turn


class Absences:
    """The newest absence of each node, while it lasts and shortly after.

    :ivar newest: by node.
    :ivar handovers: the recent ones whose former leader was not away.
    :ivar count: the number of absences so far.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.newest: dict[int, Absence] = {}
        self.handovers: deque[Handover] = deque(maxlen=_MAX_HANDOVERS)
        self.count = 0
        self._cluster = cluster

    def fold(self) -> None:
        """Process the new statuses and reports of the current window."""
        cluster, time = self._cluster, self._cluster.time
        if time.is_new_second:
            self._remove_old()
        count = self.count
        for status, before in cluster.statuses.of_window:
            if isinstance(status, NodeStatus):
                self.process_node(status)
            elif status.leader is not None and before is not None:
                self._process_leader(status, before)
        if self.count != count:
            handovers = list(self.handovers)
            self.handovers.clear()
            self._assign(handovers)
        for report in cluster.members.reports.of_window:
            self._add_link(report)

    def restore(self, count: int, newest: Iterable[Absence], handovers: Iterable[Handover]) -> None:
        """Restore the attributes from a keyframe."""
        self.count = count
        self.newest = {absence.node: absence for absence in newest}
        self.handovers.extend(handovers)

    def start_from_statuses(self) -> None:
        """Start an absence for each node that is not up now. This is for a keyframe that has no absences."""
        for status in self._cluster.statuses.nodes.values():
            self.process_node(status)

    def _remove_old(self) -> None:
        now_ms = self._cluster.time.now_ms
        for node in [node for node, each in self.newest.items() if each.end and each.end.at_ms < now_ms - _KEPT_MS]:
            del self.newest[node]
        while self.handovers and self.handovers[0].turn.at_ms < now_ms - 2 * NOTICED_MS:
            self.handovers.popleft()

    def _turn(self, kind: str, at_ms: int | None = None) -> Turn:
        time = self._cluster.time
        return Turn(kind, time.now_ms if at_ms is None else at_ms, time.position)

    def process_node(self, status: NodeStatus) -> None:
        """Begin, change or end the absence of a node."""
        members, absence = self._cluster.members, self.newest.get(status.node)
        absence = absence if absence and absence.end is None else None
        kind = _kind_of(status)
        if kind is None:
            if absence is not None and (status.stream != INTERRUPTED or status.state == FORGOTTEN):
                absence.end = self._turn(self._end_of(absence, status))
            return
        member = members[status.node]
        away_ms = status.changed_ms if member.away_ms is None or status.stream == INTERRUPTED else member.away_ms
        if absence is None:
            absence = self.begin(status.node, kind, away_ms)
            absence.links.update(self._earlier_links(status.node))
        elif absence.incarnation not in (None, member.incarnation):  # The new process is not up, either.
            absence.end = self._turn("new-process")
            absence = self.begin(status.node, kind, away_ms)
        absence.kind, absence.since_ms = kind, min(absence.since_ms, away_ms)
        if status.stream in (CLOSED, SILENT) and kind != LEFT:
            absence.turns.setdefault(status.stream, self._turn(status.stream, away_ms))
        if kind not in absence.turns and not (kind == "suspected" and PARTITIONED in absence.turns):
            reports = members.reports.about(status.node).values() if kind in (DEAD, UNREACHABLE) else ()
            at_ms = min((each.since_ms for each in reports if each.state == CONFIRMED), default=status.changed_ms)
            is_refusing = kind == DEAD and not any(each.state == CONFIRMED for each in reports)
            turn_kind = REFUSING if is_refusing and member.is_seen_from_outside else kind
            absence.turns[kind] = self._turn(turn_kind, max(at_ms, absence.since_ms) if absence.turns else away_ms)

    def _earlier_links(self, node: int) -> list[Link]:
        """Return the reports about a node that has just gone away, and its own ones about nodes that may run."""
        members = self._cluster.members
        reports = list(members.reports.about(node).values())
        # That it still misses a node that has ended or left long ago shows no partition.
        reports += [each for each in members.reports.by(node).values() if members.liveness(each.node) != GONE]
        return [(each.reporter, each.node) for each in reports[:_MAX_LINKS]]

    def begin(self, node: int, kind: str, since_ms: int) -> Absence:
        """Begin an absence of a node."""
        self.count += 1
        absence = self.newest[node] = Absence(self.count, node, self._cluster.members.incarnation(node), since_ms, kind)
        return absence

    def _end_of(self, absence: Absence, status: NodeStatus) -> str:
        members = self._cluster.members
        if status.state == FORGOTTEN:
            former = members.former.get(status.node)
            return "forgotten" if former and former.by_operator else "expired"
        if status.stream != TALKING:
            return "back" if status.state == "alive" else "unknown"
        return "back" if absence.incarnation in (None, members.incarnation(status.node)) else "new-process"

    def _process_leader(self, status: ShardStatus, before: ShardStatus) -> None:
        former = before.latest_leader
        if former is not None and status.leader is not None and former != status.leader:
            self._assign([Handover(status.shard, former, status.leader, self._turn("elected"))])

    def _assign(self, handovers: Iterable[Handover]) -> None:
        """Add each handover to the absence of its former leader, or keep it for an absence that is noticed later."""
        for each in handovers:
            absence = self.newest.get(each.former)
            if absence is not None and _is_during(each.turn.at_ms, absence):
                absence.new_leaders[each.shard], absence.elected = each.leader, each.turn
            else:
                self.handovers.append(each)

    def _add_link(self, report: Report) -> None:
        """Add a report to the absences in whose time it was made. A late one can show that a silent node did run."""
        is_late = self._cluster.time.now_ms - report.since_ms > _LATE_MS
        for node in (report.node, report.reporter):
            absence = self.newest.get(node)
            if (
                absence is None
                or len(absence.links) >= _MAX_LINKS
                or (absence.end and absence.end.at_ms <= report.since_ms)
            ):
                continue
            # A process that was frozen misses the others when it continues.
            if node == report.node or is_late or SILENT not in absence.turns:
                absence.links.add((report.reporter, report.node))


def current_links(members: Members, absences: Iterable[Absence]) -> frozenset[Link]:
    """Return the broken links between the nodes that are partitioned now and talking ones."""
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
        return "suspected"
    return SILENT if status.name is not None and status.stream != INTERRUPTED else None


def _is_during(at_ms: int, absence: Absence) -> bool:
    is_prompt = next(iter(absence.turns), None) in (CLOSED, LEFT)
    if at_ms < absence.since_ms - (_CLOSED_NOTICED_MS if is_prompt else NOTICED_MS):
        return False
    return absence.end is None or (absence.is_restart and at_ms <= absence.end.at_ms + _ELECTION_MS)
