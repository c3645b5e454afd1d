"""What the replicas do while a question waits for its answer.

The evidence of the verdicts says when a replica last wrote, but not how much. Counting that all the time would slow
down each window, so it is counted only while somebody asks.
"""

from collections import Counter
from collections.abc import Set
from dataclasses import dataclass
from itertools import compress

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.storage.replica_fsyncs import FSYNC
from vizd.diagnosis.verdicts.storage.span import Engine
from vizd.eventlog.window import Window
from vizd.events.facet import Facet, kind_table

__all__ = ["Sample", "SampleStart", "Sampler"]

_FSYNCS = kind_table(lambda kind: kind is FSYNC)


@dataclass(frozen=True, slots=True)
class Sample:
    """The two or three seconds after a question.

    :ivar heard: the nodes that have sent something in them.
    :ivar written_ms: when each shard had last written before them.
    :ivar fsyncs: the number of fsyncs of each replica.
    :ivar applied: the number of writes that it has applied.
    """

    heard: Set[int]
    written_ms: dict[int, int]
    fsyncs: Counter[Engine]
    applied: Counter[Engine]


@dataclass(frozen=True, slots=True)
class SampleStart:
    """The counts of a ``Sampler`` at the start of a sample."""

    written_ms: dict[int, int]
    fsyncs: Counter[Facet]
    applied: Counter[Engine]


class Sampler:
    """Counts once for all samples that overlap."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._fsyncs = Counter[Facet]()
        self._applied = Counter[Engine]()

    def start(self) -> SampleStart:
        """Begin a sample. Call ``fold`` with each window until its end."""
        written_ms = {number: shard.progress.written_ms for number, shard in self._cluster.shards.evidence.items()}
        return SampleStart(written_ms, self._fsyncs.copy(), self._applied.copy())

    def fold(self, window: Window) -> None:
        """Count the window that the cluster has just folded."""
        self._fsyncs.update(compress(window.facets, window.kinds.translate(_FSYNCS)))
        for event in self._cluster.events.values():
            if event.kind == "Operations" and not (event.restated or event.is_from_replaced_process):
                self._applied[event.engine] += event.data["writes_ended"]

    def end(self, start: SampleStart, heard: Set[int]) -> Sample:
        """Return the sample from ``start`` until now."""
        fsyncs = Counter[Engine]()
        for facet, count in self._fsyncs.items():
            fsyncs[facet.nodes[0], facet.shard] += count - start.fsyncs[facet]
        return Sample(heard, start.written_ms, fsyncs, self._applied - start.applied)
