"""The reports of Swim: which nodes can't reach which others, now and at earlier times.

Swim is the protocol with which the nodes probe each other. A node first suspects another one that does not answer, and
later confirms it as dead. Each is a report, which is valid until it is withdrawn, one of the two nodes restarts,
or they work together again. ``swim_events`` adds the reports, and ``node_verdict`` decides which of them count.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain
from typing import Any, NamedTuple

from vizd.diagnosis.verdicts.nodes.partitions import Sides, find_sides
from vizd.diagnosis.verdicts.status import LEFT, TALKING, NodeStatus
from vizd.state.packed_history import Chunk, PackedHistory, TimeRange, pack, unpack

__all__ = ["CONFIRMED", "EndedReport", "Reachability", "Report", "Reports", "find_reachability"]

CONFIRMED = "dead"
"""A report is in this state, or in ``SUSPECT``. Both equal the states of a node that such a report can cause."""
_MAX_UNPACKED_BYTES = 2 << 20
"""A chunk is smaller even if all valid reports end at once."""


class Report(NamedTuple):
    """The statement of one node that it can't reach another one.

    :ivar reporter: the publisher of the Swim event.
    :ivar node: the node that the event is about.
    :ivar state: ``SUSPECT`` or ``CONFIRMED``.
    :ivar since_ms: when the event happened, by the clock of the log.
    """

    reporter: int
    node: int
    state: str
    since_ms: int


class EndedReport(NamedTuple):
    """A report that is not valid any more, and when it ended."""

    report: Report
    ended_ms: int


@dataclass(frozen=True, slots=True)
class Reachability:
    """Who can't reach whom at one instant.

    :ivar nodes: the members in the order of their numbers, each with the keys ``node``, ``name`` and ``connected``.
    :ivar reports: the valid reports of the connected nodes.
    :ivar sides: the nodes of each side, if the cluster is partitioned; else empty.
    """

    nodes: tuple[dict[str, Any], ...] = ()
    reports: tuple[Report, ...] = ()
    sides: Sides = ()

    def fields(self) -> dict[str, Any]:
        """Return the fields in the order of ``/api/reachability``."""
        return {
            "nodes": list(self.nodes),
            "reports": [
                {"from": report.reporter, "to": report.node, "state": report.state, "since_ms": report.since_ms}
                for report in self.reports
            ],
            "sides": [list(side) for side in self.sides],
        }


def find_reachability(statuses: Iterable[NodeStatus], reports: Iterable[Report]) -> Reachability:
    """Return who can't reach whom, from the statuses and the reports of one instant. Omit the nodes that have left."""
    remaining = [status for status in statuses if status.verdict != LEFT]
    remaining.sort(key=lambda status: status.node)
    talking = {status.node for status in remaining if status.stream == TALKING}
    nodes = [{"node": status.node, "name": status.name, "connected": status.node in talking} for status in remaining]
    # A report counts only while its reporter is talking. The past can have a renewed report twice.
    counted = sorted(report for report in set(reports) if report.reporter in talking)
    links = [(report.reporter, report.node) for report in counted]
    return Reachability(nodes=tuple(nodes), reports=tuple(counted), sides=find_sides(talking, links))


