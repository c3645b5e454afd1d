"""Simulated nodes as of today. Each test is a property of real nodes."""

from collections import Counter, defaultdict
from functools import cache
from itertools import pairwise
from math import inf

from twisted.trial.unittest import TestCase

from tests.support.events.kinds import EMITTED
from tests.support.sim.event_record import Entry, EventRecord, history_of
from tests.support.sim.recording_context import START_MS, RecordingContext
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.model.real_nodes.engine import RealNodeEngine
from vizd.sim.model.real_nodes.reporting import default_rate, node_number, raft_server_number
from vizd.sim.model.replica import Disk
from vizd.sim.options import MAX_NODES
from vizd.sim.scenarios import possible_scenarios
from vizd.wire.vizd_pb2 import LsmEvt, VizEvent

NODES = 3
SHARDS = 8


@cache
def record_of(scenario: str, seconds: int = 130) -> EventRecord:
    """Return the events of three nodes at the rate of real ones."""
    cluster = SimulatedCluster(NODES, SHARDS, default_rate(NODES), 7, START_MS, scenario, as_of_today=True)
    return EventRecord(cluster, seconds)


@cache
def two_minutes_of(scenario: str) -> list[tuple[int, VizEvent]]:
    """Return all events of two minutes, including readings."""
    return history_of(SimulatedCluster(NODES, 2, default_rate(NODES), 7, START_MS, scenario, as_of_today=True), 120)


def terms(entries: list[Entry]) -> dict[int, list[int]]:
    """Return the terms in which leaders were elected, by shard."""
    found: defaultdict[int, list[int]] = defaultdict(list)
    for entry in entries:
        found[entry.event.raft.shard].append(entry.event.raft.term)
    return found


class RateTests(TestCase):
    def test_three_nodes_at_rest_report_25_events_a_second(self) -> None:
        self.assertApproximates(len(two_minutes_of("healthy")) / 120, 25, 1)

    def test_nine_tenths_of_all_events_are_fsyncs(self) -> None:
        fsyncs = sum(event.wal.HasField("fsync") for _, event in two_minutes_of("healthy"))
        self.assertApproximates(fsyncs / len(two_minutes_of("healthy")), 0.9, 0.03)

    def test_one_node_under_heavy_writes_reports_90_and_as_large_a_share_of_fsyncs(self) -> None:
        events = history_of(SimulatedCluster(1, 2, 90, 7, START_MS, "healthy", as_of_today=True), 60)
        self.assertApproximates(len(events) / 60, 90, 2)
        self.assertApproximates(sum(event.wal.HasField("fsync") for _, event in events) / len(events), 0.9, 0.05)


class KindTests(TestCase):
    def test_every_kind_that_real_nodes_emit_is_emitted(self) -> None:
        seen = {entry.kind for scenario in ("lively", "node-crash") for entry in record_of(scenario).entries}
        self.assertEqual(seen | {"Wal.Fsync", "SlotHeat"}, EMITTED)

    def test_no_scenario_emits_another_kind(self) -> None:
        for scenario in possible_scenarios(as_of_today=True):
            seen = {entry.kind for entry in record_of(scenario).entries}
            self.assertEqual(seen - EMITTED, set(), scenario)


