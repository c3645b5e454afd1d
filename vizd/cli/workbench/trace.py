"""Writes a run in the Trace Event Format, which Perfetto and Chrome open. All times are by the daemon's clock."""

import heapq
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

import msgspec

from vizd.cli.event_text import fields_of, kind_of
from vizd.cli.workbench.run import Run
from vizd.diagnosis.engines.span_history import ELECTION
from vizd.diagnosis.verdicts.storage.span import COMPACTION, FLUSH, STALL
from vizd.eventlog.window import Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.incident_file.chunks import Writable
from vizd.messages.storage import Mark, Span
from vizd.state.coverage import Coverage
from vizd.stream.filter import Filter
from vizd.util.name_order import name_order
from vizd.util.printable import escape_unprintable

__all__ = ["write_trace"]

_EVENTS_OF_SPANS = {
    FLUSH: ("Lsm.FlushStart", "Lsm.FlushComplete"),
    COMPACTION: ("Compaction.Start", "Compaction.Finish"),
    STALL: ("Lsm.L0Stall",),
    ELECTION: ("Raft.LeaderElected",),
}
"""A span or an election passes a filter if one of these kinds does."""
_KINDS_BY_NAME = {str(kind): kind for kind in KINDS}
_SINGLE_KINDS = {kind for kind in KINDS if str(kind) == "Wal.Fsync" or kind.type.name == "Swim"}
"""Each event of these kinds is an item of the trace."""
_SPAN_PLACE = ("kind", "node", "shard", "from_ms", "to_ms", "until_ms", "at_ms")
"""These fields of a span are shown by its place. The others are its arguments."""
_INCIDENT_DETAILS = ("id", "severity", "cause", "rest", "open")
_MAX_AGE_MS = 3_600_000
"""An event that seems older than this when it arrives has a wrong time, and is shown at its arrival."""
_US_PER_MS = 1_000

_encode = msgspec.json.Encoder().encode
_Track = tuple[int | None, int | None, str]
"""A node, or ``None`` for the cluster; a shard, or ``None``; and what the track shows."""


async def write_trace(run: Run, wanted: Filter, file: Writable) -> int:
    """Write the items that pass a filter, and all incidents. Return their number.

    :raises OSError: the file cannot be written.
    """
    trace = _Trace(file, run.names())
    # The run's own coverage knows only the last offset of each node's clock.
    coverage = Coverage()
    async for window in run.windows():
        coverage.fold(window)
        for facet, fragment in zip(window.facets, window.fragments, strict=True):
            if facet.kind in _SINGLE_KINDS and wanted.matches[facet]:
                event = msgspec.json.decode(fragment)
                _add_event(trace, event, _time_in_log(event, window, coverage))
    async for span in run.storage(_EVENTS_OF_SPANS):
        kinds = (_KINDS_BY_NAME[name] for name in _EVENTS_OF_SPANS[span["kind"]])
        if any(wanted.matches[Facet(kind, (span["node"],), span["shard"])] for kind in kinds):
            _add_span(trace, span)
    for crash in run.crashes():
        if wanted.nodes.passes([crash.node]):
            trace.add_instant((crash.node, None, "crash"), "crash", crash.at_ms, {})
    for incident in run.incidents():
        details = {name: value for name, value in incident.items() if name in _INCIDENT_DETAILS}
        # An incident can be much older than the run, which would then be a speck at the end of the view.
        times_ms = max(incident["from_ms"], run.first_ms), incident["to_ms"] or run.last_ms
        trace.add_slice((None, None, "incident"), incident["title"], *times_ms, details)
    trace.end()
    return trace.item_count


def _time_in_log(event: Mapping[str, Any], window: Window, coverage: Coverage) -> int:
    at_ms: int = event["ts"] - (coverage.clock_ahead_ms(event["node"]) or 0)
    return at_ms if window.start_ms - _MAX_AGE_MS <= at_ms <= window.end_ms else window.end_ms


def _add_event(trace: _Trace, event: Mapping[str, Any], at_ms: int) -> None:
    fields = fields_of(event)
    publisher = event["node"]
    if event["event"]["type"] == "Swim":
        name = f"{kind_of(event)}: {trace.name_of(fields['node'])}"
        trace.add_instant((publisher, None, "swim"), name, at_ms, {"node": fields["node"]})
    else:
        # A node reports an fsync at its end.
        track = (publisher, event.get("shard"), "fsync")
        trace.add_slice(track, "fsync", at_ms - fields["ms"], at_ms, {"seg": fields["seg"]})


