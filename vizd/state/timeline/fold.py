"""Computes the timeline from the windows of the log, one window after the other.

For each second, it keeps the number of events of each type. For each node, it keeps a *reading* of its fsyncs, write
pressure and requests, a *report* of its probe and counters, and its liveness. Events count where their window starts.

The newest second is *open*: ``OpenValues`` collects its values. They are packed into *records* when the second ends, or
when somebody reads them. Old records are *compacted*: merged into wider ones, and finally deleted.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping

import msgspec

from vizd.eventlog.window import Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import kind_table
from vizd.state.coverage import Coverage
from vizd.state.timeline.counts import merge_counts, pack_counts
from vizd.state.timeline.keyframe import COUNTS_INDEX, TimelineHeader, decode_timeline, encode_parts, restore_records
from vizd.state.timeline.node import LIVENESS, TimelineNode
from vizd.state.timeline.node_table import NodeTable
from vizd.state.timeline.open_values import OpenValues
from vizd.state.timeline.reports import Report, sum_of_reports
from vizd.state.timeline.series import Series, finest_width_s
from vizd.state.timeline.steps import Steps, steps_of
from vizd.util.rounding import divide_up

__all__ = ["Timeline"]

_LEAVE = LIVENESS.index("leave")
_NO_EVENTS = pack_counts([0] * len(TYPES))
_REPORTS = kind_table(lambda kind: str(kind).startswith(("Lsm.DiskProbe", "Lsm.Operations")))

_MAX_WINDOW_S = 10
"""A window of up to this length shows that nothing happened until its end. In a longer one, the daemon was paused."""
_WINDOWS_PER_ROUND = 100
"""Each node is compacted at least once in about this many windows. To compact all in one window would take too long."""
_NODE_BYTES = 2_000
"""The approximate memory size of a node without records."""


class Timeline:
    """Computes the timeline from the windows of a log, from its start or from a keyframe.

    Each window must be folded into ``coverage`` first. ``series.TIERS`` defines the resolution. There are two bounds:

    - Beyond ``MAX_NODES``, a new node is left out. If it publishes, it replaces a node that others only report about.
    - If a node exceeds an equal share of ``MAX_BYTES``, or ``LivenessHistory.MAX``, its oldest values are deleted.

    :ivar coverage: the coverage of the same log.
    :ivar counts: the number of events by type, as records for ``unpack_counts``.
    :cvar MAX_NODES: as in the coverage. With ``MAX_BYTES``, it limits the memory even if events invent node numbers.
    """

    MAX_NODES = 1_000
    MAX_BYTES = 64 << 20

    def __init__(
        self,
        coverage: Coverage,
        is_member: Callable[[int], bool] = lambda node: True,
        disk_lasts_s: Callable[[int, int], int | None] = lambda node, second: None,
    ) -> None:
        """
        :param is_member: the liveness of a node that is no member is kept only while the log contains the report.
        :param disk_lasts_s: for a node and a second, estimates the seconds until the disk is full.
        """
        self.coverage = coverage
        self._is_member = is_member
        self._disk_lasts_s = disk_lasts_s
        self.counts = Series(merge_counts)
        self._oldest_ms: int | None = None
        self.newest_ms = 0

        self._node_table = NodeTable(self.MAX_NODES)
        self._indexes_to_compact: deque[int] = deque()
        """The nodes that have not had their turn in the current round."""
        self._left_out_s: int | None = None
        """When a node or some of its values were last left out because of a bound."""

        self._open_second: int | None = None
        self._open_values = OpenValues(self._node_table.get_or_add)

    @property
    def nodes(self) -> Mapping[int, TimelineNode]:
        """The nodes by number."""
        return self._node_table.by_number

    @property
    def truncated(self) -> bool:
        """Whether a node or some of its values were left out within the time of the log, because of a bound."""
        if self.coverage.truncated:
            return True
        return self._left_out_s is not None and self._left_out_s >= self._oldest_s

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size."""
        nodes_bytes = sum(node.readings.memory_bytes + node.reports.memory_bytes for node in self.nodes.values())
        return self.counts.memory_bytes + nodes_bytes + len(self.nodes) * _NODE_BYTES

    @property
    def seconds_without_events(self) -> range:
        """The seconds after the open one that the newest window covers. Its events count for the open second."""
        if self._open_second is None:
            return range(0)
        end_s = min(divide_up(self.newest_ms, 1_000), self._open_second + _MAX_WINDOW_S)
        return range(self._open_second + 1, end_s)

    @property
    def _oldest_s(self) -> int:
        return (self._oldest_ms or 0) // 1_000

    def steps(self, from_ms: int | None = None, to_ms: int | None = None, step_ms: int | None = None) -> Steps | None:
        """Return the steps for the part of a range that the log contains; ``None`` before the first window.

        :param step_ms: the shortest acceptable step; by default, ``steps_of`` chooses one.
        :raises ValueError: there would be more than ``steps.MAX_STEPS`` steps.
        """
        if self._oldest_ms is None or self._open_second is None:
            return None
        if to_ms is None or to_ms > self.newest_ms:
            to_ms = self.newest_ms
        if from_ms is None or from_ms < self._oldest_ms:
            from_ms = self._oldest_ms
        newest_s = self._open_second
        return steps_of(min(from_ms, to_ms), to_ms, step_ms, lambda second: finest_width_s(newest_s - second))

    def timely(self, node: int, series: Series, from_s: int, to_s: int, step_s: int) -> Iterator[tuple[int, bytes]]:
        """Yield the records of a node's series as ``Series.read`` does, but none in the steps of its late times."""
        late_steps = self.coverage.late_steps(node, from_s * 1_000, to_s * 1_000, step_s * 1_000)
        for second, record in series.read(from_s, to_s, step_s):
            if (second - from_s) // step_s not in late_steps:
                yield second, record

    def recorded_lasts_s(self, number: int, second: int) -> int | None:
        """Return what ``disk_lasts_s`` has returned in about this second. For a timeline that is folded again."""
        width_s = finest_width_s(self.newest_ms // 1_000 - second)
        from_s = second - second % width_s
        records = self.nodes[number].reports.read(from_s, from_s + width_s, width_s) if number in self.nodes else ()
        space = sum_of_reports(record for _, record in records).space
        return space[-1] if space else None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log, with all its events."""
        second = window.start_ms // 1_000
        is_new_second = second != self._open_second
        if self._open_second is None:
            self._oldest_ms = window.start_ms
        elif is_new_second:
            self._close_seconds_before(second)
        self._open_second = second
        self.newest_ms = max(self.newest_ms, window.end_ms)
        has_events = bool(window.types)
        if has_events:
            self._open_values.add_window(window, second)
            for index in window.indexes_of(_REPORTS):
                self._add_report(window.fragments[index], window.start_ms)
            left_out = self._node_table.take_left_out()
            if left_out:
                self._left_out_s = second
                self._make_room_for_publisher(left_out)
        # Within a second, a further round would find nothing to do.
        if is_new_second or self._indexes_to_compact:
            self._compact_next_nodes(second)

    def _add_report(self, fragment: bytes, at_ms: int) -> None:
        envelope = msgspec.json.decode(fragment)
        number = envelope["event"]["data"]["node"]
        fields = envelope["event"]["data"]["kind"]
        report = Report(None, fields.get("ms"), fields.get("reads_begun", 0), fields.get("writes_begun", 0))
        if fields.get("total_bytes"):
            report.space = (fields["free_bytes"], fields["total_bytes"], self._disk_lasts_s(number, at_ms // 1_000))
        node = self._node_table.get_or_add(number)
        # Probes can overtake measurements, so they make no late times. Old ones are left out here.
        if node is not None and (report.probe_ms is None or not self.coverage.is_late(number, envelope["ts"], at_ms)):
            node.reports.add_record(at_ms // 1_000, msgspec.msgpack.encode(report))

    def trim(self, before_ms: int) -> None:
        """Leave out everything before ``before_ms``, which the log no longer contains. Cheap enough for each window."""
        if self._oldest_ms is not None:
            self._oldest_ms = max(self._oldest_ms, before_ms)

    def flush(self) -> None:
        """Move the values of the open second into its records. Until then, ``counts`` and ``nodes`` lack them."""
        second = self._open_second
        if second is None:
            return
        self.counts.add_record(second, self._open_values.take_counts())
        for index, record in self._open_values.take_readings().items():
            self._node_table.by_index[index].readings.add_record(second, record)

    def _close_seconds_before(self, next_second: int) -> None:
        """Write the open second, and zeros for the quiet ones after it. A second without a record has no data."""
        self.flush()
        for second in self.seconds_without_events:
            if second < next_second:
                self.counts.add_record(second, _NO_EVENTS)

    # Nodes.

    def _make_room_for_publisher(self, left_out: Iterable[int]) -> None:
        """If one of these nodes publishes, remove a node that does not. The publisher is added with its next event."""
        if not any(number in self.coverage for number in left_out):
            return
        non_publisher = next((node for node in self.nodes.values() if node.number not in self.coverage), None)
        if non_publisher is not None:
            self._remove_node(non_publisher)

    def _remove_node(self, node: TimelineNode) -> None:
        # The open second must not refer to the node afterwards.
        self.flush()
        self._node_table.remove_node(node)

    def _compact_next_nodes(self, second: int) -> None:
        """Compact the next few nodes of the current round. A *round* compacts the counts, and then each node once.

        :param second: the open second.
        """
        for _ in range(1 + len(self.nodes) // _WINDOWS_PER_ROUND):
            if not self._indexes_to_compact:
                self.counts.compact(second, self._oldest_s)
                self._indexes_to_compact.extend(self._node_table.by_index)
                continue
            node = self._node_table.by_index.get(self._indexes_to_compact.popleft())
            if node is not None:
                self._compact_node(node, second)

    def _compact_node(self, node: TimelineNode, second: int) -> None:
        """Compact the records of a node, and remove the node if nothing is left."""
        oldest_s = self._oldest_s
        node.readings.compact(second, oldest_s)
        node.reports.compact(second, oldest_s)
        node.liveness.trim(oldest_s)
        max_bytes = self.MAX_BYTES // len(self.nodes)
        has_lost_reports = node.reports.shrink_to(max_bytes // 2)
        has_lost_readings = node.readings.shrink_to(max_bytes - node.reports.memory_bytes)
        has_lost_liveness = node.liveness.shrink()
        if has_lost_reports or has_lost_readings or has_lost_liveness:
            self._left_out_s = second
        if node.readings.is_empty and node.reports.is_empty and not self._has_valid_liveness(node):
            # The node may still have readings in the open second.
            self.flush()
            if node.readings.is_empty:
                self._remove_node(node)

    def _has_valid_liveness(self, node: TimelineNode) -> bool:
        """Return whether the newest report of Swim about the node still holds.

        A report holds until the next one. But ``leave``, and a report about a node that has been forgotten, hold only
        while the log contains them.
        """
        change = node.liveness.newest_change
        if change is None:
            return False
        if change.state == _LEAVE or not self._is_member(node.number):
            return change.second >= self._oldest_s
        return True

    # Keyframes.

    def keyframe(self, *, whole: bool = False) -> dict[str, Iterator[bytes]]:
        """Return the pieces of a keyframe with the current content, by the name of their part.

        :param whole: include the records that earlier keyframes already have.
        """
        self.flush()
        header = TimelineHeader(
            oldest_ms=self._oldest_ms,
            newest_ms=self.newest_ms,
            open_second=self._open_second,
            last_index=self._node_table.last_index,
            left_out_s=self._left_out_s,
            indexes_to_compact=list(self._indexes_to_compact),
            counts_extent=self.counts.extent(),
        )
        return encode_parts(header, self.counts, list(self.nodes.values()), whole=whole)

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the part ``timeline`` of a keyframe, before the first window is folded.

        ``restore_history`` restores the other parts.

        :raises ValueError: the part is invalid; then nothing changes.
        """
        header, nodes = decode_timeline(pieces)
        self._oldest_ms = header.oldest_ms
        self.newest_ms = header.newest_ms
        self._open_second = header.open_second
        self._left_out_s = header.left_out_s
        self._indexes_to_compact.extend(header.indexes_to_compact)
        self.counts.restore_extent(header.counts_extent, header.open_second or 0)
        self._node_table.restore(nodes, header.last_index)

    def restore_history(self, part: str, pieces: Iterable[bytes]) -> None:
        """Restore the records in one part of a keyframe. For each part, the oldest keyframe must be restored first.

        :raises ValueError: the part is invalid; then its records are missing.
        """
        series = {index: node.readings for index, node in self._node_table.by_index.items()}
        series |= {-index: node.reports for index, node in self._node_table.by_index.items()}
        series[COUNTS_INDEX] = self.counts
        restore_records(part, pieces, series)
