"""Readings: the fsyncs, slot heat, write pressure and cache hit ratios that are nearly all events of a cluster.

The caller sets their number and times. The expensive parts are prepared: most readings cost a few list lookups and the
concatenation of two byte strings.
"""

from collections.abc import Iterable, Sequence
from random import Random
from typing import NamedTuple

from vizd.events.catalogue import EventClass
from vizd.sim.model.encoded import EncodedEvent, encode_timestamp
from vizd.sim.model.engine import StorageEngine
from vizd.wire.vizd_pb2 import CacheEvt, VizEvent

__all__ = ["ReadingSource", "Readings"]

_FSYNC, _HEAT, _PRESSURE, _CACHE = range(4)
"""The kinds of readings. They are plain numbers, because they index a list for each event."""
_GAUGE = EventClass.GAUGE
"""The class of all readings."""

_PATTERN_LENGTH = 1_000
"""The sequence of kinds is drawn once, and repeats after this many readings."""
_DURATION_COUNT = 4_096
"""The durations of fsyncs are drawn once, too, and repeat after this many readings."""

# The durations are log-normal. With these parameters, p50 is 2 ms and p99 is 8 ms.
_FSYNC_MU = 0.7
_FSYNC_SIGMA = 0.6
_OUTLIERS_MS = (27.0, 34.0, 45.0, 62.0)
"""One fsync in a thousand waits for other work of the disk."""


class _Cache(NamedTuple):
    name: str
    highest_hit_ratio: float


_CACHES = (_Cache("block", 0.93), _Cache("row", 0.71), _Cache("index", 0.985))
"""The caches of each node."""


class ReadingSource(NamedTuple):
    """A running engine.

    :ivar weight: an engine of weight 3 has three times as many readings as one of weight 1.
    :ivar stores_writes: only such an engine has fsyncs.
    """

    engine: StorageEngine
    weight: int
    stores_writes: bool


class Readings:
    """Generates readings of engines and nodes in rotation."""

    def __init__(self, rng: Random, nodes: int, shards: int, rate: int, as_of_today: bool = False) -> None:
        """
        :param nodes: number of nodes in the cluster.
        :param shards: number of shards in the cluster.
        :param rate: events per second of the whole cluster.
        :param as_of_today: generate mostly fsyncs and no cache readings, as real nodes do.
        """
        if as_of_today:
            shares = {_HEAT: 0.02, _PRESSURE: 0.03}
        else:
            # Each kind has a number of readings per second for each shard or node, but at most a share of the rate.
            # Fsyncs make up the rest.
            shares = {
                _HEAT: min(0.2, 6 * shards / rate),
                _PRESSURE: min(0.05, 0.5 * shards / rate),
                _CACHE: min(0.03, 1.5 * nodes / rate),
            }
        self._rng = rng
        self._pattern = _draw_pattern(rng, shares)
        self._durations_ms = _draw_fsync_durations(rng)
        self._engines: list[StorageEngine] = []
        self._writing_engines: list[StorageEngine] = []
        self._nodes: list[int] = []
        self._count = 0
        """The number of readings that were due so far. It selects the next kind and the next duration."""
        self._counts_by_kind = [0, 0, 0, 0]
        """These select the next engine or node. With a count of its own, each kind comes to all of them."""

    def set_sources(self, sources: Sequence[ReadingSource], nodes: Sequence[int]) -> None:
        """Set the engines and the running nodes that the next readings come from."""
        # An engine is in the rotation as many times as its weight says.
        rotation = [source for source in sources for _ in range(source.weight)]
        self._rng.shuffle(rotation)
        self._engines = [source.engine for source in rotation]
        self._writing_engines = [source.engine for source in rotation if source.stores_writes]
        self._nodes = list(nodes)

    def append_readings(self, times_ms: Iterable[int], into: list[tuple[int, EncodedEvent]]) -> None:
        """Append one reading for each of ``times_ms``, with the node that publishes it, to ``into``.

        Append nothing if no engine is running, and leave out the fsyncs if none stores writes.
        """
        if not self._engines:
            return
        # The loop runs up to 100,000 times a second, so it uses local variables.
        pattern = self._pattern
        durations_ms = self._durations_ms
        engines = self._engines
        writing_engines = self._writing_engines
        counts_by_kind = self._counts_by_kind
        count = self._count
        previous_ms = -1
        timestamp = b""
        for ts_ms in times_ms:
            if ts_ms != previous_ms:
                previous_ms = ts_ms
                timestamp = encode_timestamp(ts_ms)
            count += 1
            kind = pattern[count % _PATTERN_LENGTH]
            if kind == _FSYNC and not writing_engines:
                continue
            turn = counts_by_kind[kind] + 1
            counts_by_kind[kind] = turn
            if kind == _FSYNC:
                engine = writing_engines[turn % len(writing_engines)]
                node = engine.node
                reading = engine.encode_fsync(durations_ms[count % _DURATION_COUNT])
            elif kind == _CACHE:
                node, reading = self._read_cache(turn)
            else:
                engine = engines[turn % len(engines)]
                node = engine.node
                reading = engine.encode_slot_heat() if kind == _HEAT else engine.encode_write_pressure()
            into.append((node, (timestamp + reading, _GAUGE)))
        self._count = count

    def _read_cache(self, turn: int) -> tuple[int, bytes]:
        """Return a node and a reading of one of its caches. Each node reports all its caches, then the next follows."""
        node_turn, cache_index = divmod(turn, len(_CACHES))
        node = self._nodes[node_turn % len(self._nodes)]
        cache = _CACHES[cache_index]
        ratio = round(cache.highest_hit_ratio - self._rng.uniform(0, 0.05), 3)
        return node, VizEvent(cache=CacheEvt(name=cache.name, hit_ratio=ratio)).SerializeToString()


def _draw_pattern(rng: Random, shares: dict[int, float]) -> list[int]:
    """Return kinds in random order: those in ``shares`` with their share but at least once, and otherwise fsyncs."""
    pattern = []
    for kind, share in shares.items():
        occurrences = max(1, round(share * _PATTERN_LENGTH))
        pattern += [kind] * occurrences
    pattern += [_FSYNC] * (_PATTERN_LENGTH - len(pattern))
    rng.shuffle(pattern)
    return pattern


def _draw_fsync_durations(rng: Random) -> list[float]:
    """Return ``_DURATION_COUNT`` durations, with the outliers at equal distances among them."""
    durations_ms = [rng.lognormvariate(_FSYNC_MU, _FSYNC_SIGMA) for _ in range(_DURATION_COUNT)]
    outlier_distance = _DURATION_COUNT // len(_OUTLIERS_MS)
    durations_ms[::outlier_distance] = _OUTLIERS_MS
    return durations_ms
