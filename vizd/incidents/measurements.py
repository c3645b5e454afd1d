"""The measurements that differ most from the minute before an incident, and the elections that they count."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from math import log2
from statistics import median

from msgspec.structs import replace

from vizd.incidents.absences import NOTICED_MS
from vizd.incidents.incident import Change
from vizd.incidents.record import Measured, Record
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import Labels
from vizd.verdicts.status import ShardStatus, is_new_election

__all__ = ["MAX_CHANGES", "Measurements", "current_changes", "describe_change", "larger_changes"]

_KEPT_S = 180
"""The minute before an incident, the time until it opens, and its last minute."""
MAX_CHANGES = 3
FSYNC, PRESSURE = "fsync_p99_ms", "write_pressure_percent"
REQUESTS, FAILURES, LATENCY = "successful_requests_per_s", "failed_requests_percent", "request_mean_ms"
SHARDS_LED, ELECTIONS = "shards_led", "elections_per_minute"
_TEXTS = {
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
_LEAST_RATIO, _LEAST_RATIO_OF_OTHERS = 1.4, 3
"""The second one is for the storage of nodes that the incident is not about, whose write pressure always changes."""
_MAX_NODES = 50
"""The number of nodes that are measured, so that this takes a few milliseconds at most."""
_MAX_MEDIANS = 1_000
_MINUTE_S, _STEP_S = 60, 5
"""The minute before an incident has twelve readings, whose median is compared with the newest one."""


class Measurements:
    """Reads measurements from the timeline and the statuses.

    The second in which the newest window starts is not read, because the timeline may not have all its values yet.

    :ivar elections: the number of elections in each of the last seconds. The first one of a shard does not count.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.elections: dict[int, int] = {}
        self._cluster = cluster
        self._timeline = cluster.timeline
        # Several incidents often open in the same window, and are measured again at the same time.
        self._medians: dict[tuple[int, int], dict[str, float]] = {}
        self._newest: dict[int, StorageReading] = {}
        self._newest_s = 0

    def count_elections(self) -> None:
        """Count the elections of the current window."""
        second = self._cluster.time.second
        count = sum(
            before is not None and is_new_election(status, before)
            for status, before in self._cluster.statuses.of_window
            if isinstance(status, ShardStatus)
        )
        if count:
            self.elections[second] = self.elections.get(second, 0) + count
            while next(iter(self.elections)) < second - _KEPT_S:
                del self.elections[next(iter(self.elections))]

    def _elections_before(self, to_ms: int) -> int:
        """Return the number of elections in the minute before ``to_ms``, in whole seconds."""
        return sum(count for second, count in self.elections.items() if 0 < to_ms // 1_000 - second <= _MINUTE_S)

    def baseline(self, nodes: Iterable[int], from_ms: int) -> dict[str, float]:
        """Return the values of the minute before ``from_ms``, for ``changes``.

        :param nodes: the nodes that are measured first. Others follow in the order of their numbers.
        """
        to_s = from_ms // 1_000 // _STEP_S * _STEP_S
        values: dict[str, float] = {ELECTIONS: self._elections_before(from_ms)}
        for node in list(dict.fromkeys([*nodes, *sorted(self._timeline.nodes)]))[:_MAX_NODES]:
            for measure, value in self._medians_of(node, to_s).items():
                values[f"{measure}/{node}"] = value
        return values

    def _medians_of(self, node: int, to_s: int) -> dict[str, float]:
        """Return the medians of the minute before ``to_s``."""
        if (node, to_s) not in self._medians:
            if len(self._medians) >= _MAX_MEDIANS:
                self._medians.clear()
            readings = list(self._read_steps(node, to_s - _MINUTE_S, to_s))
            found = self._medians[node, to_s] = {}
            for measure, of_reading in _VALUES.items():
                measured = [value for value in map(of_reading, readings) if value is not None]
                if measured:
                    found[measure] = median(measured)
        return self._medians[node, to_s]

    def changes(self, record: Record, now_ms: int) -> list[Measured]:
        """Return the largest differences from the minute before the incident."""
        return larger_changes([*self._storage_changes(record), *self._leadership_changes(record, now_ms)])

    def _storage_changes(self, record: Record) -> Iterator[Measured]:
        nodes = {each.node for each in record.problems}
        for name, before in record.baseline.items():
            measure, _, node = name.partition("/")
            if node and measure in _VALUES:
                now = self._newest_value(measure, int(node))
                if now is not None:
                    changed = Measured(measure, int(node), before, now)
                    if changed.node in nodes or _size(changed) >= log2(_LEAST_RATIO_OF_OTHERS):
                        yield changed

    def _leadership_changes(self, record: Record, now_ms: int) -> Iterator[Measured]:
        elections = self._elections_before(now_ms)
        yield Measured(ELECTIONS, None, record.baseline.get(ELECTIONS, elections), elections)
        if record.absences and SHARDS_LED not in record.baseline:
            record.baseline.update(self._led_before(record.from_ms, {each.node for each in record.absences}))
        if record.baseline.get(SHARDS_LED):
            for node in sorted({leader for absence in record.absences for leader in absence.new_leaders.values()}):
                before = record.baseline.get(f"{SHARDS_LED}/{node}", 0)
                yield Measured(SHARDS_LED, node, before, self._cluster.statuses.shards_by_leader[node])

    def _led_before(self, from_ms: int, away: set[int]) -> dict[str, int]:
        """Return how many shards each node led before an instant, and all together; that is 0 if it is not known.

        A shard without a leader counts for its last one. So does one that has just replaced a node of ``away``.
        """
        statuses = self._cluster.statuses
        if any(each.changed_ms >= from_ms for each in statuses.stored_statuses()[0]):
            return {SHARDS_LED: 0}
        shards = [each for each in statuses.at(from_ms - 1) if isinstance(each, ShardStatus)]
        led = Counter(
            each.last_leader
            if each.leader is None or (each.last_leader in away and each.since_ms >= from_ms - NOTICED_MS)
            else each.leader
            for each in shards
        )
        del led[None]
        return {SHARDS_LED: led.total()} | {f"{SHARDS_LED}/{node}": count for node, count in led.items()}

    def _newest_value(self, measure: str, node: int) -> int | None:
        """Return the value of the last seconds; ``None`` if there is none."""
        second = self._cluster.time.second
        if second != self._newest_s:
            self._newest_s = second
            self._newest.clear()
        if node not in self._newest:
            self._newest[node] = self._merged(node, second - _STEP_S, second)
        return _VALUES[measure](self._newest[node])

    def _merged(self, node: int, from_s: int, to_s: int) -> StorageReading:
        reading, known = StorageReading(), self._timeline.nodes.get(node)
        for _, record in known.readings.read(from_s, to_s, 1) if known else ():
            reading.add_packed(record)
        return reading

    def _read_steps(self, node: int, from_s: int, to_s: int) -> Iterator[StorageReading]:
        """Yield a reading for each step that has one."""
        known = self._timeline.nodes.get(node)
        records = known.readings.read(from_s, to_s, _STEP_S) if known else ()
        for _, group in groupby(records, key=lambda each: each[0] // _STEP_S):
            reading = StorageReading()
            for _, record in group:
                reading.add_packed(record)
            yield reading


def larger_changes(changes: Sequence[Measured]) -> list[Measured]:
    """Return the largest changes, at most one for each measure and node."""
    found: dict[tuple[str, int | None], Measured] = {}
    for each in sorted(changes, key=_size, reverse=True):
        if _size(each) >= log2(_LEAST_RATIO):
            found.setdefault((each.measure, each.node), each)
    return list(found.values())[:MAX_CHANGES]


def current_changes(changes: Iterable[Measured], cluster: Cluster) -> list[Measured]:
    """Return the changes with the present numbers of led shards, which clients show beside other counts."""
    led = cluster.statuses.shards_by_leader
    return larger_changes(
        [replace(each, now=led[each.node]) if each.measure == SHARDS_LED else each for each in changes]
    )


def describe_change(measured: Measured, labels: Labels) -> Change:
    """Return a change as clients receive it."""
    node = "" if measured.node is None else labels[measured.node]
    text = _TEXTS[measured.measure].format(node=node, before=measured.before, now=measured.now)
    return Change(measured.measure, measured.node, measured.before, measured.now, text)


def _size(change: Measured) -> float:
    noise = _NOISE[change.measure]
    return abs(log2((change.now + noise) / (change.before + noise)))


def _fsync_p99_ms(reading: StorageReading) -> int | None:
    return reading.percentiles(99)[0] if reading.bins else None


def _pressure_percent(reading: StorageReading) -> int | None:
    return None if reading.pressure is None else round(min(max(0, reading.pressure), 10) * 100)


def _successes_per_s(reading: StorageReading) -> int | None:
    return round(reading.requests.per_second(reading.requests.succeeded)) if reading.requests else None


def _failed_percent(reading: StorageReading) -> int | None:
    requests = reading.requests
    return round(100 * requests.failed / requests.answered) if requests and requests.answered else None


def _request_mean_ms(reading: StorageReading) -> int | None:
    mean_ms = reading.requests.mean_ms if reading.requests else None
    return None if mean_ms is None else round(mean_ms)


_VALUES: Mapping[str, Callable[[StorageReading], int | None]] = {
    FSYNC: _fsync_p99_ms,
    PRESSURE: _pressure_percent,
    REQUESTS: _successes_per_s,
    FAILURES: _failed_percent,
    LATENCY: _request_mean_ms,
}
"""How each measure is computed from a reading."""
