"""Decides to which incident a problem belongs, and opens and merges incidents.

A new problem looks for related incidents in an index of their subjects and times. It joins the oldest one that fits,
and the others that fit are merged into this one. ``docs/reference/incidents.md``, "Which findings belong together",
lists the rules.

A problem is a node or shard for which the condition of a rule holds, and an absence is a time in which a node is not
up. The ``Record`` of an open incident has both.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from msgspec.structs import replace

from vizd.incidents.absences import Absence, Absences
from vizd.incidents.record import CRITICAL, Problem, Record
from vizd.insight.cases import CaseChange
from vizd.insight.rule import Rule
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.status import PARTITIONED, UNREACHABLE, ShardStatus

__all__ = ["Groups"]

_TOGETHER_MS = 30_000
"""Problems of one kind that start within this time are one incident."""
_NOTICED_LATE_MS = 5_000
"""A node can explain the problem of a shard that started this long before, because its failure is noticed later."""
_LONG_WARNING_MS = 120_000
"""A critical problem that starts this long after a warning is news, and gets an incident of its own."""
_RISK_NOTICED_MS = 10_000
"""A shard is seen to be at risk at most this long after its trouble started."""
_MAX_SUSPECTS = 16
"""If the replicas of a shard are not known, any node that is away can explain its problem. At most so many count."""
_NEVER_MS = 2**63

_CaseId = tuple[str, str]
"""The name of a rule, and the key of one of its cases."""


# Finding the related incidents.

_Key = tuple[Literal["kind", "node", "shard", "explains", "suspect"], int | str]
"""What an incident is about:

