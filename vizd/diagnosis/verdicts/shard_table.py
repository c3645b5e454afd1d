"""The rows of ``/api/shards``: each status with its elections, and with what the storage of its replicas has reported.

They are computed only on request: ``ShardTable`` from the history of the statuses, and ``ShardStorage`` from the
windows of the log.
"""

import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Set
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import msgspec

from vizd.diagnosis.verdicts.status import TALKING, NodeStatus, ShardStatus, status_fields
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.window import Window
from vizd.events.facet import Facet
from vizd.events.json_layout import duration_of, fsync_tail_slice
from vizd.state.coverage import COMPLETE, DISCONNECTED, Coverage
from vizd.util.rounding import divide_up

__all__ = ["ShardStorage", "ShardTable"]

_ELECTIONS_MS = 3_600_000
"""The elections of a shard are counted over this time: the last hour."""
_STORAGE_TYPES = ("Wal", "Compaction", "Lsm", "SlotHeat")
"""The types of events that show that a node reports the storage of a shard."""
_REPORT_INTERVAL_MS = 1_000
"""A node reports the operations of a replica after each such time."""


@dataclass(slots=True)
class _Replica:
    """The measurements of one shard on one node.

    :ivar fsyncs_ms: the duration of each fsync.
    :ivar stalls: the number of L0Stall events.
    :ivar pressure: the highest reported write pressure; ``None`` if none was reported.
    :ivar heat: the highest reported heat of a slot; ``None`` if none was reported.
    :ivar reads: the reads that have begun in the counted seconds of its node; ``writes`` likewise.
    :ivar first_report_ms: when its first report of operations in the span has arrived; ``None`` before that.
    """

    fsyncs_ms: list[int] = field(default_factory=list)
    stalls: int = 0
    pressure: float | None = None
    heat: float | None = None
    reads: int = 0
    writes: int = 0
    first_report_ms: int | None = None

    def fields(self) -> dict[str, Any]:
        """Return the measurements as a row has them."""
        return {"fsync_p99_ms": self._p99_ms(), "stalls": self.stalls, "pressure": self.pressure, "heat": self.heat}

    def _p99_ms(self) -> int | None:
        """Return the 99th percentile of the fsyncs, by the nearest rank; ``None`` without fsyncs."""
        if not self.fsyncs_ms:
            return None
        durations_ms = sorted(self.fsyncs_ms)
        rank = math.ceil(len(durations_ms) * 99 / 100)
        return durations_ms[rank - 1]


class _Target(NamedTuple):
    """How the events with one facet are counted. A facet is the kind, the nodes and the shard that many events share.

    :ivar kind: the name of their kind; empty if they are not about the storage of a shard, and are ignored.
    :ivar replica: where they are counted. For ignored events, it is an unused object.
    :ivar duration: for fsyncs, the part of their JSON that ends with the duration.
    """

    kind: str
    replica: _Replica
    duration: slice


def _highest(values: Iterable[Any]) -> Any:
    """Return the highest of the values that are not ``None``; ``None`` if there is none."""
    return max((value for value in values if value is not None), default=None)


