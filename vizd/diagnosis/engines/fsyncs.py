"""Makes the answer of ``/api/storage/fsyncs``: a histogram of the fsync durations for each node and time step.

The timeline has those of whole nodes. Those of the replicas of one shard are counted from its events.
"""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from typing import Any

import msgspec

from vizd.state.coverage import Coverage
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.histogram import BINS, bin_of, middle_of
from vizd.state.timeline.readings import StorageReading
from vizd.state.timeline.steps import Steps

__all__ = ["FsyncHistograms"]

_BOUNDS_MS = (0, *(2**exponent for exponent in range(15)))
"""The shortest duration in each bucket. No bin of the timeline crosses one of these."""
_BUCKET_OF_BIN = [bisect_right(_BOUNDS_MS, middle_of(number)) - 1 for number in range(BINS)]
_MAX_NODES = 100
"""With the default steps, an answer then has about 0.5 MB."""


class _NodeFsyncs:
    """The fsyncs of one node: by step and bucket, and all together."""

    def __init__(self, step_count: int) -> None:
        self.counts: list[list[int]] = [[] for _ in range(step_count)]
        self.total = StorageReading()

    def add(self, step: int, reading: StorageReading) -> None:
        buckets = self.counts[step]
        for number, count in reading.bins.items():
            bucket = _BUCKET_OF_BIN[number]
            if bucket >= len(buckets):
                buckets += [0] * (bucket + 1 - len(buckets))
            buckets[bucket] += count
            self.total.bins[number] = self.total.bins.get(number, 0) + count
        self.total.longest_ms = max(self.total.longest_ms, reading.longest_ms)


class FsyncHistograms:
    """One answer."""

    def __init__(self, steps: Steps, coverage: Coverage) -> None:
        self._steps = steps
        self._late_steps = cache(
            lambda node: coverage.late_steps(node, steps.from_s * 1_000, steps.to_s * 1_000, steps.step_s * 1_000)
        )
        self._nodes: dict[int, _NodeFsyncs] = {}
        self._omitted_nodes: set[int] = set()

    def collect(self, timeline: Timeline, nodes: Collection[int]) -> Iterator[None]:
        """Add the fsyncs of whole nodes, one in each step of the result. Without ``nodes``, add all."""
        steps = self._steps
        timeline.flush()
        for number, node in sorted(timeline.nodes.items()):
            if nodes and number not in nodes:
                continue
            for second, record in timeline.timely(node.number, node.readings, steps.from_s, steps.to_s, steps.step_s):
                reading = StorageReading()
                reading.add_packed(record)
                if reading.bins:
                    self._add(number, second, reading)
            yield

    def add_events(self, second: int, fragments: Iterable[bytes]) -> None:
        """Add the fsyncs among some Wal events, of a window that starts in ``second``."""
        for fragment in fragments:
            event = msgspec.json.decode(fragment)
            data = event["event"]["data"]
            # A filter for a shard also passes the events without one.
            if "shard" in event and data["kind"]["kind"] == "Fsync":
                duration_ms = data["kind"]["ms"]
                # The WAL of a Raft log says node 0.
                node = data["node"] or event["node"]
                if self._steps.index(second) not in self._late_steps(node):
                    self._add(node, second, StorageReading({bin_of(duration_ms): 1}, duration_ms))

    def _add(self, node: int, second: int, reading: StorageReading) -> None:
        if node not in self._nodes:
            if len(self._nodes) >= _MAX_NODES:
                if len(self._omitted_nodes) < Timeline.MAX_NODES:
                    self._omitted_nodes.add(node)
                return
            self._nodes[node] = _NodeFsyncs(self._steps.count)
        self._nodes[node].add(self._steps.index(second), reading)

    def fields(self) -> dict[str, Any]:
        """Return the answer without its rows."""
        steps = self._steps
        return {
            "from": steps.from_s * 1_000 if steps.count else None,
            "step_ms": steps.step_s * 1_000,
            "steps": steps.count,
            "bounds_ms": _BOUNDS_MS,
            "omitted_nodes": len(self._omitted_nodes),
        }

    def rows(self) -> Iterator[dict[str, Any]]:
        """Yield the row of each node."""
        for node, fsyncs in sorted(self._nodes.items()):
            p50_ms, p99_ms = fsyncs.total.percentiles(50, 99)
            yield {
                "node": node,
                "counts": fsyncs.counts,
                "count": sum(fsyncs.total.bins.values()),
                "p50_ms": p50_ms,
                "p99_ms": p99_ms,
                "max_ms": fsyncs.total.longest_ms,
            }
