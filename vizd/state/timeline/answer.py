"""Formats a timeline as the JSON of ``/api/timeline``, in slices, so that a long answer does not block the reactor.

Each array has one value per step, and ``null`` where there is no data.

- ``counts``: events by type. If the log has no window in a step, ``counts`` and ``coverage`` are ``null``.
- ``fsyncs``: per second.
- ``fsync_p50``, ``fsync_p99``: milliseconds, with a relative error of at most ``histogram.ERROR``.
- ``fsync_max``: milliseconds, exact below ``readings.EXACT_MS``.
- ``pressure``: the highest ratio of all WritePressureUpdates in the step.
- ``requests``, ``requests_not_leader``, ``requests_failed``: per second; ``request_mean_ms``. A node has these
  four only if it has reported requests in the range.
- ``writes_succeeded`` and the other fields of ``Operations``: per second, if they were counted apart.
- ``liveness``: as reported by Swim at the end of the step: ``alive``, ``suspect``, ``confirm`` or ``leave``. Before
  the first report: ``connected`` or ``unknown``, depending on the stream of the node.
- ``coverage``: the worst in the step, see ``RangeCoverage.status``.

Fsyncs and pressure belong to the node that the event is about. Nodes without any value are left out.
"""

import json
from collections.abc import Collection, Iterator
from itertools import groupby
from operator import add
from typing import Any

from vizd.events.catalogue import TYPES
from vizd.events.float_text import f32_text
from vizd.state.timeline.fold import LIVENESS, Timeline, TimelineNode, unpack_counts
from vizd.state.timeline.readings import Operations, StorageReading
from vizd.state.timeline.series import Steps

__all__ = ["REQUEST_COLUMNS", "timeline_json"]

_RECORDS_PER_SLICE = 100
"""A slice takes about 1 ms."""
_RECORDS_PER_PART = 25
_VALUES_PER_RECORD = 25
"""Formatting this many values as JSON takes as long as reading a record."""
_EMPTY_LOG_STEP_S = 1
_TOTAL_COLUMNS = ("requests", "requests_not_leader", "requests_failed", "request_mean_ms")
REQUEST_COLUMNS = (*_TOTAL_COLUMNS, *Operations._fields[1:])
_NOTHING = (0,) * len(TYPES)

_Part = tuple[int, bytes]
"""The cost, as a number of records, and the text, which can be empty."""


def timeline_json(timeline: Timeline, steps: Steps | None, nodes: Collection[int] = ()) -> Iterator[bytes]:
    """Yield the answer in slices; some are empty. Windows can be folded into the timeline between two slices.

    :param steps: from ``timeline.steps``.
    :param nodes: only these nodes are included; empty: all. The counts always include the events of all nodes.
    """
    timeline.flush()
    texts, cost = [], 0
    for part_cost, text in _TimelineJson(timeline, steps or Steps(0, _EMPTY_LOG_STEP_S, 0), nodes).parts(steps is None):
        texts.append(text)
        cost += part_cost
        if cost >= _RECORDS_PER_SLICE:
            yield b"".join(texts)
            texts, cost = [], 0
    yield b"".join(texts)


