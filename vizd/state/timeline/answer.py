"""Formats a timeline as the JSON of ``/api/timeline``, in slices, so that a long answer does not block the reactor.

The answer is made in small *parts*, each with its text and an estimate of its work. ``timeline_json`` joins them to
slices of about equal work. Reading records takes time but makes no text, so such parts report only their work.

Each array has one value per step, and ``null`` where there is no data.

- ``counts``: events by type. If the log has no window in a step, ``counts`` and ``coverage`` are ``null``.
- ``fsyncs``: per second, once the step is over, unless it is one of ``Coverage.partial_steps``.
- ``fsync_p50``, ``fsync_p99``: milliseconds, with a relative error of at most ``histogram.ERROR``.
- ``fsync_max``: milliseconds, exact below ``fsync_tally.EXACT_MS``.
- ``pressure``: the highest ratio of all WritePressureUpdates in the step.
- ``requests``, ``requests_not_leader``, ``requests_failed``: per second. ``request_mean_ms``: their mean duration. A
  node has these four arrays only if it has reported requests in the range.
- ``writes_succeeded`` and the other counts of ``Operations``: per second, if the node tells writes from reads.
- ``liveness``: as reported by Swim at the end of the step: ``alive``, ``suspect``, ``confirm`` or ``leave``. Before
  the first report: ``connected`` or ``unknown``, depending on the stream of the node.
- ``coverage``: the worst in the step, see ``RangeCoverage.status``.

Fsyncs and pressure belong to the node that the event is about. Nodes without any value are left out. A node has no
measurements in the steps of its late times, see ``coverage``.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Generator, Iterator
from itertools import groupby
from operator import add
from typing import Any, NamedTuple

from vizd.events.catalogue import TYPES
from vizd.events.float_text import f32_text
from vizd.state.timeline.counts import unpack_counts
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.node import LIVENESS, TimelineNode
from vizd.state.timeline.readings import Operations, Requests, StorageReading
from vizd.state.timeline.reports import sum_of_reports
from vizd.state.timeline.steps import Steps

__all__ = ["timeline_json"]

_STORAGE_COLUMNS = ("fsync_p50", "fsync_p99", "fsync_max", "pressure", "fsyncs")
_TOTAL_COLUMNS = ("requests", "requests_not_leader", "requests_failed", "request_mean_ms")
_OPERATION_COLUMNS = tuple(name for name in Operations._fields if name != "interval_ms")
_SPACE_COLUMNS = ("disk_free_bytes", "disk_size_bytes", "disk_lasts_s")
"""The arrays for the values of ``Report.space``."""

_COUNTED_RATES = ("fsyncs", "engine_reads", "engine_writes")
"""The rates that are a count divided by the length of the step. Reports of requests have their own interval."""

_RECORDS_PER_SLICE = 100
"""The work for one slice, about 1 ms. The unit of all work is the reading of one record."""
_RECORDS_PER_PART = 25
"""Long loops report their work in parts of this size, so that a slice can end within them."""
_VALUES_PER_RECORD = 25
"""Formatting this many values as JSON takes as long as reading a record."""

_EMPTY_LOG_STEPS = Steps(from_s=0, step_s=1, count=0)
_NO_EVENTS = (0,) * len(TYPES)
_NO_DATA = (None,) * len(TYPES)
_STREAM_LIVENESS = {True: "connected", False: "unknown", None: None}
"""The liveness of a node without a report of Swim, by whether its stream is open."""

_Columns = dict[str, list[Any]]
"""The arrays of a node by name, each with a value for each step."""
_Counts = list[tuple[int, ...] | None]
"""For each step, the number of events by type; ``None`` if the log has no window in it."""


class _Part(NamedTuple):
    """The next text of the answer, which can be empty, and the work that it took, in records."""

    text: bytes = b""
    cost: int = 0


def timeline_json(timeline: Timeline, steps: Steps | None, nodes: Collection[int] = ()) -> Iterator[bytes]:
    """Yield the answer in slices; some are empty. Windows can be folded into the timeline between two slices.

    :param steps: the result of ``timeline.steps``; ``None`` if the log is empty.
    :param nodes: only these nodes are included; empty: all. The counts always include the events of all nodes.
    """
    timeline.flush()
    texts = []
    cost = 0
    for part in _TimelineJson(timeline, steps, nodes).parts():
        texts.append(part.text)
        cost += part.cost
        if cost >= _RECORDS_PER_SLICE:
            yield b"".join(texts)
            texts = []
            cost = 0
    yield b"".join(texts)


class _TimelineJson:
    """Makes the parts of one answer. The methods that read records yield their work, and return their result."""

    def __init__(self, timeline: Timeline, steps: Steps | None, wanted_nodes: Collection[int]) -> None:
        self._timeline = timeline
        self._coverage = timeline.coverage
        self._is_log_empty = steps is None
        self._steps = steps or _EMPTY_LOG_STEPS
        self._from_ms = self._steps.from_s * 1_000
        self._step_ms = self._steps.step_s * 1_000
        self._node_numbers = self._select_nodes(wanted_nodes)
        self._finished_steps = self._steps.index(timeline.newest_ms // 1_000)
        """The number of steps that are over when the answer begins. The rate of a later one would be too low."""

    def _select_nodes(self, wanted_nodes: Collection[int]) -> list[int]:
        if not self._steps.count:
            return []
        numbers = {*self._timeline.nodes, *self._coverage}
        if wanted_nodes:
            numbers.intersection_update(wanted_nodes)
        return sorted(numbers)

    def parts(self) -> Iterator[_Part]:
        """Yield the whole answer."""
        from_ms = None if self._is_log_empty else self._from_ms
        yield _Part(_unclosed_object({"from": from_ms, "step_ms": self._step_ms}))
        yield _Part(b',"counts":{')
        counts = yield from self._read_counts()
        yield from _count_parts(counts)
        yield _Part(b'},"nodes":[')
        yield from self._node_parts(counts)
        yield _Part(b"]")
        if self._timeline.truncated:
            yield _Part(b',"truncated":true')
        yield _Part(b"}")

    # Counts.

    def _read_counts(self) -> Generator[_Part, None, _Counts]:
        """Return the counts of all steps."""
        steps = self._steps
        counts: _Counts = [None] * steps.count
        records = self._timeline.counts.read(steps.from_s, steps.to_s, steps.step_s)
        for record_number, (second, record) in enumerate(records):
            index = steps.index(second)
            earlier = counts[index]
            if earlier is None:
                counts[index] = tuple(unpack_counts(record))
            else:
                counts[index] = tuple(map(add, earlier, unpack_counts(record), strict=False))
            if record_number % _RECORDS_PER_PART == 0:
                yield _Part(cost=_RECORDS_PER_PART)
        for second in self._timeline.seconds_without_events:
            index = steps.index(second)
            if 0 <= index < steps.count and counts[index] is None:
                counts[index] = _NO_EVENTS
        return counts

    # Nodes.

    def _node_parts(self, counts: _Counts) -> Iterator[_Part]:
        """Yield the objects of the nodes that have any value, separated by commas."""
        separator = b""
        for number in self._node_numbers:
            yield _Part(cost=1)
            node = self._timeline.nodes.get(number)
            readings = yield from self._read_readings(node)
            liveness = self._liveness_values(number, node)
            coverage = self._coverage_values(number, counts)
            if not (readings or any(liveness) or any(coverage)):
                continue
            # A node has the arrays about its storage even if they have no values.
            columns: _Columns = {name: [None] * self._steps.count for name in _STORAGE_COLUMNS}
            columns.update(readings, liveness=liveness, coverage=coverage)
            start = _unclosed_object({"node": number, "name": self._coverage.name_of(number)})
            yield _Part(separator + start)
            for name, column in columns.items():
                yield _column_part(name, column, separator=b",")
            yield _Part(b"}")
            separator = b","

    def _read_readings(self, node: TimelineNode | None) -> Generator[_Part, None, _Columns]:
        """Return the arrays for which the records of a node have values."""
        if node is None:
            return {}
        steps = self._steps
        columns: _Columns = defaultdict(lambda: [None] * steps.count)
        records = self._timeline.timely(node.number, node.readings, steps.from_s, steps.to_s, steps.step_s)
        cost = 0
        for index, step_records in groupby(records, key=lambda start_and_record: steps.index(start_and_record[0])):
            reading = StorageReading()
            for _, record in step_records:
                reading.add_packed(record)
                cost += 1
            self._set_step(columns, index, reading)
            cost += 1
            if cost >= _RECORDS_PER_PART:
                yield _Part(cost=cost)
                cost = 0
        yield _Part(cost=cost)
        yield from self._read_reports(node, columns)
        self._clear_partial_rates(node.number, columns)
        return columns

    def _clear_partial_rates(self, number: int, columns: _Columns) -> None:
        """Remove the rates of the steps in which a node was seen for only a part of the time. They are too low."""
        steps = self._steps
        partial = self._coverage.partial_steps(number, self._from_ms, steps.to_s * 1_000, self._step_ms)
        for name in columns.keys() & _COUNTED_RATES:
            for index in partial:
                columns[name][index] = None

    def _read_reports(self, node: TimelineNode, columns: _Columns) -> Iterator[_Part]:
        """Write the values of probes and counters into ``columns``, which creates missing arrays."""
        steps = self._steps
        records = self._timeline.timely(node.number, node.reports, steps.from_s, steps.to_s, steps.step_s)
        for index, step_records in groupby(records, key=lambda start_and_record: steps.index(start_and_record[0])):
            report = sum_of_reports(record for _, record in step_records)
            values: dict[str, float | None] = dict(zip(_SPACE_COLUMNS, report.space or (), strict=False))
            values["disk_probe_ms"] = report.probe_ms
            if index < self._finished_steps and (report.reads or report.writes):
                values["engine_reads"] = round(report.reads / steps.step_s, 2)
                values["engine_writes"] = round(report.writes / steps.step_s, 2)
            for name, value in values.items():
                columns[name][index] = value
            yield _Part(cost=1)

    def _set_step(self, columns: _Columns, index: int, reading: StorageReading) -> None:
        """Write the values of a reading into the step ``index`` of ``columns``, which creates missing arrays."""
        if reading.bins:
            p50_ms, p99_ms = reading.percentiles(50, 99)
            columns["fsync_p50"][index] = p50_ms
            columns["fsync_p99"][index] = p99_ms
            columns["fsync_max"][index] = reading.longest_ms
            if index < self._finished_steps:
                columns["fsyncs"][index] = round(sum(reading.bins.values()) / self._steps.step_s, 2)
        if reading.pressure is not None:
            # The node has sent an f32. Its shortest text is 0.9, where Python would write 0.8999999761581421.
            columns["pressure"][index] = float(f32_text(reading.pressure))
        if reading.requests is not None:
            for name, value in _request_values(reading.requests, reading.operations).items():
                columns[name][index] = value

    def _liveness_values(self, number: int, node: TimelineNode | None) -> list[str | None]:
        """Return for each step what Swim has reported or, before its first report, the state of the stream."""
        steps = self._steps
        connections = self._coverage.step_connections(number, self._from_ms, self._step_ms, steps.count)
        values = [_STREAM_LIVENESS[is_open] for is_open in connections]
        if node is not None:
            swim_states = node.liveness.states_at_step_ends(steps.from_s, steps.step_s, steps.count)
            for index, state in enumerate(swim_states):
                if state is not None:
                    values[index] = LIVENESS[state]
        return values

    def _coverage_values(self, number: int, counts: _Counts) -> list[str | None]:
        statuses = self._coverage.step_statuses(number, self._from_ms, self._step_ms, self._steps.count)
        for index, step_counts in enumerate(counts):
            if step_counts is None:
                # The log has no window in this step, so nothing is known.
                statuses[index] = None
        return statuses


def _count_parts(counts: _Counts) -> Iterator[_Part]:
    """Yield the array of each type of events, separated by commas."""
    rows = [step_counts or _NO_DATA for step_counts in counts]
    separator = b""
    for event_type in TYPES:
        column = [row[event_type.index] for row in rows]
        yield _column_part(event_type.count_name, column, separator)
        separator = b","


def _request_values(requests: Requests, operations: Operations | None) -> dict[str, float | None]:
    """Return the values of the requests for one step, as far as they are known."""
    totals = (
        requests.per_second(requests.answered),
        requests.per_second(requests.not_leader),
        requests.per_second(requests.failed),
        requests.mean_ms,
    )
    values = dict(zip(_TOTAL_COLUMNS, totals, strict=True))
    if operations is not None:
        values.update(operations.rates())
    return values


def _column_part(name: str, values: Collection[Any], separator: bytes) -> _Part:
    """Return an array as a member of an object, after ``separator``."""
    text = b'%s"%s":%s' % (separator, name.encode(), _json(values))
    return _Part(text, cost=len(values) // _VALUES_PER_RECORD)


def _unclosed_object(members: dict[str, Any]) -> bytes:
    """Return the JSON of an object without its last brace, so that more members can follow."""
    return _json(members).removesuffix(b"}")


def _json(value: Any) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()
