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
"""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any

import msgspec

from vizd.eventlog.window import PublisherMark, Window
from vizd.state.codec import KeyframeCodec
from vizd.state.node_coverage import COMPLETE, DISCONNECTED, LOSSY, NodeCoverage, RangeCoverage, new_node_dict
from vizd.state.snapshots import CopiedDict, Entries
from vizd.state.time_spans import merge_adjacent

__all__ = ["COMPLETE", "DISCONNECTED", "LOSSY", "Coverage", "RangeCoverage"]

_SECOND_MS = 1_000
UNKNOWN_COUNT = 0
"""The number of events of a span in which an unknown number was lost."""
_TRIM_EVERY_MS = 10_000
"""Trimming iterates over all nodes, so it is done rarely. Until then, answers leave out what is too old."""


class _Place(msgspec.Struct, array_like=True, tag="place"):
    """The attributes of ``Coverage`` in a keyframe."""

    newest_ms: int | None
    oldest_ms: int | None
    trimmed_ms: int
    left_out_ms: int | None


class _Nodes(msgspec.Struct, array_like=True, tag="nodes"):
    """Some of the nodes in a keyframe, in the order in which they were first seen."""

    nodes: Entries


_codec: KeyframeCodec[_Place | _Nodes] = KeyframeCodec(1, _Place | _Nodes)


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
            if not mark.is_of_stream:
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
        if mark.skew_ms is not None:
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
        place = _Place(self.newest_ms, self.oldest_ms, self._trimmed_ms, self._left_out_ms)
        return _codec.encode_contents(chain([place], map(_Nodes, self._nodes.copy_in_parts())))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        place, nodes = _Place(None, None, 0, None), list[tuple[int, NodeCoverage]]()
        for content in list(_codec.decode_pieces(pieces)):
            if isinstance(content, _Place):
                place = content
            else:
                nodes += self._nodes.decode_entries(content.nodes)
        self.newest_ms, self.oldest_ms = place.newest_ms, place.oldest_ms
        self._trimmed_ms, self._left_out_ms = place.trimmed_ms, place.left_out_ms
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

    def has_open_stream(self, node: int, at_ms: int) -> bool:
        """Return whether the node's stream was open at a time. ``False`` before the node was first seen."""
        known = self._nodes.get(node)
        if known is None or at_ms < known.first_seen_ms:
            return False
        if known.disconnected_ms is not None and known.disconnected_ms <= at_ms:
            return False
        return not known.disconnected or not known.disconnected.overlapping(at_ms, at_ms + 1)

    def describe_nodes(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[dict[str, Any]]:
        """Yield the nodes of ``/api/coverage`` in the order of their ids: those that had been seen before ``to_ms``.

        ``received`` counts whole slots of ten seconds, also at both ends of the range. ``lost`` consists of whole
        seconds; adjacent ones are joined. ``disconnected`` is cut to the range. ``connected`` is the value at
        ``to_ms``; ``name`` and ``skew_ms`` are the newest values.

        :param from_ms: default: the beginning of the log. :param to_ms: default and maximum: the end of the log.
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
