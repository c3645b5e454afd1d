"""A cluster whose nodes do what a test says, in simulated time, and all that the daemon concludes from it."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from itertools import groupby
from typing import Any

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.folds.windows import Windows, mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.incidents.incident import Incident
from vizd.eventlog.marks import CLOSED, FORGOTTEN, INTERRUPTED, SILENT, PublisherMark
from vizd.eventlog.requests import Carried
from vizd.eventlog.window import Window
from vizd.folds import Folds, Settings

START_MS = 1_765_000_000_000
HOUR_MS = 3_600_000
_WINDOW_MS = 50
_QUIET_MS = 4_000
"""The length of windows without events in long waits: the longest that is no pause of the daemon."""


class ScriptedCluster:
    """At first all nodes are connected, and have a replica of each shard. Shard ``s`` is led by the node at index
    ``s`` modulo the number of leaders, in term 1.

    :ivar told: the calls of the listener: ``opened``, ``updated`` or ``closed``, and the incident.
    :ivar windows: all windows so far.
    """

    def __init__(
        self,
        nodes: int = 3,
        shards: int = 12,
        *,
        leaders: Iterable[int] | None = None,
        names: Mapping[int, str] | None = None,
        thresholds: Thresholds | None = None,
        has_storage: bool = True,
        voters: int = 0,
    ) -> None:
        """
        :param leaders: default: all nodes. If there is none, no election is reported.
        :param voters: what each node states.
        """
        self._settings = Settings(HOUR_MS, thresholds=thresholds or Thresholds())
        self.told: list[tuple[str, Incident]] = []
        self._start_daemon()
        self._voters = voters
        self.after_fold: Callable[[Window], object] = lambda _: None
        self.windows: list[Window] = []
        self.now_ms = START_MS
        self.nodes, self.shards = range(1, nodes + 1), range(shards)
        self._names = dict(names or {})
        self._incarnations = Counter[int]()
        self._made = Windows()
        self.start(*self.nodes)
        if has_storage:
            self.open_shards(*self.nodes)
        leaders = list(self.nodes if leaders is None else leaders)
        self.send(*(self.election(leaders[shard % len(leaders)], shard, 1) for shard in self.shards if leaders))

    def _start_daemon(self) -> None:
        self.folds = Folds(self._settings)
        self.incidents, self.statuses = self.folds.incidents, self.folds.cluster.statuses
        self.incidents.listen(lambda incident, word: self.told.append((word, incident)))

    def restart_daemon(self, *, has_log: bool, after_s: float = 6) -> None:
        """Replace the daemon by one that starts from a keyframe, or with an empty log. No node is connected then."""
        self.close(*self.talking(), end=INTERRUPTED)
        parts: dict[str, list[bytes]] = {}
        for name, piece in self.folds.keyframe_parts(whole=True):
            parts.setdefault(name, []).append(piece)
        if has_log:
            self.start_from(parts)
        else:
            self._start_daemon()
            self._made = Windows()
        self.pause_daemon(after_s)

    def start_from(self, parts: Mapping[str, list[bytes]]) -> None:
        """Replace the daemon by one that has restored these parts of a keyframe."""
        self._start_daemon()
        self.folds.restore(self.windows[-1].position, parts.__getitem__, lambda name: iter([parts[name]]))

    # What nodes do.

    def mark(self, node: int, **fields: Any) -> PublisherMark:
        """Return a mark of the newest process of a node."""
        return replace(mark(node, self._incarnations[node], name=self._names.get(node)), **fields)

    def event(self, kind: str, node: int, /, age_ms: int = 0, **fields: Any) -> tuple[int, WindowEvent]:
        """Return an event with its publisher."""
        return node, window_event(kind, node, ts=self.now_ms - age_ms, **fields)

    def election(self, leader: int, shard: int, term: int, age_ms: int = 0) -> tuple[int, WindowEvent]:
        return self.event("Raft.LeaderElected", leader, age_ms, shard=shard, term=term, node=leader)

    def applied(self, node: int, shard: int = 0, age_ms: int = 0) -> tuple[int, WindowEvent]:
        """Return the event with which a replica counts an applied write."""
        return self.event("Lsm.Operations", node, age_ms, owner=shard, node=node, writes_begun=1, writes_ended=1)

    def send(self, *events: tuple[int, WindowEvent], marks: Iterable[PublisherMark] = (), **fields: Any) -> None:
        """Fold a window with some marks, and then these events.

        :param fields: of the marks of the events.
        """
        runs = [(node, len(list(run))) for node, run in groupby(events, lambda each: each[0])]
        marks = [*marks, *(self.mark(node, events=count, **fields) for node, count in runs)]
        self._fold(self._made.make(self.now_ms, [each for _, each in events], marks, _WINDOW_MS))

    def request(self, *requests: Carried) -> None:
        """Fold a window with these requests of operators, or records of the notifier."""
        self._fold(self._made.make(self.now_ms, length_ms=_WINDOW_MS, requests=requests))

    def _fold(self, window: Window) -> None:
        self.now_ms = window.end_ms
        self.windows.append(window)
        folds = self.folds
        for each in folds.in_order:
            each.fold(window)  # ``Folds.fold`` would only log an error.
        self.after_fold(window)
        folds.trim(max(START_MS, self.now_ms - HOUR_MS))

    def wait(self, seconds: float) -> None:
        """Let time pass without events."""
        end_ms = self.now_ms + round(seconds * 1_000)
        while left_ms := end_ms - self.now_ms:
            self._fold(self._made.make(self.now_ms, length_ms=_QUIET_MS if left_ms > 120_000 else min(left_ms, 1_000)))

    def pause_daemon(self, seconds: float) -> None:
        """Let time pass without windows."""
        self.now_ms += round(seconds * 1_000)

    def start(self, *nodes: int) -> None:
        """Connect new processes."""
        self._incarnations.update(nodes)
        self.reconnect(*nodes)

    def reconnect(self, *nodes: int) -> None:
        self.send(marks=[self.mark(node, connected=True).with_voters(self._voters) for node in nodes])

    def resume(self, node: int) -> None:
        """Connect a process that has published to an earlier daemon."""
        self.send(marks=[self.mark(node, connected=True, last_seq=500)])

    def close(self, *nodes: int, end: str = CLOSED) -> None:
        self.send(marks=[self.mark(node, connected=False, end=end) for node in nodes])

    def fall_silent(self, *nodes: int) -> None:
        self.wait(5)
        self.close(*nodes, end=SILENT)

    def forget(self, node: int) -> None:
        self.close(node, end=FORGOTTEN)

    def open_shards(self, *nodes: int, shards: Iterable[int] | None = None) -> None:
        """Report the storage of shards, by default of all."""
        shards = list(self.shards if shards is None else shards)
        self.send(*(self.event("Lsm.WritePressureUpdate", n, owner=s, node=n) for n in nodes for s in shards))

    def write(self, seconds: int, *nodes: int, ms: int = 1, shards: Iterable[int] | None = None) -> None:
        """Report an fsync of each shard in each second."""
        shards = list(self.shards if shards is None else shards)
        for _ in range(seconds):
            self.send(*(self.event("Wal.Fsync", n, owner=s, node=n, ms=ms) for n in nodes for s in shards))
            self.wait(0.95)

    def apply(self, seconds: int, *nodes: int) -> None:
        """Count an applied write of each shard in each second."""
        for _ in range(seconds):
            self.send(*(self.applied(node, shard) for node in nodes for shard in self.shards))
            self.wait(0.95)

    def report(self, kind: str, nodes: Iterable[int], by: Iterable[int], age_ms: int = 0, **fields: Any) -> None:
        """Let each of some nodes send a Swim event about each of some others."""
        nodes = list(nodes)
        self.send(*(self.event(f"Swim.{kind}", each, age_ms, node=node) for each in by for node in nodes), **fields)

    def talking(self) -> list[int]:
        return sorted(node for node, status in self.statuses.nodes.items() if status.stream == "talking")

    def kill(self, *nodes: int) -> None:
        """Close the streams of nodes. The others suspect them after a second, and confirm them a second later."""
        self.close(*nodes)
        for kind in ("Suspect", "Confirm"):
            self.wait(1)
            self.report(kind, nodes, self.talking())

    def leave(self, *nodes: int) -> None:
        self.send(*(self.event("Swim.Leave", node, node=node) for node in nodes))
        self.close(*nodes)

    def partition(
        self, one: Iterable[int], other: Iterable[int], kinds: Iterable[str] = ("Suspect", "Confirm")
    ) -> None:
        for kind in kinds:
            self.report(kind, one, other)
            self.report(kind, other, one)

    def replace_leader(self, former: int, *leaders: int, term: int = 2, age_ms: int = 0) -> None:
        """Elect these nodes in turn for the shards that a node leads or has led last."""
        shards = [n for n, each in self.statuses.shards.items() if former == (each.leader or each.last_leader)]
        self.send(*(self.election(leaders[i % len(leaders)], s, term, age_ms) for i, s in enumerate(sorted(shards))))

    # What the daemon says.

    def verdicts(self) -> dict[int, str]:
        return {node: status.verdict for node, status in self.statuses.nodes.items()}

    def reasons(self) -> dict[str, int]:
        """Return the number of shards by ``writes_reason``."""
        return dict(Counter(each.writes_reason for each in self.statuses.shards.values()))

    def said(self, at_ms: int | None = None) -> str:
        """Return the severity and the first two fields of the summary."""
        summary = self.incidents.summary(at_ms)
        return " ".join(filter(None, (summary.severity and f"[{summary.severity}]", summary.title, summary.rest)))

    def rules(self) -> set[str]:
        """Return the rules that have had a finding."""
        return {each.rule for each in self.folds.insight.findings()}

    def all_incidents(self) -> list[Incident]:
        return self.incidents.between(None, None)

    def one(self) -> Incident:
        """Return the only incident."""
        [incident] = self.all_incidents()
        return incident

    def steps(self) -> list[str]:
        return [each.text for each in self.one().steps]

    def effects(self) -> list[str]:
        return [each.text for each in self.one().effects]


class ScriptedTests(SynchronousTestCase):
    """The base class of tests with a cluster of three nodes and 12 shards."""

    def setUp(self) -> None:
        self.cluster = ScriptedCluster()
