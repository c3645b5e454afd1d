"""Measures the CPU time of the folds in two large failures of a cluster with 1,024 shards.

Only the folding is timed, and it runs in this process. Each shard has three replicas on random nodes, and each
engine reports its write pressure every 10 s. There are no fsyncs, whose cost would hide that of the failure.
"""

import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from itertools import permutations
from random import Random
from statistics import median
from typing import Any

from bench.speed.table import Row
from tests.support.events.decoded import WindowEvent, window_event
from tests.support.folds.windows import Windows, mark
from vizd.eventlog.marks import PublisherMark
from vizd.folds import Folds, Settings

__all__ = ["measure"]

SHARDS = 1_024
SPLIT_S = 20
CYCLES = 30
"""Of 8 s each. The incident has all of its 40 steps after about 12."""
_COMPARED_CYCLES = 5
_WINDOW_MS = 50
_REPORT_MS = 10_000
_START_MS = 1_790_000_000_000
_HOUR_MS = 3_600_000


def measure(rounds: int, tell: Callable[[str], None]) -> Iterator[Row]:
    """Yield the rows of the table."""
    yield _row("failure-split", _large_and_small_ms, rounds, tell)
    yield _row("failure-loop", _late_and_early_ms, rounds, tell)


def _row(key: str, run: Callable[[], tuple[float, float]], rounds: int, tell: Callable[[str], None]) -> Row:
    pairs = []
    for number in range(rounds):
        pairs.append(run())
        tell(f"  {key}, round {number + 1}: {pairs[-1]}")
    used_ms, reference_ms = map(median, zip(*pairs, strict=True))
    return Row(key, f"{used_ms:,.0f} ms", f"{reference_ms:,.0f} ms", used_ms / reference_ms)


