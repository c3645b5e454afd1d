"""Measures what ``/api/storage`` costs with 30 nodes, 1,024 shards and 10,000 events/s. All runs in this process.

The events are those of ``BusyCluster``, with two changes. Its flushes and compactions get their starts, which makes 35
spans a second. And a tenth of the events report operations.
"""

import gc
import time
import tracemalloc
from collections.abc import Callable, Iterator
from dataclasses import replace
from random import Random
from statistics import median

from bench.harness.busy import BusyCluster
from bench.harness.figures import MIB
from bench.harness.logged import unbounded_log
from bench.harness.simulated import START_MS, TICK_MS, SimulatedMessages
from bench.speed.table import Row
from tests.support.web.memory_http import Browser
from tests.support.web.served_log import serve_log
from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.verdicts.event import read_event
from vizd.diagnosis.verdicts.storage.spans import SPAN_KINDS, Spans, stall_indexes
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window, WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.events.facet import kind_table
from vizd.folds import Folds, Settings
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["measure"]

NODES = 30
RATE = 10_000
LIMIT_MIB = 64
_SPANS_PER_S = 35
_MINUTE_MS = 60_000
_MINUTES = 60
_SPAN_KINDS = kind_table(lambda kind: str(kind) in SPAN_KINDS)

_Events = list[tuple[int, VizEvent]]


