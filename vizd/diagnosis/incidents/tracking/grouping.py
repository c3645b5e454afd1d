"""Groups problems into incidents: opens, merges and removes their records.

A problem is a node or shard for which the condition of a rule holds, and an absence is a time in which a node is not
up. The ``Record`` of an open incident has both.

For a new problem, ``suspects`` finds the nodes that can explain it, and ``related`` the incidents that it belongs to.
The problem joins the oldest of these, and the others are merged into that one. If there is none, it opens an incident.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from functools import cache
from typing import NamedTuple

from msgspec.structs import replace

from vizd.diagnosis.findings.case import OVER, CaseChange
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.incidents.response.faults import fault_of
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.absences import Absences
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.incidents.tracking.related import TOGETHER_MS, IncidentIndex, nodes_to_find
from vizd.diagnosis.incidents.tracking.restarts import restarts_before
from vizd.diagnosis.incidents.tracking.suspects import Suspects
from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["Groups", "Merge"]

_CaseId = tuple[str, str]
"""The name of a rule, and the key of one of its cases."""


class Merge(NamedTuple):
    """The id of an incident that has become a part of another one, and the id of that one."""

    part_id: str
    whole_id: str


class Groups:
    """The open incidents.

    :ivar records: by id, in the order in which they were opened.
    :cvar MAX_OF_RULE: one rule can have opened at most this many of the open incidents, so that it does not flood the
        operator. Its further problems join the newest one.
    """

    MAX_OF_RULE = 10

    def __init__(self, cluster: Cluster, absences: Absences, closes_after_ms: int) -> None:
        """
        :param closes_after_ms: for this time after its end, a problem keeps its incident open, and brings related
            problems into it.
        """
        self.records: dict[str, Record] = {}
        self._cluster = cluster
        self._absences = absences
        self._closes_after_ms = closes_after_ms
        self._lasting: dict[_CaseId, tuple[Record, Problem]] = {}
        """The problems that last, each with its incident."""
        self._merges: list[Merge] = []

    def restore(self, records: Iterable[Record]) -> None:
        """Restore the incidents of a keyframe, after the absences."""
        newest_by_number = {absence.number: absence for absence in self._absences.newest.values()}
        for record in records:
            self.records[record.id] = record
            # A keyframe has separate copies. The record needs the objects that ``Absences`` goes on to change.
            record.absences = [newest_by_number.get(absence.number, absence) for absence in record.absences]
            self._note_lasting(record, record.problems)

    def reconcile(self, rules: Iterable[Rule]) -> bool:
        """End and add problems, so that those that last are the ones that the rules have. Return whether any differed.

        They differ after ``restore`` if a rule has been disabled since the keyframe, for example.
        """
        now_ms = self._cluster.time.now_ms
        cases = {(rule.name, case.key): (rule, case) for rule in rules for case in rule.cases.problems()}
        known = set(self._lasting)
        for case_id in sorted(known - cases.keys()):
            self._end_problem(case_id, now_ms, end="")
        new_problems = [Problem.of_case(rule, case) for case_id, (rule, case) in cases.items() if case_id not in known]
        if new_problems:
            self.add_problems(new_problems, now_ms)
        return known != cases.keys()

    # Problems that start and end.

    def process_changes(self, changes: Iterable[tuple[Rule, CaseChange]]) -> None:
        """Process the changes of the problems in the current window."""
        now_ms = self._cluster.time.now_ms
        new_problems: dict[_CaseId, Problem] = {}
        for rule, (case, ended_ms, end) in changes:
            case_id = (rule.name, case.key)
            if case_id not in self._lasting:
                # A problem that starts and ends within one window is left out.
                new_problems.pop(case_id, None)
                if ended_ms is None:
                    new_problems[case_id] = Problem.of_case(rule, case)
            elif ended_ms is None:
                _, problem = self._lasting[case_id]
                problem.follow_case(case, now_ms)
            else:
                self._end_problem(case_id, ended_ms, end)
        if new_problems:
            # Problems of nodes come first, so that those of their shards find them.
            nodes_first = sorted(new_problems.values(), key=lambda problem: problem.node is None)
            self.add_problems(nodes_first, now_ms)

    def _end_problem(self, case_id: _CaseId, ended_ms: int, end: str) -> None:
        """End the problem of a case.

        :param end: how it ended, see ``CaseChange``.
        """
        record, problem = self._lasting.pop(case_id)
        record.end_problem(problem, ended_ms)
        problem.end = end
        problem.end_position = self._cluster.time.position
        if end == OVER and problem.traits.if_disproved:
            record.reduce_problem(problem, problem.traits.if_disproved)

    def add_problems(self, problems: Iterable[Problem], now_ms: int, *, are_left_over: bool = False) -> None:
        """Add new problems to the incidents that they belong to, or open incidents for them.

        :param are_left_over: they have outlasted their incident, whose id may be made from one of their findings. So
            a new incident needs another id.
        """
        suspects = Suspects(self._cluster, self._absences)
        absences_by_problem: dict[Problem, list[Absence]] = {}
        nodes: set[int] = set()
        for problem in problems:
            suspects.complete(problem)
            absences = absences_by_problem[problem] = suspects.absences_of(problem)
            nodes |= nodes_to_find(problem, absences)

        index = self._index(now_ms, nodes)
        for problem, absences in absences_by_problem.items():
            fitting = index.incidents_for(problem, absences)
            # A displaced node usually has an incident already: the warning about its two processes.
            if not fitting or problem.traits.is_displacement:
                related = {*fitting, *self._sharing_outage(problem)}
                fitting = [record for record in self.records.values() if record in related]
            if fitting:
                record = self._merge(fitting)
            else:
                finding_id = None if are_left_over else problem.finding
                record = self._overflow_record(problem.rule) or self._open_record(problem, finding_id)
            record.add_problem(problem)
            self._note_lasting(record, [problem])

            # The old index still has the incidents that were merged.
            if len(fitting) > 1:
                index = self._index(now_ms, nodes)
            index.add_problem(record, problem)
            for absence in absences:
                if absence.incident is None:
                    record.add_absence(absence)
                    index.add_absence(record, absence)
            if problem.shard is not None:
                for node, at_ms in restarts_before(self._cluster, [problem.shard], record.from_ms).items():
                    record.add_restart(node, at_ms)

    def _sharing_outage(self, problem: Problem) -> list[Record]:
        """Return the incident about a failed replica, if shards stop because another one fails while it sends data."""
        if problem.node is None or not (problem.is_failure_of_storage or problem.traits.is_displacement):
            return []
        peers = self._peers_in_outage(problem.node)
        record = self._record_about_absence_of(peers) or _record_about_storage_of(peers, self._failed_storage())
        record = record or self._record_that_has_named(problem)
        return [record] if record else []

    def _note_lasting(self, record: Record, problems: Iterable[Problem]) -> None:
        for problem in problems:
            if problem.to_ms is None:
                self._lasting[problem.rule, problem.key] = (record, problem)

    # Incidents that open, merge and end.

    def _overflow_record(self, rule: str) -> Record | None:
        """Return the newest incident that a rule has opened, if the rule may open no more; else ``None``."""
        opened = [record for record in self.records.values() if record.id.startswith(f"{rule}.")]
        return opened[-1] if len(opened) >= self.MAX_OF_RULE else None

    def _open_record(self, problem: Problem, finding_id: str | None) -> Record:
        """Open an incident for a problem, or return the open one that has its id already.

        The id is made from ``finding_id``, or else from the current position.
        """
        if not finding_id:
            finding_id = f"{problem.rule}/{problem.key}/{self._cluster.time.position.seq}"
        incident_id = finding_id.replace("/", ".")
        return self.records.setdefault(incident_id, Record(incident_id, problem.from_ms))

    def _merge(self, records: Sequence[Record]) -> Record:
        """Return the first of some incidents, after the others have become parts of it."""
        whole, *parts = records
        for part in parts:
            whole.include(part)
            del self.records[part.id]
            self._note_lasting(whole, part.problems)
            self._merges.append(Merge(part_id=part.id, whole_id=whole.id))
        return whole

    def take_merges(self) -> list[Merge]:
        """Return the merges that were not taken yet, in order, each with the incident that remains after all of them.

        An incident that opens and merges in one window is never reported, so no other one may point to it.
        """
        final_ids: dict[str, str] = {}
        for part_id, whole_id in reversed(self._merges):
            final_ids[part_id] = final_ids.get(whole_id, whole_id)
        merges = [Merge(part_id, final_ids[part_id]) for part_id, _ in self._merges]
        self._merges.clear()
        return merges

    def is_over(self, record: Record, now_ms: int) -> bool:
        """Return whether an incident has been quiet for long enough to end."""
        if record.quiet_ms is None or self._cluster.has_just_resumed or self._unproven_returns(record.absences):
            return False
        # A stop of the daemon ends problems for lack of evidence. They need the usual time to show again.
        quiet_ms = self._cluster.time.pause.may_have_lasted_ms(record.quiet_ms)
        return now_ms - quiet_ms >= self._closes_after_ms

    def _unproven_returns(self, absences: Iterable[Absence]) -> list[Absence]:
        """Return those absences that have ended with a start which may still turn out to fail or hang."""
        members = self._cluster.members
        held_dead = (absence for absence in absences if members.deaths.is_held_dead(absence.node))
        return [absence for absence in held_dead if members[absence.node].may_be_starting(self._cluster.time.now_ms)]

    def _index(self, now_ms: int, nodes: Set[int]) -> IncidentIndex:
        index = IncidentIndex(self.records.values(), recent_ms=now_ms - self._closes_after_ms, nodes=nodes)
        for record in self.records.values():
            # The index has taken what it needs of those that last.
            ended = [absence for absence in record.absences if absence.end]
            for absence in self._unproven_returns(ended):
                index.add_absence(record, absence)
        return index

    def remove_record(self, record: Record) -> list[Problem]:
        """Remove an incident that has ended. Return copies of its problems that last, for another incident.

        Its absences that last can join another one, too.
        """
        del self.records[record.id]
        left_over = []
        for problem in record.lasting:
            # The copy goes on. The original ends, so that this incident can be described in the past tense.
            left_over.append(replace(problem, needs_steps=True))
            del self._lasting[problem.rule, problem.key]
            record.end_problem(problem, record.quiet_ms or 0)
        for absence in record.absences:
            if absence.end is None:
                absence.incident = None
        return left_over

    # Absences that have no finding.

    def adopt_restarts(self) -> None:
        """Make one incident of restarts that follow each other, whether or not each was long enough for a finding."""
        now_ms = self._cluster.time.now_ms
        for restart in self._absences.newest.values():
            is_new = restart.incident is None or restart.end_ms(now_ms) == now_ms
            if restart.is_restart and is_new:
                self._adopt_restart(restart)

    def _adopt_restart(self, restart: Absence) -> None:
        own = self.records.get(restart.incident or "")
        for record in self.records.values():
            restarts = [absence for absence in record.absences if absence.is_restart]
            if record is own or not restarts:
                continue
            is_next_node = all(absence.node != restart.node for absence in restarts)
            is_in_turn = restart.since_ms - max(absence.end_ms(0) for absence in restarts) <= TOGETHER_MS
            is_rolling = is_next_node and is_in_turn and not record.has_loop
            if own is None:
                record.add_absence(restart)
            elif is_rolling and record.from_ms <= own.from_ms:
                self._merge([record, own])
            else:
                continue
            # The wait for its end starts again, because a further node may follow.
            if is_rolling:
                record.quiet_ms = None
            return

    def adopt_further_failures(self) -> None:
        """If a node has just gone away and a shard stops, add it to the incident about another replica of that shard.

        Its own finding opens only after some seconds, and is at first a warning with an incident of its own. The
        notification about the outage must name the node already.
        """
        statuses = self._cluster.statuses
        if not (statuses.shards_at_risk or statuses.stopped_count):
            return
        # The search visits all problems, so it must not be repeated for each node.
        failed_storage = cache(self._failed_storage)
        for absence in self._absences.newest.values():
            # It has no peers, so the searches below would find nothing.
            if not self._cluster.shards.has_replicas(absence.node):
                continue
            own = self.records.get(absence.incident or "")
            if absence.end is not None or (own is not None and own.severity == CRITICAL):
                continue
            peers = self._peers_in_outage(absence.node) - {absence.node}
            record = self._record_about_absence_of(peers) or _record_about_storage_of(peers, failed_storage())
            if record is None:
                continue
            if own is None:
                record.add_absence(absence)
            elif record.severity == CRITICAL:
                self._merge([record, own])
                failed_storage.cache_clear()

    def _peers_in_outage(self, node: int) -> set[int]:
        """Return the replicas of those shards of a node that take no writes, or probably none."""
        peers: set[int] = set()
        for shard in self._cluster.shards.of_node(node):
            status = self._cluster.statuses.shards[shard]
            if status.at_risk or status.is_stopped:
                # ``status.replicas`` lacks a process that has not opened the shard.
                peers |= self._cluster.shards.evidence[shard].nodes
        return peers

    def _record_about_absence_of(self, nodes: Iterable[int]) -> Record | None:
        """Return an incident whose worst problem lasts, and in which one of these nodes is away."""
        for absence in self._absences.of_nodes(sorted(nodes)):
            if absence.end is None and absence.incident in self.records:
                record = self.records[absence.incident]
                if record.has_worst_problem:
                    return record
        return None

    def _failed_storage(self) -> dict[Record, set[int | None]]:
        """Return for each incident the nodes whose storage has a critical failure in it."""
        failed_storage = {}
        for record in self.records.values():
            failures = (problem for problem in record.lasting if problem.stops_replicas)
            failed_storage[record] = {problem.node for problem in failures if problem.rule_class.severity == CRITICAL}
        return failed_storage

    def _record_that_has_named(self, problem: Problem) -> Record | None:
        """Return an incident whose page has named the fault of a problem, before that had a finding."""
        fault = fault_of(problem)
        for record in self.records.values():
            is_present = fault not in dict(record.response.known.ends_ms)
            if record.response.known.has(fault) and is_present:
                return record
        return None


def _record_about_storage_of(nodes: Collection[int], failed_storage: Mapping[Record, set[int | None]]) -> Record | None:
    """Return the first incident of ``Groups._failed_storage`` that has one of these nodes."""
    return next((record for record, failed in failed_storage.items() if not failed.isdisjoint(nodes)), None)
