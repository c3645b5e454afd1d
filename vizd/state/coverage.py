"""Coverage: when events of a node are missing in the log.

A fold over the marks of the log's windows. The time of a mark is the start of its window.

- *lossy*: the second in which the daemon learned that events were lost. They were lost at an earlier, unknown time.
- *lossy*, with an unknown number of events: the time of windows that can't be read, for each node that was connected.
- *disconnected*: from the window in which the node's stream ended to the window in which the next stream began. Events
  of this time that the node sends later are in later windows.
- *complete*: all other times since the node was first seen. The log can't show which nodes existed before that.

All processes with the same ``Hello.node`` are one node, with the name of the newest process. Only a mark with
``connected`` introduces a new process: if several daemons write to one log, events of the old process, or its
disconnect, can arrive later.

If there are too many, neighbouring spans are merged, and the time between them becomes part of the merged span. For
losses and disconnects, the coverage can then look worse than it was, but never better.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, groupby
from typing import Any

import msgspec

from vizd.eventlog.window import PublisherId, PublisherMark, Window
from vizd.state.codec import KeyframeCodec, pack_column, unpack_column
from vizd.state.snapshots import CopiedDict, Entries

__all__ = [
    "COMPLETE",
    "DISCONNECTED",
    "LOSSY",
    "Coverage",
    "RangeCoverage",
    "Span",
    "Spans",
    "merge_adjacent",
    "SLOT_MS",
    "ReceivedCounts",
]

SLOT_MS = 10_000


class ReceivedCounts:
    """Counts events in slots of ``SLOT_MS``.

    :cvar MAX: the maximum number of slots: 4 hours. Beyond it, every second slot of the older half is merged with the
        one before it.
    """

    MAX = 1_440

    def __init__(self) -> None:
        self._slots = array("Q")
        self._before = array("Q")
        self._total = 0

    def to_columns(self) -> tuple[int, bytes, bytes]:
        """Return the content for ``from_columns``."""
        return self._total, pack_column(self._slots), pack_column(self._before)

    @classmethod
    def from_columns(cls, total: int, slots: bytes, before: bytes) -> "ReceivedCounts":
        """Restore the content from ``to_columns``."""
        received = cls()
        received._total, received._slots, received._before = (
            total,
            unpack_column("Q", slots),
            unpack_column("Q", before),
        )
        return received

    def add(self, at_ms: int, events: int) -> None:
        """Add events that were received at ``at_ms``, which is not before that of the previous call."""
        slot_ms = at_ms - at_ms % SLOT_MS
        if not self._slots or self._slots[-1] != slot_ms:
            self._slots.append(slot_ms)
            self._before.append(self._total)
            if len(self._slots) > self.MAX:
                del self._slots[1 : self.MAX // 2 : 2]
                del self._before[1 : self.MAX // 2 : 2]
        self._total += events

    def trim(self, before_ms: int) -> None:
        """Delete the slots that end at or before ``before_ms``."""
        count = bisect_left(self._slots, before_ms - SLOT_MS + 1)
        del self._slots[:count]
        del self._before[:count]

    def count_between(self, from_ms: int, to_ms: int) -> int:
        """Return the number of events in all slots that overlap [from_ms, to_ms)."""
        if from_ms >= to_ms:
            return 0
        return self._total_before(to_ms) - self._total_before(from_ms - from_ms % SLOT_MS)

    def _total_before(self, at_ms: int) -> int:
        index = bisect_left(self._slots, at_ms)
        return self._before[index] if index < len(self._slots) else self._total


Span = tuple[int, int, int]
"""The start and the exclusive end in milliseconds, and the number of events, which is at most 2**64 - 1."""

_U64_MAX = 2**64 - 1
_FIRST_CELL_MS = 2_000


class Spans:
    """Spans that do not overlap.

    :cvar MAX: the maximum number of spans, about 15 kB. An hour with losses in every tenth second fits without merging.
    """

    MAX = 600

    def __init__(self) -> None:
        self._from = array("Q")
        self._to = array("Q")
        self._events = array("Q")

    def __iter__(self) -> Iterator[Span]:
        return zip(self._from, self._to, self._events, strict=True)

    def __len__(self) -> int:
        return len(self._from)

    def to_columns(self) -> tuple[bytes, ...]:
        """Return the content for ``from_columns``."""
        return tuple(map(pack_column, (self._from, self._to, self._events)))

    @classmethod
    def from_columns(cls, columns: Sequence[bytes]) -> "Spans":
        """Restore the content from ``to_columns``."""
        spans = cls()
        spans._from, spans._to, spans._events = (unpack_column("Q", column) for column in columns)
        return spans

    def add_span(self, from_ms: int, to_ms: int, events: int = 0) -> None:
        """Add a span that does not start before the newest one. If the two overlap, they are merged."""
        if self._to and from_ms < self._to[-1]:
            self._to[-1] = max(self._to[-1], to_ms)
            self._events[-1] = min(_U64_MAX, self._events[-1] + events)
            return
        self._append((from_ms, to_ms, min(_U64_MAX, events)))
        if len(self) > self.MAX:
            self._merge_neighbours()

    def trim(self, before_ms: int) -> None:
        """Delete the spans that end at or before ``before_ms``."""
        count = bisect_right(self._to, before_ms)
        for column in (self._from, self._to, self._events):
            del column[:count]

    def overlapping(self, from_ms: int, to_ms: int) -> list[Span]:
        """Return the spans that overlap [from_ms, to_ms), without cutting them."""
        first = bisect_right(self._to, from_ms)
        behind = bisect_left(self._from, to_ms, first)
        columns = (self._from[first:behind], self._to[first:behind], self._events[first:behind])
        return list(zip(*columns, strict=True)) if from_ms < to_ms else []

    def _append(self, span: Span) -> None:
        for column, value in zip((self._from, self._to, self._events), span, strict=True):
            column.append(value)

    def _merge_neighbours(self) -> None:
        """Merge spans until at most half of ``MAX`` are left, so that this is rarely necessary."""
        spans, cell_ms = list(self), _FIRST_CELL_MS
        while len(spans) > self.MAX // 2:
            cells = groupby(spans, key=lambda span: span[0] // cell_ms)
            spans = [_merge(list(group)) for _, group in cells]
            cell_ms *= 2
        for column in (self._from, self._to, self._events):
            del column[:]
        for span in spans:
            self._append(span)


def _merge(spans: list[Span]) -> Span:
    return spans[0][0], spans[-1][1], min(_U64_MAX, sum(events for _, _, events in spans))


def merge_adjacent(spans: Iterable[Span]) -> list[Span]:
    """Return the spans, with adjacent ones merged."""
    joined: list[Span] = []
    for span in spans:
        if joined and joined[-1][1] == span[0]:
            span = _merge([joined.pop(), span])
        joined.append(span)
    return joined


COMPLETE, LOSSY, DISCONNECTED = "complete", "lossy", "disconnected"

_NODES_IN_PART = 16
"""Nodes per part of a copy. A node takes 6 kB after an hour, and at most 50 kB."""


@dataclass(frozen=True, slots=True)
class RangeCoverage:
    """The coverage of a node in a time range.

    :ivar lost: the number of lost events, in all seconds that overlap the range.
    :ivar disconnected_ms: for how many milliseconds of the range the node was disconnected.
    :ivar is_uncertain: more events were lost, and their number is not known.
    """

    lost: int
    disconnected_ms: int
    is_uncertain: bool = False

    @property
    def status(self) -> str:
        """The worst status in the range: ``disconnected``, else ``lossy``, else ``complete``."""
        return DISCONNECTED if self.disconnected_ms else LOSSY if self.lost or self.is_uncertain else COMPLETE


@dataclass(slots=True, eq=False)
class NodeCoverage:
    """The data of a node.

    :ivar disconnected_ms: when the node disconnected; ``None``: it is connected.
    """

    publisher: PublisherId
    first_seen_ms: int
    disconnected_ms: int | None = None
    skew_ms: int | None = None
    lost: Spans = field(default_factory=Spans)
    disconnected: Spans = field(default_factory=Spans)
    received: ReceivedCounts = field(default_factory=ReceivedCounts)

    def disconnected_spans(self, from_ms: int, to_ms: int) -> list[Span]:
        """Return the disconnected spans, cut to the range, including one that has not ended yet."""
        spans = self.disconnected.overlapping(from_ms, to_ms)
        if self.disconnected_ms is not None and self.disconnected_ms < to_ms:
            spans.append((self.disconnected_ms, to_ms, 0))
        return [(max(begin, from_ms), min(end, to_ms), 0) for begin, end, _ in spans if end > from_ms]


def new_node_dict() -> CopiedDict[int, NodeCoverage]:
    """Return an empty dict for nodes."""
    return CopiedDict(tuple[int, NodeCoverage], _columns, _of_columns, _NODES_IN_PART)


def _columns(series: Any) -> Any:
    return series.to_columns()


def _of_columns(kind: type, columns: Any) -> Any:
    return ReceivedCounts.from_columns(*columns) if kind is ReceivedCounts else Spans.from_columns(columns)


_SECOND_MS = 1_000
UNKNOWN_COUNT = 0
"""The number of events of a span in which an unknown number was lost."""
_TRIM_EVERY_MS = 10_000
"""Trimming iterates over all nodes, so it is done rarely. Until then, answers leave out what is too old."""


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
    """Computes the coverage from the windows of a log, from its beginning or from a keyframe.

    ``Spans`` and ``ReceivedCounts`` limit the size of a node. A disconnected node is deleted when the log contains
    nothing of it any more. If there are ``max_nodes`` nodes, a new node replaces the one that has been disconnected for
    the longest time; if all are connected, the new node is ignored.

    :ivar newest_ms: the end of the newest window; ``None`` before the first.
    :ivar oldest_ms: answers do not include earlier times; ``None`` before the first window.
    """

    MAX_NODES = 1_000

    def __init__(self, max_nodes: int = MAX_NODES) -> None:
        self._max_nodes = max_nodes
        self._nodes: CopiedDict[int, NodeCoverage] = new_node_dict()
        self._trimmed_ms = 0
        self._left_out_ms: int | None = None
        self.newest_ms: int | None = None
        self.oldest_ms: int | None = None

    @property
    def truncated(self) -> bool:
        """True if there were too many nodes, so that some are left out."""
        return self._left_out_ms is not None and self._left_out_ms >= (self.oldest_ms or 0)

    def __contains__(self, node: int) -> bool:
        return node in self._nodes

    def __iter__(self) -> Iterator[int]:
        return iter(self._nodes)

    def name_of(self, node: int) -> str | None:
        """Return the name of the node's newest process; ``None`` if the node is not known."""
        known = self._nodes.get(node)
        return known.publisher.name if known else None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        if self.oldest_ms is None:
            self.oldest_ms = window.start_ms
        self.newest_ms = max(self.newest_ms or 0, window.end_ms)
        for mark in window.marks:
            if not (mark.is_of_stream and mark.is_of_node):
                continue
            node = self._nodes.get(mark.publisher.node) or self._add_node(mark, window.start_ms)
            if node is not None:
                self._fold_mark(node, mark, window.start_ms)

    def skip_unreadable(self, to_ms: int) -> None:
        """Record that the windows between the newest one and the one that starts at ``to_ms`` can't be read.

        Nodes that are not connected stay *disconnected* for this time.
        """
        begin_ms = (self.newest_ms or to_ms) // _SECOND_MS * _SECOND_MS
        end_ms = -(-to_ms // _SECOND_MS) * _SECOND_MS
        for number, node in self._nodes.items():
            if node.disconnected_ms is None and begin_ms < end_ms:
                self._nodes[number].lost.add_span(begin_ms, end_ms, UNKNOWN_COUNT)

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
            node.lost.trim(before_ms)
            node.disconnected.trim(before_ms)
            node.received.trim(before_ms)
            if node.disconnected_ms is not None and node.disconnected_ms < before_ms:
                del self._nodes[number]

    def _add_node(self, mark: PublisherMark, at_ms: int) -> NodeCoverage | None:
        if len(self._nodes) >= self._max_nodes:
            self._left_out_ms = at_ms
            gone = min(
                (each for each in self._nodes.items() if each[1].disconnected_ms is not None),
                key=lambda each: each[1].disconnected_ms or 0,
                default=None,
            )
            if gone is None:
                return None
            del self._nodes[gone[0]]
        node = self._nodes[mark.publisher.node] = NodeCoverage(mark.publisher, at_ms)
        return node

    @staticmethod
    def _fold_mark(node: NodeCoverage, mark: PublisherMark, at_ms: int) -> None:
        if mark.events:
            node.received.add(at_ms, mark.events)
        if mark.lost:
            second_ms = at_ms - at_ms % _SECOND_MS
            node.lost.add_span(second_ms, second_ms + _SECOND_MS, mark.lost)
        if mark.publisher != node.publisher:
            if not mark.connected:
                return
            node.publisher = mark.publisher
        if mark.skew_ms is not None and not mark.is_waiting:
            node.skew_ms = mark.skew_ms
        if mark.connected is False:
            if node.disconnected_ms is None:
                node.disconnected_ms = at_ms
        elif node.disconnected_ms is not None:  # ``None`` marks a message, which needs an open stream.
            if node.disconnected_ms < at_ms:
                node.disconnected.add_span(node.disconnected_ms, at_ms)
            node.disconnected_ms = None

    # Keyframes.

    def keyframe(self) -> Iterator[bytes]:
        """Yield the pieces of a keyframe with the current content. Windows can be folded in between."""
        header = _Header(self.newest_ms, self.oldest_ms, self._trimmed_ms, self._left_out_ms)
        return _codec.encode_contents(chain([header], map(_Nodes, self._nodes.copy_in_parts())))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        header, nodes = _Header(None, None, 0, None), list[tuple[int, NodeCoverage]]()
        for content in list(_codec.decode_pieces(pieces)):
            if isinstance(content, _Header):
                header = content
            else:
                nodes += self._nodes.decode_entries(content.nodes)
        self.newest_ms, self.oldest_ms = header.newest_ms, header.oldest_ms
        self._trimmed_ms, self._left_out_ms = header.trimmed_ms, header.left_out_ms
        self._nodes.update(nodes)

    # Answers.

    def range_coverage(self, node: int, from_ms: int, to_ms: int) -> RangeCoverage | None:
        """Return the coverage of a node in [from_ms, to_ms); ``None`` if the node had not been seen before ``to_ms``.

        Times before the beginning of the log, and before the node was first seen, are ignored.
        """
        known = self._nodes.get(node)
        from_ms = max(from_ms, self.oldest_ms or 0)
        if known is None or from_ms >= to_ms or known.first_seen_ms >= to_ms:
            return None
        lost = known.lost.overlapping(from_ms, to_ms)
        away_ms = sum(end - begin for begin, end, _ in known.disconnected_spans(from_ms, to_ms))
        return RangeCoverage(sum(events for _, _, events in lost), away_ms, any(not events for _, _, events in lost))

    def step_statuses(self, node: int, from_ms: int, step_ms: int, count: int) -> list[str | None]:
        """Return the ``RangeCoverage.status`` of each of ``count`` steps. As fast as one call of ``range_coverage``.

        The value is ``None`` before the beginning of the log, and before the node was first seen.
        """
        words: list[str | None] = [None] * count
        known = self._nodes.get(node)
        if known is None:
            return words
        to_ms = from_ms + count * step_ms

        def fill(word: str, begin_ms: int, end_ms: int) -> None:
            first = max(0, (begin_ms - from_ms) // step_ms)
            behind = min(count, -(-(end_ms - from_ms) // step_ms))
            words[first:behind] = [word] * max(0, behind - first)

        oldest_ms = max(from_ms, self.oldest_ms or 0)
        fill(COMPLETE, max(oldest_ms, known.first_seen_ms), to_ms)
        for begin_ms, end_ms, _ in known.lost.overlapping(oldest_ms, to_ms):
            fill(LOSSY, max(begin_ms, oldest_ms, known.first_seen_ms), end_ms)
        for begin_ms, end_ms, _ in known.disconnected_spans(oldest_ms, to_ms):
            fill(DISCONNECTED, begin_ms, end_ms)
        return words

    def step_connections(self, node: int, from_ms: int, step_ms: int, count: int) -> list[bool | None]:
        """Return for each of ``count`` steps whether the node's stream was open at its end.

        The value is ``None`` before the node was first seen.
        """
        known = self._nodes.get(node)
        if known is None:
            return [None] * count
        spans = known.disconnected_spans(0, from_ms + count * step_ms)
        states: list[bool | None] = []
        at = 0
        for last_ms in range(from_ms + step_ms - 1, from_ms + step_ms * count, step_ms):
            while at < len(spans) and spans[at][1] <= last_ms:
                at += 1
            is_open = at == len(spans) or spans[at][0] > last_ms
            states.append(is_open if last_ms >= known.first_seen_ms else None)
        return states

    def describe_nodes(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[dict[str, Any]]:
        """Yield the nodes of ``/api/coverage`` in the order of their ids: those that had been seen before ``to_ms``.

        ``received`` counts whole slots of ten seconds, also at both ends of the range. ``lost`` consists of whole
        seconds; adjacent ones are joined. ``disconnected`` is cut to the range. ``connected`` is the value at
        ``to_ms``; ``name`` and ``skew_ms`` are the newest values.

        :param from_ms: default: the beginning of the log.
        :param to_ms: default and maximum: the end of the log.
        """
        newest_ms, oldest_ms = self.newest_ms or 0, self.oldest_ms or 0
        to_ms = newest_ms if to_ms is None else min(to_ms, newest_ms)
        from_ms = min(to_ms, oldest_ms if from_ms is None else max(from_ms, oldest_ms))
        for number in sorted(self._nodes):
            node = self._nodes.get(number)
            if node is not None and node.first_seen_ms < to_ms:
                yield _describe_node(number, node, from_ms, to_ms)


def _describe_node(number: int, node: NodeCoverage, from_ms: int, to_ms: int) -> dict[str, Any]:
    lost = merge_adjacent(node.lost.overlapping(from_ms, to_ms))
    disconnected = node.disconnected_spans(from_ms, to_ms)
    return {
        "node": number,
        "name": node.publisher.name,
        "connected": not node.disconnected_spans(to_ms - 1, to_ms),
        "skew_ms": node.skew_ms,
        "received": node.received.count_between(from_ms, to_ms),
        "lost": [{"from_ms": begin, "to_ms": end, "events": events or None} for begin, end, events in lost],
        "disconnected": [{"from_ms": begin, "to_ms": end} for begin, end, _ in disconnected],
    }