class _Cluster:
    def __init__(self) -> None:
        self._busy = BusyCluster(NODES, RATE, seed=1, start_ms=START_MS)
        self._random = Random(1)
        self.messages = SimulatedMessages(self._busy.names)

    def gauges(self, now_ms: int) -> _Events:
        """Return the events since the last call, without those of spans."""
        events = []
        for node, event in self._busy.advance(now_ms):
            if self._random.random() < 0.1:
                event.lsm.node = node
                event.lsm.operations.reads_begun = self._random.randrange(1_000)
            if not (event.HasField("compaction") or event.lsm.HasField("flush_complete")):
                events.append((node, event))
        return events

    def spans(self, now_ms: int) -> _Events:
        """Return the events of the spans of one second."""
        draw = self._random.randrange
        events = []
        for _ in range(_SPANS_PER_S):
            shard = draw(1_024)
            node = (shard + draw(3)) % NODES + 1
            start = {"ts_ms": now_ms - draw(500, 1_000), "owner_shard": shard}
            end = {"ts_ms": now_ms - draw(500), "owner_shard": shard}
            size = draw(1 << 26)
            if draw(10) < 7:
                steps = [
                    VizEvent(**start, lsm={"node": node, "flush_triggered": {"reason": 1, "memtable_bytes": size}}),
                    VizEvent(**start, lsm={"node": node, "flush_start": {"seqno_max": size // 100}}),
                    VizEvent(**end, lsm={"node": node, "flush_complete": {"bytes": size // 2, "entries": size // 200}}),
                ]
            else:
                level = {"node": node, "level": draw(3)}
                steps = [
                    VizEvent(**start, compaction=level | {"start": {}}),
                    VizEvent(**end, compaction=level | {"finish": {"in_bytes": size, "out_bytes": size // 2}}),
                ]
            events += [(node, step) for step in steps]
        return events


class _Minute:
    """Receives a minute as a daemon does, but without gRPC.

    :ivar total_s: the CPU time for decoding, appending and folding.
    :ivar storage_s: the part of it for the spans and for ``Storage``. The spans are paired a second time to time them.
    :ivar gauges: for each second, a window with its other events.
    """

    def __init__(self, cluster: _Cluster) -> None:
        self.log = unbounded_log()
        self.folds = Folds(Settings())
        self.total_s = self.storage_s = 0.0
        self.gauges = [WindowDraft(0, 1_000, [], [], ()) for _ in range(_MINUTE_MS // 1_000)]
        self._spans = Spans(self.folds.cluster.time, self.folds.cluster.members)
        windows: list[Window] = []
        self.log.listen(windows.append)
        builder = WindowBuilder(self.log, START_MS, 0)
        for now_ms in range(START_MS + TICK_MS, START_MS + _MINUTE_MS + 1, TICK_MS):
            events = cluster.gauges(now_ms) + (cluster.spans(now_ms) if now_ms % 1_000 == 0 else [])
            began_s = time.process_time()
            builder.tick(cluster.messages.of(events, now_ms), now_ms, now_ms - START_MS)
            self.total_s += time.process_time() - began_s
            self._fold(windows.pop())

    def _fold(self, window: Window) -> None:
        for fold in self.folds.in_order:
            used_s = _cpu_s(fold.fold, window)
            self.total_s += used_s
            if fold is self.folds.storage:
                self.storage_s += used_s
        self.storage_s += _cpu_s(self._pair_spans, window)
        second = self.gauges[(window.start_ms - START_MS) // 1_000]
        for facet, fragment in zip(window.facets, window.fragments, strict=True):
            if facet.kind.name in ("Fsync", "Operations"):
                second.facets.append(facet)
                second.fragments.append(fragment)

    def _pair_spans(self, window: Window) -> None:
        self._spans.clear_changes()
        for index in sorted([*window.indexes_of(_SPAN_KINDS), *stall_indexes(window)]):
            self._spans.process_event(read_event(window, index, None, is_replaced=False))


def _cpu_s(work: Callable[..., object], *arguments: object) -> float:
    began_s = time.process_time()
    work(*arguments)
    return time.process_time() - began_s


def _fold_hour(cluster: _Cluster, minute: _Minute) -> tuple[ILog, Folds]:
    """Fold an hour of new spans, and the gauges of the minute again and again. The log gets only the spans."""
    log = unbounded_log()
    folds = Folds(Settings())

    def fold(window: Window) -> None:
        draft = minute.gauges[window.seq % len(minute.gauges)]
        gauges = Window(window.seq, window.start_ms, "", replace(draft, opened_ms=window.start_ms), 0)
        folds.coverage.fold(window)
        folds.timeline.fold(gauges)
        folds.cluster.fold(window)
        folds.storage.fold(gauges)

    log.listen(fold)
    builder = WindowBuilder(log, START_MS, 0)
    for now_ms in range(START_MS + 1_000, START_MS + _MINUTES * _MINUTE_MS + 1, 1_000):
        builder.tick(cluster.messages.of(cluster.spans(now_ms), now_ms), now_ms, now_ms - START_MS)
    return log, folds


def _answer_s(log: ILog, folds: Folds, *targets: str) -> float:
    """Return the CPU time for the answers, without compression."""
    # A new server has no answer of an earlier round to share.
    served = serve_log(log, folds)

    def answer(target: str) -> None:
        browser = Browser(served.root, served.clock)
        browser.ask(target)
        served.clock.advance(0)
        if browser.transport.io.getbuffer()[-5:] != b"0\r\n\r\n":
            raise RuntimeError(f"{target} has no complete answer")

    return sum(_cpu_s(answer, target) for target in targets)


def _memory_bytes(storage: Storage) -> int:
    """Return what Python allocates for a restored copy."""
    pieces = list(storage.keyframe())
    copy = Storage(storage.cluster)
    tracemalloc.start()
    copy.restore(pieces, at_ms=0)
    size_bytes, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return size_bytes


def measure(rounds: int, tell: Callable[[str], None]) -> Iterator[Row]:
    """Yield the rows of the table."""
    cluster = _Cluster()
    minute = _Minute(cluster)
    per_event_us = 1e6 / minute.log.head.total_events
    with_us = minute.total_s * per_event_us
    without_us = (minute.total_s - minute.storage_s) * per_event_us
    yield Row("storage-event", f"{with_us:.2f} us", f"{without_us:.2f} us", with_us / without_us)

    log, folds = _fold_hour(cluster, minute)
    gc.collect()
    for key, targets in (
        ("storage-lanes", ("/api/storage?nodes=1", "/api/storage/fsyncs?nodes=1")),
        ("storage-heat", ("/api/storage/heat",)),
    ):
        pairs = [
            (_answer_s(log, folds, *targets), _MINUTES * _answer_s(minute.log, minute.folds, "/api/history"))
            for _ in range(rounds)
        ]
        tell(f"  {key}: {pairs}")
        used_s, history_s = map(median, zip(*pairs, strict=True))
        size_kb = sum(len(serve_log(log, folds).get(target).body) for target in targets) / 1_000
        ratio = used_s / history_s
        yield Row(key, f"{used_s * 1_000:.0f} ms", f"{history_s:.1f} s", ratio, f"the answer has {size_kb:.0f} kB")

    storage = folds.storage
    size_mib = _memory_bytes(storage) / MIB
    is_truncated = storage.history.packed.complete_from_ms or storage.activity.packed.complete_from_ms
    faults = ("the hour does not fit",) if is_truncated else ()
    spans_mib = sum(chunk.size_bytes for chunk in storage.history.packed.chunks) / MIB
    note = f"of this, {spans_mib:.1f} MiB for {_SPANS_PER_S * _MINUTES * 60:,} spans"
    yield Row("storage-memory", f"{size_mib:.1f} MiB", f"{LIMIT_MIB} MiB", size_mib / LIMIT_MIB, note, faults)
