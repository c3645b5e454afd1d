"""Tests of ``vizd.sim.model.engine``."""

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.search import given
from tests.support.sim.recording_context import RecordingContext
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.replica import Disk
from vizd.wire.vizd_pb2 import VizEvent

CYCLE = [
    "Lsm.FlushTriggered",
    "Lsm.FlushStart",
    "Wal.SegmentRoll",
    "Lsm.FlushComplete",
    "Lsm.L0AdmissionStart",
    "Lsm.L0AdmissionComplete",
    "Wal.SegmentGc",
    "Compaction.BanditSelection",
    "Compaction.Scheduled",
    "Compaction.Start",
    "Compaction.Progress",
    "Compaction.Progress",
    "Compaction.Progress",
    "Compaction.Finish",
    "Compaction.BanditReward",
]
ADJUSTMENT = ["Compaction.GuardRebalance", "Lsm.GuardAdjustment"]


def fsync(engine: StorageEngine, usual_ms: float = 2.0) -> VizEvent:
    return VizEvent.FromString(engine.encode_fsync(usual_ms))


class StorageEngineTests(TestCase):
    @given(seed=st.integers(0, 200))
    def test_a_flush_is_followed_by_a_compaction_step_by_step(self, seed: int) -> None:
        context = RecordingContext(seed)
        StorageEngine(context, 3, 7, Disk()).flush()
        context.run_for(60_000)
        self.assertIn(context.kinds, (CYCLE, CYCLE + ADJUSTMENT))
        self.assertEqual({(node, event.owner_shard) for node, event in context.reported}, {(3, 7)})

    def test_a_second_flush_waits_until_the_first_is_over(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        engine.flush()
        engine.flush()
        context.run_for(60_000)
        self.assertEqual(context.kinds.count("Lsm.FlushStart"), 1)
        engine.flush()
        context.run_for(60_000)
        self.assertEqual(context.kinds.count("Lsm.FlushStart"), 2)

    def test_segments_and_files_are_numbered_upwards(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        before = fsync(engine).wal.seg
        for _ in range(2):
            engine.flush()
            context.run_for(60_000)
        self.assertEqual(fsync(engine).wal.seg, before + 2)
        files = [event.lsm.flush_complete.file_number for _, event in context.reported]
        completed = [number for number in files if number]
        self.assertEqual(completed[1], completed[0] + 1)

    def test_pressure_rises_until_writes_stall_and_a_flush_relieves_it(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        engine.raise_write_pressure(max_pressure=0.95, stalled_ms=2_000)
        context.run_for(60_000)
        kinds = context.kinds
        stalls = [at for at, kind in enumerate(kinds) if kind == "Lsm.L0Stall"]
        self.assertGreater(len(stalls), 100)
        self.assertEqual(stalls, list(range(stalls[0], stalls[-1] + 1)))
        self.assertEqual(set(kinds[: stalls[0]]), {"Lsm.WritePressureUpdate"})
        self.assertEqual(kinds[stalls[-1] + 1 :][:2], ["Lsm.WritePressureUpdate", "Lsm.FlushTriggered"])
        rising = [event.lsm.write_pressure_update for _, event in context.reported[: stalls[0]]]
        self.assertFalse(rising[0].high)
        self.assertTrue(rising[-1].high)
        self.assertFalse(engine.is_busy)

    def test_under_high_pressure_fsyncs_are_slow(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        engine.raise_write_pressure(max_pressure=0.95, stalled_ms=2_000)
        context.run_for(4_500)
        self.assertEqual(fsync(engine).wal.fsync.ms, 12)
        context.run_for(60_000)
        self.assertEqual(fsync(engine).wal.fsync.ms, 2)

    def test_pressure_below_the_threshold_causes_no_stall(self) -> None:
        context = RecordingContext()
        StorageEngine(context, 1, 1, Disk()).raise_write_pressure(max_pressure=0.7, stalled_ms=0)
        context.run_for(60_000)
        self.assertNotIn("Lsm.L0Stall", context.kinds)
        self.assertIn("Compaction.Finish", context.kinds)

    def test_an_engine_that_fell_behind_recovers_after_its_compaction(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        engine.compact_slowly(40_000)
        context.run_for(39_000)
        self.assertTrue(engine.is_behind)
        files = [event.lsm.l0_stall.file_count for _, event in context.reported if event.lsm.HasField("l0_stall")]
        self.assertEqual(files, sorted(files))
        self.assertGreater(len(set(files)), 10)
        self.assertNotIn("Compaction.Finish", context.kinds)
        context.run_for(12_000)
        self.assertFalse(engine.is_busy)
        kinds = context.kinds
        self.assertEqual(kinds.count("Lsm.L0AdmissionStart"), kinds.count("Lsm.L0AdmissionComplete"))
        self.assertFalse(VizEvent.FromString(engine.encode_write_pressure()).lsm.write_pressure_update.high)

    def test_scheduled_work_is_cancelled_when_the_process_dies(self) -> None:
        context = RecordingContext()
        engine = StorageEngine(context, 1, 1, Disk())
        engine.compact_slowly(40_000)
        context.run_for(20_000)
        engine.reset()
        before = len(context.reported)
        context.run_for(60_000)
        self.assertEqual(len(context.reported), before)
        engine.flush()
        context.run_for(60_000)
        self.assertIn("Compaction.Finish", context.kinds)

    def test_readings_contain_its_node_and_shard(self) -> None:
        engine = StorageEngine(RecordingContext(), 2, 9, Disk())
        heat, pressure = (
            VizEvent.FromString(each) for each in (engine.encode_slot_heat(), engine.encode_write_pressure())
        )
        for event in (fsync(engine), heat, pressure):
            self.assertEqual((event.ts_ms, event.owner_shard), (0, 9))
        self.assertEqual((fsync(engine).wal.node, heat.slot_heat.node, pressure.lsm.node), (2, 2, 2))

    def test_heat_has_one_peak_that_moves_by_one_slot(self) -> None:
        engine = StorageEngine(RecordingContext(), 1, 1, Disk())

        def hottest() -> int:
            heats = [VizEvent.FromString(engine.encode_slot_heat()).slot_heat for _ in range(16)]
            self.assertEqual({(each.level, each.slot) for each in heats}, {(n, s) for n in (1, 2) for s in range(8)})
            return max(heats, key=lambda each: each.heat).slot

        before = hottest()
        engine.move_hot_slot()
        self.assertIn((hottest() - before) % 8, (1, 7))
