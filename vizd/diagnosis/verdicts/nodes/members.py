"""The members of the cluster: keeps the evidence about each node, and answers questions about it.

During a window, ``stream_marks``, ``swim_events``, ``watch_events`` and ``node_timeouts`` change the evidence. At its
end, ``settle`` has the nodes judged whose evidence has changed.
"""

from collections import Counter
from collections.abc import Iterable, Set
from typing import NamedTuple

from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.absent_nodes import AbsentNodes
from vizd.diagnosis.verdicts.nodes.contests import Contests
from vizd.diagnosis.verdicts.nodes.deaths import Deaths
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS, FormerMember, Member, is_reload
from vizd.diagnosis.verdicts.nodes.node_verdict import NodeJudge
from vizd.diagnosis.verdicts.nodes.partitions import Link
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED, Reachability, Report, Reports, find_reachability
from vizd.diagnosis.verdicts.nodes.sightings import DATING_MS
from vizd.diagnosis.verdicts.status import ALIVE, DEAD, LEFT, SUSPECT, TALKING, UP, NodeStatus, Statuses
from vizd.eventlog.marks import CLOSED, INTERRUPTED, SILENT, PublisherId
from vizd.events.simulations import is_simulated
from vizd.state.coverage import Coverage

__all__ = [
    "APPLYING_MS",
    "GONE",
    "PLANNED_START_MS",
    "SEEN",
    "UNSEEN",
    "VOUCHED",
    "Members",
    "NodeChanges",
]

# The liveness of a node: what its shards can rely on.
SEEN = "seen"
"""It is talking: its stream is open, and messages arrive."""
VOUCHED = "vouched"
"""It has never published, and the other nodes report it as alive through Swim, their failure detector."""
UNSEEN = "unseen"
"""It sends no data, and may run."""
GONE = "gone"
"""Its process has ended. A duplicate, or a process that does not work yet, may have its number."""

APPLYING_MS = 3_000
"""A follower applies and reports a write within this time, unless its events come from a backlog."""
PLANNED_START_MS = 300_000
"""After an orderly stop of all nodes, the others have this long to follow the first. A host needs minutes to boot."""


class NodeChanges(NamedTuple):
    """What a window has changed for the shards.

    :ivar nodes: all shards of these nodes may need a new verdict.
    :ivar reported: Swim events were about these nodes.
    :ivar links: pairs of nodes whose contact has changed. That concerns only the shards that have both.
    """

    nodes: set[int]
    reported: set[int]
    links: set[Link]


