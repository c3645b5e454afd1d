"""The status of one node, from its stream and from what the other nodes report about it.

A status has a ``verdict``, such as ``up`` or ``unreachable``. It also has a ``state``, such as ``alive`` or
``suspect``, which puts the verdict in the words of Swim, the failure detector of the nodes.
``docs/reference/verdicts.md`` lists and explains the values of both.
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.nodes.partitions import find_isolated
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED, Reports
from vizd.diagnosis.verdicts.status import (
    ALIVE,
    DEAD,
    ENDED,
    LEFT,
    NEVER_OPENED,
    NOT_REPORTING,
    PARTITIONED,
    SUSPECT,
    TALKING,
    UNREACHABLE,
    UP,
    NodeStatus,
    Statuses,
)
from vizd.diagnosis.verdicts.timings import MAX_CONFIRMING_MS, MAX_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED, FORGOTTEN, INTERRUPTED

__all__ = ["NodeJudge"]

_CONFIRMED_MS = MAX_SUSPECTING_MS + MAX_CONFIRMING_MS
"""Swim confirms a death within this time. A later report has another cause."""
_STATE_BY_VERDICT = {PARTITIONED: SUSPECT, UNREACHABLE: "dead", DEAD: "dead", LEFT: "left"}
"""``NodeStatus.state``, for the verdicts that determine it."""


class NodeJudge:
    """Judges nodes from their evidence, and appends each status that has changed to ``Statuses``."""

    def __init__(
        self, time: LogTime, statuses: Statuses, members: Mapping[int, Member], reports: Reports, labels: Labels
    ) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members
        self._reports = reports
        self._labels = labels
        self._isolated: set[int] = set()
        """The talking nodes on the smaller side of a partition."""
        self._reporters: dict[int, set[int]] = {}
        """For each talking node, the talking nodes that can't reach it; as of the last search."""
        self._smaller_side: set[int] = set()
        """The result of that search."""

    def restore(self) -> None:
        """Restore the partition from the statuses of a keyframe."""
        self._isolated = {node for node, status in self._statuses.nodes.items() if status.verdict == PARTITIONED}

    # Partitions.

    def update_isolated(self) -> set[int]:
        """Find the smaller side of a partition again. Return the nodes whose verdicts may change because of that."""
        isolated_before = self._isolated
        self._isolated = self._find_isolated()
        affected = set()
        for node in isolated_before ^ self._isolated:
            affected.add(node)
            # Its reports count only while it is not isolated.
            affected.update(self._reports.by(node))
        return affected

    def _find_isolated(self) -> set[int]:
        talking = {node for node, member in self._members.items() if member.stream == TALKING and not member.has_left}
        reporters = {node: talking.intersection(self._cut_off_from(node)) for node in talking}
        # The search visits thousands of links, and a confirmation of a suspicion changes none of them.
        if reporters != self._reporters:
            self._reporters = reporters
            self._smaller_side = find_isolated(reporters)
        # When a confirmed node is back, the reports contradict each other for some seconds. They isolate nobody new.
        is_healing = any(self._members[node].healed_ms is not None for node in talking)
        isolated = self._judge_witnesses(self._judge_single_links(self._smaller_side))
        return isolated & self._isolated if is_healing else isolated

    def _judge_single_links(self, smaller_side: set[int]) -> set[int]:
        """Return the isolated nodes. Of two that only report each other, both are, unless one has won an election."""
        isolated = set(smaller_side)
        for node in smaller_side:
            pair = {node, *self._reporters[node]}
            involved = {each for each, reporters in self._reporters.items() if reporters & pair or each in pair}
            is_mutual = all(self._reporters[each] == pair - {each} for each in pair)
            if len(involved) == 2 and is_mutual and not pair <= smaller_side:
                losers = {each for each in pair if not self._members[each].has_won}
                isolated = (isolated - pair) | (losers or pair)
        return isolated

    def _judge_witnesses(self, isolated: set[int]) -> set[int]:
        """Return the isolated nodes, without those that nobody misses and that may only have seen others freeze."""
        now_ms = self._time.now_ms
        corrected = set(isolated)
        for witness in (node for node in isolated if not self._reporters[node]):
            missed = [node for node, reporters in self._reporters.items() if witness in reporters]
            evidence = {node: (self._members[node], self._reports.about(node).values()) for node in missed}
            if all(member.may_be_frozen(reports, now_ms) for member, reports in evidence.values()):
                corrected.remove(witness)
                corrected |= {
                    node for node, (member, reports) in evidence.items() if member.seems_frozen(reports, now_ms)
                }
        return corrected

    def _cut_off_from(self, node: int) -> Iterable[int]:
        """Return the nodes whose reports about a talking node show a broken link."""
        may_be_history = self._members[node].awaited_until_ms and node not in self._isolated
        if may_be_history or self._members[node].is_starting(self._time.now_ms):
            return ()
        reporters = self._reports.about(node)
        if not self._members[node].is_behind or node in self._isolated:
            return reporters
        # The node may be dead, while the daemon still reads its old events. So a new partition needs its own report.
        reported = self._reports.by(node)
        return [reporter for reporter in reporters if reporter in reported or reporter in self._isolated]

    # Statuses.

    def update_status(self, node: int) -> None:
        """Judge a node, and store its status if this has changed. Call ``update_isolated`` first.

        A node that is no member any more gets a last status, ``forgotten``.
        """
        now_ms = self._time.now_ms
        before = self._statuses.nodes.get(node)
        if node in self._members:
            status = self._judge(node, before)
            # The time of the change is left out of the comparison.
            has_changed = before is None or replace(before, changed_ms=now_ms) != status
            if has_changed:
                self._statuses.append_status(status)
        elif before is not None:
            self._statuses.append_status(replace(before, state=FORGOTTEN, since_ms=now_ms, changed_ms=now_ms))

    def _judge(self, node: int, before: NodeStatus | None) -> NodeStatus:
        """Return the current status of a member. If the member has turned out dead, also set its ``is_dead``."""
        member = self._members[node]
        # The reports about a talking node count only through ``update_isolated``.
        reported = set() if member.stream == TALKING else self._reported_states(node, before)
        # Reports that may be history add nothing, and take nothing away from what newer ones have shown.
        if member.awaited_until_ms:
            reported &= {before.state} if before else set()
        # The death is stored, so that the node stays dead even if the nodes that have confirmed it go away.
        if member.stream in (CLOSED, ENDED) and CONFIRMED in reported:
            member.is_dead = True
        verdict = self._verdict(node, member, reported)
        state = _state(verdict, member, reported)
        return NodeStatus(
            node=node,
            name=member.name,
            state=state,
            since_ms=self._since_ms(node, state, before),
            verdict=verdict,
            stream=member.stream,
            label=self._labels[node],
            changed_ms=self._time.now_ms,
            watched=member.is_watched,
        )

    def _reported_states(self, node: int, before: NodeStatus | None) -> set[str]:
        """Return ``SUSPECT``, ``CONFIRMED``, both or none, from the reports about a node that count."""
        member = self._members[node]
        is_missed_by_all = member.stream == CLOSED and bool(self._isolated) and self._is_missed_by_all(node)
        # Its own reports, or a renewed confirmation, show that the node ran while it was missed. So a proxy may have
        # closed its stream.
        has_run_while_missed = bool(self._reports.by(node)) or member.has_undecided_confirmation(self._time.now_ms)
        may_be_cut_off = member.may_reconnect and has_run_while_missed
        states = set()
        for report in self._reports.about(node).values():
            # A node that was only cut off when the daemon ended its stream gets the usual time to reconnect.
            if member.stream == INTERRUPTED and report.since_ms < member.heard_ms:
                continue
            reporter = self._members.get(report.reporter)
            is_talking = reporter is not None and reporter.stream == TALKING
            # An isolated node suspects all others, so its reports do not show that one of them is down. A new one does
            # if the stream has just closed, and no side reaches the node.
            is_shared = is_missed_by_all and 0 < report.since_ms - member.stream_ms <= _CONFIRMED_MS
            if is_talking and (is_shared or report.reporter not in self._isolated):
                is_in_doubt = may_be_cut_off and report.since_ms < member.stream_ms
                states.add(SUSPECT if is_in_doubt else report.state)
            # That the daemon has ended the stream of a reporter takes nothing away from what its report has shown.
            elif reporter is not None and reporter.stream == INTERRUPTED and before and before.state == report.state:
                states.add(report.state)
        return states

    def _is_missed_by_all(self, node: int) -> bool:
        """Return whether each talking node reports a node, or has confirmed it before and so no longer probes it."""
        talking = {other for other, member in self._members.items() if member.stream == TALKING and member.reports_swim}
        return talking <= {*self._reports.about(node), *self._members[node].confirmed_ms}

    def _verdict(self, node: int, member: Member, reported: set[str]) -> str:
        """Return the first verdict that applies to a member. ``reported`` is the result of ``_reported_states``."""
        if member.has_left:
            return LEFT
        if member.stream == TALKING:
            return PARTITIONED if node in self._isolated else UP
        if member.is_dead:
            return DEAD
        # A confirmation without a closed stream does not prove a death: the node may be frozen or cut off.
        if CONFIRMED in reported:
            return UNREACHABLE
        return NOT_REPORTING

    def _since_ms(self, node: int, state: str, before: NodeStatus | None) -> int:
        """Return when a member entered a state. A new state dates from the first report that shows it, or from now."""
        left_ms = self._members[node].left_ms
        if left_ms:
            since_ms = left_ms
        elif before is not None and before.state == state:
            since_ms = before.since_ms
        else:
            reported_ms = [report.since_ms for report in self._reports.about(node).values() if report.state == state]
            # While a node is awaited, its first state must not keep the next one from dating from the report.
            unseen_ms = self._members[node].away_ms if before is None else None
            since_ms = min(reported_ms, default=unseen_ms or self._time.now_ms)
        # A report can arrive late, but a state does not start before the previous one.
        earliest_ms = before.since_ms if before else 0
        return max(since_ms, earliest_ms)


def _state(verdict: str, member: Member, reported: set[str]) -> str:
    """Return the ``NodeStatus.state`` for a verdict. ``reported`` has the states of the reports that count."""
    if verdict == UP:
        return ALIVE if member.is_alive else "connected"
    if verdict in _STATE_BY_VERDICT:
        return _STATE_BY_VERDICT[verdict]
    # Only the verdict ``not-reporting`` is left, so any report is a suspicion.
    if reported:
        return SUSPECT
    # A node that has never published is known only through Swim.
    if member.stream == NEVER_OPENED and member.is_alive:
        return ALIVE
    return "disconnected"
