"""The timeline: by second, the number of events of each type, and the readings and the liveness of each node.

A fold over the windows of the log, which needs ``Coverage``. ``timeline_json`` formats the answers. All events of a
window count in the second in which the window starts.
"""

import re
import struct
from collections import defaultdict, deque
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import compress

from vizd.eventlog.window import Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import kind_table
from vizd.state.coverage import Coverage
from vizd.state.timeline.fsync_tally import FsyncTally
from vizd.state.timeline.keyframe import COUNTS_INDEX, TimelineHeader, decode_timeline, encode_parts, restore_records
from vizd.state.timeline.node import LIVENESS, TimelineNode
from vizd.state.timeline.readings import Operations, Requests, StorageReading
from vizd.state.timeline.series import Series, Steps, finest_width_s, steps_of

__all__ = ["LIVENESS", "TimelineNode", "Timeline", "unpack_counts"]

COUNTS = struct.Struct(f"<{len(TYPES)}Q")
"""The format of a record with the number of events of each type, in the order of the catalogue."""
_FIRST_TYPES = 8
"""The types that all versions have."""

_LEAVE = LIVENESS.index("leave")

_PRESSURE = re.compile(rb'"data":\{"node":(\d+),"kind":\{"kind":"WritePressureUpdate","ratio":([-+.\de]+),')
_SWIM = re.compile(rb'"type":"Swim","data":\{"node":(\d+),"kind":"(\w+)"\}')
_REQUESTS = re.compile(
    rb'"type":"Requests","data":\{"node":(\d+),"interval_ms":([1-9]\d*),"succeeded":(\d+),"not_leader":(\d+),'
    rb'"failed":(\d+),"total_ms":(\d{1,15}\.\d+|\d[.\d]*e-\d+)'
    rb'(?:,"writes_succeeded":(\d+),"writes_not_leader":(\d+),"writes_failed":(\d+),"writes_unanswered":(\d+),'
    rb'"reads_succeeded":(\d+),"reads_not_leader":(\d+),"reads_failed":(\d+),"reads_unanswered":(\d+))?\}'
)
"""An event without an interval, or with an impossible duration, does not count."""
_FSYNCS = kind_table(lambda kind: str(kind) == "Wal.Fsync")
_RARE = kind_table(lambda kind: kind.type.name in ("Swim", "Requests") or str(kind) == "Lsm.WritePressureUpdate")

_MAX_WINDOW_S = 10
"""A window of up to this length shows that nothing happened until its end. In a longer one, the daemon was paused."""
_WINDOWS_PER_ROUND = 100
"""The number of windows in which ``_compact_next_nodes`` processes each node once: five seconds, by default."""
_NODE_BYTES = 2_000
"""The approximate memory size of a node without records."""


def unpack_counts(record: bytes) -> Sequence[int]:
    """Return the counts of a record. It may lack the last types, or have those of a newer version."""
    return COUNTS.unpack_from(record.ljust(COUNTS.size, b"\0"))


def _pack_counts(counts: Sequence[int]) -> bytes:
    """Leave out the types of watchers without such events, so that older daemons of a shared log can read it."""
    return COUNTS.pack(*counts)[: None if any(counts[_FIRST_TYPES:]) else 8 * _FIRST_TYPES]


def _sum_counts(records: Iterable[bytes]) -> bytes:
    return _pack_counts(list(map(sum, zip(*map(unpack_counts, records), strict=True))))


