"""The two recordings of real nodes that have no marks of their own, folded window by window."""

import json
from collections.abc import Iterable
from functools import cache
from itertools import groupby
from typing import Any

from tests.support.paths import REAL
from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.verdicts.status import NodeStatus
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import Window, WindowDraft
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.events.from_json import event_from_json
from vizd.folds import Folds, Settings
from vizd.incident_file.reader import IncidentReader

HOUR_MS = 3_600_000
_FLUSH_WITHOUT_END_TS = 1_797_542_585_411
"""``events.ndjson`` is only a sample. It has the start of this flush; only ``heavy-events`` also has its end."""


class RecordedLog:
    """A recorded log that is folded window by window. A pause in it is filled with one window a second.

    :ivar found: each version of each finding, after ``opened``, ``updated`` or ``closed``.
    :ivar end_ms: the end of the newest window.
    """

    def __init__(self, names: dict[int, str]) -> None:
        self.folds = Folds(Settings(HOUR_MS))
        self.found: list[tuple[str, Finding]] = []
        self.folds.insight.listen(lambda finding, word: self.found.append((word, finding)))
        self._names = names
        self._incarnations = dict.fromkeys(names, 1)
        self._facets = Facets()
        self._seq = self._events = 0
        self.end_ms = 0

    def mark(self, node: int, **said: Any) -> PublisherMark:
        return PublisherMark(PublisherId(node, self._names[node], self._incarnations[node]), 1, 0, **said)

    def restart(self, node: int) -> None:
        """Continue with the next process of the node."""
        self._incarnations[node] += 1

    def fold(self, end_ms: int, events: Iterable[dict[str, Any]] = (), marks: Iterable[PublisherMark] = ()) -> None:
        """Fold the windows up to ``end_ms``; the last one contains the events and marks."""
        while self.end_ms and end_ms - self.end_ms > 1_000:
            self._fold(self.end_ms + 1_000, (), ())
        self._fold(end_ms, events, marks)

    def _fold(self, end_ms: int, events: Iterable[dict[str, Any]], marks: Iterable[PublisherMark]) -> None:
        begin_ms, self.end_ms = self.end_ms or end_ms - 50, end_ms
        facets, fragments, marks = [], [], list(marks)
        for node, run in groupby(events, lambda event: int(event["node"])):
            decoded = Decoder(node, self._facets).decode(map(event_from_json, run), end_ms)
            facets += decoded.facets
            fragments += decoded.fragments
            marks.append(self.mark(node, events=len(decoded.facets)))
        self._seq += 1
        draft = WindowDraft(begin_ms, end_ms - begin_ms, facets, fragments, marks)
        window = Window(self._seq, begin_ms, "recorded", draft, self._events)
        self._events = window.position.total_events
        self.folds.fold(window, begin_ms - HOUR_MS)

    def state(self, node: int) -> str:
        """Return the current state of a node."""
        statuses = self.folds.cluster.statuses.newest()
        return next(each.state for each in statuses if isinstance(each, NodeStatus) and each.node == node)

    def opened(self) -> set[tuple[str, str]]:
        """Return the rules that have opened a finding, each with the name of the node or the shard."""
        return {
            (finding.rule, str(finding.subject.get("name", finding.subject.get("shard"))))
            for word, finding in self.found
            if word == "opened"
        }


@cache
def three_nodes() -> RecordedLog:
    """Return the log of ``three-nodes.viz``. All tests share it."""
    with (REAL / "three-nodes.viz").open("rb") as file:
        items = list(IncidentReader(file).items())
    [coverage] = (item for kind, item in items if kind == "coverage")
    windows = [item for kind, item in items if kind == "window"]
    recording = RecordedLog({node["node"]: node["name"] for node in coverage["nodes"]})
    # A stream counts as ended from the start of its last window, so the events before it are folded first.
    changes = sorted(
        (each[f"{edge}_ms"] + (edge == "from"), node["node"], edge == "to")
        for node in coverage["nodes"]
        for each in node["disconnected"]
        for edge in ("from", "to")
    )
    for window in windows:
        begin_ms, marks = window["window_start"], []
        while changes and changes[0][0] <= begin_ms:
            at_ms, node, is_back = changes.pop(0)
            if is_back:
                recording.restart(node)
                marks.append(recording.mark(node, connected=True))
            else:
                recording.fold(max(at_ms, recording.end_ms), (), [recording.mark(node, connected=False)])
        recording.fold(window["window_end"], window["events"], marks)
    return recording


@cache
def killed_nodes() -> RecordedLog:
    """Return the log of ``events.ndjson``. All tests share it."""
    events = [json.loads(line) for line in (REAL / "events.ndjson").read_text().splitlines()]
    events = [event for event in events if event["ts"] != _FLUSH_WITHOUT_END_TS]
    events.sort(key=lambda event: int(event["ts"]))
    nodes = sorted({event["node"] for event in events})
    recording = RecordedLog({node: f"node{index}" for index, node in enumerate(nodes)})
    recording.fold(events[0]["ts"], (), [recording.mark(node, connected=True) for node in nodes])
    cut: set[int] = set()
    for event in events:
        node, restarted = event["node"], []
        if event["event"]["data"].get("kind") == {"kind": "CorruptionTruncated"} and node not in cut:
            cut.add(node)  # A process truncates its WAL when it starts.
            restarted = [node]
        elif recording.state(node) == "dead":
            restarted = nodes
        for each in restarted:
            recording.restart(each)
        marks = [recording.mark(each, connected=True) for each in restarted]
        data = event["event"]["data"]
        if data.get("kind") in ("Suspect", "Confirm"):  # The file has no marks. The node had been killed.
            marks.append(recording.mark(data["node"], connected=False, end="closed"))
        recording.fold(max(event["ts"], recording.end_ms + 1), [event], marks)
    return recording
