"""Decides to which incident a problem belongs, and opens and merges incidents.

``docs/reference/incidents.md``, "Which findings belong together", lists the rules.
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from vizd.incidents.absences import Absence, Absences
from vizd.incidents.record import CRITICAL, Problem, Record
from vizd.insight.cases import CaseChange
from vizd.insight.rule import Rule
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.status import PARTITIONED, UNREACHABLE, ShardStatus

__all__ = ["Groups"]

_TOGETHER_MS = 30_000
"""Problems of one kind that begin within this time are one incident."""
_NOTICED_LATE_MS = 5_000
"""A node can explain the problem of a shard that began this long before, because its failure is noticed later."""
_LONG_WARNING_MS = 120_000
"""A critical problem that begins this long after a warning is news, and gets an incident of its own."""
_MAX_SUSPECTS = 16
"""The number of nodes that can explain the problem of a shard whose replicas are not known."""
_NEVER_MS = 2**63

_Key = tuple[str, int | str]
_ABSENT = ("kind", "absence")
_PARTITION = ("kind", "partition")
_OUTAGE = ("kind", "outage")


class _Index:
    """The open incidents by what they are about. Each key has the first and the last time at which that began."""

    def __init__(self) -> None:
        self._spans: dict[_Key, dict[Record, tuple[int, int]]] = {}

    def add(self, record: Record, keys: Iterable[_Key], at_ms: int) -> None:
        for key in keys:
            spans = self._spans.setdefault(key, {})
            first_ms, last_ms = spans.get(record) or (at_ms, at_ms)
            spans[record] = min(first_ms, at_ms), max(last_ms, at_ms)

    def add_problem(self, record: Record, problem: Problem) -> None:
        keys: list[_Key] = [_kind_key(problem), *(("suspect", node) for node in problem.suspects)]
        if problem.node is not None:
            keys.append(("node", problem.node))
            if problem.traits.explains_shards:
                keys.append(("explains", problem.node))
        elif problem.shard is not None:
            keys.append(("shard", problem.shard))
        self.add(record, keys, problem.from_ms)

    def add_absence(self, record: Record, absence: Absence) -> None:
        self.add(record, [("node", absence.node), ("explains", absence.node)], absence.since_ms)
        if absence.end and absence.is_restart:  # The next node of a rolling restart waits for this one.
            self.add(record, [_ABSENT], absence.end.at_ms)
        if PARTITIONED in absence.turns or UNREACHABLE in absence.turns:
            self.add(record, [_PARTITION], absence.since_ms)

    def find(self, wanted: Iterable[tuple[_Key, int, int]]) -> list[Record]:
        """Return the incidents that have one of these keys within its range of times, the oldest first."""
        found = {
            record
            for key, from_ms, to_ms in wanted
            for record, (first_ms, last_ms) in self._spans.get(key, {}).items()
            if last_ms >= from_ms and first_ms <= to_ms
        }
        return sorted(found, key=lambda each: (each.from_ms, each.id))


def _kind_key(problem: Problem) -> _Key:
    if problem.traits.is_absence:
        return _ABSENT
    if problem.traits.is_outage:
        return _OUTAGE
    if problem.node is None and problem.shard is None:  # No sentence could list several of these, such as addresses.
        return "kind", f"{problem.rule}/{problem.key}"
    return "kind", problem.rule


def _fitting(related: Sequence[Record], problem: Problem, absences: Sequence[Absence]) -> list[Record]:
    """Return those of the related incidents that a problem can join without giving them, or itself, a wrong name."""
    related = [each for each in related if _can_continue(each, problem, absences)]
    oldest_ms = problem.from_ms - _LONG_WARNING_MS
    long_warnings = [each for each in related if each.severity != CRITICAL and each.from_ms < oldest_ms]
    if problem.traits.severity == CRITICAL or any(each.severity == CRITICAL for each in related):
        # The warning about a node that is away becomes critical with it, however long it has lasted.
        getting_worse = {each.incident for each in absences}
        left_out = [each for each in long_warnings if each.id not in getting_worse]
    elif problem.traits.is_absence:  # It may be the first sign of an outage.
        left_out = [each for each in long_warnings if not each.absences]
    else:
        left_out = []
    return [each for each in related if each not in left_out]


def _can_continue(record: Record, problem: Problem, absences: Sequence[Absence]) -> bool:
    """A critical incident that only waits for its end is continued by the same kind of failure, and by nothing else."""
    if record.severity != CRITICAL or record.quiet_ms is None or record.has_worst_problem:
        return True
    if problem.traits.severity != CRITICAL:
        # If another warning becomes critical in time, its incident is merged with this one then.
        return _is_part_of_loop(record, problem)
    is_of_recovery = problem.from_ms <= record.quiet_ms + _NOTICED_LATE_MS
    return is_of_recovery or bool(absences) == bool(record.absences)


def _is_part_of_loop(record: Record, problem: Problem) -> bool:
    """Return whether a problem explains the absences in an incident, or is one more that is explained."""
    if problem.traits.explains_absence:
        return any(each.node == problem.node for each in record.absences)
    is_explained = any(each.traits.explains_absence and each.node == problem.node for each in record.lasting)
    return problem.traits.is_absence and is_explained


class Groups:
    """The open incidents.

    :ivar records: by id, the oldest first.
    :ivar merged: the incidents that have become a part of others since the caller cleared this list, each with the id
        of the other one.
    :cvar MAX_OF_RULE: the number of open incidents that one rule has opened. Further problems join the newest one.
    """

    MAX_OF_RULE = 10

    def __init__(self, cluster: Cluster, absences: Absences, closes_after_ms: int) -> None:
        """
        :param closes_after_ms: for this time after its end, a problem attracts others.
        """
        self.records: dict[str, Record] = {}
        self.merged: list[tuple[Record, str]] = []
        self._cluster = cluster
        self._absences = absences
        self._closes_after_ms = closes_after_ms
        self._lasting: dict[tuple[str, str], tuple[Record, Problem]] = {}
        """By the rule and the key of the case."""

    def process_changes(self, changes: Iterable[tuple[Rule, CaseChange]]) -> None:
        """Process the changes of the problems in the current window."""
        new: dict[tuple[str, str], Problem] = {}
        for rule, (case, ended_ms, end) in changes:
            key = rule.name, case.key
            if key not in self._lasting:
                new.pop(key, None)
                if ended_ms is None:
                    new[key] = Problem.of_case(rule, case)
            elif ended_ms is None:
                problem = self._lasting[key][1]
                problem.finding, problem.values = case.finding_id, case.values
                problem.has_ceased = case.has_ceased(self._cluster.time.now_ms)
            else:
                self.end_problem(key, ended_ms, end)
        if new:
            # Problems of nodes come first, so that those of their shards find them.
            self.add_problems(sorted(new.values(), key=lambda each: each.node is None), self._cluster.time.now_ms)

    def end_problem(self, key: tuple[str, str], ended_ms: int, end: str) -> None:
        """End the problem of a rule and a case."""
        record, problem = self._lasting.pop(key)
        problem.to_ms, problem.end = max(ended_ms, problem.from_ms), end
        problem.end_position = self._cluster.time.position
        record.rules[problem.rule] -= 1

    @property
    def lasting_keys(self) -> list[tuple[str, str]]:
        """The rule and the key of the case of each problem that lasts."""
        return list(self._lasting)

    def add_problems(self, problems: Iterable[Problem], now_ms: int, *, are_left_over: bool = False) -> None:
        """Add new problems to the incidents that they belong to, or open incidents for them.

        :param are_left_over: they have outlasted their incident, whose id may be made from one of their findings.
        """
        index = self._new_index(now_ms)
        away = sorted(node for node, each in self._absences.newest.items() if each.end is None)[:_MAX_SUSPECTS]
        for problem in problems:
            absences = self._prepare(problem, away)
            related = index.find(self._wanted_keys(problem, absences))
            fitting = _fitting(related, problem, absences)
            record, *others = fitting or [self._open_record(problem, None if are_left_over else problem.finding)]
            for other in others:
                self._merge(record, other)
            record.add_problem(problem)
            if problem.to_ms is None:
                self._lasting[problem.rule, problem.key] = record, problem
            index = self._new_index(now_ms) if others else index
            index.add_problem(record, problem)
            for absence in absences:
                if absence.incident is None:
                    record.add_absence(absence)
                    index.add_absence(record, absence)

    def _prepare(self, problem: Problem, away: Sequence[int]) -> list[Absence]:
        """Add what the verdicts know to a new problem. Return the absences that belong to it.

        :param away: the first nodes that are away. They may have the replicas that are not known.
        """
        if problem.shard is not None and problem.node is None:
            return self._prepare_shard_problem(problem, problem.shard, away)
        if not problem.traits.is_absence or problem.to_ms is not None:
            return []
        lasting = [each for each in self._absences_of(problem.node) if each.end is None]
        if lasting:
            problem.from_ms = min(problem.from_ms, max(each.since_ms for each in lasting))
        return lasting

    def _absences_of(self, node: int | None) -> list[Absence]:
        """Return the newest absence of a node, if there is one; ``None``: of all nodes."""
        newest = self._absences.newest
        if node is None:
            return list(newest.values())
        return [newest[node]] if node in newest else []

    def _prepare_shard_problem(self, problem: Problem, shard: int, away: Sequence[int]) -> list[Absence]:
        status = self._cluster.statuses.shards.get(shard)
        if status is None:
            return []
        leader = () if status.latest_leader is None else (status.latest_leader,)
        if not problem.traits.is_outage:
            problem.suspects = leader
            return []
        trouble_ms = self._cluster.shards.evidence[shard].trouble_ms
        # A risk is seen some seconds after its cause. An earlier begin is that of an outage that was known.
        if status.at_risk and trouble_ms is not None and 0 < problem.from_ms - trouble_ms <= 2 * _NOTICED_LATE_MS:
            problem.from_ms = trouble_ms
        problem.suspects = tuple(dict.fromkeys((*self._needed_nodes(problem, status, away), *leader)))
        absences = (each for node in problem.suspects for each in self._absences_of(node))
        return [each for each in absences if each.end is None or each.end.at_ms >= problem.from_ms - _NOTICED_LATE_MS]

    def _needed_nodes(self, problem: Problem, status: ShardStatus, away: Sequence[int]) -> Sequence[int]:
        """Return the nodes whose failure can explain that a shard takes no writes."""
        if status.writes_reason == "no-leader":
            # A replica that has been away for long has not kept the others from an election before.
            absences = (each for node in status.replicas for each in self._absences_of(node) if each.end is None)
            long_away = {each.node for each in absences if each.since_ms < problem.from_ms - _TOGETHER_MS}
            return [node for node in status.replicas if node not in long_away]
        if status.shard in self._cluster.shards.incomplete:
            return sorted({*status.replicas, *away})[:_MAX_SUSPECTS]
        return status.replicas

    def _wanted_keys(self, problem: Problem, absences: list[Absence]) -> Iterator[tuple[_Key, int, int]]:
        """Yield the keys of the incidents to which a problem belongs, each with a range of times."""
        at_ms = problem.from_ms
        yield _kind_key(problem), at_ms - _TOGETHER_MS, at_ms + _TOGETHER_MS
        for absence in absences:
            yield ("node", absence.node), 0, _NEVER_MS
            if absence.kind == PARTITIONED:  # Gossip spreads the suspicions of a partition to nodes that are well.
                yield _PARTITION, 0, _NEVER_MS
        if problem.node is not None:
            yield ("node", problem.node), 0, _NEVER_MS
            if problem.traits.shows_outage:
                yield ("suspect", problem.node), 0, _NEVER_MS
            elif problem.traits.explains_shards:
                yield ("suspect", problem.node), at_ms - _NOTICED_LATE_MS, _NEVER_MS
        elif problem.shard is not None:
            yield ("shard", problem.shard), 0, _NEVER_MS
            for node in problem.suspects:
                yield ("explains", node), 0, at_ms + _NOTICED_LATE_MS

    def _new_index(self, now_ms: int) -> _Index:
        index, recent_ms = _Index(), now_ms - self._closes_after_ms
        for record in self.records.values():
            for problem in record.problems:
                if problem.to_ms is None or problem.to_ms >= recent_ms:
                    index.add_problem(record, problem)
            for absence in record.absences:
                if absence.end is None or absence.end.at_ms >= recent_ms:
                    index.add_absence(record, absence)
        return index

    def _open_record(self, problem: Problem, finding: str | None) -> Record:
        of_rule = [each for name, each in self.records.items() if name.startswith(f"{problem.rule}.")]
        if len(of_rule) >= self.MAX_OF_RULE:
            return of_rule[-1]
        name = (finding or f"{problem.rule}/{problem.key}/{self._cluster.time.position.seq}").replace("/", ".")
        return self.records.setdefault(name, Record(name, problem.from_ms))

    def _merge(self, record: Record, other: Record) -> None:
        record.include(other)
        del self.records[other.id]
        self._index_lasting(record, other.problems)
        self.merged.append((other, record.id))

    def _index_lasting(self, record: Record, problems: Iterable[Problem]) -> None:
        self._lasting |= {(each.rule, each.key): (record, each) for each in problems if each.to_ms is None}

    def adopt_restarts(self) -> None:
        """Add restarts that were too short for a finding to an incident about the restart of another node."""
        free = [each for each in self._absences.newest.values() if each.incident is None and each.is_restart]
        for record in self.records.values() if free else ():
            if any(each.is_restart for each in record.absences):
                for absence in free:
                    record.add_absence(absence)
                return

    def adopt_further_failures(self) -> None:
        """Add nodes that have just gone away to the incident with whose nodes they have stopped a shard.

        Their own findings open only after some seconds. The message about the outage must name them already.
        """
        statuses = self._cluster.statuses
        if not (statuses.shards_at_risk or statuses.stopped_count):
            return
        shards = self._cluster.shards
        for absence in self._absences.newest.values():
            if absence.end is None and absence.incident is None:
                of_node = (statuses.shards[each] for each in shards.of_node(absence.node))
                peers = {node for each in of_node if each.at_risk or each.is_stopped for node in each.replicas}
                if record := self._record_with_absence_of(peers):
                    record.add_absence(absence)

    def _record_with_absence_of(self, nodes: Iterable[int]) -> Record | None:
        for node in sorted(nodes):
            for absence in self._absences_of(node):
                record = self.records.get(absence.incident or "")
                if absence.end is None and record is not None and record.has_worst_problem:
                    return record
        return None

    def remove_record(self, record: Record) -> list[Problem]:
        """Remove an incident that has ended. Return copies of its lesser problems that last, for another incident.

        Its absences that last can join another one, too.
        """
        del self.records[record.id]
        left_over = []
        for problem in record.lasting:
            left_over.append(replace(problem))
            del self._lasting[problem.rule, problem.key]
            problem.to_ms = max(problem.from_ms, record.quiet_ms or 0)
            record.rules[problem.rule] -= 1
        for absence in record.absences:
            if absence.end is None:
                absence.incident = None
        return left_over

    def restore(self, records: Iterable[Record]) -> None:
        """Restore the incidents of a keyframe, after the absences."""
        newest = {each.number: each for each in self._absences.newest.values()}
        for record in records:
            self.records[record.id] = record
            record.absences = [newest.get(each.number, each) for each in record.absences]
            self._index_lasting(record, record.problems)
