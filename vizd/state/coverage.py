"""Coverage: when events of a node are missing in the log. It tells users and rules how far the log can be trusted.

It is computed from the marks of the windows, which say what happened to the stream of each publisher. The time of a
mark is the start of its window. At any time, a node has one of these statuses:

- *lossy*: the second in which the daemon learned that events were lost. They were lost at an earlier, unknown time.
- *lossy*, with an unknown number of events: the time of windows that can't be read, for each node that was connected.
- *disconnected*: from the window in which the node's stream ended to the window in which its next stream started. The
  node may send the events of this time later, and they are then in later windows.
- *complete*: all other times since the node was first seen. The log can't show which nodes existed before that.

Apart from its status, a time can be *late*: the node's measurements of this time have arrived together, at its end.
Folds count them when they arrive, so answers must leave out the whole time.

All processes with the same ``Hello.node`` are one node, with the name of the newest process.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

import msgspec

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import Window
from vizd.events.facet import kind_table
from vizd.events.json_layout import ts_of
from vizd.messages import timeline as declared
from vizd.state.codec import KeyframeCodec
from vizd.state.node_clock import NodeClock
from vizd.state.received_counts import ReceivedCounts
from vizd.state.snapshots import CopiedDict, Entries
from vizd.state.time_spans import UNKNOWN_COUNT, CoverageSpan, CoverageSpans, merge_adjacent
from vizd.util.rounding import divide_up, round_down, round_up

__all__ = ["COMPLETE", "DISCONNECTED", "LOSSY", "Coverage", "RangeCoverage"]

COMPLETE = "complete"
LOSSY = "lossy"
DISCONNECTED = "disconnected"

_SECOND_MS = 1_000
_TRIM_EVERY_MS = 10_000
"""Trimming iterates over all nodes, so it is done rarely. Until then, answers leave out what is too old."""
_NODES_PER_PIECE = 4
"""Nodes in one piece of a keyframe. A node takes 6 kB after an hour, and at most 440 kB."""
_MEASUREMENTS = kind_table(
    lambda kind: kind.type.name == "Requests" or str(kind) in ("Wal.Fsync", "Lsm.Operations", "Lsm.WritePressureUpdate")
)
_LATE_MS = 2_000
"""A measurement is late if it is further than this from the start of its window, where it is counted."""
_CATCH_UP_MS = 500
"""The rest of a buffer, which is too new to be late, arrives within this time."""
_MAX_UNSEEN_PERCENT = 10
"""A step with more unseen time is *partial*. With 0, a short incident file would often have no step with a rate."""


@dataclass(frozen=True, slots=True)
class RangeCoverage:
    """The coverage of a node in a time range.

    :ivar lost: the number of lost events, in all losses of known size that overlap the range.
    :ivar disconnected_for_ms: for how many milliseconds of the range the node was disconnected.
    :ivar is_uncertain: a loss of unknown size overlaps the range, so more than ``lost`` events may be missing.
    """

    lost: int
    disconnected_for_ms: int
    is_uncertain: bool = False

    @property
    def status(self) -> str:
        """The worst status in the range: ``disconnected``, else ``lossy``, else ``complete``."""
        if self.disconnected_for_ms:
            return DISCONNECTED
        if self.lost or self.is_uncertain:
            return LOSSY
        return COMPLETE


@dataclass(slots=True, eq=False)
class NodeCoverage:
    """The coverage of one node. Keyframes contain its fields by name.

    :ivar publisher: its newest process.
    :ivar first_seen_ms: its coverage is known from this time on. It moves if the node has too many spans.
    :ivar disconnected_ms: since when the node is disconnected; ``None``: it is connected.
    :ivar skew_ms: its clock minus the daemon's; ``None`` if it has not sent its time.
    :ivar lost: the lossy times, each with its number of events.
    :ivar disconnected: the disconnections that have ended.
    :ivar received: how many of its events the log has.
    :ivar clock: that of its process; ``None`` if it has not sent its time.
    :ivar late: the late times.
    :ivar timely_ms: the start of the last window with measurements that were not late.
    """

    publisher: PublisherId
    first_seen_ms: int
    disconnected_ms: int | None = None
    skew_ms: int | None = None
    lost: CoverageSpans = field(default_factory=CoverageSpans)
    disconnected: CoverageSpans = field(default_factory=CoverageSpans)
    received: ReceivedCounts = field(default_factory=ReceivedCounts)
    clock: NodeClock | None = None
    late: CoverageSpans = field(default_factory=CoverageSpans)
    timely_ms: int = 0

    def fold_mark(self, mark: PublisherMark, at_ms: int) -> None:
        """Process the next mark of this node, from the window that starts at ``at_ms``."""
        if mark.events:
            self.received.add(at_ms, mark.events)
        if mark.lost:
            second_ms = round_down(at_ms, _SECOND_MS)
            self.lost.add_span(second_ms, second_ms + _SECOND_MS, mark.lost)
        if mark.publisher != self.publisher:
            # Only a connect introduces a new process. If several daemons write to one log, events of the old process,
            # or its disconnect, can arrive later.
            if not mark.connected:
                return
            self.publisher = mark.publisher
            self.clock = None
        # If the daemon makes the node wait, the measured skew includes that delay.
        if mark.skew_ms is not None and not mark.is_waiting:
            self.skew_ms = mark.skew_ms
        if mark.connected is False:
            if self.disconnected_ms is None:
                self.disconnected_ms = at_ms
        elif self.disconnected_ms is not None:
            # The mark is a connect, or a message, which also needs an open stream.
            if self.disconnected_ms < at_ms:
                self.disconnected.add_span(self.disconnected_ms, at_ms)
            self.disconnected_ms = None

    def fold_times(self, mark: PublisherMark, window: Window, end: int, is_measurement: bytes) -> bool:
        """Process the times of a message, whose events end at the index ``end``. Return whether it is late."""
        if mark.skew_ms is None or mark.publisher.incarnation != self.publisher.incarnation:
            return False
        if self.clock is None:
            self.clock = NodeClock(ahead_ms=mark.skew_ms)
        if not mark.events or mark.restated or end > len(is_measurement):
            return False
        self.clock.measure(mark, mark.skew_ms, ts_of(window.fragments[end - 1]), window.end_ms)
        # Measurements keep their order, but other events can overtake them.
        first = is_measurement.find(1, end - mark.events, end)
        if first < 0:
            return False
        start_ms = window.start_ms
        at_ms = ts_of(window.fragments[first]) - self.clock.ahead_ms
        # A window is long if the daemon was paused.
        if start_ms - at_ms <= _LATE_MS and window.end_ms - start_ms <= _LATE_MS:
            self.timely_ms = start_ms
            return False
        # The first of these measurements may be about the second before it.
        from_ms = max(min(at_ms, start_ms) - _SECOND_MS, self.timely_ms)
        self.late.add_span(from_ms, round_up(window.end_ms + _CATCH_UP_MS, _SECOND_MS))
        return True

    def trim(self, before_ms: int) -> None:
        """Delete the spans and counts that end at or before ``before_ms``."""
        self.late.trim(before_ms)
        self.lost.trim(before_ms)
        self.disconnected.trim(before_ms)
        self.received.trim(before_ms)

    def past(self, at_ms: int, name: str) -> NodeCoverage:
        """Return a copy with the time before ``at_ms``, when the node had this name."""
        disconnected_ms = self.disconnected_ms if (self.disconnected_ms or 0) < at_ms else None
        disconnected = self.disconnected.before(at_ms)
        for lasting in disconnected.overlapping(at_ms - 1, at_ms):
            disconnected_ms = lasting.from_ms
            disconnected = disconnected.before(lasting.from_ms)
        return NodeCoverage(
            PublisherId(self.publisher.node, name, incarnation=0),
            self.first_seen_ms,
            disconnected_ms,
            self.skew_ms,
            lost=self.lost.before(at_ms),
            disconnected=disconnected,
            received=self.received.before(at_ms),
            clock=self.clock and NodeClock(ahead_ms=self.clock.ahead_ms),
            late=self.late.before(at_ms),
        )

    def describe(self, from_ms: int, to_ms: int) -> declared.NodeCoverage:
        """Return the node's item of ``/api/coverage`` for the range [from_ms, to_ms).

        ``received`` counts whole slots of ``ReceivedCounts``, also at the ends of the range. ``lost`` consists of whole
        seconds. ``disconnected`` is cut to the range. ``connected`` is the value at the end of the range; ``name`` and
        ``skew_ms`` are the newest values.
        """
        lost = merge_adjacent(self.lost.overlapping(from_ms, to_ms))
        disconnected = self.disconnected_spans(from_ms, to_ms)
        return {
            "node": self.publisher.node,
            "name": self.publisher.name,
            "connected": not self.disconnected_spans(to_ms - 1, to_ms),
            "skew_ms": self.skew_ms,
            "received": self.received.count_between(from_ms, to_ms),
            "lost": [
                {"from_ms": span.from_ms, "to_ms": span.to_ms, "events": span.events if span.has_count else None}
                for span in lost
            ],
            "disconnected": [{"from_ms": span.from_ms, "to_ms": span.to_ms} for span in disconnected],
            "late": [{"from_ms": span.from_ms, "to_ms": span.to_ms} for span in self.late.overlapping(from_ms, to_ms)],
        }

    def disconnected_spans(self, from_ms: int, to_ms: int) -> list[CoverageSpan]:
        """Return the disconnected spans, cut to the range, including one that has not ended yet."""
        spans = self.disconnected.overlapping(from_ms, to_ms)
        if self.disconnected_ms is not None and self.disconnected_ms < to_ms:
            spans.append(CoverageSpan(self.disconnected_ms, to_ms))
        return [
            CoverageSpan(max(span.from_ms, from_ms), min(span.to_ms, to_ms)) for span in spans if span.to_ms > from_ms
        ]


def _encode_columns(value: CoverageSpans | ReceivedCounts) -> Any:
    """The hook with which msgspec encodes the fields of ``NodeCoverage`` that it does not know."""
    return value.to_columns()


def _decode_columns(field_type: Any, columns: Any) -> Any:
    """The hook with which msgspec decodes these fields."""
    return field_type.from_columns(*columns)


class _Header(msgspec.Struct, array_like=True, tag="place"):
    """The attributes of ``Coverage`` in a keyframe."""

    newest_ms: int | None
    oldest_ms: int | None
    trimmed_ms: int
    left_out_ms: int | None


class _Nodes(msgspec.Struct, array_like=True, tag="nodes"):
    """Some of the nodes in a keyframe, in the order in which they were first seen."""

    nodes: Entries


_codec: KeyframeCodec[_Header | _Nodes] = KeyframeCodec(1, _Header | _Nodes)


class Coverage:
    """Computes the coverage from the windows of a log, from its start or from a keyframe.

    ``MAX_SPANS`` and the age of the log limit the size of a node. A disconnected node is deleted when the log contains
    nothing of it any more. If there are ``MAX_NODES`` nodes, a new node replaces the one that has been disconnected for
    the longest time; if all are connected, the new node is ignored.

    :ivar newest_ms: the end of the newest window; ``None`` before the first.
    :ivar oldest_ms: answers do not include earlier times; ``None`` before the first window.
    :cvar MAX_NODES: limits the memory to about 300 MB with a log of an hour, even if publishers invent node numbers.
    :cvar MAX_SPANS: the most losses, disconnections and late times of a node, each: one in each second of an hour.
        Beyond it, the oldest time of the node is not known any more.
    """

    MAX_NODES = 1_000
    MAX_SPANS = 3_700

    def __init__(self) -> None:
        self._nodes: CopiedDict[int, NodeCoverage] = CopiedDict(
            tuple[int, NodeCoverage], enc_hook=_encode_columns, dec_hook=_decode_columns, rows=_NODES_PER_PIECE
        )
        self._trimmed_ms = 0
        """The data before this time is deleted. It follows ``oldest_ms`` in steps of ``_TRIM_EVERY_MS``."""
        self._left_out_ms: int | None = None
        """The newest time of which something is missing because of ``MAX_NODES`` or ``MAX_SPANS``."""
        self.newest_ms: int | None = None
        self.oldest_ms: int | None = None

    @property
    def truncated(self) -> bool:
        """Whether a node, or some of its time since ``oldest_ms``, is left out because of a limit."""
        return self.is_truncated_since(0)

    def is_truncated_since(self, from_ms: int) -> bool:
        """Return whether a limit may have left out something of the time from ``from_ms`` on."""
        return self._left_out_ms is not None and self._left_out_ms >= max(from_ms, self.oldest_ms or 0)

    def __contains__(self, number: int) -> bool:
        return number in self._nodes

    def __iter__(self) -> Iterator[int]:
        """Iterate over the numbers of the nodes."""
        return iter(self._nodes)

    def name_of(self, number: int) -> str | None:
        """Return the name of the node's newest process; ``None`` if the node is not known."""
        node = self._nodes.get(number)
        return node.publisher.name if node else None

    def first_seen_ms(self, number: int) -> int | None:
        """Return the time from which the coverage of a node is known; ``None`` if the node is not known."""
        node = self._nodes.get(number)
        return node.first_seen_ms if node else None

    def clock_ahead_ms(self, number: int) -> int | None:
        """Return the clock of a node minus that of the log; ``None`` if it is not known."""
        node = self._nodes.get(number)
        return node.clock.ahead_ms if node and node.clock else None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        if self.oldest_ms is None:
            self.oldest_ms = window.start_ms
        self.newest_ms = max(self.newest_ms or 0, window.end_ms)
        is_measurement = window.kinds.translate(_MEASUREMENTS)
        events_end = 0
        for mark in window.marks:
            events_end += mark.events
            # Refused publishers, requests of operators and a watcher's own stream say nothing about a node.
            if not (mark.is_of_stream and mark.is_of_node):
                continue
            node = self._nodes.get(mark.publisher.node)
            if node is None:
                node = self._add_node(mark.publisher, window.start_ms)
            if node is None:
                continue
            may_add_span = mark.lost or node.disconnected_ms is not None
            node.fold_mark(mark, window.start_ms)
            is_late = node.fold_times(mark, window, events_end, is_measurement)
            if may_add_span or is_late:
                self._limit_spans(node)

    def _limit_spans(self, node: NodeCoverage) -> None:
        """Forget the oldest time of a node that has more than ``MAX_SPANS``."""
        all_spans = (node.lost, node.disconnected, node.late)
        known_from_ms = max(spans.end_of_excess_ms(self.MAX_SPANS) for spans in all_spans)
        if known_from_ms:
            node.trim(known_from_ms)
            node.first_seen_ms = known_from_ms
            self._left_out_ms = max(self._left_out_ms or 0, known_from_ms)

    def skip_unreadable(self, to_ms: int) -> None:
        """Record that the windows between the newest one and the one that starts at ``to_ms`` can't be read.

        Nodes that are not connected stay *disconnected* for this time.
        """
        start_ms = round_down(self.newest_ms or to_ms, _SECOND_MS)
        end_ms = round_up(to_ms, _SECOND_MS)
        if start_ms >= end_ms:
            return
        for number, node in self._nodes.items():
            if node.disconnected_ms is None:
                # A ``CopiedDict`` notices a change only if the value is looked up by its key.
                self._nodes[number].lost.add_span(start_ms, end_ms, UNKNOWN_COUNT)
                self._limit_spans(node)

    def trim(self, before_ms: int) -> None:
        """Leave out everything before ``before_ms``, which the log no longer contains. Cheap enough for each window."""
        if self.oldest_ms is None or before_ms <= self.oldest_ms:
            return
        self.oldest_ms = before_ms
        if before_ms - self._trimmed_ms < _TRIM_EVERY_MS:
            return
        self._trimmed_ms = before_ms
        for number in list(self._nodes):
            node = self._nodes[number]
            node.trim(before_ms)
            if node.disconnected_ms is not None and node.disconnected_ms < before_ms:
                del self._nodes[number]

    def _add_node(self, publisher: PublisherId, at_ms: int) -> NodeCoverage | None:
        """Add the node of ``publisher``. Return ``None`` if there is no room for it."""
        if len(self._nodes) >= self.MAX_NODES:
            self._left_out_ms = at_ms
            replaced = self._longest_disconnected()
            if replaced is None:
                return None
            del self._nodes[replaced]
        node = NodeCoverage(publisher, first_seen_ms=at_ms)
        self._nodes[publisher.node] = node
        return node

    def _longest_disconnected(self) -> int | None:
        """Return the number of the node that has been disconnected the longest; ``None`` if all are connected."""
        since_ms = {
            number: node.disconnected_ms for number, node in self._nodes.items() if node.disconnected_ms is not None
        }
        return min(since_ms, key=since_ms.__getitem__, default=None)

    # Keyframes.

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        header = _Header(self.newest_ms, self.oldest_ms, self._trimmed_ms, self._left_out_ms)
        nodes = map(_Nodes, self._nodes.copy_in_parts())
        return _codec.encode_contents(chain([header], nodes))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        header, contents = _codec.decode_with_header(_Header, pieces)
        nodes: list[tuple[int, NodeCoverage]] = []
        for content in contents:
            if isinstance(content, _Nodes):
                nodes += self._nodes.decode_entries(content.nodes)
        self.newest_ms = header.newest_ms
        self.oldest_ms = header.oldest_ms
        self._trimmed_ms = header.trimmed_ms
        self._left_out_ms = header.left_out_ms
        self._nodes.update(nodes)

    def take_past(self, source: Coverage, at_ms: int, names: Mapping[int, str]) -> None:
        """Take what ``source`` knew at an earlier instant. No window may follow.

        :param names: those of the nodes at that instant.
        """
        self.newest_ms = at_ms
        self.oldest_ms = source.oldest_ms
        self._left_out_ms = source._left_out_ms and min(source._left_out_ms, at_ms)
        self._nodes.update(
            (number, node.past(at_ms, names.get(number, node.publisher.name)))
            for number, node in source._nodes.items()
            if node.first_seen_ms < at_ms
        )

    # Answers.

    def range_coverage(self, number: int, from_ms: int, to_ms: int) -> RangeCoverage | None:
        """Return the coverage of a node in the part of [from_ms, to_ms) that is not before ``oldest_ms``.

        :returns: ``None`` if that part is empty, or if the node had not been seen before ``to_ms``.
        """
        node = self._nodes.get(number)
        from_ms = max(from_ms, self.oldest_ms or 0)
        if node is None or from_ms >= to_ms or node.first_seen_ms >= to_ms:
            return None
        lost = node.lost.overlapping(from_ms, to_ms)
        disconnected = node.disconnected_spans(from_ms, to_ms)
        return RangeCoverage(
            lost=sum(span.events for span in lost if span.has_count),
            disconnected_for_ms=sum(span.to_ms - span.from_ms for span in disconnected),
            is_uncertain=not all(span.has_count for span in lost),
        )

    def losses(self, from_ms: int, to_ms: int) -> dict[int, CoverageSpan]:
        """Return by node the sum of its losses of known size that overlap [from_ms, to_ms), if it has any."""
        from_ms = max(from_ms, self.oldest_ms or 0)
        totals = {number: node.lost.total(from_ms, to_ms) for number, node in self._nodes.items()}
        return {number: total for number, total in totals.items() if total is not None}

    def step_statuses(self, number: int, from_ms: int, step_ms: int, count: int) -> list[str | None]:
        """Return the ``RangeCoverage.status`` of each of ``count`` steps from ``from_ms`` on, in one pass.

        The value is ``None`` before ``oldest_ms``, and before the node was first seen.
        """
        statuses: list[str | None] = [None] * count
        node = self._nodes.get(number)
        if node is None:
            return statuses

        def set_status(status: str, start_ms: int, end_ms: int) -> None:
            """Set the status of all steps that overlap [start_ms, end_ms)."""
            first = max(0, (start_ms - from_ms) // step_ms)
            end = min(count, divide_up(end_ms - from_ms, step_ms))
            statuses[first:end] = [status] * max(0, end - first)

        oldest_ms = max(from_ms, self.oldest_ms or 0)
        seen_ms = max(oldest_ms, node.first_seen_ms)
        to_ms = from_ms + count * step_ms
        # Worse statuses overwrite better ones.
        set_status(COMPLETE, seen_ms, to_ms)
        for span in node.lost.overlapping(oldest_ms, to_ms):
            set_status(LOSSY, max(span.from_ms, seen_ms), span.to_ms)
        for span in node.disconnected_spans(oldest_ms, to_ms):
            set_status(DISCONNECTED, span.from_ms, span.to_ms)
        return statuses

    def late_steps(self, number: int, from_ms: int, to_ms: int, step_ms: int) -> set[int]:
        """Return the indexes of the steps in [from_ms, to_ms) that overlap a late time of a node."""
        node = self._nodes.get(number)
        steps: set[int] = set()
        for span in node.late.overlapping(from_ms, to_ms) if node else ():
            first = max(0, span.from_ms - from_ms) // step_ms
            steps.update(range(first, divide_up(min(span.to_ms, to_ms) - from_ms, step_ms)))
        return steps

    def partial_steps(self, number: int, from_ms: int, to_ms: int, step_ms: int) -> set[int]:
        """Return the indexes of the steps in [from_ms, to_ms) in which too much time of a node is unseen for a rate.

        That is the time before ``oldest_ms``, before the node was first seen, and in which it was disconnected.
        """
        seen_ms = max(from_ms, self.oldest_ms or 0, self.first_seen_ms(number) or 0)
        unseen = [CoverageSpan(from_ms, min(seen_ms, to_ms))]
        if node := self._nodes.get(number):
            unseen += node.disconnected_spans(seen_ms, to_ms)
        unseen_ms = Counter[int]()
        for span in unseen:
            start_ms = span.from_ms - from_ms
            end_ms = span.to_ms - from_ms
            for index in range(start_ms // step_ms, divide_up(end_ms, step_ms)):
                unseen_ms[index] += min(end_ms, (index + 1) * step_ms) - max(start_ms, index * step_ms)
        return {index for index, ms in unseen_ms.items() if 100 * ms > _MAX_UNSEEN_PERCENT * step_ms}

    def is_late(self, number: int, ts: int, at_ms: int) -> bool:
        """Return whether an event of a node with the timestamp ``ts`` is too old to be counted at ``at_ms``."""
        node = self._nodes.get(number)
        return node is not None and node.clock is not None and at_ms - (ts - node.clock.ahead_ms) > _LATE_MS

    def late_until_ms(self, at_ms: int) -> dict[int, int]:
        """Return by node the end of the late time that contains an instant. Other nodes are left out."""
        nodes = self._nodes.items()
        return {number: span.to_ms for number, node in nodes for span in node.late.overlapping(at_ms, at_ms + 1)}

    def step_connections(self, number: int, from_ms: int, step_ms: int, count: int) -> list[bool | None]:
        """Return for each of ``count`` steps whether the node's stream was open at its end.

        The value is ``None`` before the node was first seen.
        """
        node = self._nodes.get(number)
        if node is None:
            return [None] * count
        to_ms = from_ms + count * step_ms
        spans = iter(node.disconnected_spans(0, to_ms))
        span = next(spans, None)
        connections: list[bool | None] = []
        # The last millisecond of each step.
        for last_ms in range(from_ms + step_ms - 1, to_ms, step_ms):
            while span is not None and span.to_ms <= last_ms:
                span = next(spans, None)
            if last_ms < node.first_seen_ms:
                connections.append(None)
            else:
                connections.append(span is None or last_ms < span.from_ms)
        return connections

    def describe_nodes(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[declared.NodeCoverage]:
        """Yield the nodes of ``/api/coverage`` that had been seen before ``to_ms``, in the order of their numbers.

        :param from_ms: default and minimum: ``oldest_ms``.
        :param to_ms: default and maximum: ``newest_ms``.
        """
        newest_ms = self.newest_ms or 0
        oldest_ms = self.oldest_ms or 0
        if to_ms is None or to_ms > newest_ms:
            to_ms = newest_ms
        if from_ms is None or from_ms < oldest_ms:
            from_ms = oldest_ms
        from_ms = min(from_ms, to_ms)
        for number in sorted(self._nodes):
            # The caller can fold windows while it iterates, and these can delete a node.
            node = self._nodes.get(number)
            if node is not None and node.first_seen_ms < to_ms:
                yield node.describe(from_ms, to_ms)
