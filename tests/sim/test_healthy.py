"""An hour of the scenario ``healthy``: there is activity, but no fault."""

from collections import Counter, defaultdict
from functools import cache

from twisted.trial.unittest import TestCase

from tests.support.sim.event_record import EventRecord
from tests.support.sim.recording_context import START_MS
from vizd.sim.cluster import SimulatedCluster

HOUR_S = 3_600


@cache
def an_hour() -> EventRecord:
    return EventRecord(SimulatedCluster(5, 24, 50, 11, START_MS, "healthy"), HOUR_S, step_ms=500)


class HealthyTests(TestCase):
    """One test with many checks: then the hour is simulated once, even if tests run in several processes."""

    def test_an_hour_has_activity_and_no_fault(self) -> None:
        for name in dir(self):
            if name.startswith("check_"):
                getattr(self, name)()

    def check_normal_activity_continues(self) -> None:
        seen = Counter(entry.kind for entry in an_hour().entries)
        self.assertGreater(seen["Raft.LeaderElected"], 24 + 60)
        self.assertGreater(seen["Shard.Cutover"], 60)
        self.assertGreater(seen["Lsm.FlushComplete"], 1_000)
        self.assertGreater(seen["Compaction.Finish"], 1_000)

    def check_no_node_is_suspected_or_restarts(self) -> None:
        self.assertEqual({entry.kind for entry in an_hour().of("Swim")}, {"Swim.Alive"})
        self.assertEqual(an_hour().down, [])

    def check_no_shard_is_without_a_leader_for_two_seconds(self) -> None:
        self.assertLess(max(lasted_s for _, lasted_s in an_hour().without_leader_s()), 2)

    def check_elections_are_rare_and_follow_the_rules_of_raft(self) -> None:
        self.assertEqual(list(an_hour().faults_of_raft()), [])
        asked: dict[int, list[float]] = defaultdict(list)
        for entry in an_hour().of("Raft.VoteReq"):
            asked[entry.event.raft.shard].append(entry.at_s)
        for times_s in asked.values():
            in_a_minute = [sum(at_s <= each < at_s + 60 for each in times_s) for at_s in times_s]
            self.assertLessEqual(max(in_a_minute), 3)

    def check_nothing_stalls_and_pressure_is_never_high(self) -> None:
        self.assertEqual(an_hour().of("Lsm.L0Stall"), [])
        readings = [entry.event.lsm.write_pressure_update for entry in an_hour().of("Lsm.WritePressureUpdate")]
        self.assertFalse(any(reading.high for reading in readings))
        self.assertGreater(max(reading.ratio for reading in readings), 0.5)

    def check_every_compaction_finishes_within_a_minute(self) -> None:
        self.assertEqual(list(an_hour().faults_of_compaction()), [])
        started: dict[tuple[int, int, int], float] = {}
        for entry in an_hour().of("Compaction"):
            key = (entry.node, entry.event.owner_shard, entry.event.compaction.level)
            if entry.kind == "Compaction.Start":
                started[key] = entry.at_s
            elif entry.kind == "Compaction.Finish":
                self.assertLess(entry.at_s - started.pop(key), 60)

    def check_no_cutover_comes_before_its_snapshot_is_done(self) -> None:
        self.assertEqual(list(an_hour().faults_of_moves()), [])

    def check_no_log_is_damaged(self) -> None:
        self.assertEqual(an_hour().of("Wal.CorruptionTruncated"), [])
