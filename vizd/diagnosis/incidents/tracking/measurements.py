"""Reads the measurements of an incident, such as the fsync p99 of each node, and compares them with earlier ones.

The values of the minute before the incident are its *baseline*. They are read once and kept in its record. From time to
time they are compared with the newest values, and the record keeps the largest changes.

In the baseline, a value of one node has a key such as ``fsync_p99_ms/4``: the measure and the node. The key of a value
of the whole cluster is only the measure.
"""

from collections import Counter
from collections.abc import Iterator

from vizd.diagnosis.incidents.text.changes import (
    ELECTIONS,
    SHARDS_LED,
    count_led_shards,
    has_changed_by,
    largest_changes,
)
from vizd.diagnosis.incidents.tracking.problem import nodes_of
from vizd.diagnosis.incidents.tracking.record import Measured, Record
from vizd.diagnosis.incidents.tracking.storage_measures import STORAGE_MEASURES, StorageReader
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import ShardStatus, is_new_election
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import INTERRUPTED

__all__ = ["Measurements"]

_MIN_PAUSE_MS = 5_000
"""The shortest time between two comparisons for an incident."""
_MAX_PAUSE_MS = 60_000
"""The longest such time. Between the two, an incident is measured whenever its age has doubled."""
_LEAST_FACTOR_OF_OTHERS = 3
"""The storage of a node that the incident is not about must change by this factor. Its pressure always varies."""
_MAX_NODES = 100
"""At most this many nodes are measured for an incident, so that this takes only a few milliseconds."""
_MINUTE_S = 60
_KEPT_S = 3 * _MINUTE_S
"""How long elections are kept: the minute before an incident, the time until it opens, and its last minute."""


class Measurements:
    """Measures the storage of the nodes and the leadership of the shards, and writes the results into records.

    :ivar elections: the number of recent elections by their second, in order. The first one of a shard does not count.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.elections: dict[int, int] = {}
        self._cluster = cluster
        self._storage = StorageReader(cluster)

    # Elections.

    def count_elections(self) -> None:
        """Count the elections of the current window."""
        count = 0
        for status, before in self._cluster.statuses.of_window:
            if isinstance(status, ShardStatus) and before is not None and is_new_election(status, before):
                count += 1
        if not count:
            return
        now_s = self._cluster.time.second
        self.elections[now_s] = self.elections.get(now_s, 0) + count
        for second in list(self.elections):
            if second >= now_s - _KEPT_S:
                break
            del self.elections[second]

    def _elections_before(self, to_ms: int) -> int:
        """Return the number of elections in the minute before ``to_ms``, in whole seconds."""
        to_s = to_ms // 1_000
        return sum(count for second, count in self.elections.items() if to_s - _MINUTE_S <= second < to_s)

    # Before the incident.

    def read_baseline(self, record: Record, not_before_ms: int) -> None:
        """Give a record its baseline, unless it has one. Readings before ``not_before_ms`` do not count."""
        if record.baseline:
            return
        record.baseline[ELECTIONS] = self._elections_before(record.from_ms)
        # The nodes of the incident come first, so that the limit does not leave them out.
        involved_nodes = [problem.node for problem in record.problems if problem.node is not None]
        nodes = list(dict.fromkeys([*involved_nodes, *sorted(self._cluster.timeline.nodes)]))
        for node in nodes[:_MAX_NODES]:
            for measure, value in self._storage.medians_before(node, record.from_ms, not_before_ms).items():
                record.baseline[_node_key(measure, node)] = value

    def _shards_led_before(self, from_ms: int, away_nodes: set[int]) -> dict[str, int]:
        """Return how many shards each node led before the incident, and their total, with the keys of a baseline.

        If this is not known, there is only the total, which is 0.
        """
        history = self._cluster.history
        # The history of the statuses must reach back to the start of the incident.
        if history.known_from_ms >= from_ms:
            return {SHARDS_LED: 0}

        count_by_leader = Counter[int]()
        for status in history.at(from_ms - 1):
            if not isinstance(status, ShardStatus):
                continue
            # A shard can replace its leader before the absence of that node is noticed.
            has_just_replaced = status.last_leader in away_nodes and status.since_ms >= from_ms - LONGEST_SUSPECTING_MS
            leader = status.leader
            if leader is None or has_just_replaced:
                leader = status.last_leader
            if leader is not None:
                count_by_leader[leader] += 1
        by_node = {_node_key(SHARDS_LED, node): count for node, count in count_by_leader.items()}
        return {SHARDS_LED: count_by_leader.total()} | by_node

    # Now.

    def compare(self, record: Record) -> None:
        """Store in a record how the newest values differ from its baseline, and when to compare them again."""
        now_ms = self._cluster.time.now_ms
        # After a start, the daemon knows the newest values only when the nodes have reconnected.
        if any(status.stream == INTERRUPTED for status in self._cluster.statuses.nodes.values()):
            return
        # This part of the baseline needs the absences, which can join the incident later.
        if record.absences and SHARDS_LED not in record.baseline:
            away_nodes = {absence.node for absence in record.absences}
            record.baseline.update(self._shards_led_before(record.from_ms, away_nodes))

        record.measured = largest_changes([*self._storage_changes(record), *self._leadership_changes(record, now_ms)])
        record.peaks = largest_changes([*record.peaks, *record.measured])
        age_ms = now_ms - record.from_ms
        record.measure_ms = now_ms + min(max(age_ms, _MIN_PAUSE_MS), _MAX_PAUSE_MS)

    def _storage_changes(self, record: Record) -> Iterator[Measured]:
        involved_nodes = nodes_of(record.problems)
        for key, before in record.baseline.items():
            measure, _, node_text = key.partition("/")
            if measure not in STORAGE_MEASURES:
                continue
            node = int(node_text)
            now = self._storage.newest(node, measure)
            if now is None:
                continue
            change = Measured(measure, node, before, now)
            if node in involved_nodes or has_changed_by(change, _LEAST_FACTOR_OF_OTHERS):
                yield change

    def _leadership_changes(self, record: Record, now_ms: int) -> Iterator[Measured]:
        baseline = record.baseline
        elections = self._elections_before(now_ms)
        yield Measured(ELECTIONS, node=None, before=baseline.get(ELECTIONS, elections), now=elections)

        if baseline.get(SHARDS_LED):
            new_leaders = {leader for absence in record.absences for leader in absence.new_leaders.values()}
            for node in sorted(new_leaders):
                before = baseline.get(_node_key(SHARDS_LED, node), 0)
                led = count_led_shards(self._cluster, node)
                if led is not None:
                    yield Measured(SHARDS_LED, node, before, now=led)


def _node_key(measure: str, node: int) -> str:
    """Return the key that a value of one node has in a baseline."""
    return f"{measure}/{node}"
