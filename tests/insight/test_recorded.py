"""The findings about recordings of real nodes are the problems that occurred, and no others."""

import json
from collections.abc import Iterable
from itertools import groupby
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.window import PublisherId, PublisherMark, Window, WindowDraft
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.events.from_json import event_from_json
from vizd.folds import Folds
from vizd.incident_file.reader import IncidentReader
from vizd.insight.finding import Finding
from vizd.verdicts.status import NodeStatus, ShardStatus

REAL = Path(__file__).parent.parent / "real"
HOUR_MS = 3_600_000


class Recording:
    """A recorded log that is folded window by window. A pause in it is filled with one window a second.

    :ivar found: each version of each finding, after ``opened``, ``updated`` or ``closed``.
    :ivar end_ms: the end of the newest window.
    """

    def __init__(self, names: dict[int, str]) -> None:
        self.folds = Folds(HOUR_MS)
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
        statuses = self.folds.insight.statuses.newest()
        return next(each.state for each in statuses if isinstance(each, NodeStatus) and each.node == node)

    def opened(self) -> set[tuple[str, str]]:
        """Return the rules that have opened a finding, each with the name of the node or the shard."""
        return {
            (finding.rule, str(finding.subject.get("name", finding.subject.get("shard"))))
            for word, finding in self.found
            if word == "opened"
        }


class ThreeNodesTests(SynchronousTestCase):
    """Three nodes. Two of them are killed and restarted. The machine is so busy that there are many elections."""

    def setUp(self) -> None:
        with (REAL / "three-nodes.viz").open("rb") as file:
            items = list(IncidentReader(file).items())
        [coverage] = (item for kind, item in items if kind == "coverage")
        windows = [item for kind, item in items if kind == "window"]
        self.recording = Recording({node["node"]: node["name"] for node in coverage["nodes"]})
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
                    self.recording.restart(node)
                    marks.append(self.recording.mark(node, connected=True))
                else:
                    self.recording.fold(
                        max(at_ms, self.recording.end_ms), (), [self.recording.mark(node, connected=False)]
                    )
            self.recording.fold(window["window_end"], window["events"], marks)

    def test_only_the_election_storm_the_dead_nodes_and_the_disks_are_found(self) -> None:
        self.assertEqual(
            self.recording.opened(),
            {
                ("election-storm", "0"), ("election-storm", "1"), ("fsync-slow", "node0"),
                ("node-silent", "node1"), ("node-silent", "node2"),
                ("node-suspected", "node2"), ("node-dead", "node2"),
                # Each has no fsync for 40 s, while the two other replicas have hundreds.
                ("fsync-stopped", "node0"), ("fsync-stopped", "node1"),
            },
        )  # fmt: skip

    def test_at_the_end_all_nodes_are_alive_and_both_shards_have_a_leader(self) -> None:
        statuses = self.recording.folds.insight.statuses.newest()
        self.assertEqual({each.state for each in statuses if isinstance(each, NodeStatus)}, {"alive"})
        self.assertEqual(
            {(each.shard, each.state) for each in statuses if isinstance(each, ShardStatus)}, {(0, "led"), (1, "led")}
        )


class KilledNodesTests(SynchronousTestCase):
    """A few events of each kind from 5 minutes in which nodes were killed. At the end all nodes were restarted."""

    def test_only_the_killed_nodes_are_found(self) -> None:
        events = [json.loads(line) for line in (REAL / "events.ndjson").read_text().splitlines()]
        events.sort(key=lambda event: int(event["ts"]))
        nodes = sorted({event["node"] for event in events})
        recording = Recording({node: f"node{index}" for index, node in enumerate(nodes)})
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
        self.assertEqual(
            recording.opened(),
            {
                ("node-suspected", "node2"), ("node-silent", "node2"), ("node-dead", "node2"), ("node-dead", "node1"),
                ("shard-without-leader", "0"),  # Its leader was killed, and the sample lacks the next elections.
            },
        )  # fmt: skip
        self.assertEqual(recording.folds.insight.open_findings(), [])