class NodeNumberTests(TestCase):
    def test_events_and_publishers_have_the_hash_of_the_node_name(self) -> None:
        numbers = {node_number(f"node-{n}") for n in range(1, NODES + 1)}
        self.assertEqual({node for node, _ in two_minutes_of("healthy")}, numbers)
        for node, event in two_minutes_of("healthy"):
            event_type = event.WhichOneof("event") or ""
            if event_type not in ("raft", "wal"):
                self.assertEqual(getattr(event, event_type).node, node)

    def test_a_leader_has_a_different_number_for_each_shard_and_none_is_a_node_number(self) -> None:
        names = {node_number(f"node-{n}"): f"node-{n}" for n in range(1, NODES + 1)}
        for entry in record_of("healthy").of("Raft"):
            raft = entry.event.raft
            self.assertEqual(raft.leader_elected.node, raft_server_number(names[entry.node], raft.shard))
            self.assertNotIn(raft.leader_elected.node, names)

    def test_the_log_of_a_raft_group_reports_node_0(self) -> None:
        logs = Counter(
            event.wal.node == node for node, event in two_minutes_of("healthy") if event.wal.HasField("fsync")
        )
        self.assertApproximates(logs[True], logs[False], 2 * NODES * 2)
        self.assertEqual(
            {
                event.wal.node
                for node, event in two_minutes_of("healthy")
                if event.HasField("wal") and event.wal.node != node
            },
            {0},
        )

    def test_numbers_have_32_bits_and_differ(self) -> None:
        names = [f"node-{n}" for n in range(1, MAX_NODES + 1)]
        numbers = {node_number(name) for name in names} | {
            raft_server_number(name, shard) for name in names for shard in range(24)
        }
        self.assertEqual(len(numbers), 25 * MAX_NODES)
        self.assertLess(max(numbers), 2**32)
        self.assertEqual(node_number("node-1"), 0x13F21C5F)


