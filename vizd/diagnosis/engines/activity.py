"""Counts the fsyncs and the operations of each shard in *periods* of 5 s.

All events of a window count in the period in which the window starts. A chunk has the periods of 30 s, and their sum as
its digest, so an answer about an hour reads a sixth of the numbers.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Set
from heapq import nlargest
from itertools import compress
from operator import itemgetter

import msgspec

from vizd.eventlog.window import Window
from vizd.events.facet import Facet, kind_table
from vizd.state.packed_history import Chunk, PackedHistory, TimeRange, pack, unpack
from vizd.util.rounding import round_down

__all__ = ["PERIOD_MS", "Activity", "Period", "sum_of"]

PERIOD_MS = 5_000
_CHUNK_MS = 30_000
_MIN_OPEN_MS = 1_000
"""Nodes report their operations once a second, so a shorter time gives no rate."""
_MAX_KEYS = 16_384
"""A period keeps the busiest so many shards, and as many nodes."""
_MAX_UNPACKED_BYTES = 8 << 20
"""More than the periods of a chunk with ``_MAX_KEYS``."""
# Events are counted in batches of about 2 ms, during which the counts stay in the cache of the CPU.
_BATCH_FSYNCS = 20_000
_BATCH_OPERATIONS = 2_000
_FSYNCS = kind_table(lambda kind: str(kind) == "Wal.Fsync")
_OPERATIONS = kind_table(lambda kind: str(kind) == "Lsm.Operations")


class _Begun(msgspec.Struct, gc=False):
    reads_begun: int
    writes_begun: int


class _Data(msgspec.Struct, gc=False):
    kind: _Begun


class _Event(msgspec.Struct, gc=False):
    data: _Data


class _Envelope(msgspec.Struct, gc=False):
    event: _Event


_decode_operations = msgspec.json.Decoder(list[_Envelope]).decode


class Counts(msgspec.Struct, array_like=True):
    """The number of fsyncs, or of operations."""

    by_shard: dict[int, int] = {}
    by_node: dict[int, int] = {}

    def add_facets(self, counts: dict[Facet, int]) -> None:
        """Add counts by facet. Those without a shard are left out."""
        by_shard = self.by_shard
        by_node = self.by_node
        for facet, count in counts.items():
            if facet.shard is not None:
                node = facet.nodes[0]
                by_shard[facet.shard] = by_shard.get(facet.shard, 0) + count
                by_node[node] = by_node.get(node, 0) + count

    def add(self, other: Counts) -> None:
        """Add other counts."""
        _add_counts(self.by_shard, other.by_shard)
        _add_counts(self.by_node, other.by_node)


class Period(msgspec.Struct, array_like=True):
    """The counts of one period, or the sums of several.

    :ivar covered_ms: for how much of it the daemon ran.
    :ivar is_truncated: shards are left out because of ``_MAX_KEYS``.
    """

    from_ms: int
    covered_ms: int = 0
    fsyncs: Counts = msgspec.field(default_factory=Counts)
    operations: Counts = msgspec.field(default_factory=Counts)
    is_truncated: bool = False

    def limit(self) -> None:
        """Keep only the highest counts."""
        for counts in (self.fsyncs, self.operations):
            self.is_truncated |= len(counts.by_shard) > _MAX_KEYS
            counts.by_shard = _highest(counts.by_shard)
            counts.by_node = _highest(counts.by_node)


def _add_counts(sums: dict[int, int], counts: dict[int, int]) -> None:
    if not sums:
        sums.update(counts)
        return
    for key, count in counts.items():
        sums[key] = sums.get(key, 0) + count


def _highest(counts: dict[int, int]) -> dict[int, int]:
    if len(counts) <= _MAX_KEYS:
        return counts
    return dict(nlargest(_MAX_KEYS, counts.items(), key=itemgetter(1)))


def sum_of(periods: Iterable[Period], from_ms: int) -> Period:
    """Return the sums of some periods, as one that starts at ``from_ms``."""
    total = Period(from_ms)
    for period in periods:
        total.covered_ms += period.covered_ms
        total.is_truncated |= period.is_truncated
        total.fsyncs.add(period.fsyncs)
        total.operations.add(period.operations)
    total.limit()
    return total


class Activity:
    """The periods in the range of the log.

    :ivar newest: those that are in no chunk yet. The last one is *open*: it is still counted.
    :ivar counted_ms: the end of the newest window.
    :cvar MAX_BYTES: the limit for the chunks: about 100 minutes of 1,024 shards that are all busy.
    """

    MAX_BYTES = 12 << 20

    def __init__(self) -> None:
        self.packed = PackedHistory()
        self.newest: list[Period] = []
        self.counted_ms = 0
        # Counts of the open period. Most events are fsyncs, and counting them by facet needs no loop in Python.
        self._fsyncs = Counter[Facet]()
        self._operations: dict[Facet, int] = {}
        # The events that are not in these yet.
        self._new_fsyncs: list[Facet] = []
        self._new_operations: list[Facet] = []
        self._new_fragments: list[bytes] = []

    def fold(self, window: Window) -> None:
        """Count the next window."""
        if not self.newest or window.start_ms >= self.newest[-1].from_ms + PERIOD_MS:
            self._open_period(window.start_ms)
        self.counted_ms = max(self.counted_ms, window.end_ms)
        self._new_fsyncs += compress(window.facets, window.kinds.translate(_FSYNCS))
        is_operations = window.kinds.translate(_OPERATIONS)
        if 1 in is_operations:
            self._new_operations += compress(window.facets, is_operations)
            self._new_fragments += compress(window.fragments, is_operations)
        if len(self._new_fsyncs) >= _BATCH_FSYNCS or len(self._new_operations) >= _BATCH_OPERATIONS:
            self._count_new_events()

    def _count_new_events(self) -> None:
        self._fsyncs.update(self._new_fsyncs)
        facets = self._new_operations
        text = b"[%b]" % b",".join(self._new_fragments)
        self._new_fsyncs = []
        self._new_operations = []
        self._new_fragments = []
        counts = self._operations
        for facet, envelope in zip(facets, _decode_operations(text), strict=True):
            begun = envelope.event.data.kind
            counts[facet] = counts.get(facet, 0) + begun.reads_begun + begun.writes_begun

    def _open_period(self, start_ms: int) -> None:
        """Close the open period, and open that of a window."""
        from_ms = round_down(start_ms, PERIOD_MS)
        # A running daemon makes a window in each second.
        follows_pause = not self.newest or start_ms - self.counted_ms > PERIOD_MS
        if self.newest:
            self._close_period(follows_pause)
            if self.newest[0].from_ms < round_down(from_ms, _CHUNK_MS):
                self._pack_newest()
        missed_ms = start_ms - from_ms if follows_pause else 0
        self.newest.append(Period(from_ms, covered_ms=PERIOD_MS - missed_ms))

    def _close_period(self, is_cut_short: bool) -> None:
        period = self.newest[-1]
        self._move_counts_to(period)
        period.limit()
        # In the order of the shards, the periods of a chunk are alike and compress well.
        for counts in (period.fsyncs, period.operations):
            counts.by_shard = {shard: counts.by_shard[shard] for shard in sorted(counts.by_shard)}
        if is_cut_short:
            self._cut_to_counted(period)

    def _cut_to_counted(self, period: Period) -> None:
        period.covered_ms -= max(0, period.from_ms + PERIOD_MS - self.counted_ms)

    def _move_counts_to(self, period: Period) -> None:
        self._count_new_events()
        period.fsyncs.add_facets(self._fsyncs)
        period.operations.add_facets(self._operations)
        self._fsyncs.clear()
        self._operations.clear()

    def _pack_newest(self) -> None:
        from_ms = round_down(self.newest[0].from_ms, _CHUNK_MS)
        digest = pack(sum_of(self.newest, from_ms))
        self.packed.append(Chunk(from_ms, from_ms + _CHUNK_MS, pack(self.newest), digest), self.MAX_BYTES)
        self.newest = []

    def copy_newest(self) -> list[Period]:
        """Return ``newest`` with all counts so far. Later windows leave the result as it is."""
        if not self.newest:
            return []
        *closed, open_period = self.newest
        self._move_counts_to(open_period)
        return [*closed, sum_of([open_period], open_period.from_ms)]

    def take_past(self, source: Activity, time_range: TimeRange) -> None:
        """Take the periods of ``source`` that had ended by the end of a time range."""
        at_ms = time_range[1]
        self.counted_ms = at_ms
        self.packed = source.packed.copy(time_range)
        # A range of the answers can end 1 ms after the newest window.
        end_ms = at_ms + 1
        self.packed.remove_after(end_ms)
        self.newest = list(source.read((round_down(end_ms, _CHUNK_MS), end_ms), PERIOD_MS))
        # The last one of ``newest`` would count as open.
        if self.newest:
            self._pack_newest()

    def read(self, time_range: TimeRange, step_ms: int, skipped_ms: Set[int] = frozenset()) -> Iterator[Period]:
        """Yield the periods that lie within a range, in order. Some of one step may be summed already.

        The open period is included only if the range reaches the present, because it still changes.

        :param skipped_ms: the starts of periods that are left out.
        """
        from_ms, to_ms = time_range

        def within_range(periods: list[Period]) -> list[Period]:
            kept = (period for period in periods if period.from_ms not in skipped_ms)
            return [period for period in kept if from_ms <= period.from_ms <= to_ms - PERIOD_MS]

        # Both are taken now, because windows are folded while the result is read.
        chunks = self.packed.copy(time_range).chunks
        newest = within_range(self.newest[:-1])
        if self.newest and to_ms > self.counted_ms and self.newest[-1].from_ms not in skipped_ms:
            open_period = self.copy_newest()[-1]
            self._cut_to_counted(open_period)
            if open_period.from_ms >= from_ms and open_period.covered_ms >= _MIN_OPEN_MS:
                newest.append(open_period)
        for chunk in chunks:
            is_whole = skipped_ms.isdisjoint(range(chunk.from_ms, chunk.to_ms, PERIOD_MS))
            if is_whole and step_ms % _CHUNK_MS == 0 and from_ms <= chunk.from_ms and chunk.to_ms <= to_ms:
                yield unpack(chunk.digest, Period, _MAX_UNPACKED_BYTES)
            else:
                yield from within_range(unpack(chunk.content, list[Period], _MAX_UNPACKED_BYTES))
        yield from newest