def _add_span(trace: _Trace, span: Span | Mark) -> None:
    kind = span["kind"]
    track = (span["node"], span["shard"], kind)
    details = {name: value for name, value in span.items() if name not in _SPAN_PLACE and value is not None}
    if "at_ms" in span:
        trace.add_instant(track, "elected", span["at_ms"], details)
    else:
        name = f"{kind} L{span['level']}" if kind == COMPACTION else kind
        trace.add_slice(track, name, span["from_ms"], span["until_ms"], details)


class _Lanes:
    """Puts slices that overlap into different lanes, because a viewer would nest them, or drop one."""

    def __init__(self) -> None:
        self._first_end_ms = 0
        self._others: list[tuple[int, int]] = []
        """A heap with the end and the number of each further lane."""

    def place(self, from_ms: int, to_ms: int) -> int:
        """Return the lane of a slice. It is 0 whenever that is free."""
        if from_ms >= self._first_end_ms:
            self._first_end_ms = to_ms
            return 0
        is_one_free = self._others and self._others[0][0] <= from_ms
        lane = heapq.heappop(self._others)[1] if is_one_free else len(self._others) + 1
        heapq.heappush(self._others, (to_ms, lane))
        return lane


class _Trace:
    """Writes each item at once, and names the processes and threads at the end.

    They get small numbers of their own: the number of a node can be 0, or too large for a viewer.
    """

    def __init__(self, file: Writable, names: Mapping[int, str]) -> None:
        self.item_count = 0
        self._file = file
        self._names = names
        self._lanes: dict[_Track, _Lanes] = defaultdict(_Lanes)
        self._pids: dict[int | None, int] = {}
        self._threads: dict[tuple[_Track, int], dict[str, int]] = {}
        self._separator = b"\n"
        file.write(b'{"displayTimeUnit":"ms","traceEvents":[')

    def name_of(self, node: int | None) -> str:
        if node is None:
            return "cluster"
        return escape_unprintable(self._names.get(node) or f"node {node}")

    def add_slice(self, track: _Track, name: str, from_ms: int, to_ms: int, details: Mapping[str, Any]) -> None:
        to_ms = max(from_ms, to_ms)
        lane = self._lanes[track].place(from_ms, to_ms)
        timing = {"ph": "X", "ts": from_ms * _US_PER_MS, "dur": (to_ms - from_ms) * _US_PER_MS}
        self._add(track, lane, {"name": name, **timing, "args": details})

    def add_instant(self, track: _Track, name: str, at_ms: int, details: Mapping[str, Any]) -> None:
        self._add(track, 0, {"name": name, "ph": "i", "s": "t", "ts": at_ms * _US_PER_MS, "args": details})

    def _add(self, track: _Track, lane: int, item: dict[str, Any]) -> None:
        node, _, subject = track
        thread = self._threads.get((track, lane))
        if thread is None:
            # A thread with the number of a process would be taken for its main thread, so both share one sequence.
            pid = self._pids.setdefault(node, self._next_id)
            thread = self._threads[track, lane] = {"pid": pid, "tid": self._next_id}
        self._write(item | thread | {"cat": subject})
        self.item_count += 1

    @property
    def _next_id(self) -> int:
        return len(self._pids) + len(self._threads) + 1

    def end(self) -> None:
        """Name and order the processes and threads, and complete the file."""
        by_name = sorted(self._pids, key=lambda node: (node is not None, name_order(self.name_of(node))))
        for index, node in enumerate(by_name):
            self._describe("process", {"pid": self._pids[node]}, self.name_of(node), index)

        def order(key: tuple[_Track, int]) -> tuple[int, str, int]:
            (_, shard, subject), lane = key
            return -1 if shard is None else shard, subject, lane

        for index, key in enumerate(sorted(self._threads, key=order)):
            (_, shard, subject), lane = key
            name = subject if shard is None else f"shard {shard} {subject}"
            self._describe("thread", self._threads[key], f"{name} ({lane + 1})" if lane else name, index)
        self._file.write(b"\n]}\n")

    def _describe(self, what: str, ids: Mapping[str, int], name: str, index: int) -> None:
        self._write({"name": f"{what}_name", "ph": "M", **ids, "args": {"name": name}})
        self._write({"name": f"{what}_sort_index", "ph": "M", **ids, "args": {"sort_index": index}})

    def _write(self, item: Mapping[str, Any]) -> None:
        self._file.write(self._separator + _encode(item))
        self._separator = b",\n"
