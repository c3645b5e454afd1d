"""Sorts the shards of an incident by their current verdicts, and says how bad it is for their writes.

In a template, ``[takes|take]`` has the forms for one shard and for several.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import groupby
from operator import itemgetter

from vizd.diagnosis.incidents.incident import Stop
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import Problem, nodes_of, shards_of
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS
from vizd.diagnosis.verdicts.phrases import shard_count
from vizd.diagnosis.verdicts.status import STOPPED_REASONS, Statuses, WritesReason

__all__ = ["AT_RISK", "STOPPED", "AffectedShards", "has_new_risks", "risk_clause", "stake_of"]

# The stake says how bad a problem is for writes. A worse one is a higher number.
_NO_STAKE = 0
AT_RISK = 1
STOPPED = 2

_STALL_NOTICED_MS = 7_000
"""A stall changes the verdict about its shard only when its finding opens, which takes up to this time."""
_UNSEEN_REASONS: tuple[WritesReason, ...] = ("leader-unseen", "majority-unseen")


def stake_of(stopped_count: int, at_risk_count: int) -> int:
    """Return the stake for the numbers of shards that take no writes, and that probably take none."""
    if stopped_count:
        return STOPPED
    if at_risk_count:
        return AT_RISK
    return _NO_STAKE


def has_new_risks(cluster: Cluster) -> bool:
    """Return whether time alone may have added to ``AffectedShards.long_at_risk`` since the previous second."""
    from_ms = cluster.time.previous_second * 1_000 - SILENCE_MS
    to_ms = cluster.time.now_ms - SILENCE_MS
    return any(from_ms <= _at_risk_since_ms(cluster, shard) <= to_ms for shard in cluster.statuses.shards_at_risk)


def _at_risk_since_ms(cluster: Cluster, shard: int) -> int:
    # While the daemon did not run, each shard had a doubt of its own.
    return cluster.time.pause.observed_from_ms(cluster.shards.evidence[shard].trouble_ms or 0)


def risk_clause(statuses: Statuses, at_risk: Collection[int], fill_in: Callable[[str, int], str] = shard_count) -> str:
    """Return the clause about some shards at risk.

    If only the counters of failed requests show the risk, some writes may succeed, and the clause says less.

    :param fill_in: puts a number of shards into a template.
    """
    failing_count = sum(statuses.shards[shard].writes_reason == "failing" for shard in at_risk)
    if failing_count == len(at_risk):
        return fill_in("writes to {shards} may fail", failing_count)
    clause = fill_in("{shards} probably [takes|take] no writes", len(at_risk) - failing_count)
    if failing_count:
        clause += f", and writes to {failing_count:,} more may fail"
    return clause


class AffectedShards:
    """Some shards by their verdicts.

    :ivar alike: those that are not at risk, by their ``writes_reason`` and their replicas. There can be thousands, so
        the quorum of the first shard of a list is used for all in it.
    :ivar stopped: those that take no writes, unless their nodes have all left in order.
    :ivar at_risk: those that probably take none.
    :ivar electing: those of the others that wait for an election.
    :ivar unseen: those of the others whose leader or majority the daemon can't see.
    :ivar recurring: those whose writes keep stopping, whatever their verdicts are now.
    """

    def __init__(self, cluster: Cluster, shards: Iterable[int], recurring: Collection[int] = ()) -> None:
        self._cluster = cluster
        self.recurring = recurring
        self.alike: dict[tuple[WritesReason, tuple[int, ...]], list[int]] = {}
        self.at_risk: list[int] = []
        for shard in sorted(shards):
            status = cluster.statuses.shards.get(shard)
            if status is None:
                continue
            if status.at_risk:
                self.at_risk.append(shard)
            else:
                self.alike.setdefault((status.writes_reason, status.replicas), []).append(shard)
        self.stopped = self.with_reason(*STOPPED_REASONS)
        self.electing = self.with_reason("electing")
        self.unseen = self.with_reason(*_UNSEEN_REASONS)

    @classmethod
    def of_problems(cls, cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence]) -> AffectedShards:
        """Return the shards whose writes some problems and absences can stop."""
        nodes = nodes_of(problem for problem in lasting if problem.harms_writes_of_node)
        nodes.update(absence.node for absence in absences)
        recurring = shards_of(problem for problem in lasting if problem.is_recurring and problem.traits.is_outage)
        return cls(cluster, shards_of(lasting) | cluster.shards.affected_by(nodes), recurring)

    def with_reason(self, *reasons: WritesReason) -> list[int]:
        """Return those that have one of these values of ``writes_reason``, and are not at risk."""
        return [shard for (reason, _), shards in self.alike.items() if reason in reasons for shard in shards]

    @property
    def stake(self) -> int:
        """How bad it is for their writes: ``STOPPED``, ``AT_RISK``, or 0 for neither."""
        return stake_of(len(self.stopped), len(self.at_risk))

    @property
    def is_any_in_doubt(self) -> bool:
        """Whether one of them takes no writes, or may take none."""
        return bool(self.stopped or self.at_risk or self.unseen or self.electing or self.recurring)

    def long_at_risk(self, *, with_failing: bool) -> list[int]:
        """Return those that have been at risk for ``SILENCE_MS``, even if their rule has no finding yet.

        The notification about frozen nodes then has their shards and their advice, and no second one has to follow.

        :param with_failing: also return those whose writes fail, because a rule has already found the reason.
        """
        latest_ms = self._cluster.time.now_ms - SILENCE_MS
        statuses = self._cluster.statuses.shards
        return [
            shard
            for shard in self.at_risk
            if _at_risk_since_ms(self._cluster, shard) <= latest_ms
            or (with_failing and statuses[shard].writes_reason == "failing")
        ]

    def newest_stops(self, lasting: Sequence[Problem], max_shards: int) -> tuple[Stop, ...]:
        """Return since when those in trouble have taken no writes, or probably none; the newest stop first."""
        evidence = self._cluster.shards.evidence
        stalls = (problem for problem in lasting if problem.rule_class.stops_engine and problem.traits.delays_engine)
        # The newest stall of a shard comes last, and so stays. The shard may have worked in spite of an older one.
        stalls_ms = {each.shard: each.current_from_ms for each in sorted(stalls, key=lambda each: each.current_from_ms)}
        starts = []
        for shard in (*self.stopped, *self.at_risk):
            from_ms = evidence[shard].stopped_since_ms
            stall_ms = stalls_ms.get(shard, from_ms)
            starts.append((stall_ms if 0 < from_ms - stall_ms <= _STALL_NOTICED_MS else from_ms, shard))
        by_start = groupby(sorted(starts, reverse=True)[:max_shards], key=itemgetter(0))
        return tuple(Stop(from_ms, tuple(shard for _, shard in group)) for from_ms, group in by_start)

    def clause(self) -> str:
        """Return the worst that can be said about their writes; an empty string if all take writes now."""
        if self.stopped:
            clause = shard_count("{shards} [takes|take] no writes", len(self.stopped))
            if self.at_risk:
                clause += f", and {len(self.at_risk):,} more probably none"
            return clause
        if self.at_risk:
            return risk_clause(self._cluster.statuses, self.at_risk)
        if self.unseen:
            count = len(self.unseen) + len(self.electing)
            return shard_count("it is not known whether {shards} [takes|take] writes", count)
        if self.electing:
            return shard_count("{shards} [has|have] no leader yet", len(self.electing))
        return ""