def _large_and_small_ms() -> tuple[float, float]:
    """Return the CPU time of the first seconds of a partition into halves, with 100 nodes and with 9."""
    large = _split_cluster(100)
    small = _split_cluster(9)
    # The two take turns, so that a change of the machine's speed affects both.
    large_ms = small_ms = 0.0
    for _ in range(SPLIT_S * 1_000 // _WINDOW_MS):
        large_ms += large.fold_window()
        small_ms += small.fold_window()
    return large_ms, small_ms


def _split_cluster(node_count: int) -> _Cluster:
    cluster = _Cluster(node_count)
    nodes = range(1, node_count + 1)
    cluster.arrange(nodes[: node_count // 2], nodes[node_count // 2 :])
    return cluster


def _late_and_early_ms() -> tuple[float, float]:
    """Return the median of the slowest windows in the last cycles of a restart loop, and in the first of another."""
    late = _Cluster(3)
    early = _Cluster(3)
    for _ in range(CYCLES - _COMPARED_CYCLES):
        _slowest_of_cycle_ms(late)
    pairs = [(_slowest_of_cycle_ms(late), _slowest_of_cycle_ms(early)) for _ in range(_COMPARED_CYCLES)]
    late_ms, early_ms = map(median, zip(*pairs, strict=True))
    return late_ms, early_ms


def _slowest_of_cycle_ms(cluster: _Cluster) -> float:
    """Kill and start node 2, while node 1 is dead. Return the CPU time of the slowest window."""
    cluster.arrange([3])
    costs_ms = cluster.run(5)
    cluster.arrange([2, 3])
    return max(costs_ms + cluster.run(3))


class _Cluster:
    """Nodes whose events are folded. At first all of them run, and each shard has a leader.

    An election takes 0.3 to 1.5 s. Swim suspects a node after 1 to 3 s, and confirms it 5 s later.
    """

    def __init__(self, node_count: int) -> None:
        self._nodes = range(1, node_count + 1)
        self._random = Random(1)
        self._replicas = [self._random.sample(self._nodes, 3) for _ in range(SHARDS)]
        self._leaders: dict[int, int] = {}
        self._term = 0
        self._sides: dict[int, Collection[int]] = {}
        """For each node that runs, the nodes that it reaches."""
        self._incarnations = Counter[int]()
        self._marks: list[PublisherMark] = []
        self._planned: dict[int, dict[int, list[WindowEvent]]] = defaultdict(dict)
        """By the start of their window, and by their publisher."""
        self._now_ms = _START_MS
        self._windows = Windows()
        self._folds = Folds(Settings(_HOUR_MS))
        self.arrange(self._nodes)
        self.run(6)

    def arrange(self, *sides: Collection[int]) -> None:
        """Let only these nodes run, and reach those on their side. Events that were planned before do not happen."""
        before = self._sides
        self._sides = {node: side for side in sides for node in side}
        self._planned.clear()
        started = self._sides.keys() - before.keys()
        self._incarnations.update(started)
        for node in sorted(before.keys() ^ self._sides.keys()):
            self._marks.append(mark(node, self._incarnations[node], connected=node in started))
        for reporter, node in permutations(self._nodes, 2):
            self._plan_reports(reporter, node, was_reached=node in before.get(reporter, ()))
        self._term += 1
        for shard, replicas in enumerate(self._replicas):
            for node in started.intersection(replicas):
                self._plan(self._random.randrange(300), "Lsm.WritePressureUpdate", node, owner=shard, node=node)
            self._plan_election(shard, set(replicas))

    def _plan_reports(self, reporter: int, node: int, *, was_reached: bool) -> None:
        is_reached = node in self._sides.get(reporter, ())
        if is_reached and not was_reached:
            self._plan(self._random.randrange(100, 2_000), "Swim.Alive", reporter, node=node)
        elif was_reached and not is_reached:
            delay_ms = self._random.randrange(1_000, 3_000)
            self._plan(delay_ms, "Swim.Suspect", reporter, node=node)
            self._plan(delay_ms + 5_000, "Swim.Confirm", reporter, node=node)

    def _plan_election(self, shard: int, replicas: set[int]) -> None:
        if self._leaders.get(shard) not in self._sides:
            self._leaders.pop(shard, None)
        able = [node for node in sorted(replicas) if len(replicas.intersection(self._sides.get(node, ()))) >= 2]
        if able and self._leaders.get(shard) not in able:
            leader = self._leaders[shard] = self._random.choice(able)
            delay_ms = self._random.randrange(300, 1_500)
            self._plan(delay_ms, "Raft.LeaderElected", leader, shard=shard, term=self._term, node=leader)

    def _plan(self, delay_ms: int, kind: str, publisher: int, /, **fields: Any) -> None:
        if publisher in self._sides:
            at_ms = self._now_ms + delay_ms // _WINDOW_MS * _WINDOW_MS
            self._planned[at_ms].setdefault(publisher, []).append(window_event(kind, publisher, ts=at_ms, **fields))

    def run(self, seconds: int) -> list[float]:
        """Fold the windows of this time. Return the CPU milliseconds of each."""
        return [self.fold_window() for _ in range(seconds * 1_000 // _WINDOW_MS)]

    def fold_window(self) -> float:
        """Fold the next window, and return its CPU milliseconds."""
        for shard in range(self._now_ms % _REPORT_MS // _WINDOW_MS, SHARDS, _REPORT_MS // _WINDOW_MS):
            for node in self._replicas[shard]:
                self._plan(0, "Lsm.WritePressureUpdate", node, owner=shard, node=node)
        events = []
        for node, of_node in self._planned.pop(self._now_ms, {}).items():
            self._marks.append(mark(node, self._incarnations[node], events=len(of_node)))
            events += of_node
        window = self._windows.make(self._now_ms, events, self._marks)
        self._marks = []
        self._now_ms += _WINDOW_MS

        before_s = time.thread_time()
        self._folds.fold(window, _START_MS)
        return (time.thread_time() - before_s) * 1_000