class Reports:
    """The reports that have not been withdrawn, and those that have ended.

    :ivar of_window: the reports that have arrived in the current window.
    :ivar packed: the ended reports, except the last ones.
    :cvar MAX_REPORTS: enough reports for a partition of 200 nodes. With this many valid reports, a new one is stored
        only if it is the first about its node.
    :cvar CHUNK_REPORTS: so many ended reports are compressed together, in about 2 ms.
    :cvar MAX_PACKED_BYTES: the limit for ``packed``, about a million reports. A partition of 100 nodes makes 10,000.
    """

    MAX_REPORTS = 20_000
    CHUNK_REPORTS = 4_096
    MAX_PACKED_BYTES = 8 << 20

    def __init__(self) -> None:
        self.of_window: list[Report] = []
        self._by_node: dict[int, dict[int, Report]] = {}
        self._by_reporter: dict[int, dict[int, Report]] = {}
        self._count = 0
        self._ended: deque[EndedReport] = deque()
        self.packed = PackedHistory()

    def __len__(self) -> int:
        """Return the number of valid reports."""
        return self._count

    def __iter__(self) -> Iterator[Report]:
        """Iterate over the valid reports."""
        return chain.from_iterable(reports.values() for reports in self._by_node.values())

    def about(self, node: int) -> Mapping[int, Report]:
        """Return the valid reports about a node, by reporter."""
        return self._by_node.get(node, {})

    def by(self, reporter: int) -> Mapping[int, Report]:
        """Return the valid reports of a node, by the reported node."""
        return self._by_reporter.get(reporter, {})

    def add(self, report: Report) -> None:
        """Store a report. A confirmation ends the reporter's suspicion; any other repeated report is ignored."""
        known = self.about(report.node).get(report.reporter)
        if known is not None:
            if known.state in (report.state, CONFIRMED):
                return
            self.end([known], report.since_ms)
        if self._count < self.MAX_REPORTS or report.node not in self._by_node:
            self._count += 1
            self._by_node.setdefault(report.node, {})[report.reporter] = report
            self._by_reporter.setdefault(report.reporter, {})[report.node] = report
            self.of_window.append(report)

    def end(self, reports: Iterable[Report], at_ms: int) -> None:
        """End some reports, all of which must be valid. They are kept for questions about earlier times."""
        # Sorted, because the caller may pass a set, and the stored order must be the same in every daemon.
        for report in sorted(reports):
            self._ended.append(EndedReport(report, at_ms))
            self._count -= 1
            _remove_entry(self._by_node, report.node, report.reporter)
            _remove_entry(self._by_reporter, report.reporter, report.node)
        if len(self._ended) >= self.CHUNK_REPORTS:
            self._pack_ended()

    def _pack_ended(self) -> None:
        from_ms = min(ended.report.since_ms for ended in self._ended)
        to_ms = max(ended.ended_ms for ended in self._ended)
        # Sorted reports compress better.
        content = pack(sorted(self._ended))
        self.packed.append(Chunk(from_ms, to_ms, content), self.MAX_PACKED_BYTES)
        self._ended.clear()

    def at(self, at_ms: int) -> Iterator[Report]:
        """Yield the reports that were valid at an earlier instant."""
        yield from (report for report in self if report.since_ms <= at_ms)
        unpacked = (unpack(chunk.content, list[EndedReport], _MAX_UNPACKED_BYTES) for chunk in self.packed.at(at_ms))
        for ended in chain(unpacked, [self._ended]):
            yield from (report for report, ended_ms in ended if report.since_ms <= at_ms < ended_ms)

    def trim(self, before_ms: int) -> None:
        """Remove the reports that ended before ``before_ms``, where the log starts. Fast if there are none."""
        while self._ended and self._ended[0].ended_ms < before_ms:
            self._ended.popleft()
        self.packed.trim(before_ms)

    # Keyframes.

    def contents(self) -> tuple[list[Report], list[EndedReport]]:
        """Return the valid reports, and the ended ones that are not ``packed``, for a keyframe."""
        return list(self), list(self._ended)

    def restore(self, valid: Iterable[Report], ended: Iterable[EndedReport], packed: PackedHistory) -> None:
        """Restore the content of a keyframe."""
        for report in valid:
            self.add(report)
        self._ended.extend(ended)
        self.packed = packed

    def take_past(self, source: Reports, time_range: TimeRange) -> None:
        """Take the reports that ``source`` had in a time range, as they were at its end."""
        at_ms = time_range[1]
        self.packed = source.packed.copy(time_range)
        chunks = self.packed.remove_after(at_ms)
        unpacked = (unpack(chunk.content, list[EndedReport], _MAX_UNPACKED_BYTES) for chunk in chunks)
        # One that was still valid ends just after the range. Two of the same nodes can overlap, which ``add`` refuses.
        after_ms = at_ms + 1
        valid = (EndedReport(report, after_ms) for report in source)
        for report, ended_ms in chain(*unpacked, source._ended, valid):
            if report.since_ms <= at_ms:
                self._ended.append(EndedReport(report, min(ended_ms, after_ms)))


def _remove_entry(index: dict[int, dict[int, Report]], node: int, other: int) -> None:
    """Remove ``index[node][other]``, and ``index[node]`` too if it has become empty."""
    del index[node][other]
    if not index[node]:
        del index[node]
