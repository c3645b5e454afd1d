"""What the verdicts add to a new problem: when it really started, and which nodes can explain it.

A rule knows only its own subject, such as a shard without a leader. The *suspects* of that problem are the nodes whose
failure could have caused it, such as the replicas of the shard. Through them and their absences, the problem finds the
incident about its cause.
"""

from collections.abc import Sequence
from functools import cached_property

from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.absences import Absences
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.related import NOTICED_LATE_MS, TOGETHER_MS
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import LEFT, ShardStatus

__all__ = ["Suspects"]

_RISK_NOTICED_MS = 10_000
"""A shard is seen to be at risk at most this long after its trouble started."""
_MAX_SUSPECTS = 16
"""If the replicas of a shard are not known, any node that is away can explain its problem. At most this many count,
because each of thousands of problems stores them."""


class Suspects:
    """Completes the problems of one window. Make a new object for the next window."""

    def __init__(self, cluster: Cluster, absences: Absences) -> None:
        self._cluster = cluster
        self._absences = absences

    @cached_property
    def _missed(self) -> list[Absence]:
        """The absences that can explain a problem. The search visits all absences, and few problems need it."""
        return [absence for absence in self._absences.newest.values() if self._is_missed(absence)]

    @cached_property
    def _away_nodes(self) -> list[int]:
        return sorted(absence.node for absence in self._missed)[:_MAX_SUSPECTS]

    def _is_missed(self, absence: Absence) -> bool:
        """Return whether a node is away, and has not left some time ago without being needed."""
        if absence.end is not None:
            return False
        is_old = absence.since_ms < self._cluster.time.now_ms - TOGETHER_MS
        return not (absence.kind == LEFT and is_old) or self._cluster.shards.has_replicas(absence.node)

    def complete(self, problem: Problem) -> None:
        """Correct ``from_ms`` of a new problem, and set its ``suspects``."""
        status = self._shard_status(problem)
        if status is None:
            starts_ms = [absence.since_ms for absence in self._own_absences(problem)]
            if starts_ms:
                # The problem that several nodes are away starts with the last of their absences.
                problem.from_ms = min(problem.from_ms, max(starts_ms))
            return

        nodes: list[int] = []
        if problem.traits.is_outage:
            problem.from_ms = self._outage_start_ms(problem, status)
            nodes += self._needed_nodes(status, problem.from_ms)
        if status.latest_leader is not None and status.latest_leader not in nodes:
            nodes.append(status.latest_leader)
        problem.suspects = tuple(nodes)

    def absences_of(self, problem: Problem) -> list[Absence]:
        """Return the absences that a completed problem is about, or that can have caused it if it is an outage."""
        if self._shard_status(problem) is None:
            return self._own_absences(problem)
        if not problem.traits.is_outage:
            return []
        recent_ms = problem.from_ms - NOTICED_LATE_MS
        absences = self._absences.of_nodes(problem.suspects)
        return [absence for absence in absences if absence.end is None or absence.end.at_ms >= recent_ms]

    def _shard_status(self, problem: Problem) -> ShardStatus | None:
        """Return the status of the shard of a problem; ``None`` unless the problem is about a whole, known shard."""
        if problem.shard is None or problem.node is not None:
            return None
        return self._cluster.statuses.shards.get(problem.shard)

    def _own_absences(self, problem: Problem) -> list[Absence]:
        """Return the lasting absences that are the problem itself; none unless it is that nodes are away."""
        if not problem.traits.is_absence or problem.to_ms is not None:
            return []
        # Without a node, the problem is that all nodes are away.
        if problem.node is None:
            return self._missed
        return [absence for absence in self._absences.of_nodes([problem.node]) if absence.end is None]

    def _outage_start_ms(self, problem: Problem, status: ShardStatus) -> int:
        # A risk counts from the trouble that has just caused it. Older trouble is an outage that was already known.
        trouble_ms = self._cluster.shards.evidence[status.shard].trouble_ms
        if status.at_risk and trouble_ms is not None and 0 < problem.from_ms - trouble_ms <= _RISK_NOTICED_MS:
            return trouble_ms
        return problem.from_ms

    def _needed_nodes(self, status: ShardStatus, from_ms: int) -> Sequence[int]:
        """Return the nodes whose failure can explain that a shard has taken no writes since ``from_ms``."""
        # The status lacks a process that has not opened the shard, such as a duplicate. A mere risk is not blamed on
        # that.
        candidates = self._cluster.shards.evidence[status.shard].nodes if status.is_stopped else set()
        not_back = filter(self._cluster.members.deaths.is_awaiting_work, candidates)
        replicas = sorted({*status.replicas, *not_back})
        if status.writes_reason == "no-leader":
            # A replica that has been away for long has not kept the others from an election before.
            long_ago_ms = from_ms - TOGETHER_MS
            absences = self._absences.of_nodes(replicas)
            long_away = {absence.node for absence in absences if absence.end is None and absence.since_ms < long_ago_ms}
            return [node for node in replicas if node not in long_away]
        if status.shard in self._cluster.shards.incomplete:
            return sorted({*replicas, *self._away_nodes})
        return replicas