- ``("kind", name)``: a kind of problem.
- ``("node", number)``, ``("shard", number)``: the subject of a problem or an absence.
- ``("explains", node)``: a failure of this node that can cause problems of its shards.
- ``("suspect", node)``: a problem of a shard that a failure of this node could explain.
"""
_ABSENCE: _Key = ("kind", "absence")
_PARTITION: _Key = ("kind", "partition")
_OUTAGE: _Key = ("kind", "outage")


class _Query(NamedTuple):
    """Asks for the incidents that have a key within a range of times."""

    key: _Key
    from_ms: int = 0
    to_ms: int = _NEVER_MS


class _Index:
    """The open incidents by what they are about. Each key has the first and the last time at which that started."""

    def __init__(self) -> None:
        self._spans: dict[_Key, dict[Record, tuple[int, int]]] = {}

    def add_problem(self, record: Record, problem: Problem) -> None:
        keys = [_kind_key(problem)]
        keys += [("suspect", node) for node in problem.suspects]
        if problem.node is not None:
            keys.append(("node", problem.node))
            if problem.traits.explains_shards:
                keys.append(("explains", problem.node))
        elif problem.shard is not None:
            keys.append(("shard", problem.shard))
        self._add(record, keys, problem.from_ms)

    def add_absence(self, record: Record, absence: Absence) -> None:
        self._add(record, [("node", absence.node), ("explains", absence.node)], absence.since_ms)
        # The next node of a rolling restart waits for this one, so it goes away soon after the end.
        if absence.end and absence.is_restart:
            self._add(record, [_ABSENCE], absence.end.at_ms)
        if absence.has_been(PARTITIONED) or absence.has_been(UNREACHABLE):
            self._add(record, [_PARTITION], absence.since_ms)

    def _add(self, record: Record, keys: Iterable[_Key], at_ms: int) -> None:
        for key in keys:
            spans = self._spans.setdefault(key, {})
            first_ms, last_ms = spans.get(record, (at_ms, at_ms))
            spans[record] = (min(first_ms, at_ms), max(last_ms, at_ms))

    def find(self, queries: Iterable[_Query]) -> list[Record]:
        """Return the incidents that match one of the queries, the oldest first."""
        found = set()
        for key, from_ms, to_ms in queries:
            for record, (first_ms, last_ms) in self._spans.get(key, {}).items():
                if last_ms >= from_ms and first_ms <= to_ms:
                    found.add(record)
        return sorted(found, key=lambda record: (record.from_ms, record.id))


def _kind_key(problem: Problem) -> _Key:
    if problem.traits.is_absence:
        return _ABSENCE
    if problem.traits.is_outage:
        return _OUTAGE
    # No sentence could list several other subjects, such as addresses. So each is a kind of its own.
    if problem.node is None and problem.shard is None:
        return "kind", f"{problem.rule}/{problem.key}"
    return "kind", problem.rule


def _queries(problem: Problem, absences: Iterable[Absence]) -> Iterator[_Query]:
    """Yield the queries for the incidents that are related to a problem and its absences."""
    at_ms = problem.from_ms
    yield _Query(_kind_key(problem), from_ms=at_ms - _TOGETHER_MS, to_ms=at_ms + _TOGETHER_MS)
    for absence in absences:
        yield _Query(("node", absence.node))
        # Gossip spreads the suspicions of a partition to nodes that are well.
        if absence.kind == PARTITIONED:
            yield _Query(_PARTITION)
    if problem.node is not None:
        yield _Query(("node", problem.node))
        if problem.traits.shows_outage:
            yield _Query(("suspect", problem.node))
        elif problem.traits.explains_shards:
            yield _Query(("suspect", problem.node), from_ms=at_ms - _NOTICED_LATE_MS)
    elif problem.shard is not None:
        yield _Query(("shard", problem.shard))
        for node in problem.suspects:
            yield _Query(("explains", node), to_ms=at_ms + _NOTICED_LATE_MS)


# Choosing among them.


def _fitting(related: Sequence[Record], problem: Problem, absences: Sequence[Absence]) -> list[Record]:
    """Return those of the related incidents that a problem may join.

    An incident keeps its start, and may keep its name. So a new outage must not disappear in an old warning.
    """
    related = [record for record in related if _can_continue(record, problem, absences)]
    oldest_ms = problem.from_ms - _LONG_WARNING_MS
    long_warnings = [record for record in related if record.severity != CRITICAL and record.from_ms < oldest_ms]
    if problem.traits.severity == CRITICAL or any(record.severity == CRITICAL for record in related):
        # The warning about a node that is away becomes critical with it, however long it has lasted.
        getting_worse = {absence.incident for absence in absences}
        left_out = [record for record in long_warnings if record.id not in getting_worse]
    elif problem.traits.is_absence:
        # It may be the first sign of an outage, which a long warning about something else must not name.
        left_out = [record for record in long_warnings if not record.absences]
    else:
        left_out = []
    return [record for record in related if record not in left_out]


def _can_continue(record: Record, problem: Problem, absences: Sequence[Absence]) -> bool:
    """Return whether a problem may join an incident, as far as the end of the incident is concerned.

    A critical incident that only waits for its end is continued by the same kind of failure, and by nothing else.
    """
    if record.severity != CRITICAL or record.quiet_ms is None or record.has_worst_problem:
        return True
    if problem.traits.severity != CRITICAL:
        # If another warning becomes critical in time, its incident is merged with this one then.
        return _is_part_of_loop(record, problem)
    is_part_of_recovery = problem.from_ms <= record.quiet_ms + _NOTICED_LATE_MS
    # Either both are about nodes that are away, or neither is.
    is_same_kind = bool(absences) == bool(record.absences)
    return is_part_of_recovery or is_same_kind


def _is_part_of_loop(record: Record, problem: Problem) -> bool:
    """Return whether a problem is the restart loop of a node that was away in an incident, or one more crash in it."""
    if problem.traits.explains_absence:
        return any(absence.node == problem.node for absence in record.absences)
    is_explained = any(other.traits.explains_absence and other.node == problem.node for other in record.lasting)
    return problem.traits.is_absence and is_explained


class Groups:
    """The open incidents.

    :ivar records: by id, the oldest first.
    :ivar merged: the incidents that have become a part of others since the caller cleared this list, each with the id
        of the other one.
    :cvar MAX_OF_RULE: one rule can have opened at most this many of them. Its further problems join the newest one.
    """

    MAX_OF_RULE = 10

    def __init__(self, cluster: Cluster, absences: Absences, closes_after_ms: int) -> None:
        """
        :param closes_after_ms: for this time after its end, a problem still brings related ones into its incident.
        """
        self.records: dict[str, Record] = {}
        self.merged: list[tuple[Record, str]] = []
        self._cluster = cluster
        self._absences = absences
        self._closes_after_ms = closes_after_ms
        self._lasting: dict[_CaseId, tuple[Record, Problem]] = {}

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
                problem.finding = case.finding_id
                problem.values = case.values
                problem.has_ceased = case.has_ceased(now_ms)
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
        problem.to_ms = max(ended_ms, problem.from_ms)
        problem.end = end
        problem.end_position = self._cluster.time.position
        record.rules[problem.rule] -= 1

    def add_problems(self, problems: Iterable[Problem], now_ms: int, *, are_left_over: bool = False) -> None:
        """Add new problems to the incidents that they belong to, or open incidents for them.

        :param are_left_over: they have outlasted their incident, whose id may be made from one of their findings. So
            a new incident needs another id.
        """
        index = self._new_index(now_ms)
        all_away_nodes = sorted(node for node, absence in self._absences.newest.items() if absence.end is None)
        away_nodes = all_away_nodes[:_MAX_SUSPECTS]
        for problem in problems:
            absences = self._prepare(problem, away_nodes)
            related = index.find(_queries(problem, absences))
            fitting = _fitting(related, problem, absences)
            if not fitting:
                fitting = [self._open_record(problem, may_use_finding_id=not are_left_over)]
            record, *others = fitting
            for other in others:
                self._merge(record, other)
            record.add_problem(problem)
            self._note_lasting(record, [problem])

            # The index still has the incidents that were merged.
            if others:
                index = self._new_index(now_ms)
            index.add_problem(record, problem)
            for absence in absences:
                if absence.incident is None:
                    record.add_absence(absence)
                    index.add_absence(record, absence)

    def _new_index(self, now_ms: int) -> _Index:
        """Return the index of the problems and absences that last or have ended recently."""
        index = _Index()
        recent_ms = now_ms - self._closes_after_ms
        for record in self.records.values():
            for problem in record.problems:
                if problem.to_ms is None or problem.to_ms >= recent_ms:
                    index.add_problem(record, problem)
            for absence in record.absences:
                if absence.end is None or absence.end.at_ms >= recent_ms:
                    index.add_absence(record, absence)
        return index

    def _note_lasting(self, record: Record, problems: Iterable[Problem]) -> None:
        for problem in problems:
            if problem.to_ms is None:
                self._lasting[problem.rule, problem.key] = (record, problem)

    # What the verdicts know about a new problem.

    def _prepare(self, problem: Problem, away_nodes: Sequence[int]) -> list[Absence]:
        """Give a new problem its suspects and its true start. Return the absences that belong to it.

        :param away_nodes: nodes that are away. They are suspects if the replicas of a shard are not known.
        """
        if problem.shard is not None and problem.node is None:
            return self._prepare_shard_problem(problem, problem.shard, away_nodes)
        if not problem.traits.is_absence or problem.to_ms is not None:
            return []
        # Without a node, the problem is that all nodes are away.
        nodes = self._absences.newest if problem.node is None else [problem.node]
        lasting = [absence for absence in self._absences_of(nodes) if absence.end is None]
        if lasting:
            last_start_ms = max(absence.since_ms for absence in lasting)
            problem.from_ms = min(problem.from_ms, last_start_ms)
        return lasting

    def _prepare_shard_problem(self, problem: Problem, shard: int, away_nodes: Sequence[int]) -> list[Absence]:
        status = self._cluster.statuses.shards.get(shard)
        if status is None:
            return []
        leaders = () if status.latest_leader is None else (status.latest_leader,)
        if not problem.traits.is_outage:
            problem.suspects = leaders
            return []

        # A risk counts from the trouble that has just caused it. Older trouble is an outage that was already known.
        trouble_ms = self._cluster.shards.evidence[shard].trouble_ms
        if status.at_risk and trouble_ms is not None and 0 < problem.from_ms - trouble_ms <= _RISK_NOTICED_MS:
            problem.from_ms = trouble_ms

        needed_nodes = self._needed_nodes(problem, status, away_nodes)
        problem.suspects = tuple(dict.fromkeys([*needed_nodes, *leaders]))
        recent_ms = problem.from_ms - _NOTICED_LATE_MS
        absences = self._absences_of(problem.suspects)
        return [absence for absence in absences if absence.end is None or absence.end.at_ms >= recent_ms]

    def _needed_nodes(self, problem: Problem, status: ShardStatus, away_nodes: Sequence[int]) -> Sequence[int]:
        """Return the nodes whose failure can explain that a shard takes no writes."""
        if status.writes_reason == "no-leader":
            # A replica that has been away for long has not kept the others from an election before.
            long_ago_ms = problem.from_ms - _TOGETHER_MS
            absences = self._absences_of(status.replicas)
            long_away = {absence.node for absence in absences if absence.end is None and absence.since_ms < long_ago_ms}
            return [node for node in status.replicas if node not in long_away]
        if status.shard in self._cluster.shards.incomplete:
            return sorted({*status.replicas, *away_nodes})[:_MAX_SUSPECTS]
        return status.replicas

    def _absences_of(self, nodes: Iterable[int]) -> list[Absence]:
        """Return the newest absence of each of these nodes that has one."""
        newest = self._absences.newest
        return [newest[node] for node in nodes if node in newest]

    # Incidents that open, merge and end.

    def _open_record(self, problem: Problem, *, may_use_finding_id: bool) -> Record:
        """Return a new incident for a problem; or the newest one of its rule, if that has too many."""
        same_rule = [record for record in self.records.values() if record.id.startswith(f"{problem.rule}.")]
        if len(same_rule) >= self.MAX_OF_RULE:
            return same_rule[-1]
        if problem.finding and may_use_finding_id:
            finding_id = problem.finding
        else:
            finding_id = f"{problem.rule}/{problem.key}/{self._cluster.time.position.seq}"
        incident_id = finding_id.replace("/", ".")
        return self.records.setdefault(incident_id, Record(incident_id, problem.from_ms))

    def _merge(self, record: Record, other: Record) -> None:
        """Make ``other`` a part of ``record``."""
        record.include(other)
        del self.records[other.id]
        self._note_lasting(record, other.problems)
        self.merged.append((other, record.id))

    def remove_record(self, record: Record) -> list[Problem]:
        """Remove an incident that has ended. Return copies of its lesser problems that last, for another incident.

        Its absences that last can join another one, too.
        """
        del self.records[record.id]
        left_over = []
        for problem in record.lasting:
            # The copy goes on. The original ends, so that this incident can be described in the past tense.
            left_over.append(replace(problem))
            del self._lasting[problem.rule, problem.key]
            problem.to_ms = max(problem.from_ms, record.quiet_ms or 0)
            record.rules[problem.rule] -= 1
        for absence in record.absences:
            if absence.end is None:
                absence.incident = None
        return left_over

    # Absences that have no finding.

    def adopt_restarts(self) -> None:
        """Add restarts that were too short for a finding to an incident about the restart of another node."""
        absences = self._absences.newest.values()
        restarts = [absence for absence in absences if absence.incident is None and absence.is_restart]
        if not restarts:
            return
        for record in self.records.values():
            if any(absence.is_restart for absence in record.absences):
                for restart in restarts:
                    record.add_absence(restart)
                return

    def adopt_further_failures(self) -> None:
        """If a node has just gone away and a shard stops, add it to the incident about another replica of that shard.

        Its own finding opens only after some seconds. The notification about the outage must name it already.
        """
        statuses = self._cluster.statuses
        if not (statuses.shards_at_risk or statuses.stopped_count):
            return
        for absence in self._absences.newest.values():
            if absence.end is None and absence.incident is None:
                record = self._record_about_absence_of(self._peers_in_outage(absence.node))
                if record is not None:
                    record.add_absence(absence)

    def _peers_in_outage(self, node: int) -> set[int]:
        """Return the replicas of those shards of a node that take no writes, or probably none."""
        peers: set[int] = set()
        for shard in self._cluster.shards.of_node(node):
            status = self._cluster.statuses.shards[shard]
            if status.at_risk or status.is_stopped:
                peers.update(status.replicas)
        return peers

    def _record_about_absence_of(self, nodes: Iterable[int]) -> Record | None:
        """Return an incident whose worst problem lasts, and in which one of these nodes is away."""
        for absence in self._absences_of(sorted(nodes)):
            if absence.end is None and absence.incident in self.records:
                record = self.records[absence.incident]
                if record.has_worst_problem:
                    return record
        return None