class _TimelineJson:
    def __init__(self, timeline: Timeline, steps: Steps, nodes: Collection[int]) -> None:
        self._timeline = timeline
        self._coverage = timeline.coverage
        self._steps = steps
        self._from_ms = steps.from_s * 1_000
        self._step_ms = steps.step_s * 1_000
        known = {*timeline.nodes, *timeline.coverage} if steps.count else set()
        self._nodes = sorted(known.intersection(nodes) if nodes else known)
        self._counts: list[tuple[int, ...] | None] = [None] * steps.count
        self._before_node = b""

    def parts(self, is_empty: bool) -> Iterator[_Part]:
        begin = {"from": None if is_empty else self._from_ms, "step_ms": self._step_ms}
        yield 0, _json(begin)[:-1] + b',"counts":{'
        yield from self._add_counts()
        empty = (None,) * len(TYPES)
        columns = zip(*(row or empty for row in self._counts), strict=True) if self._counts else [()] * len(TYPES)
        for event_type, column in zip(TYPES, columns, strict=True):
            yield self._column(event_type.count_name, column, is_first=not event_type.index)
        yield 0, b'},"nodes":['
        for node in self._nodes:
            yield 1, b""
            yield from self._node_parts(node)
        yield 0, b'],"truncated":true}' if self._timeline.truncated else b"]}"

    def _add_counts(self) -> Iterator[_Part]:
        steps, counts = self._steps, self._counts
        for number, (second, record) in enumerate(self._timeline.counts.read(steps.from_s, steps.to_s, steps.step_s)):
            index, row = steps.index(second), tuple(unpack_counts(record))
            before = counts[index]
            counts[index] = row if before is None else tuple(map(add, before, row))
            if number % _RECORDS_PER_PART == 0:
                yield _RECORDS_PER_PART, b""
        for second in self._timeline.seconds_without_events:
            index = steps.index(second)
            if 0 <= index < steps.count:
                counts[index] = counts[index] or _NOTHING

    def _node_parts(self, node: int) -> Iterator[_Part]:
        """Yield the object of a node, or nothing if it has no values."""
        columns: dict[str, list[Any]] = {
            name: [None] * self._steps.count for name in ("fsync_p50", "fsync_p99", "fsync_max", "pressure", "fsyncs")
        }
        subject = self._timeline.nodes.get(node)
        is_heard_of = False
        if subject is not None:
            for cost in self._read_storage(subject, columns):
                is_heard_of = True
                yield cost, b""
        columns["liveness"] = self._liveness_values(node, subject)
        columns["coverage"] = self._coverage_values(node)
        if not is_heard_of and not any(columns["liveness"]) and not any(columns["coverage"]):
            return
        yield 0, self._before_node + _json({"node": node, "name": self._coverage.name_of(node)})[:-1]
        self._before_node = b","
        for name, column in columns.items():
            yield self._column(name, column)
        yield 0, b"}"

    def _read_storage(self, subject: TimelineNode, columns: dict[str, list[Any]]) -> Iterator[int]:
        steps = self._steps
        p50, p99, longest, pressure, fsyncs = columns.values()
        cost = 0
        records = subject.readings.read(steps.from_s, steps.to_s, steps.step_s)
        for index, group in groupby(records, key=lambda each: steps.index(each[0])):
            reading = StorageReading()
            for _, record in group:
                reading.add_packed(record)
                cost += 1
            cost += 1
            if reading.bins:
                p50[index], p99[index] = reading.percentiles(50, 99)
                longest[index] = reading.longest_ms
                fsyncs[index] = round(sum(reading.bins.values()) / steps.step_s, 2)
            if reading.pressure is not None:
                pressure[index] = float(f32_text(reading.pressure))
            for name, value in _request_values(reading).items():
                if name not in columns:
                    columns[name] = [None] * steps.count
                columns[name][index] = value
            if cost >= _RECORDS_PER_PART:
                yield cost
                cost = 0
        if cost:
            yield cost

    def _liveness_values(self, node: int, subject: TimelineNode | None) -> list[str | None]:
        steps = self._steps
        by_marks = self._coverage.step_connections(node, self._from_ms, self._step_ms, steps.count)
        states = [None if is_open is None else "connected" if is_open else "unknown" for is_open in by_marks]
        if subject is not None:
            by_swim = subject.liveness.states_at_step_ends(steps.from_s, steps.step_s, steps.count)
            states = [word if state is None else LIVENESS[state] for word, state in zip(states, by_swim, strict=True)]
        return states

    def _coverage_values(self, node: int) -> list[str | None]:
        words = self._coverage.step_statuses(node, self._from_ms, self._step_ms, self._steps.count)
        return [None if row is None else word for row, word in zip(self._counts, words, strict=True)]

    def _column(self, name: str, values: Collection[Any], *, is_first: bool = False) -> _Part:
        text = b'"%s":%s' % (name.encode(), _json(values))
        return len(values) // _VALUES_PER_RECORD, text if is_first else b"," + text


def _json(value: Any) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()


def _request_values(reading: StorageReading) -> dict[str, float | None]:
    """Return the values of those of ``REQUEST_COLUMNS`` that a reading has."""
    values: dict[str, float | None] = {}
    if requests := reading.requests:
        rates = map(requests.per_second, (requests.answered, requests.not_leader, requests.failed))
        values.update(zip(_TOTAL_COLUMNS, (*rates, requests.mean_ms), strict=True))
    if reading.operations:
        values.update(reading.operations.rates())
    return values
