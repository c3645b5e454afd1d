"""Finds the measurements that differ most from the minute before an incident, such as "fsync p99: 5 → 190 ms".

The values of that minute are the baseline of the incident. They are read once and kept in its record, and are compared
with the newest values from time to time.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from math import log2
from statistics import median

from msgspec.structs import replace

from vizd.incidents.absences import NOTICED_MS
from vizd.incidents.incident import Change
from vizd.incidents.record import Measured, Record, nodes_of
from vizd.state.rounding import round_down
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import Labels
from vizd.verdicts.status import ShardStatus, is_new_election

__all__ = ["MAX_CHANGES", "Measurements", "current_changes", "describe_change", "largest_changes"]

MAX_CHANGES = 3
"""An incident shows at most so many changes."""

# The measures, with the names that clients receive.
FSYNC = "fsync_p99_ms"
PRESSURE = "write_pressure_percent"
REQUESTS = "successful_requests_per_s"
FAILURES = "failed_requests_percent"
LATENCY = "request_mean_ms"
SHARDS_LED = "shards_led"
ELECTIONS = "elections_per_minute"

_TEMPLATES = {
    FSYNC: "fsync p99 of {node}: {before:,.0f} → {now:,.0f} ms",
    PRESSURE: "write pressure of {node}: {before:,.0f} → {now:,.0f} %",
    REQUESTS: "successful requests of {node}: {before:,.0f} → {now:,.0f} a second",
    FAILURES: "failed requests of {node}: {before:,.0f} → {now:,.0f} %",
    LATENCY: "mean request time of {node}: {before:,.0f} → {now:,.0f} ms",
    SHARDS_LED: "shards led by {node}: {before:,.0f} → {now:,.0f}",
    ELECTIONS: "elections: {before:,.0f} → {now:,.0f} a minute",
}
_NOISE = {FSYNC: 100, PRESSURE: 30, REQUESTS: 10, FAILURES: 10, LATENCY: 100, SHARDS_LED: 4, ELECTIONS: 4}
"""Is added to both values before they are compared, so that small differences of small values do not count."""
_LEAST_RATIO = 1.4
"""A value must have changed by this factor to be shown."""
_LEAST_RATIO_OF_OTHERS = 3
"""The same for the storage of nodes that the incident is not about, whose write pressure always changes."""
_MAX_NODES = 50
"""At most so many nodes are measured for an incident, so that this takes only a few milliseconds."""
_MAX_MEDIANS = 1_000
"""The size of the cache of medians: the baselines of 20 incidents with ``_MAX_NODES`` nodes."""
_MAX_PRESSURE = 10
"""A higher write pressure counts as this one, which is 1,000 %."""
_MINUTE_S = 60
_STEP_S = 5
"""A reading covers this time. The median of those in the minute before an incident is compared with the newest one."""
_KEPT_S = 3 * _MINUTE_S
"""How long elections are kept: the minute before an incident, the time until it opens, and its last minute."""

_PackedReading = tuple[int, bytes]
"""A second, and the encoded ``StorageReading`` of the timeline that starts in it."""


class Measurements:
    """Reads measurements from the timeline and the statuses.

    The second in which the newest window starts is not read, because the timeline may not have all its values yet.

    :ivar elections: the number of recent elections by their second, in order. The first one of a shard does not count.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.elections: dict[int, int] = {}
        self._cluster = cluster
        self._timeline = cluster.timeline
        # Two caches. Several incidents often open in the same window, and are measured again at the same time.
        self._medians: dict[tuple[int, int], dict[str, float]] = {}
        """By the node and the second at which their minute ends."""
        self._newest_readings: dict[int, StorageReading] = {}
        """By node, as of ``_newest_s``."""
        self._newest_s = 0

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

    def baseline(self, nodes: Iterable[int], from_ms: int) -> dict[str, float]:
        """Return the values of the minute before ``from_ms``.

        The key is such as ``fsync_p99_ms/4`` for a value of node 4, and only the measure for one of the whole cluster.

        :param nodes: the nodes that are measured first. Others follow in the order of their numbers.
        """
        to_s = round_down(from_ms // 1_000, _STEP_S)
        all_nodes = list(dict.fromkeys([*nodes, *sorted(self._timeline.nodes)]))
        values: dict[str, float] = {ELECTIONS: self._elections_before(from_ms)}
        for node in all_nodes[:_MAX_NODES]:
            for measure, value in self._cached_medians(node, to_s).items():
                values[f"{measure}/{node}"] = value
        return values

    def _cached_medians(self, node: int, to_s: int) -> dict[str, float]:
        if (node, to_s) not in self._medians:
            if len(self._medians) >= _MAX_MEDIANS:
                self._medians.clear()
            self._medians[node, to_s] = self._medians_before(node, to_s)
        return self._medians[node, to_s]

    def _medians_before(self, node: int, to_s: int) -> dict[str, float]:
        """Return the median of each measure that a node has reported in the minute before ``to_s``."""
        packed_readings = self._read(node, to_s - _MINUTE_S, to_s, _STEP_S)
        readings = [_merge(step) for _, step in groupby(packed_readings, key=_step_of)]
        medians = {}
        for measure, value_of in _VALUES.items():
            values = [value for value in map(value_of, readings) if value is not None]
            if values:
                medians[measure] = median(values)
        return medians

    def _shards_led_before(self, from_ms: int, away_nodes: set[int]) -> dict[str, int]:
        """Return how many shards each node led before the incident, and their total, with the keys of ``baseline``.

        If this is not known, there is only the total, which is 0.
        """
        statuses = self._cluster.statuses
        trimmed_statuses, _ = statuses.stored_statuses()
        # The log of statuses does not reach back to the start of the incident.
        if any(status.changed_ms >= from_ms for status in trimmed_statuses):
            return {SHARDS_LED: 0}

        count_by_leader = Counter[int]()
        for status in statuses.at(from_ms - 1):
            if not isinstance(status, ShardStatus):
                continue
            # A shard can replace its leader before the absence of that node is noticed.
            has_just_replaced = status.last_leader in away_nodes and status.since_ms >= from_ms - NOTICED_MS
            leader = status.leader
            if leader is None or has_just_replaced:
                leader = status.last_leader
            if leader is not None:
                count_by_leader[leader] += 1
        by_node = {f"{SHARDS_LED}/{node}": count for node, count in count_by_leader.items()}
        return {SHARDS_LED: count_by_leader.total()} | by_node

    # Now.

    def changes(self, record: Record, now_ms: int) -> list[Measured]:
        """Return the largest differences from the minute before the incident. This may complete ``record.baseline``."""
        self._complete_baseline(record)
        return largest_changes([*self._storage_changes(record), *self._leadership_changes(record, now_ms)])

    def _complete_baseline(self, record: Record) -> None:
        """Add the shards that each node has led. This needs the absences, which can join the incident later."""
        if record.absences and SHARDS_LED not in record.baseline:
            away_nodes = {absence.node for absence in record.absences}
            record.baseline.update(self._shards_led_before(record.from_ms, away_nodes))

    def _storage_changes(self, record: Record) -> Iterator[Measured]:
        involved_nodes = nodes_of(record.problems)
        for name, before in record.baseline.items():
            measure, _, node_text = name.partition("/")
            if measure not in _VALUES:
                continue
            node = int(node_text)
            now = _VALUES[measure](self._newest_reading(node))
            if now is None:
                continue
            change = Measured(measure, node, before, now)
            if node in involved_nodes or _size(change) >= log2(_LEAST_RATIO_OF_OTHERS):
                yield change

    def _leadership_changes(self, record: Record, now_ms: int) -> Iterator[Measured]:
        baseline = record.baseline
        elections = self._elections_before(now_ms)
        yield Measured(ELECTIONS, node=None, before=baseline.get(ELECTIONS, elections), now=elections)

        if baseline.get(SHARDS_LED):
            new_leaders = {leader for absence in record.absences for leader in absence.new_leaders.values()}
            for node in sorted(new_leaders):
                before = baseline.get(f"{SHARDS_LED}/{node}", 0)
                yield Measured(SHARDS_LED, node, before, now=self._cluster.statuses.shards_by_leader[node])

    def _newest_reading(self, node: int) -> StorageReading:
        """Return what a node has reported in the last ``_STEP_S`` seconds."""
        now_s = self._cluster.time.second
        if now_s != self._newest_s:
            self._newest_s = now_s
            self._newest_readings.clear()
        if node not in self._newest_readings:
            self._newest_readings[node] = _merge(self._read(node, now_s - _STEP_S, now_s, step_s=1))
        return self._newest_readings[node]

    def _read(self, node: int, from_s: int, to_s: int, step_s: int) -> Iterable[_PackedReading]:
        node_timeline = self._timeline.nodes.get(node)
        if node_timeline is None:
            return ()
        return node_timeline.readings.read(from_s, to_s, step_s)


def largest_changes(changes: Sequence[Measured]) -> list[Measured]:
    """Return the largest changes, at most one for each measure and node. Small ones are left out."""
    largest: dict[tuple[str, int | None], Measured] = {}
    for change in sorted(changes, key=_size, reverse=True):
        if _size(change) >= log2(_LEAST_RATIO):
            largest.setdefault((change.measure, change.node), change)
    return list(largest.values())[:MAX_CHANGES]


def current_changes(changes: Iterable[Measured], cluster: Cluster) -> list[Measured]:
    """Return the changes with the present numbers of led shards, which clients show beside other counts."""
    current = []
    for change in changes:
        if change.measure == SHARDS_LED:
            current.append(replace(change, now=cluster.statuses.shards_by_leader[change.node]))
        else:
            current.append(change)
    return largest_changes(current)


def describe_change(measured: Measured, labels: Labels) -> Change:
    """Return a change as clients receive it."""
    label = "" if measured.node is None else labels[measured.node]
    text = _TEMPLATES[measured.measure].format(node=label, before=measured.before, now=measured.now)
    return Change(measured.measure, measured.node, measured.before, measured.now, text)


def _size(change: Measured) -> float:
    """Return how often the value has doubled or halved."""
    noise = _NOISE[change.measure]
    return abs(log2((change.now + noise) / (change.before + noise)))


# Readings of the timeline.


def _step_of(packed: _PackedReading) -> int:
    second, _ = packed
    return second // _STEP_S


def _merge(packed_readings: Iterable[_PackedReading]) -> StorageReading:
    reading = StorageReading()
    for _, packed in packed_readings:
        reading.add_packed(packed)
    return reading


def _fsync_p99_ms(reading: StorageReading) -> int | None:
    if not reading.bins:
        return None
    [p99_ms] = reading.percentiles(99)
    return p99_ms


def _pressure_percent(reading: StorageReading) -> int | None:
    if reading.pressure is None:
        return None
    pressure = min(max(0, reading.pressure), _MAX_PRESSURE)
    return round(pressure * 100)


def _successes_per_s(reading: StorageReading) -> int | None:
    requests = reading.requests
    if not requests:
        return None
    return round(requests.per_second(requests.succeeded))


def _failed_percent(reading: StorageReading) -> int | None:
    requests = reading.requests
    if not requests or not requests.answered:
        return None
    return round(100 * requests.failed / requests.answered)


def _request_mean_ms(reading: StorageReading) -> int | None:
    requests = reading.requests
    if not requests or requests.mean_ms is None:
        return None
    return round(requests.mean_ms)


_VALUES: Mapping[str, Callable[[StorageReading], int | None]] = {
    FSYNC: _fsync_p99_ms,
    PRESSURE: _pressure_percent,
    REQUESTS: _successes_per_s,
    FAILURES: _failed_percent,
    LATENCY: _request_mean_ms,
}
"""How each measure of the storage is computed from a reading; ``None`` if the node has not reported it."""
