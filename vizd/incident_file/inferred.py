"""Infers the windows of a log from a file that has only events and coverage, as earlier versions wrote it.

Such a file does not say why a stream ended, whether a node has restarted, or what the daemon knew before the file
begins. Nothing of this is assumed: a stream just ends, and later continues.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Annotated, Any

import msgspec

from vizd.eventlog.window import PublisherId, PublisherMark, WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.events.decode import Decoder
from vizd.events.facet import Facet, Facets
from vizd.events.from_json import event_from_json
from vizd.events.watchers import WATCHER
from vizd.incident_file.reader import is_of_watcher
from vizd.incident_file.stored import Ms
from vizd.state.coverage import Coverage

__all__ = ["FileCoverage", "FileEvent", "FileWindow", "InferredWindows"]

MAX_EMPTY_WINDOWS = 100_000
"""More than a day. After that, a time without events is one window, as if the daemon had been paused."""

_Node = Annotated[int, msgspec.Meta(ge=0, lt=2**32)]
FileEvent = dict[str, Any]


class FileWindow(msgspec.Struct):
    """An item of a ``windows`` chunk: a window, or a gap."""

    window_start: Ms = 0
    window_end: Ms = 0
    events: list[FileEvent] = []
    gap: Any = None


class _Span(msgspec.Struct):
    from_ms: Ms
    to_ms: Ms
    events: Annotated[int, msgspec.Meta(ge=0)] | None = None


class _NodeCoverage(msgspec.Struct):
    node: _Node
    name: Annotated[str, msgspec.Meta(max_length=1_024)]
    connected: bool = True
    received: int = 1
    lost: list[_Span] = []
    disconnected: list[_Span] = []


class FileCoverage(msgspec.Struct):
    """The item of the ``coverage`` chunk."""

    nodes: Annotated[list[_NodeCoverage], msgspec.Meta(max_length=Coverage.MAX_NODES)] = []


class InferredWindows:
    """Makes the windows of a file, in order: ``begin``, ``add`` for each window with events, and ``end``.

    :ivar skipped: the number of events that are invalid or of a kind that this version does not know.
    """

    def __init__(self, coverage: FileCoverage) -> None:
        self.skipped = 0
        self._names = {each.node: each.name for each in coverage.nodes}
        self._quiet_nodes = [each.node for each in coverage.nodes if not each.received]
        self._facets = Facets()
        self._decoders: dict[int, Decoder] = {}
        self._known: set[int] = set()
        self._watchers: set[int] = set()
        self._start_ms = self._end_ms = 0
        self._empty_windows = 0
        changes: list[tuple[int, int, dict[str, Any]]] = []
        for node in coverage.nodes:
            changes += [(each.from_ms, node.node, {"lost": each.events}) for each in node.lost if each.events]
            for each in node.disconnected:
                changes.append((each.from_ms, node.node, {"connected": False}))
                if node.connected or each is not node.disconnected[-1]:
                    changes.append((each.to_ms, node.node, {"connected": True}))
        self._changes = deque(sorted(changes, key=lambda each: each[0]))
        self._last_ms = max((each.to_ms for node in coverage.nodes for each in node.disconnected), default=0)

    def begin(self, from_ms: int, state: Sequence[FileEvent]) -> WindowDraft:
        """Return a window before ``from_ms`` in which the nodes restate the state, which has the newest event first."""
        nodes = [*self._quiet_nodes, *(each["node"] for each in state if self._decoder(each))]
        marks = [mark for node in nodes for mark in self._introduction(node)]
        draft = self._window(from_ms - 1, from_ms, state[::-1], restated=True)
        return replace(draft, marks=[*marks, *draft.marks])

    def add(self, window: FileWindow, *, follows_gap: bool) -> Iterator[WindowDraft]:
        """Yield the windows without events before this window, and then this window."""
        if not follows_gap:
            yield from self._windows_until(window.window_start)
        yield self._window(window.window_start, window.window_end, window.events)

    def end(self) -> Iterator[WindowDraft]:
        """Yield the windows after the last event, as far as the coverage shows that the daemon ran."""
        return self._windows_until(self._last_ms)

    def _windows_until(self, to_ms: int) -> Iterator[WindowDraft]:
        while self._end_ms < to_ms:
            change_ms = self._changes[0][0] if self._changes else to_ms
            if change_ms < min(to_ms, self._end_ms + WindowBuilder.QUIET_MS):
                start_ms = max(change_ms, self._end_ms)
                yield self._window(start_ms, start_ms + 1, ())
            elif self._empty_windows >= MAX_EMPTY_WINDOWS:
                yield self._window(self._end_ms, min(change_ms, to_ms), ())
            else:
                self._empty_windows += 1
                yield self._window(self._end_ms, min(self._end_ms + WindowBuilder.QUIET_MS, to_ms), ())

    def _window(self, start_ms: int, end_ms: int, events: Iterable[FileEvent], restated: bool = False) -> WindowDraft:
        self._start_ms = start_ms = max(start_ms, self._start_ms + 1)
        self._end_ms = max(end_ms, start_ms + 1)
        marks, ends = list[PublisherMark](), dict[int, PublisherMark]()
        while self._changes and self._changes[0][0] <= start_ms + restated:
            _, node, change = self._changes.popleft()
            marks += self._introduction(node)
            if change.get("connected") and node in ends:
                marks.append(ends.pop(node))
            if change.get("connected") is False:  # A stream ends after its last events.
                ends[node] = self._mark(node, **change)
            else:
                marks.append(self._mark(node, **change))
        facets, fragments = list[Facet](), list[bytes]()
        for publisher, run in groupby(events, lambda event: event.get("node")):
            some = list(run)
            self.skipped += len(some)
            if (decoder := self._decoder(some[0])) is not None:
                decoded = decoder.decode(filter(None, map(_parse, some)), self._end_ms)
                self.skipped -= len(decoded.facets)
                facets += decoded.facets
                fragments += decoded.fragments
                marks += self._introduction(publisher)
                marks.append(self._mark(publisher, events=len(decoded.facets), restated=restated))
        return WindowDraft(start_ms, self._end_ms - start_ms, facets, fragments, [*marks, *ends.values()])

    def _decoder(self, event: FileEvent) -> Decoder | None:
        """Return the decoder for the publisher of an event; ``None`` if it has none, or there are too many."""
        node = event.get("node")
        if type(node) is not int or not 0 <= node < 2**32:
            return None
        if node not in self._decoders and len(self._decoders) < Coverage.MAX_NODES:
            self._decoders[node] = Decoder(node, self._facets)
            if _parse(event) and is_of_watcher(event):
                self._watchers.add(node)
        return self._decoders.get(node)

    def _introduction(self, node: Any) -> list[PublisherMark]:
        """Return the mark that a node has connected, if it has not occurred yet."""
        is_new = node not in self._known
        self._known.add(node)
        return [self._mark(node, connected=True)] if is_new else []

    def _mark(self, node: Any, **values: Any) -> PublisherMark:
        # With the seq 0, the process would count as one that has just started.
        publisher = PublisherId(node, self._names.get(node, f"node-{node}"), WATCHER if node in self._watchers else 1)
        return PublisherMark(publisher, 2, 1, **values)


def _parse(event: FileEvent) -> Any:
    try:
        return event_from_json(event)
    except ValueError:
        return None
