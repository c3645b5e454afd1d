"""Infers the windows of a log from the events and the coverage of a file.

This is for files of older daemons, which have nothing else, and for those whose stored verdicts are damaged.

Beside its events, a window needs marks: the records of what happened to the stream of each node. They are made from
the coverage, which lists the times in which events of a node are missing. It does not say why a stream ended, whether a
node has restarted, or what the daemon knew before the file. None of this is guessed: a stream just ends, and later
continues.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Annotated, Any, NamedTuple

import msgspec

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.events.decode import Decoder
from vizd.events.facet import Facet, Facets
from vizd.events.from_json import event_from_json
from vizd.events.watchers import WATCHER
from vizd.incident_file.reader import is_of_watcher
from vizd.incident_file.stored import Ms
from vizd.state.coverage import Coverage
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["FileCoverage", "FileEvent", "FileWindow", "InferredWindows"]

MAX_EMPTY_WINDOWS = 100_000
"""At one a second, more than a day. After so many, a time without events is one window, as if the daemon had paused."""
_NODE_LIMIT = 2**32
"""The number of a node has 32 bits."""

_Node = Annotated[int, msgspec.Meta(ge=0, lt=_NODE_LIMIT)]
FileEvent = dict[str, Any]


class FileWindow(msgspec.Struct):
    """An item of a ``windows`` chunk: a window, or a gap."""

    window_start: Ms = 0
    window_end: Ms = 0
    events: list[FileEvent] = []
    gap: Any = None


class _Span(msgspec.Struct):
    """A time without events of a node. ``events`` is the number of those that were lost, if it is known."""

    from_ms: Ms
    to_ms: Ms
    events: Annotated[int, msgspec.Meta(ge=0)] | None = None


class _NodeCoverage(msgspec.Struct):
    """The fields of a node in ``/api/coverage`` that are needed here.

    :ivar connected: it has a stream at the end of the file.
    :ivar received: the number of its events. By default, it has some.
    """

    node: _Node
    name: Annotated[str, msgspec.Meta(max_length=1_024)]
    connected: bool = True
    received: int = 1
    lost: list[_Span] = []
    disconnected: list[_Span] = []


class FileCoverage(msgspec.Struct):
    """The item of the ``coverage`` chunk."""

    nodes: Annotated[list[_NodeCoverage], msgspec.Meta(max_length=Coverage.MAX_NODES)] = []


class _StreamChange(NamedTuple):
    """What the coverage says about the stream of a node at one time.

    :ivar connected: whether it has opened or ended; ``None`` for neither.
    :ivar lost: the number of events that were lost.
    """

    at_ms: int
    node: int
    connected: bool | None = None
    lost: int = 0


def _stream_changes(coverage: FileCoverage) -> list[_StreamChange]:
    """Return the losses, disconnects and reconnects of all nodes, in the order of time.

    A loss of unknown size is left out, because a mark needs a number. Such a loss stands for windows that the daemon
    could not read. The file has a gap there, from which the folds record the loss again, if events precede and follow.
    """
    changes = []
    for node in coverage.nodes:
        changes += [_StreamChange(span.from_ms, node.node, lost=span.events) for span in node.lost if span.events]
        for span in node.disconnected:
            changes.append(_StreamChange(span.from_ms, node.node, connected=False))
            # The last span of a node that is still away ends only because the coverage does.
            if node.connected or span is not node.disconnected[-1]:
                changes.append(_StreamChange(span.to_ms, node.node, connected=True))
    return sorted(changes, key=lambda change: change.at_ms)


class _Publishers:
    """The publishers of a file, by number. It keeps a decoder for each, and makes their marks."""

    def __init__(self, coverage: FileCoverage) -> None:
        self._names = {node.node: node.name for node in coverage.nodes}
        self._facets = Facets()
        self._decoders: dict[int, Decoder] = {}
        self._introduced_nodes: set[int] = set()
        self._watchers: set[int] = set()
        """The publishers that are no nodes, but watch them."""

    def register(self, event: FileEvent) -> Decoder | None:
        """Register the publisher of an event if it is new, and return its decoder.

        Its first event decides whether it counts as a watcher.

        :return: ``None`` if the event names no valid publisher, or there are too many.
        """
        node = event.get("node")
        # ``isinstance`` would also accept a boolean.
        if type(node) is not int or not 0 <= node < _NODE_LIMIT:
            return None
        if node not in self._decoders and len(self._decoders) < Coverage.MAX_NODES:
            self._decoders[node] = Decoder(node, self._facets)
            if _parse(event) and is_of_watcher(event):
                self._watchers.add(node)
        return self._decoders.get(node)

    def introduce(self, node: int) -> list[PublisherMark]:
        """Return a list with the mark that a node has connected. It is empty if the node was introduced before."""
        if node in self._introduced_nodes:
            return []
        self._introduced_nodes.add(node)
        return [self.mark(node, connected=True)]

    def mark(self, node: int, **fields: Any) -> PublisherMark:
        """Return a mark of a node with these further fields."""
        incarnation = WATCHER if node in self._watchers else 1
        publisher = PublisherId(node, self._names.get(node, f"node-{node}"), incarnation)
        # The seqs are not known, so their range is empty. At 0, the process would count as one that has just started.
        return PublisherMark(publisher, first_seq=2, last_seq=1, **fields)


class InferredWindows:
    """Makes the windows of a file, in order: ``start``, ``add`` for each window with events, and ``end``.

    :ivar skipped: the number of events that are invalid or of a kind that this version does not know.
    """

    def __init__(self, coverage: FileCoverage) -> None:
        self.skipped = 0
        self._publishers = _Publishers(coverage)
        self._nodes_without_events = [node.node for node in coverage.nodes if not node.received]
        self._changes = deque(_stream_changes(coverage))
        """The changes of streams that no window has yet."""
        self._covered_to_ms = max((span.to_ms for node in coverage.nodes for span in node.disconnected), default=0)
        """The daemon has run at least until this time."""
        self._empty_window_count = 0
        # The bounds of the newest window.
        self._start_ms = 0
        self._end_ms = 0

    def start(self, from_ms: int, state: Sequence[FileEvent]) -> WindowDraft:
        """Return a window just before ``from_ms``, in which the nodes connect and send the state again.

        :param state: the newest event first.
        """
        # All publishers are registered before the first mark is made, because a mark says whether one is a watcher.
        publishing_nodes = [event["node"] for event in state if self._publishers.register(event)]
        nodes = [*self._nodes_without_events, *publishing_nodes]
        marks = [mark for node in nodes for mark in self._publishers.introduce(node)]
        draft = self._window(from_ms - 1, from_ms, reversed(state), restated=True)
        return replace(draft, marks=[*marks, *draft.marks])

    def add(self, window: FileWindow, *, follows_gap: bool) -> Iterator[WindowDraft]:
        """Yield the windows without events before this window, and then this window.

        :param follows_gap: the time before it is missing in the file, so it must not be filled with empty windows.
        """
        if not follows_gap:
            yield from self._empty_windows_until(window.window_start)
        yield self._window(window.window_start, window.window_end, window.events)

    def end(self) -> Iterator[WindowDraft]:
        """Yield the windows after the last event, as far as the coverage shows that the daemon ran."""
        return self._empty_windows_until(self._covered_to_ms)

    def _empty_windows_until(self, to_ms: int) -> Iterator[WindowDraft]:
        """Yield windows as a daemon without events makes them: one a second, and one for each change of a stream."""
        # Each call of ``_window`` moves ``_end_ms`` forward, and takes the changes up to the start of its window.
        while self._end_ms < to_ms:
            next_change_ms = self._changes[0].at_ms if self._changes else to_ms
            quiet_end_ms = min(self._end_ms + WindowBuilder.QUIET_MS, to_ms)
            if next_change_ms < quiet_end_ms:
                start_ms = max(next_change_ms, self._end_ms)
                yield self._window(start_ms, start_ms + 1)
            elif self._empty_window_count >= MAX_EMPTY_WINDOWS:
                yield self._window(self._end_ms, min(next_change_ms, to_ms))
            else:
                self._empty_window_count += 1
                yield self._window(self._end_ms, quiet_end_ms)

    def _window(
        self, start_ms: int, end_ms: int, events: Iterable[FileEvent] = (), *, restated: bool = False
    ) -> WindowDraft:
        """Make the next window. Its bounds are moved if it would not start after the last one, or have no length.

        :param restated: the events are those of the state, and so not new.
        """
        self._start_ms = max(start_ms, self._start_ms + 1)
        self._end_ms = max(end_ms, self._start_ms + 1)
        # The window of the state is just before the file, and also gets the changes at its very start.
        changes_until_ms = self._start_ms + 1 if restated else self._start_ms
        marks, closing_marks = self._take_changes(changes_until_ms)

        facets: list[Facet] = []
        fragments: list[bytes] = []
        for _, run in groupby(events, lambda event: event.get("node")):
            node_events = list(run)
            decoder = self._publishers.register(node_events[0])
            if decoder is None:
                self.skipped += len(node_events)
                continue
            node = node_events[0]["node"]
            decoded = decoder.decode(filter(None, map(_parse, node_events)), self._end_ms)
            self.skipped += len(node_events) - len(decoded.facets)
            facets += decoded.facets
            fragments += decoded.fragments
            marks += self._publishers.introduce(node)
            marks.append(self._publishers.mark(node, events=len(decoded.facets), restated=restated))
        return WindowDraft(
            opened_ms=self._start_ms,
            length_ms=self._end_ms - self._start_ms,
            facets=facets,
            fragments=fragments,
            marks=marks + closing_marks,
        )

    def _take_changes(self, until_ms: int) -> tuple[list[PublisherMark], list[PublisherMark]]:
        """Return the marks for the changes up to a time: those before the events of a window, and those after them.

        A stream ends after its last events, unless its node connects again within the window.
        """
        marks: list[PublisherMark] = []
        closing_marks: dict[int, PublisherMark] = {}
        while self._changes and self._changes[0].at_ms <= until_ms:
            change = self._changes.popleft()
            marks += self._publishers.introduce(change.node)
            mark = self._publishers.mark(change.node, connected=change.connected, lost=change.lost)
            if change.connected is False:
                closing_marks[change.node] = mark
                continue
            if change.connected and change.node in closing_marks:
                marks.append(closing_marks.pop(change.node))
            marks.append(mark)
        return marks, list(closing_marks.values())


def _parse(event: FileEvent) -> VizEvent | None:
    try:
        return event_from_json(event)
    except ValueError:
        return None
