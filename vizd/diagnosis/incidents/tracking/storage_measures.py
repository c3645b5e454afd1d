"""Reads the measures of a node's storage, such as its fsync p99, from the timeline: before an incident, and now."""

from collections.abc import Callable, Iterable, Mapping
from itertools import groupby
from statistics import median

from vizd.diagnosis.incidents.text.changes import FAILURES, FSYNC, LATENCY, PRESSURE, REQUESTS
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.state.timeline.readings import StorageReading
from vizd.util.rounding import round_down, round_up

__all__ = ["STORAGE_MEASURES", "StorageReader"]

_MAX_MEDIANS = 1_000
"""The size of the cache of medians: the baselines of 20 incidents with 50 nodes each."""
_MAX_PRESSURE = 10
"""A higher write pressure counts as this one, which is 1,000 %."""
_MINUTE_S = 60
_STEP_S = 5
"""A reading covers this time. The median of those in the minute before an incident is compared with the newest one."""

_PackedReading = tuple[int, bytes]
"""A second, and the encoded ``StorageReading`` of the timeline that starts in it."""


class StorageReader:
    """Reads the measures of the storage from the timeline.

    It caches them, because several incidents often open in the same window, and are measured again at the same time.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._time = cluster.time
        self._timeline = cluster.timeline
        self._medians: dict[tuple[int, int], dict[str, float]] = {}
        """By the node and the second at which their minute ends."""
        self._newest_readings: dict[int, StorageReading] = {}
        """By node, as of ``_newest_s``."""
        self._newest_s = 0

    def medians_before(self, node: int, to_ms: int, not_before_ms: int) -> dict[str, float]:
        """Return the median of each measure that a node has reported in the minute of whole steps before ``to_ms``.

        :param not_before_ms: steps that start earlier are left out.
        """
        to_s = round_down(to_ms // 1_000, _STEP_S)
        earliest_s = round_up(not_before_ms, _STEP_S * 1_000) // 1_000
        from_s = max(to_s - _MINUTE_S, earliest_s)
        if from_s >= to_s:
            return {}
        if (node, to_s) not in self._medians:
            if len(self._medians) >= _MAX_MEDIANS:
                self._medians.clear()
            self._medians[node, to_s] = self._read_medians(node, from_s, to_s)
        return self._medians[node, to_s]

    def _read_medians(self, node: int, from_s: int, to_s: int) -> dict[str, float]:
        packed_readings = self._read(node, from_s, to_s, _STEP_S)
        readings = [_merge(step) for _, step in groupby(packed_readings, key=_step_of)]
        medians = {}
        for measure, value_of in STORAGE_MEASURES.items():
            values = [value for value in map(value_of, readings) if value is not None]
            if values:
                medians[measure] = median(values)
        return medians

    def newest(self, node: int, measure: str) -> int | None:
        """Return a measure of a node in the last ``_STEP_S`` seconds; ``None`` if the node has not reported it.

        The second in which the current window starts is not read, because the timeline may not have all its values yet.
        """
        now_s = self._time.second
        if now_s != self._newest_s:
            self._newest_s = now_s
            self._newest_readings.clear()
        if node not in self._newest_readings:
            self._newest_readings[node] = _merge(self._read(node, now_s - _STEP_S, now_s, step_s=1))
        return STORAGE_MEASURES[measure](self._newest_readings[node])

    def _read(self, node: int, from_s: int, to_s: int, step_s: int) -> Iterable[_PackedReading]:
        node_timeline = self._timeline.nodes.get(node)
        if node_timeline is None:
            return ()
        return self._timeline.timely(node_timeline.number, node_timeline.readings, from_s, to_s, step_s)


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


STORAGE_MEASURES: Mapping[str, Callable[[StorageReading], int | None]] = {
    FSYNC: _fsync_p99_ms,
    PRESSURE: _pressure_percent,
    REQUESTS: _successes_per_s,
    FAILURES: _failed_percent,
    LATENCY: _request_mean_ms,
}
"""How each measure of the storage is computed from a reading; ``None`` if the node has not reported it."""
