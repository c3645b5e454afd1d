"""Tests of ``vizd.sim.model.readings``."""

from collections import Counter
from random import Random
from statistics import quantiles

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import START_MS, RecordingContext
from vizd.client.encode import event_class_of
from vizd.events.proto_kinds import kind_of
from vizd.sim.model.encoded import EncodedEvent, decode_event
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.readings import Readings, ReadingSource
from vizd.sim.model.replica import Disk
from vizd.wire.vizd_pb2 import VizEvent


class ReadingsTests(TestCase):
    def setUp(self) -> None:
        context = RecordingContext()
        self.disk = Disk()
        self.engines = [StorageEngine(context, node, shard, self.disk) for node in (1, 2) for shard in range(3)]
        self.readings = Readings(Random(1), nodes=2, shards=3, rate=1_000)
        self.readings.set_sources([ReadingSource(engine, 1, True) for engine in self.engines], [1, 2])

    def read(self, ts_ms: int) -> tuple[int, VizEvent]:
        reported: list[tuple[int, EncodedEvent]] = []
        self.readings.append_readings([ts_ms], reported)
        ((node, event),) = reported
        self.assertEqual(event[1], event_class_of(decode_event(event)))
        return node, decode_event(event)

    def test_readings_have_the_given_time(self) -> None:
        for ts_ms in (START_MS, START_MS, START_MS + 1, START_MS + 3_000, 1):
            self.assertEqual(self.read(ts_ms)[1].ts_ms, ts_ms)

    def test_most_readings_are_fsyncs_and_every_kind_occurs(self) -> None:
        counts = Counter(str(kind_of(self.read(n)[1])) for n in range(10_000))
        self.assertEqual(set(counts), {"Wal.Fsync", "SlotHeat", "Lsm.WritePressureUpdate", "Cache"})
        self.assertGreater(counts["Wal.Fsync"], 9_000)
        self.assertGreater(counts["SlotHeat"], 100)

    def test_every_engine_and_node_has_readings_of_each_kind(self) -> None:
        seen = Counter()
        for number in range(20_000):
            node, event = self.read(number)
            seen[str(kind_of(event)), node, event.owner_shard] += 1
        per_kind = Counter(kind for kind, _, _ in seen)
        self.assertEqual(per_kind, {"Wal.Fsync": 6, "SlotHeat": 6, "Lsm.WritePressureUpdate": 6, "Cache": 2})

    def test_an_engine_of_weight_three_is_read_three_times_as_often(self) -> None:
        first, second, *_ = self.engines
        self.readings.set_sources([ReadingSource(first, 3, True), ReadingSource(second, 1, True)], [1])
        shards = Counter(self.read(number)[1].owner_shard for number in range(8_000))
        self.assertApproximates(shards[first.shard] / shards[second.shard], 3, 0.3)

    def fsyncs_ms(self) -> list[int]:
        events = [self.read(number)[1] for number in range(5_000)]
        return [event.wal.fsync.ms for event in events if event.HasField("wal")]

    def test_most_fsyncs_take_two_milliseconds_and_a_few_take_much_longer(self) -> None:
        percentiles = quantiles(self.fsyncs_ms(), n=100)
        self.assertEqual(percentiles[49], 2)
        self.assertTrue(6 <= percentiles[98] <= 12)
        self.assertTrue(30 < max(self.fsyncs_ms()) < 100)

    def test_a_slow_disk_makes_all_fsyncs_slow(self) -> None:
        self.disk.slowness = 40.0
        percentiles = quantiles(self.fsyncs_ms(), n=100)
        self.assertTrue(70 <= percentiles[49] <= 90)
        self.assertTrue(250 <= percentiles[98] <= 450)

    def test_as_of_today_there_are_no_cache_readings(self) -> None:
        self.readings = Readings(Random(1), nodes=2, shards=3, rate=1_000, as_of_today=True)
        self.readings.set_sources([ReadingSource(engine, 1, True) for engine in self.engines], [1, 2])
        self.assertNotIn("Cache", {str(kind_of(self.read(number)[1])) for number in range(2_000)})
