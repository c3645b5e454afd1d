"""``/api/spares``: how many replicas of the shards work, now or at an earlier time."""

from collections.abc import Iterator

from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.verdicts.stops.spares import count_spares, visible_voters
from vizd.diagnosis.verdicts.stops.stop_judge import unopened_replicas
from vizd.messages.stops import Spares
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation
from vizd.stream.encoding import JSON
from vizd.web.query import AT, Query
from vizd.web.sliced_endpoint import SlicedEndpoint

__all__ = ["SparesEndpoint"]

_SHARED_MS = 1_000
"""All open pages ask about the present. While no status changes, they share an answer within this time."""


class SparesEndpoint(SlicedEndpoint):
    """Sends the shards without a spare replica. It needs only the statuses and findings, which every instant has."""

    is_costly = False
    log_source = "cluster"
    operation = Operation(
        path="/api/spares",
        name="spares",
        summary="How many replicas of the shards work, and which shards have none to spare",
        parameters=(AT,),
        schemas=named_schemas(Spares),
    )
    _key: object = None
    _body = b""
    """The last answer, which holds as long as ``_key`` does."""

    def slices(self, query: Query) -> Iterator[bytes]:
        parts = self.parts
        end_ms = parts.log.head.end_ms or 0
        at_ms = query[AT]
        if at_ms is not None and at_ms >= end_ms:
            at_ms = None
        key = (None, parts.status_history.change_count, end_ms // _SHARED_MS) if at_ms is None else at_ms
        if key != self._key:
            self._key, self._body = key, JSON.message(self._count(at_ms))
        return iter([self._body])

    def _count(self, at_ms: int | None) -> dict[str, object]:
        """:param at_ms: ``None``: now."""
        parts = self.parts
        impaired = set[tuple[int, int | None]]()
        if at_ms is None:
            statuses = parts.statuses.newest()
            findings = parts.insight.open_findings()
            impaired.update(unopened_replicas(parts.insight.cluster))
        else:
            statuses = parts.status_history.at(at_ms)
            begun = (finding for finding in parts.insight.findings() if finding.first_ms <= at_ms)
            findings = [finding for finding in begun if finding.open or at_ms < finding.last_ms]
        for problem in map(Problem.of_finding, findings):
            if problem.node is not None and problem.stops_replicas and not problem.traits.may_lose_data:
                impaired.add((problem.node, problem.shard))
        voters = visible_voters(parts.insight.cluster)
        count = count_spares(statuses, parts.incidents.reachability(at_ms).sides, impaired, voters)
        working, replicas = count.fewest or (None, None)
        return {"fewest": working, "of": replicas, "no_spare": count.no_spare, "by_partition": count.by_partition}