class Members:
    """The nodes that have published, or that another node has reported or listed, until they are forgotten.

    :ivar evidence: what is known about each member, by the number of its node.
    :ivar reports: which nodes can't reach which others, according to Swim.
    :ivar contests: who holds the numbers that processes with different names have claimed.
    :ivar deaths: which nodes have ended without a leave, and are not back.
    :ivar labels: the short names of the nodes in sentences.
    :ivar forget_after_ms: a node that is away for this time is removed, unless it is still needed.
    :ivar former: the nodes that were removed in the last ``forget_after_ms``, the oldest first.
    :ivar unpublished: the members that have never published.
    :ivar liveness_counts: the number of members by ``liveness``.
    :ivar absent: which members have probably failed; as of the last ``settle``.
    :ivar have_changed: the last ``settle`` has found changed evidence about a node.
    :cvar MAX_MEMBERS: the most members, as many as the ingest has room for. Beyond it, the node that has been away for
        the longest time is forgotten. ``former`` has the same limit.
    """

    MAX_MEMBERS = 10_000

    def __init__(self, time: LogTime, statuses: Statuses, coverage: Coverage, forget_after_ms: int) -> None:
        self.clock_ahead_ms = coverage.clock_ahead_ms
        self._time = time
        self._statuses = statuses
        self.evidence: dict[int, Member] = {}
        self._liveness: dict[int, str] = {}
        self._to_judge: set[int] = set()
        """The nodes whose evidence has changed in this window."""
        self._reported: set[int] = set()
        self._changed_links: set[Link] = set()
        self.forget_after_ms = forget_after_ms
        self.reports = Reports()
        self.contests = Contests(time, self.evidence)
        self.deaths = Deaths(time, self.evidence, self.contests, on_change=self.reconsider_reported)
        self.labels = Labels()
        self.former: dict[int, FormerMember] = {}
        self.unpublished: set[int] = set()
        self.liveness_counts = Counter[str]()
        self.have_changed = False
        self.absent = AbsentNodes(time, statuses, self.evidence, self.reports)
        self._judge = NodeJudge(time, statuses, self.evidence, self.reports, self.labels)

    def __len__(self) -> int:
        return len(self.evidence)

    def __contains__(self, node: object) -> bool:
        return node in self.evidence

    def __getitem__(self, node: int) -> Member:
        return self.evidence[node]

    # Questions about one node.

    def get(self, node: int) -> Member | None:
        """Return the evidence about a node; ``None`` if it is no member."""
        return self.evidence.get(node)

    def incarnation(self, node: int) -> int | None:
        """Return the incarnation of the newest process of a node; ``None`` if it is not known."""
        member = self.evidence.get(node)
        return member.incarnation if member else None

    def liveness(self, node: int) -> str:
        """Return ``SEEN``, ``VOUCHED``, ``UNSEEN`` or ``GONE``, as of the last ``settle``."""
        return self._liveness.get(node, UNSEEN)

    def is_replaced(self, publisher: PublisherId) -> bool:
        """Return whether a newer process of the node has replaced a publisher, or the node is no member any more."""
        return self.incarnation(publisher.node) != publisher.incarnation

    def is_up(self, node: int) -> bool:
        """Return whether the verdict about a node is ``up``."""
        status = self._statuses.nodes.get(node)
        return status is not None and status.verdict == UP

    def is_confirmed_dead(self, node: int) -> bool:
        """Return whether the verdict about a node is ``dead`` or ``unreachable``."""
        status = self._statuses.nodes.get(node)
        return status is not None and status.state == "dead"

    def is_talking(self, node: int) -> bool:
        """Return whether the stream of a node is open and not silent."""
        member = self.evidence.get(node)
        return member is not None and member.stream == TALKING

    def is_interrupted(self, node: int) -> bool:
        """Return whether the daemon has ended the stream of a node, which still has time to reconnect."""
        member = self.evidence.get(node)
        return member is not None and member.stream == INTERRUPTED

    def is_away(self, node: int) -> bool:
        """Return whether a node is a member, and is missing. See ``Member.is_away``."""
        member = self.evidence.get(node)
        return member is not None and member.is_away

    def may_reconnect(self, node: int) -> bool:
        """Return whether the stream of a node has closed only a moment ago."""
        member = self.evidence.get(node)
        return member is not None and member.may_reconnect

    def is_watched(self, node: int) -> bool:
        """Return whether a watcher publishes for a node."""
        member = self.evidence.get(node)
        return member is not None and member.is_watched

    def is_still_reached(self, node: int) -> bool:
        """Return whether a node sends no data, but the others seem to reach it. See ``Member``."""
        member = self.evidence.get(node)
        return member is not None and member.is_still_reached

    def seems_frozen(self, node: int) -> bool:
        """Return whether a node counts as talking, but has sent nothing since the others began to miss it."""
        member = self.evidence.get(node)
        return member is not None and member.seems_frozen(self.reports.about(node).values(), self._time.now_ms)

    def is_awaited(self, node: int) -> bool:
        """Return whether the reports about a node do not count yet, because they may be history."""
        return node in self.evidence and self.evidence[node].awaited_until_ms > 0

    def may_be_partitioned(self, node: int) -> bool:
        """Return whether a node is up, and an old confirmation would explain that it reports no writes."""
        member = self.evidence.get(node)
        if member is None or not member.has_undecided_confirmation(self._time.now_ms):
            return False
        return self.is_up(node) and not member.is_behind

    def has_open(self, node: int, seen_s: int) -> bool:
        """Return whether a node still has a shard open that it once reported. Only a restart closes a shard.

        :param seen_s: the second in which the node last reported the shard.
        """
        member = self.evidence.get(node)
        if member is None or not member.is_restart:
            return True
        return seen_s >= member.process_ms // 1_000

    # Questions about several nodes.

    def simulated_nodes(self) -> list[int]:
        """Return the members that are simulated, in order."""
        return sorted(node for node, member in self.evidence.items() if is_simulated(member.incarnation))

    @property
    def are_all_down(self) -> bool:
        """Whether there are members, and all are probably down. A node that may still reconnect is not."""
        return bool(self.evidence) and len(self.absent.probably_down) == len(self.evidence)

    @property
    def are_of_ended_simulation(self) -> bool:
        """Whether some members have published, all of these are simulated, and none is talking."""
        published = [member for member in self.evidence.values() if member.incarnation is not None]
        have_ended = all(is_simulated(member.incarnation) and member.stream != TALKING for member in published)
        return bool(published) and have_ended

    @property
    def unwatched(self) -> set[int]:
        """The members that are known only from the lists of watched nodes, and whose address is not known."""
        # A node that has never published gets its name only from such a list.
        listed = [node for node in self.unpublished if self.evidence[node].name is not None]
        return {node for node in listed if self.evidence[node].address is None}

    def planned_start_ends_ms(self, nodes: Iterable[int]) -> int | None:
        """If some nodes had all left in order, and only a part of them is back: return when the others are overdue."""
        members = [self.evidence[node] for node in nodes if node in self.evidence]
        returned = [member for member in members if not member.has_left]
        if not 0 < len(returned) < len(members):
            return None
        last_stop_ms = max(member.left_ms or member.former_left_ms or NEVER_MS for member in members)
        # After a pause of the daemon, a node connects late. If it ran before the others left, they were never all away.
        if any(member.running_since_ms < last_stop_ms for member in returned):
            return None
        return min(member.process_ms for member in returned) + PLANNED_START_MS

    def has_report_between(self, one: int, other: int) -> bool:
        """Return whether one of two nodes reports that it can't reach the other."""
        return one in self.reports.about(other) or one in self.reports.by(other)

    def at_address(self, address: str) -> int | None:
        """Return the member that was last watched at an address; ``None`` if there is none."""
        for node, member in self.evidence.items():
            if member.address == address:
                return node
        return None

    def last_away_ms(self, nodes: Iterable[int] | None = None) -> int:
        """Return when the last of these nodes went away; 0 if none is away. ``None`` stands for all members."""
        if nodes is None:
            nodes = self.evidence
        return max((self.evidence[node].away_ms or 0 for node in nodes if node in self.evidence), default=0)

    def reconnect_wait_began_ms(self, nodes: Iterable[int]) -> int:
        """Return when the last of these nodes went away, if its time to reconnect has only just ended; else now."""
        away_ms = self.last_away_ms(nodes)
        # ``node_timeouts`` looks once a second, so it has noticed the end of that time only since its last look.
        return away_ms if is_reload(away_ms, self._time.now_ms - 1_000) else self._time.now_ms

    def talking_since_ms(self, nodes: Iterable[int]) -> list[int]:
        """Return when each of these nodes last started talking, without those that are not talking now."""
        return [self.evidence[node].stream_ms for node in nodes if self.is_talking(node)]

    def reachability(self) -> Reachability:
        """Return who can't reach whom. Nodes that have left are omitted."""
        return find_reachability(self._statuses.nodes.values(), self.reports)

    # Changes of the evidence that concern more than one ``Member``.

    def reconsider_node(self, node: int) -> None:
        """Make the next ``settle`` judge a node. Call it after a change of its ``Member`` that a verdict depends on."""
        self._to_judge.add(node)

    def reconsider_reported(self, node: int) -> None:
        """Make the next ``settle`` judge a node after a Swim event, but all its shards only if its status changes."""
        self._reported.add(node)

    def reconsider_link(self, reporter: int, node: int) -> None:
        """Have the shards judged that have both nodes. Call ``reconsider_reported``, too."""
        self._changed_links.add((reporter, node))

    def set_process(self, node: int, member: Member) -> None:
        """Replace the evidence about a member, because a new process of its node has started to publish."""
        self.evidence[node] = member
        self.unpublished.discard(node)
        self._to_judge |= self.labels.set_name(node, member.name)

    def set_name(self, node: int, name: str) -> None:
        """Set the name of a member. This can also change the labels of others with a similar name."""
        self.evidence[node].name = name
        self._to_judge |= self.labels.set_name(node, name)

    def set_stream(self, node: int, stream: str) -> None:
        """Set the state of a member's stream to one of ``status.STREAMS``, and update its ``away_ms``."""
        now_ms = self._time.now_ms
        member = self.evidence[node]
        member.stream = stream
        member.stream_ms = now_ms
        member.may_reconnect = stream == CLOSED and not member.is_watched
        if stream == TALKING:
            member.gap_from_ms = member.heard_ms
            member.away_ms = None
            member.followed_ms = 0
        elif stream == SILENT:
            # The node went away with its last message, and the silence is noticed only now.
            member.away_ms = now_ms - SILENCE_MS
        else:
            member.away_ms = now_ms
        self._to_judge.add(node)
        # Its reports about others count only while it is talking.
        self._to_judge.update(self.reports.by(node))

    def note_write(self, node: int, leader: int | None, at_ms: int) -> None:
        """Record that a replica has applied a write. If its leader sends no data, this shows that the leader works."""
        if node in self.evidence:
            self.note_work(node, at_ms)
        if leader not in self.evidence or self._time.now_ms - at_ms > APPLYING_MS:
            return
        followed = self.evidence[leader]
        if followed.away_ms is not None and at_ms > followed.away_ms + APPLYING_MS:
            if not followed.followed_ms:
                self.reconsider_node(leader)
            followed.followed_ms = at_ms

    def note_work(self, node: int, at_ms: int) -> None:
        """Record that a member has applied or stored a write. That ends the confirmations that were renewed."""
        member = self.evidence[node]
        if member.missed_by and not member.written_ms:
            self.overrule_links(node, member.missed_by, before_ms=member.process_ms)
        member.written_ms = at_ms
        if node in self.deaths.by_node:
            self.deaths.note_activity(node, at_ms)
            # A start can store something before it fails. But a node without Swim may never show more.
            if not member.reports_swim:
                self.deaths.note_teamwork(node)

    def end_waits(self) -> list[int]:
        """If all awaited nodes have had their time, let the reports count that are no history. Return these nodes."""
        awaited = {node: member for node, member in self.evidence.items() if member.awaited_until_ms}
        # A part of the reports would show the wrong sides of a partition.
        if any(member.awaited_until_ms > self._time.now_ms for member in awaited.values()):
            return []
        for node, member in awaited.items():
            self.reconsider_node(node)
            # In a partition that lasts, both nodes restate a report. A process that has started since has none.
            older = [report for report in self.reports.about(node).values() if report.since_ms < member.process_ms]
            # A report of a node in ``missed_by`` was renewed, and stays too.
            kept_reporters = {*self.reports.by(node), *member.missed_by}
            one_sided = [report for report in older if report.reporter not in kept_reporters]
            self.reports.end(one_sided, self._time.now_ms)
            member.end_wait(confirmed_by={report.reporter for report in one_sided if report.state == CONFIRMED})
        return list(awaited)

    def renew_confirmations(self, node: int) -> None:
        """Let the confirmations of a node's earlier process count again, because its shards write without it."""
        member = self.evidence[node]
        for reporter in sorted(member.missed_by):
            if reporter in self.evidence and reporter not in self.reports.about(node):
                # The report is dated before the process, because ``note_work`` ends only such reports.
                since_ms = min(member.confirmed_ms.get(reporter, NEVER_MS), member.process_ms - 1)
                self.reports.add(Report(reporter=reporter, node=node, state=CONFIRMED, since_ms=since_ms))
                self.reconsider_node(node)

    def end_reports(self, node: int) -> None:
        """End the reports about a node, and its own reports."""
        about_node = self.reports.about(node)
        by_node = self.reports.by(node)
        self._to_judge |= {node, *by_node, *about_node}
        self.reports.end([*about_node.values(), *by_node.values()], self._time.now_ms)

    def overrule_reports(self, nodes: Set[int], before_ms: int) -> None:
        """End the reports from before an instant, since which some nodes have worked together.

        The Swim of NoriKV may never withdraw them. If one of these nodes is up, the others are not isolated any more,
        so their reports with all other nodes that are up end, too.
        """
        is_with_majority = any(self.is_up(node) and not self.is_awaited(node) for node in nodes)
        for node in sorted(nodes):
            is_in_doubt = self.is_awaited(node) or not self.is_up(node)
            if not is_in_doubt or not self.is_talking(node):
                continue
            reached = nodes | set(filter(self.is_up, self.evidence)) if is_with_majority else nodes
            self.overrule_links(node, reached, before_ms)

    def overrule_links(self, node: int, reached: Set[int], before_ms: int) -> None:
        """End the reports from before an instant between a node and those that it has reached since."""
        for other, report in [*self.reports.about(node).items(), *self.reports.by(node).items()]:
            if other in reached and report.since_ms < before_ms:
                self.reports.end([report], self._time.now_ms)
                self.reconsider_reported(report.node)
                self.reconsider_link(report.reporter, report.node)
                reported = self.evidence[report.node]
                if report.state == SUSPECT:
                    reported.overruled_ms = self._time.now_ms
                elif not reported.is_restart:
                    # Otherwise the writes that it has missed before would renew the report.
                    reported.note_reached(report.reporter)

    def end_reports_of_freeze(self, node: int) -> None:
        """End the reports about a node that is back, if they show only that it was frozen. Swim may never do so."""
        member = self.evidence[node]
        if member.stream != TALKING or not member.reports_swim or not member.gap_from_ms:
            return
        # A node that is cut off reports the others, unless it has restarted inside the partition.
        was_cut_off = any(map(self.is_talking, self.reports.by(node))) or bool(member.missed_by)
        was_missed_before = any(report.since_ms < member.gap_from_ms for report in self.reports.about(node).values())
        if not (was_cut_off or was_missed_before):
            self.overrule_links(node, self.evidence.keys(), before_ms=member.stream_ms + DATING_MS)

    def end_start(self, node: int, *, keeps_reports: bool = False) -> None:
        """End the start of a node, if it is starting, and the reports that show only that it had not started yet."""
        member = self.evidence.get(node)
        if member is None or not member.awaits_contact or member.stream != TALKING:
            return
        member.awaits_contact = False
        self.reconsider_reported(node)
        if not keeps_reports:
            self.overrule_links(node, self.evidence.keys(), before_ms=NEVER_MS)

    def doubt_reports(self, node: int) -> None:
        """Turn the reports about a node into doubts, because it has only now got through a start that seemed stuck.

        They show only that it had not started. But it may have started inside a partition, which nobody reports again.
        """
        member = self.evidence[node]
        reports = self.reports.about(node).values()
        if reports:
            confirmed_by = {report.reporter for report in reports if report.state == CONFIRMED}
            member.inherit_doubts(member.missed_by | confirmed_by, is_unproven=True)
            self.end_reports(node)

    # Who is a member.

    def get_or_add(self, node: int) -> Member:
        """Return the evidence about a node. If it is no member, it becomes one."""
        if node in self.evidence:
            return self.evidence[node]
        if len(self.evidence) >= self.MAX_MEMBERS:
            longest_away = min(self.evidence, key=lambda other: self.evidence[other].away_ms or NEVER_MS)
            self.forget(longest_away, by_operator=False)
        self.former.pop(node, None)
        member = self.evidence[node] = Member(stream_ms=self._time.now_ms)
        self.unpublished.add(node)
        self._to_judge |= self.labels.set_name(node, None)
        return member

    def forget(self, node: int, *, by_operator: bool) -> None:
        """Move a member to ``former``, and end the reports by and about it.

        :param by_operator: an operator has asked for this.
        """
        now_ms = self._time.now_ms
        self.end_reports(node)
        self.contests.end(node)
        self.deaths.end(node)
        member = self.evidence.pop(node)
        self.unpublished.discard(node)
        self.former[node] = FormerMember(
            at_ms=now_ms, away_ms=member.away_ms or now_ms, label=self.labels[node], by_operator=by_operator
        )
        self._to_judge |= self.labels.release(node)
        if len(self.former) > self.MAX_MEMBERS:
            oldest = next(iter(self.former))
            self._remove_former(oldest)

    def forget_all(self) -> None:
        """Remove all members. They do not stay in ``former``, so reports about new nodes with their numbers count.

        Their labels remain for the last sentences about them, until ``Labels.drop_released`` is called.
        """
        for node in list(self.evidence):
            self.forget(node, by_operator=False)
        self.former.clear()

    def expire_former(self) -> None:
        """Remove the nodes that have been in ``former`` for ``forget_after_ms``."""
        while self.former:
            oldest = next(iter(self.former))
            if self._time.now_ms - self.former[oldest].at_ms < self.forget_after_ms:
                return
            self._remove_former(oldest)

    def _remove_former(self, node: int) -> None:
        del self.former[node]
        self.labels.set_label(node, None)

    # Verdicts.

    def settle(self) -> NodeChanges:
        """Update the statuses at the end of a window."""
        changes = NodeChanges(self._to_judge, self._reported, self._changed_links)
        self._to_judge = set()
        self._reported = set()
        self._changed_links = set()
        self.have_changed = bool(changes.nodes or changes.reported)
        if not self.have_changed:
            return changes
        for node in sorted(changes.nodes | changes.reported | self._judge.update_isolated()):
            before = self._statuses.nodes.get(node)
            liveness_before = self.liveness(node)
            self._judge.update_status(node)
            self._update_liveness(node)
            if self._statuses.nodes.get(node) is not before or self.liveness(node) != liveness_before:
                changes.nodes.add(node)
        changes.nodes.update(self.absent.judge())
        return changes

    def reconsider_all(self) -> None:
        """Make the next ``settle`` judge all nodes."""
        self._to_judge.update(self.evidence, self._statuses.nodes)

    def _update_liveness(self, node: int) -> None:
        before = self._liveness.pop(node, None)
        if before is not None:
            self.liveness_counts[before] -= 1
        status = self._statuses.nodes.get(node)
        if status is not None:
            liveness = self._liveness[node] = GONE if self.deaths.is_beyond_doubt(node) else _liveness_of(status)
            self.liveness_counts[liveness] += 1

    # Keyframes.

    def rows(self) -> list[tuple[int, Member]]:
        """Return a copy of the evidence, for a keyframe."""
        return [(node, replace(member)) for node, member in self.evidence.items()]

    def restore(self, rows: Iterable[tuple[int, Member]], former: Iterable[tuple[int, FormerMember]]) -> None:
        """Restore the members from a keyframe, after the statuses, the reports and the deaths."""
        self.former.update(former)
        for node, former_member in self.former.items():
            self.labels.set_label(node, former_member.label)
        for node, member in rows:
            self.evidence[node] = member
            self.labels.set_name(node, member.name)
            self._update_liveness(node)
            if member.incarnation is None:
                self.unpublished.add(node)
        self._judge.restore()
        self.absent.restore()


def _liveness_of(status: NodeStatus) -> str:
    """Return ``SEEN``, ``VOUCHED``, ``UNSEEN`` or ``GONE`` for a node with this status."""
    if status.stream == TALKING:
        return SEEN
    if status.verdict in (DEAD, LEFT):
        return GONE
    # A process that ends closes its stream. If it is also suspected, its shards need not wait for the confirmation.
    if status.stream == CLOSED and status.state == SUSPECT:
        return GONE
    if status.state == ALIVE:
        return VOUCHED
    return UNSEEN