class RestartTests(TestCase):
    def test_shard_0_opens_at_the_start_and_each_other_at_its_first_request(self) -> None:
        record = record_of("healthy")
        first = {shard: record.of_shard(shard)[0].at_s for shard in range(SHARDS) if record.of_shard(shard)}
        self.assertLess(first[0], 1)
        self.assertEqual(len(first), SHARDS)
        self.assertGreater(sorted(first.values())[SHARDS // 2], 5)

    def test_nothing_is_reported_about_a_shard_that_is_not_open(self) -> None:
        opened = [
            (event.HasField("raft"), event.ts_ms - START_MS)
            for _, event in two_minutes_of("healthy")
            if event.owner_shard == 1 or event.raft.shard == 1
        ]
        first_ms = opened[0][1]
        elected_ms = next(at_ms for is_raft, at_ms in opened if is_raft)
        self.assertGreater(first_ms, 500)
        self.assertLess(elected_ms - first_ms, 1_000)

    def test_after_all_nodes_were_restarted_terms_begin_at_1_again(self) -> None:
        record = record_of("rolling-restart")
        before = terms(record.of("Raft", until_s=40))
        after = terms(record.of("Raft", from_s=56))
        for shard in range(1, SHARDS):
            self.assertGreater(before[shard][-1], 1)
            self.assertEqual(after[shard][0], 1)
        # Shard 0 is always open on some node, and keeps its term.
        if after[0]:
            self.assertGreater(after[0][0], 1)

    def test_after_a_kill_each_log_reports_once_that_it_was_truncated(self) -> None:
        record = record_of("rolling-restart")
        truncated = Counter(
            (entry.node, entry.event.owner_shard, entry.event.wal.node) for entry in record.of("Wal.Corruption")
        )
        nodes = {node for node, _, _ in record.down}
        logs = {(node, shard, of) for node in nodes for shard in range(SHARDS) for of in (node, 0)}
        self.assertEqual(truncated, dict.fromkeys(logs, 1))

    def test_a_crash_is_a_kill_and_a_restart_and_the_others_elect_leaders_in_higher_terms(self) -> None:
        record = record_of("node-crash")
        victim, from_s, until_s = record.down[1]  # By then clients have requested all shards.
        self.assertEqual([entry for entry in record.of("", from_s, until_s - 0.2) if entry.node == victim], [])
        before = terms(record.of("Raft", until_s=from_s))
        after = terms(record.of("Raft", from_s, until_s))
        self.assertGreaterEqual(len(after), 2)
        for shard, elected in after.items():
            self.assertGreater(elected[0], before[shard][-1])
        truncated = [entry.node for entry in record.of("Wal.Corruption", from_s=until_s)]
        earlier = record.down[0][0]  # Its shards open again within a minute.
        self.assertEqual(set(truncated) | {earlier}, {victim, earlier})
        self.assertIn(victim, truncated)


class EngineTests(TestCase):
    def test_a_compaction_that_fails_starts_again_every_10_s_and_never_finishes(self) -> None:
        record = record_of("failing-compaction")
        starts: defaultdict[tuple[int, int], list[float]] = defaultdict(list)
        for entry in record.of("Compaction.Start"):
            if entry.event.compaction.level == 0:
                starts[entry.node, entry.event.owner_shard].append(entry.at_s)
        failing = max(starts, key=lambda engine: len(starts[engine]))
        times_s = starts[failing]
        self.assertEqual(len(times_s), 13)
        self.assertEqual({round(later - earlier) for earlier, later in pairwise(times_s)}, {10})
        finished = [
            (entry.node, entry.event.owner_shard) for entry in record.of("Compaction.Finish", times_s[0], times_s[-1])
        ]
        self.assertNotIn(failing, finished)

    def test_l0_stalls_with_fewer_files_than_its_threshold_when_the_memtable_is_full(self) -> None:
        stalls = [entry.event.lsm.l0_stall for entry in record_of("memory-stall").of("Lsm.L0Stall")]
        self.assertTrue(stalls)
        self.assertTrue(all(stall.file_count < stall.threshold for stall in stalls))

    def test_write_pressure_is_the_share_of_writes_and_high_above_a_half(self) -> None:
        entries = record_of("memory-stall").of("Lsm.WritePressureUpdate")
        readings = [entry.event.lsm.write_pressure_update for entry in entries]
        self.assertEqual({reading.threshold for reading in readings}, {0.5})
        self.assertEqual({(reading.ratio > 0.5, reading.high) for reading in readings}, {(True, True), (False, False)})

    def test_write_pressure_does_not_fall_until_clients_read(self) -> None:
        context = RecordingContext()
        engine = RealNodeEngine(context, 1, 0, Disk())

        def reading() -> LsmEvt.WritePressureUpdate:
            return VizEvent.FromString(engine.encode_write_pressure()).lsm.write_pressure_update

        engine.open(after_kill=False)
        engine.raise_write_pressure(1.0, stalled_ms=1_000)
        context.run_for(60_000)
        idle = reading()
        context.run_for(3_600_000)
        self.assertEqual((reading(), idle.high), (idle, True))
        for _ in range(10):
            engine.move_hot_slot()
        self.assertFalse(reading().high)

    def test_the_score_of_a_slot_that_was_never_chosen_is_infinite(self) -> None:
        entries = record_of("failing-compaction").of("Compaction.BanditSelection")
        chosen = [entry.event.compaction.bandit_selection for entry in entries]
        self.assertEqual({each.ucb_score == inf for each in chosen if not each.selection_count}, {True})
        self.assertEqual({each.ucb_score == inf for each in chosen if each.selection_count}, {False})


class ElectionTests(TestCase):
    def test_on_a_busy_machine_terms_rise_by_two_or_three_a_second(self) -> None:
        storms = terms(record_of("busy-machine").of("Raft", from_s=65, until_s=95))
        for elected in sorted(storms.values(), key=len)[-2:]:
            self.assertTrue(2 <= (elected[-1] - elected[0]) / 30 <= 3.5, elected)

    def test_nodes_with_their_default_configuration_never_elect_a_leader(self) -> None:
        self.assertEqual(record_of("no-leader").of("Raft"), [])
        self.assertGreater(len(record_of("no-leader").of("Lsm.WritePressureUpdate")), 50)
        self.assertFalse(any(event.wal.HasField("fsync") for _, event in two_minutes_of("no-leader")))


class PlannedNodeTests(TestCase):
    def test_nodes_are_numbered_from_one_and_leaders_have_the_same_number(self) -> None:
        cluster = SimulatedCluster(3, 6, 100, 7, START_MS, "healthy")
        self.assertEqual(dict(cluster.names), {1: "node-1", 2: "node-2", 3: "node-3"})
        leaders = [(node, event) for node, event in cluster.advance(START_MS) if event.HasField("raft")]
        self.assertEqual({event.raft.leader_elected.node == node for node, event in leaders}, {True})
