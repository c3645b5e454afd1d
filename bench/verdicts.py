"""``python -m bench.verdicts``: measure what verdicts, findings and incidents cost in a failover, and over a week.

The windows are made in this process, on a simulated clock. The exit status is 1 if a figure is beyond its limit.
"""

import argparse
import gc
import json
import sys
import time
from collections.abc import Iterable, Sequence

from vizd.eventlog.window import CLOSED, PublisherId, PublisherMark, Window, WindowDraft
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.folds import Folds
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SWIM_KIND_SUSPECT, SwimKind, VizEvent

_START_MS, _HOUR_MS, _WINDOW_MS = 1_765_000_000_000, 3_600_000, 50
_LIMITS_MS = {1_024: 50, 10_240: 500}
"""The longest window of a failover, by the number of shards."""
_MAX_GROWTH = 1.15
"""The cost of the last day to that of the second. Equal days differ by up to a tenth on a busy machine."""
_POD_S, _WEEK_SHARDS = 600, 24


class _Cluster:
    """Three nodes with a replica of each shard, and the folds of their daemon.

    :ivar longest_ms: the most CPU time that one window has taken.
    :ivar reference_ms: the CPU time that ``json.loads`` takes for the elections of all shards.
    """

    def __init__(self, shards: int) -> None:
        self.folds, self.nodes, self.longest_ms = Folds(_HOUR_MS), [1, 2, 3], 0.0
        self._shards, self._facets = range(shards), Facets()
        self._leaders = {shard: self.nodes[shard % 3] for shard in self._shards}
        self._now_ms, self._seq, self._events, self._term = _START_MS, 0, 0, 0
        for node in self.nodes:
            self.start(node)
        fragments = self.elect(self._leaders)
        began_ns = time.thread_time_ns()
        for each in fragments:
            json.loads(each)
        self.reference_ms = (time.thread_time_ns() - began_ns) / 1e6

    def _fold(
        self, events: Iterable[tuple[int, Sequence[VizEvent]]] = (), *marks: PublisherMark, length_ms: int = _WINDOW_MS
    ) -> list[bytes]:
        """Fold a window with the events of some nodes, and return them as JSON."""
        facets, fragments, all_marks = [], [], list(marks)
        for node, of_node in events:
            decoded = Decoder(node, self._facets).decode(of_node, self._now_ms)
            facets += decoded.facets
            fragments += decoded.fragments
            all_marks.append(PublisherMark(_publisher(node), 1, 0, events=len(decoded.facets)))
        self._seq += 1
        draft = WindowDraft(self._now_ms, length_ms, facets, fragments, all_marks)
        window = Window(self._seq, self._now_ms, "bench", draft, self._events)
        self._now_ms, self._events = window.end_ms, window.position.total_events
        began_ns = time.thread_time_ns()
        self.folds.fold(window, self._now_ms - _HOUR_MS)
        self.folds.incidents.summary()  # A dashboard is connected.
        self.longest_ms = max(self.longest_ms, (time.thread_time_ns() - began_ns) / 1e6)
        return fragments

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self._fold(length_ms=1_000)

    def start(self, node: int) -> None:
        """Connect a node that opens all shards."""
        opened = [VizEvent(owner_shard=each, lsm={"node": node, "write_pressure_update": {}}) for each in self._shards]
        self._fold([(node, opened)], PublisherMark(_publisher(node), 1, 0, connected=True))

    def elect(self, leaders: dict[int, int]) -> list[bytes]:
        """Elect leaders of shards, all in one window."""
        self._term += 1
        self._leaders |= leaders
        events: dict[int, list[VizEvent]] = {}
        for shard, node in leaders.items():
            raft = {"shard": shard, "term": self._term, "leader_elected": {"node": node}}
            events.setdefault(node, []).append(VizEvent(raft=raft))
        return self._fold(events.items())

    def _report(self, node: int, kind: SwimKind) -> None:
        self._fold((each, [VizEvent(swim={"node": node, "kind": kind})]) for each in self.nodes)

    def fail_over(self) -> None:
        """Kill the oldest node. Its shards elect the others, and Swim confirms it. This takes 7 s."""
        node = self.nodes.pop(0)
        self._fold((), PublisherMark(_publisher(node), 1, 0, connected=False, end=CLOSED))
        self.wait(1)
        self._report(node, SWIM_KIND_SUSPECT)
        self.wait(1)
        self.elect({shard: self.nodes[shard % 2] for shard, leader in self._leaders.items() if leader == node})
        self.wait(4)
        self._report(node, SWIM_KIND_CONFIRM)
        self.wait(1)

    def replace_pod(self) -> None:
        """Replace the oldest node by one with a new name."""
        self.fail_over()
        self.nodes.append(self.nodes[-1] + 1)
        self.start(self.nodes[-1])


def _publisher(node: int) -> PublisherId:
    return PublisherId(node, f"pod-{node}", 1)


def _measure_failovers() -> bool:
    print("shards  longest window  limit  to json.loads of all elections")
    is_met = True
    for shards, limit_ms in _LIMITS_MS.items():
        runs = []
        for _ in range(3):
            cluster = _Cluster(shards)
            cluster.wait(20)
            cluster.longest_ms = 0
            gc.collect()
            cluster.fail_over()
            assert cluster.folds.incidents.summary().shards["with_writes"] == shards
            runs.append((cluster.longest_ms, cluster.reference_ms))
        longest_ms, reference_ms = map(min, zip(*runs, strict=True))
        print(f"{shards:6,}  {longest_ms:11.1f} ms  {limit_ms:5}  {longest_ms / reference_ms:.1f}")
        is_met &= longest_ms < limit_ms
    return is_met


def _measure_week(days: int) -> bool:
    print("day  CPU time  members  keyframe")
    cluster, costs_s = _Cluster(_WEEK_SHARDS), list[float]()
    for day in range(1, days + 1):
        began_s = time.thread_time()
        for _ in range(86_400 // _POD_S):
            cluster.wait(_POD_S - 7)
            cluster.replace_pod()
        costs_s.append(time.thread_time() - began_s)
        size = sum(len(piece) for part, piece in cluster.folds.keyframe_parts() if part in ("insight", "incidents"))
        print(f"{day:3}  {costs_s[-1]:6.1f} s  {len(cluster.folds.cluster.statuses.nodes):7}  {size / 1_000:5.0f} kB")
    print(f"last day to second day: {costs_s[-1] / costs_s[1]:.2f} (limit {_MAX_GROWTH})")
    return costs_s[-1] / costs_s[1] <= _MAX_GROWTH


def main() -> int:
    """Run the measurements, print the results, and return the exit status."""
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--days", type=int, default=7, help="simulated days; below 2: only the failovers")
    days = options.parse_args().days
    return int(not all([_measure_failovers(), days < 2 or _measure_week(days)]))


if __name__ == "__main__":
    sys.exit(main())
