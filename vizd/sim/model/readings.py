"""Readings, which are nearly all events of a cluster: fsyncs, slot heat, write pressure and cache hit ratios.

The caller sets their number and times. The expensive parts are prepared: most readings cost a few list lookups and the
concatenation of two byte strings.
"""

from collections.abc import Iterable, Sequence
from random import Random

from vizd.events.catalogue import EventClass
from vizd.sim.model.encoded import EncodedEvent, encode_timestamp
from vizd.sim.model.engine import StorageEngine
from vizd.wire.vizd_pb2 import CacheEvt, VizEvent

__all__ = ["Readings"]

_PATTERN = 1_000
_DURATIONS = 4_096
_FSYNC_MEDIAN_LOG_MS, _FSYNC_SIGMA = 0.7, 0.6
"""The median is 2 ms, and one in a hundred takes more than 8 ms."""
_OUTLIERS_MS = (27.0, 34.0, 45.0, 62.0)
"""One in a thousand waits for other work of the disk."""
_CACHES = (("block", 0.93), ("row", 0.71), ("index", 0.985))
_FSYNC, _HEAT, _PRESSURE, _CACHE = range(4)
_GAUGE = EventClass.GAUGE
"""The class of all readings."""


class Readings:
    """Generates readings of engines and nodes in rotation."""

    def __init__(self, rng: Random, nodes: int, shards: int, rate: int, as_of_today: bool = False) -> None:
        """
        :param nodes: number of nodes in the cluster.
        :param shards: number of shards in the cluster.
        :param rate: events per second. A few shards have few heat and pressure readings, and fsyncs make up the rest.
        :param as_of_today: generate mostly fsyncs, and no cache readings.
        """
        self._rng = rng
        if as_of_today:
            shares = {_HEAT: 0.02, _PRESSURE: 0.03}
        else:
            shares = {
                _HEAT: min(0.2, 6 * shards / rate),
                _PRESSURE: min(0.05, 0.5 * shards / rate),
                _CACHE: min(0.03, 1.5 * nodes / rate),
            }
        pattern = [kind for kind, share in shares.items() for _ in range(max(1, round(share * _PATTERN)))]
        pattern += [_FSYNC] * (_PATTERN - len(pattern))
        rng.shuffle(pattern)
        self._pattern = pattern
        usual_ms = [rng.lognormvariate(_FSYNC_MEDIAN_LOG_MS, _FSYNC_SIGMA) for _ in range(_DURATIONS)]
        usual_ms[:: _DURATIONS // len(_OUTLIERS_MS)] = _OUTLIERS_MS
        self._durations = usual_ms
        self._engines: list[StorageEngine] = []
        self._writing_engines: list[StorageEngine] = []
        self._nodes: list[int] = []
        # Separate counters, so that each kind of reading covers all engines, whatever the pattern is.
        self._turn = 0
        self._engine_turns = [0, 0, 0]
        self._cache_turn = 0

    def set_sources(self, sources: Sequence[tuple[StorageEngine, int, bool]], nodes: Sequence[int]) -> None:
        """Set the engines and nodes for the next readings; at least one node.

        :param sources: each engine with its weight, and whether it stores writes. Weight 3 gives three times as many
            readings as weight 1. Only engines that store writes have fsyncs.
        """
        turns = [(engine, is_writing) for engine, weight, is_writing in sources for _ in range(weight)]
        self._rng.shuffle(turns)
        self._engines = [engine for engine, _ in turns]
        self._writing_engines = [engine for engine, is_writing in turns if is_writing]
        self._nodes = list(nodes)

    def append_readings(self, times_ms: Iterable[int], into: list[tuple[int, EncodedEvent]]) -> None:
        """Append one reading for each of ``times_ms``, with the node that publishes it, to ``into``.

        Append nothing if no engine is running, and leave out the fsyncs if none stores writes.
        """
        if not self._engines:
            return
        pattern, durations, engines, engine_turns = self._pattern, self._durations, self._engines, self._engine_turns
        turn, now_ms, ts, append, writing = self._turn, -1, b"", into.append, self._writing_engines
        for ts_ms in times_ms:
            if ts_ms != now_ms:
                now_ms, ts = ts_ms, encode_timestamp(ts_ms)
            turn += 1
            kind = pattern[turn % _PATTERN]
            if kind == _FSYNC:
                if not writing:
                    continue
                engine_turn = engine_turns[kind] = engine_turns[kind] + 1
                engine = writing[engine_turn % len(writing)]
                node, reading = engine.node, engine.encode_fsync(durations[turn % _DURATIONS])
            elif kind == _CACHE:
                node, reading = self._read_cache()
            else:
                engine_turn = engine_turns[kind] = engine_turns[kind] + 1
                engine = engines[engine_turn % len(engines)]
                node = engine.node
                reading = engine.encode_slot_heat() if kind == _HEAT else engine.encode_write_pressure()
            append((node, (ts + reading, _GAUGE)))
        self._turn = turn

    def _read_cache(self) -> tuple[int, bytes]:
        turn = self._cache_turn = self._cache_turn + 1
        node = self._nodes[turn // len(_CACHES) % len(self._nodes)]
        name, usual = _CACHES[turn % len(_CACHES)]
        ratio = round(usual - self._rng.uniform(0, 0.05), 3)
        return node, VizEvent(cache=CacheEvt(name=name, hit_ratio=ratio)).SerializeToString()