class Timeline:
    """Computes the timeline from the windows of a log, from its beginning or from a keyframe.

    Each window must be folded into ``coverage`` first. ``series.TIERS`` defines the resolution. If there are
    ``max_nodes`` nodes, a node that publishes replaces one that only occurs in events of others; if there is none, the
    new node is left out. If a node exceeds its share of ``max_bytes``, its oldest records are deleted.

    :ivar coverage: the coverage of the same log.
    :ivar members: the nodes of the cluster; ``None``: all nodes. The liveness of another node ends with the log.
    """

    MAX_NODES = 1_000
    MAX_BYTES = 64 << 20

    def __init__(self, coverage: Coverage, max_nodes: int = MAX_NODES, max_bytes: int = MAX_BYTES) -> None:
        self.coverage = coverage
        self.members: Container[int] | None = None
        self._max_nodes = max_nodes
        self._max_bytes = max_bytes
        self._counts = Series(_sum_counts)
        self._nodes: dict[int, TimelineNode] = {}
        self._by_index: dict[int, TimelineNode] = {}
        self._indexes = 0
        self._tally = FsyncTally(self._index_of)
        self._nodes_to_compact: deque[int] = deque()
        self._second: int | None = None
        self._open_counts = [0] * len(TYPES)
        self._open_readings: defaultdict[int, StorageReading] = defaultdict(StorageReading)
        self._oldest_ms: int | None = None
        self._newest_ms = 0
        self._left_out_s: int | None = None
        self._has_left_out_publisher = False

    @property
    def truncated(self) -> bool:
        """True if there were too many nodes, so that some are left out."""
        oldest_s = (self._oldest_ms or 0) // 1_000
        return self.coverage.truncated or (self._left_out_s is not None and self._left_out_s >= oldest_s)

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size."""
        subjects = self._nodes.values()
        return self._counts.memory_bytes + sum(each.readings.memory_bytes + _NODE_BYTES for each in subjects)

    @property
    def counts(self) -> Series:
        """The number of events by type, as records for ``unpack_counts``."""
        return self._counts

    @property
    def seconds_without_events(self) -> range:
        """The seconds after the newest record in which nothing happened, according to the newest window."""
        if self._second is None:
            return range(0)
        return range(self._second + 1, min(-(-self._newest_ms // 1_000), self._second + _MAX_WINDOW_S))

    @property
    def nodes(self) -> dict[int, TimelineNode]:
        """The nodes by number."""
        return self._nodes

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log, with all its events."""
        second = window.start_ms // 1_000
        if self._second is None:
            self._oldest_ms = window.start_ms
        elif second != self._second:
            silent = self.seconds_without_events
            self.flush()
            for each in range(silent.start, min(silent.stop, second)):
                self._counts.add_record(each, _pack_counts(self._open_counts))
        self._second = second
        self._newest_ms = max(self._newest_ms, window.end_ms)
        if window.types:
            self._open_counts = [before + more for before, more in zip(self._open_counts, window.counts, strict=True)]
            is_fsync = window.kinds.translate(_FSYNCS)
            self._tally.count_fsyncs(compress(window.facets, is_fsync), list(compress(window.fragments, is_fsync)))
            for text in window.fragments_at(window.indexes_of(_RARE)):
                self._fold_rare_event(text, second)
        if self._has_left_out_publisher:
            self._remove_non_publisher()
        self._compact_next_nodes(second)

    def trim(self, before_ms: int) -> None:
        """Leave out everything before ``before_ms``, which the log no longer contains. Cheap enough for each window."""
        if self._oldest_ms is not None:
            self._oldest_ms = max(self._oldest_ms, before_ms)

    def flush(self) -> None:
        """Write the current values of the newest second to its records, for readers. Cheap if nothing has changed."""
        second = self._second
        if second is None:
            return
        self._counts.add_record(second, _pack_counts(self._open_counts))
        self._open_counts = [0] * len(TYPES)
        readings = self._open_readings
        for index, counted in self._tally.take_counts().items():
            readings[index].bins, readings[index].longest_ms = counted
        for index, reading in readings.items():
            self._by_index[index].readings.add_record(second, reading.to_bytes())
        readings.clear()

    def _fold_rare_event(self, text: bytes, second: int) -> None:
        if found := _PRESSURE.search(text):
            subject, ratio = self._get_or_add_node(int(found[1])), float(found[2])
            if subject:
                reading = self._open_readings[subject.index]
                reading.pressure = ratio if reading.pressure is None else max(ratio, reading.pressure)
        elif found := _SWIM.search(text):
            subject = self._get_or_add_node(int(found[1]))
            if subject:
                subject.liveness.record_state(second, LIVENESS.index(found[2].decode().lower()))
        elif (found := _REQUESTS.search(text)) and (subject := self._get_or_add_node(int(found[1]))):
            _add_requests(self._open_readings[subject.index], found)

    # Nodes.

    def _index_of(self, node: int) -> int | None:
        subject = self._get_or_add_node(node)
        return subject.index if subject else None

    def _get_or_add_node(self, node: int) -> TimelineNode | None:
        """Return a node, and add it if it is new. Return ``None`` if there are too many nodes."""
        subject = self._nodes.get(node)
        if subject is None:
            if len(self._nodes) >= self._max_nodes:
                self._left_out_s = self._second
                self._has_left_out_publisher |= node in self.coverage
                return None
            self._indexes += 1
            subject = self._nodes[node] = self._by_index[self._indexes] = TimelineNode(node, self._indexes)
        return subject

    def _remove_non_publisher(self) -> None:
        """Remove a node that does not publish. A publishing node was left out, and is added with its next event."""
        self._has_left_out_publisher = False
        spoken_of = next((each for each in self._nodes.values() if each.node not in self.coverage), None)
        if spoken_of is not None:
            self._remove_node(spoken_of)

    def _remove_node(self, subject: TimelineNode) -> None:
        self.flush()
        del self._nodes[subject.node], self._by_index[subject.index]

    def _compact_next_nodes(self, second: int) -> None:
        """Create coarse records and delete old ones for the next few nodes."""
        oldest_s = (self._oldest_ms or 0) // 1_000
        for _ in range(1 + len(self._nodes) // _WINDOWS_PER_ROUND):
            if not self._nodes_to_compact:
                self._counts.compact(second, oldest_s)
                self._nodes_to_compact.extend(self._by_index)
                continue
            subject = self._by_index.get(self._nodes_to_compact.popleft())
            if subject is not None:
                subject.readings.compact(second, oldest_s)
                subject.readings.shrink_to(self._max_bytes // len(self._nodes))
                subject.liveness.trim(oldest_s)
                if subject.readings.is_empty:
                    self._remove_if_unused(subject, oldest_s)

    def _remove_if_unused(self, subject: TimelineNode, oldest_s: int) -> None:
        """Remove a node without records, unless Swim has reported a liveness that is still valid.

        A report is valid until the next one. ``leave``, and a report about a node that has been forgotten, are valid
        only while the log contains them.
        """
        newest = subject.liveness.newest_change
        is_forgotten = self.members is not None and subject.node not in self.members
        if newest is None or ((newest[1] == _LEAVE or is_forgotten) and newest[0] < oldest_s):
            self.flush()  # It may have something in the newest second.
            if subject.readings.is_empty:
                self._remove_node(subject)

    # Keyframes.

    def keyframe(self, *, whole: bool = False) -> dict[str, Iterator[bytes]]:
        """Return the pieces of a keyframe with the current content, by part: see ``timeline_keyframe.encode_parts``."""
        self.flush()
        header = TimelineHeader(
            self._oldest_ms,
            self._newest_ms,
            self._second,
            self._indexes,
            self._left_out_s,
            list(self._nodes_to_compact),
            self._counts.extent(),
        )
        return encode_parts(header, self._counts, list(self._nodes.values()), whole=whole)

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the part ``timeline`` of a keyframe, before the first window is folded.

        ``restore_history`` restores the other parts.

        :raises ValueError: the part is invalid; then nothing changes.
        """
        header, subjects = decode_timeline(pieces)
        self._oldest_ms, self._newest_ms, self._second = header.oldest_ms, header.newest_ms, header.second
        self._indexes, self._left_out_s = header.indexes, header.left_out_s
        self._nodes_to_compact.extend(header.tended)
        self._counts.restore_extent(header.counts, header.second or 0)
        self._nodes = {each.node: each for each in subjects}
        self._by_index = {each.index: each for each in subjects}

    def restore_history(self, part: str, pieces: Iterable[bytes]) -> None:
        """Restore the records in one part of a keyframe. For each part, the oldest keyframe must be restored first.

        :raises ValueError: the part is invalid; then its records are missing.
        """
        readings = {index: each.readings for index, each in self._by_index.items()}
        restore_records(part, pieces, {COUNTS_INDEX: self._counts, **readings})

    # Answers.

    def steps(self, from_ms: int | None = None, to_ms: int | None = None, step_ms: int | None = None) -> Steps | None:
        """Return the steps for the part of a range that the log contains; ``None`` before the first window.

        :raises ValueError: there would be too many steps; see ``steps_of``.
        """
        if self._oldest_ms is None or self._second is None:
            return None
        newest_s = self._second
        to_ms = self._newest_ms if to_ms is None else min(to_ms, self._newest_ms)
        from_ms = self._oldest_ms if from_ms is None else max(from_ms, self._oldest_ms)
        return steps_of(min(from_ms, to_ms), to_ms, step_ms, lambda second: finest_width_s(newest_s - second))


def _add_requests(reading: StorageReading, found: re.Match[bytes]) -> None:
    """Add an event that ``_REQUESTS`` has matched."""
    _, interval_ms, succeeded, not_leader, failed, total_ms, *apart = found.groups()
    requests = Requests(int(interval_ms), int(succeeded), int(not_leader), int(failed), float(total_ms))
    reading.requests = requests.plus(reading.requests)
    if apart[0] is None:  # An earlier version of the daemon has stored it.
        return
    operations = Operations(requests.interval_ms, *map(int, apart))
    if any(operations[1:]) or not requests.answered:  # An earlier version of the watcher leaves all of them 0.
        reading.operations = operations.plus(reading.operations)