class ShardStorage:
    """The measurements of all replicas in a time span. The caller passes the windows of that span to ``add_window``.

    :ivar from_ms: the start of the span.
    :ivar to_ms: the end of the span.
    :ivar replicas: the measurements by shard, then by node.
    """

    def __init__(self, from_ms: int, to_ms: int, coverage: Coverage) -> None:
        # Events that are older than the span can arrive in it, until the end of a late time that began before it.
        self._late_until_ms = coverage.late_until_ms(from_ms)
        self.from_ms = from_ms
        self.to_ms = to_ms
        self.replicas: dict[int, dict[int, _Replica]] = {}
        self._targets: dict[Facet, _Target] = {}
        self._coverage = coverage
        self._counted_seconds: dict[int, set[int]] = {}
        self._absent_seconds: dict[int, set[int]] = {}
        """For the same nodes, the seconds in which they had no stream, from their first connection on.

        Earlier seconds must not count as 0: after a start without a log, restated elections look like a failover.
        """

    def add_window(self, window: Window) -> None:
        """Add the events of a window. Only those with a heat, a write pressure or counters are decoded."""
        events: Iterable[tuple[Facet, bytes]] = zip(window.facets, window.fragments, strict=True)
        late_nodes = {node for node, until_ms in self._late_until_ms.items() if window.start_ms < until_ms}
        if late_nodes:
            events = [(facet, fragment) for facet, fragment in events if facet.nodes[0] not in late_nodes]
        for facet, fragment in events:
            kind, replica, duration = self._targets.get(facet) or self._add_target(facet)
            if kind == "Fsync":
                # Most events are fsyncs, so their JSON is not decoded.
                replica.fsyncs_ms.append(duration_of(fragment[duration]))
            elif kind == "L0Stall":
                replica.stalls += 1
            elif kind == "SlotHeat":
                replica.heat = _highest((replica.heat, _data(fragment)["heat"]))
            elif kind == "WritePressureUpdate":
                replica.pressure = _highest((replica.pressure, _data(fragment)["kind"]["ratio"]))
            elif kind == "Operations":
                self._add_report(facet.nodes[0], replica, fragment, window.start_ms)

    def _add_report(self, node: int, replica: _Replica, fragment: bytes, at_ms: int) -> None:
        """Count a report of operations that has arrived at ``at_ms``, if its second is counted."""
        if replica.first_report_ms is None:
            replica.first_report_ms = at_ms
        # Reports keep the rhythm of the first one. By their exact times, those near the end of a second would fall on
        # either side of it, so that a second could have two or none.
        first_second = (replica.first_report_ms - self.from_ms) // 1_000
        second = first_second + round((at_ms - replica.first_report_ms) / 1_000)
        if second in self._seconds_of(node):
            counts = _data(fragment)["kind"]
            replica.reads += counts["reads_begun"]
            replica.writes += counts["writes_begun"]

    def _seconds_of(self, node: int) -> set[int]:
        """Return the indexes of the span's whole seconds in which the events of a node are complete and not late."""
        if node not in self._counted_seconds:
            statuses = self._coverage.step_statuses(node, self.from_ms, 1_000, (self.to_ms - self.from_ms) // 1_000)
            # A new node sends its first report only after an interval, so its earlier seconds would count as 0.
            reporting_ms = (self._coverage.first_seen_ms(node) or 0) + _REPORT_INTERVAL_MS
            first_index = divide_up(reporting_ms - self.from_ms, 1_000)
            complete = {index for index, status in enumerate(statuses) if status == COMPLETE and index >= first_index}
            self._counted_seconds[node] = complete - self._coverage.late_steps(node, self.from_ms, self.to_ms, 1_000)
            absent = {index for index, status in enumerate(statuses) if status == DISCONNECTED}
            self._absent_seconds[node] = absent
        return self._counted_seconds[node]

    def seconds_counted_by(self, nodes: Iterable[int]) -> set[int]:
        """Return the indexes of the seconds in which the operations of at least one of these nodes are counted."""
        return set[int]().union(*(self._counted_seconds.get(node, ()) for node in nodes))

    def rate(self, node: int, count: int, zero_if_absent: Set[int] = frozenset()) -> float | None:
        """Return a count of a replica per second; ``None`` if its node has sent no counters in the span.

        :param zero_if_absent: seconds that count as 0 if the node had no stream in them. Usually they are left out.
        """
        seconds = self._counted_seconds.get(node)
        if not seconds:
            return None
        zero_seconds = self._absent_seconds[node] & zero_if_absent
        return round(count / (len(seconds) + len(zero_seconds)), 2)

    def _add_target(self, facet: Facet) -> _Target:
        """Decide how the events with a new facet are counted, and store and return the decision."""
        kind = ""
        replica = _Replica()
        if facet.shard is not None and facet.kind.type.name in _STORAGE_TYPES:
            # The only kind of SlotHeat has no name of its own.
            kind = facet.kind.name or facet.kind.type.name
            replicas = self.replicas.setdefault(facet.shard, {})
            replica = replicas.setdefault(facet.nodes[0], replica)
        target = self._targets[facet] = _Target(kind, replica, fsync_tail_slice(facet))
        return target


def _data(fragment: bytes) -> Any:
    """Return the fields of an event, from its JSON."""
    return msgspec.json.decode(fragment)["event"]["data"]


class ShardTable:
    """The statuses at one time, and the elections before it.

    :ivar elections_from_ms: since when elections are counted: ``_ELECTIONS_MS`` before the time of the table, or later
        if the history does not reach back that far.
    """

    def __init__(self, history: StatusHistory, oldest_ms: int, at_ms: int) -> None:
        """
        :param oldest_ms: when the log starts.
        :param at_ms: the time of the table.
        """
        from_ms = max(at_ms - _ELECTIONS_MS, oldest_ms, history.known_from_ms)
        self.elections_from_ms = min(from_ms, at_ms)
        self._nodes: dict[int, NodeStatus] = {}
        self._shards: dict[int, ShardStatus] = {}
        self._elections = Counter[int]()
        self._history = history
        self._with_new_leader: set[int] = set()
        self._uncounted_elections = history.elections(self.elections_from_ms, at_ms)
        for status in history.at(at_ms):
            if isinstance(status, NodeStatus):
                self._nodes[status.node] = status
            else:
                self._shards[status.shard] = status

    def count_elections(self) -> Iterator[None]:
        """Count the elections in short steps, and yield after each. Run it to its end before ``rows``."""
        for shards in self._uncounted_elections:
            self._elections.update(shards)
            yield

    def find_new_leaders(self, storage: ShardStorage) -> Iterator[None]:
        """Find the shards whose leader has changed in the measured span. Run it like ``count_elections``."""
        first_leaders: dict[int, int] = {}
        for statuses in self._history.between(storage.from_ms, storage.to_ms):
            for status in statuses:
                if not isinstance(status, ShardStatus) or status.latest_leader is None:
                    continue
                first_leader = first_leaders.setdefault(status.shard, status.latest_leader)
                if status.latest_leader != first_leader:
                    self._with_new_leader.add(status.shard)
            yield

    def rows(self, storage: ShardStorage, only: Collection[int] = ()) -> Iterator[dict[str, Any]]:
        """Yield the items of ``/api/shards``, in the order of the shards.

        :param only: the numbers of the wanted shards; empty: all shards.
        """
        shards = set(self._shards)
        if only:
            shards.intersection_update(only)
        for shard in sorted(shards):
            yield self._row(self._shards[shard], storage)

    def _row(self, status: ShardStatus, storage: ShardStorage) -> dict[str, Any]:
        reads_per_s = self._reads_per_s(status, storage)
        replicas = [self._replica_fields(node, status, storage, reads_per_s[node]) for node in status.replicas]
        known_stalls = [replica["stalls"] for replica in replicas if replica["stalls"] is not None]
        stalls = sum(known_stalls) if known_stalls else None
        writes_per_s = _highest(replica["writes_per_s"] for replica in replicas)
        # The rates are means of the span. So the reads that another replica has taken over from one that is down are
        # complete only with those before the failover.
        has_failed_over = status.writes != "no" and status.shard in self._with_new_leader
        known_reads = [
            rate for node, rate in reads_per_s.items() if rate and (has_failed_over or not self._is_down(node))
        ]
        return status_fields(status) | {
            "elections": self._elections[status.shard],
            "fsync_p99_ms": _highest(replica["fsync_p99_ms"] for replica in replicas),
            "stalls": stalls,
            "heat": _highest(replica["heat"] for replica in replicas),
            # One replica serves a read, but each of them applies a write.
            "reads_per_s": None if writes_per_s is None else round(sum(known_reads, 0.0), 2),
            "writes_per_s": writes_per_s,
            "replicas": replicas,
        }

    def _is_down(self, node: int) -> bool:
        return node in self._nodes and self._nodes[node].is_down

    def _reads_per_s(self, status: ShardStatus, storage: ShardStorage) -> dict[int, float | None]:
        """Return the mean rate of reads of each replica in the span, also of those that are down by now."""
        measured = storage.replicas.get(status.shard, {})
        served_seconds = self._seconds_served_by_others(status, storage)
        reads = {node: measured[node].reads if node in measured else 0 for node in status.replicas}
        return {node: storage.rate(node, count, zero_if_absent=served_seconds) for node, count in reads.items()}

    def _seconds_served_by_others(self, status: ShardStatus, storage: ShardStorage) -> set[int]:
        """Return the seconds in which the other replicas of a row have counted the reads of any absent one."""
        if status.shard not in self._with_new_leader:
            # An absent replica has probably served its reads as before, and only the daemon has not seen them.
            return set()
        measured = storage.replicas.get(status.shard, {})
        if any(replica.reads for node, replica in measured.items() if node not in status.replicas):
            # The row lacks the reads of a replica that has moved away. The rate of its successor stands in for them.
            return set()
        return storage.seconds_counted_by(status.replicas)

    def _replica_fields(
        self, node: int, shard: ShardStatus, storage: ShardStorage, reads_per_s: float | None
    ) -> dict[str, Any]:
        measured = storage.replicas.get(shard.shard, {})
        replica = measured.get(node, _Replica())
        fields = {"node": node, **replica.fields(), "reads_per_s": None, "writes_per_s": None}
        if not self._is_down(node):
            fields["reads_per_s"] = reads_per_s
            # The writes in the span are from before the shard has stopped.
            writes = 0 if shard.writes == "no" else replica.writes
            fields["writes_per_s"] = storage.rate(node, writes)
        status = self._nodes.get(node)
        would_report = status is not None and status.stream == TALKING and not status.watched
        # The lack of events means "no stalls" only if the node would have reported them.
        if node not in measured and not would_report:
            fields["stalls"] = None
        return fields
