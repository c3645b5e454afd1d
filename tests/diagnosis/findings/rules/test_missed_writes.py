"""Tests of ``vizd.diagnosis.findings.rules.missed_writes``. There is one shard, which node 1 leads."""

from collections.abc import Mapping

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.sim.recordings import played
from vizd.diagnosis.findings.rules.missed_writes import short_replicas
from vizd.eventlog.marks import CLOSED, SILENT

RATE = 50


class _Case(SynchronousTestCase):
    def setUp(self) -> None:
        self.begin(nodes=3)

    def begin(self, nodes: int, *, has_swim: bool = True) -> None:
        self.cluster = NotifiedCluster(nodes, shards=1, leaders=[1], has_swim=has_swim)
        self.work(12, *self.cluster.nodes)

    def count(self, seconds: int, writes: Mapping[int, int]) -> None:
        """Let some nodes apply so many writes in each second."""
        cluster = self.cluster
        for _ in range(seconds):
            for node, count in writes.items():
                self.report(node, begun=count, ended=count)
            cluster.wait(1 - 0.05 * len(writes))

    def report(self, node: int, begun: int, ended: int) -> None:
        event = self.cluster.event("Lsm.Operations", node, owner=0, node=node, writes_begun=begun, writes_ended=ended)
        self.cluster.send(event)

    def work(self, seconds: int, *nodes: int) -> None:
        self.count(seconds, dict.fromkeys(nodes, RATE))

    def restart(self, node: int, replayed: int = 1_000) -> None:
        self.cluster.revive(node)
        self.count(1, {node: replayed})

    def miss_writes(self) -> None:
        """Let node 3 be down for 1,500 writes."""
        self.cluster.kill(3)
        self.work(30, 1, 2)

    def found(self) -> list[int]:
        findings = self.cluster.folds.insight.findings()
        return sorted(each.subject["node"] for each in findings if each.rule == "writes-missed")

    def short(self) -> set[tuple[int, int]]:
        return short_replicas(self.cluster.folds.insight.rules)

    def assert_found_after_work(self, *nodes: int) -> None:
        self.work(25, *self.cluster.talking())
        self.assertEqual((self.found(), self.short()), (list(nodes), set()))


class LossTests(_Case):
    def test_a_replica_that_gets_only_the_last_entries_pages_as_a_loss(self) -> None:
        self.miss_writes()
        self.restart(3)
        self.assert_found_after_work(3)
        self.assertEqual(self.cluster.kinds()[-1], "failure")
        self.assertIn("Node 3 has missed writes to shard 0.", self.cluster.titles()[-1])
        self.assertTrue(self.cluster.all_incidents()[-1].impact.may_have_lost_data)

    def test_the_finding_closes_after_10_minutes_and_never_as_a_success(self) -> None:
        self.miss_writes()
        self.restart(3)
        self.assert_found_after_work(3)
        told = len(self.cluster.received)
        self.cluster.wait(570)
        self.assertEqual([each.rule for each in self.cluster.folds.insight.open_findings()], ["writes-missed"])
        self.cluster.wait(120)
        self.assertEqual(self.cluster.folds.insight.open_findings(), [])
        self.assertEqual(self.cluster.kinds()[told:], ["info"])

    def test_a_replica_that_was_cut_off_can_miss_writes_without_a_restart(self) -> None:
        self.work(30, 1, 2)
        self.count(1, {3: 1_000})
        self.assert_found_after_work(3)

    def test_one_write_decides_about_a_replica_of_an_idle_shard(self) -> None:
        self.miss_writes()
        self.restart(3)
        self.cluster.wait(5)
        self.assertEqual((self.found(), self.short()), ([], {(3, 0)}))
        self.count(1, {3: 1, 1: 1, 2: 1})
        self.cluster.wait(10)
        self.assertEqual((self.found(), self.short()), ([3], set()))

    def test_one_witness_is_enough_if_the_other_restarts(self) -> None:
        self.miss_writes()
        self.restart(3)
        self.cluster.close(2)
        self.restart(2)
        self.assert_found_after_work(3)

    def test_a_witness_that_has_died_since_hides_no_loss(self) -> None:
        self.miss_writes()
        self.cluster.kill(2)
        self.restart(3)
        self.work(25, 1, 3)
        self.assertEqual(self.found(), [3])

    def test_neither_does_one_that_has_lost_its_path_to_the_daemon(self) -> None:
        self.miss_writes()
        self.cluster.close(2, end=SILENT)
        self.restart(3)
        self.assert_found_after_work(3)

    def test_an_absence_that_has_begun_without_a_witness_gets_some(self) -> None:
        self.cluster = NotifiedCluster(shards=1, leaders=[1])
        self.work(1, 3)
        self.cluster.wait(12)
        self.cluster.kill(3)
        self.work(45, 1, 2)
        self.restart(3)
        self.assert_found_after_work(3)

    def test_two_replicas_that_were_cut_off_together_do_not_hide_each_other(self) -> None:
        self.begin(nodes=5)
        self.work(30, 1, 2, 3)
        self.count(1, {4: 1_000, 5: 1_000})
        self.assert_found_after_work(4, 5)

    def test_a_loss_stays_short_while_it_waits_for_another_so_that_one_message_names_both(self) -> None:
        self.begin(nodes=5)
        self.work(40, 1, 2, 3)
        self.work(6, 1, 2, 3, 4)
        short_or_found = set()
        self.cluster.after_fold = lambda _: short_or_found.add(len(self.short()) + len(self.found()))
        self.assert_found_after_work(4, 5)
        self.assertEqual(short_or_found, {2})
        self.assertIn("Nodes 4 and 5 have missed writes", self.cluster.titles()[0])

    def test_the_counts_are_in_the_keyframes(self) -> None:
        self.miss_writes()
        self.restart(3)
        parts: dict[str, list[bytes]] = {}
        for name, piece in self.cluster.folds.keyframe_parts(whole=True):
            parts.setdefault(name, []).append(piece)
        self.cluster.start_from(parts)
        self.assert_found_after_work(3)

    def test_the_writes_after_a_pause_of_the_daemon_can_still_show_a_loss(self) -> None:
        self.miss_writes()
        self.cluster.pause_daemon(8)
        self.work(30, 1, 2)
        self.restart(3)
        self.assert_found_after_work(3)


class NoLossTests(_Case):
    def test_a_replica_that_catches_up_has_lost_nothing(self) -> None:
        self.miss_writes()
        self.restart(3, replayed=100)
        self.count(20, {1: RATE, 2: RATE, 3: RATE + 40})
        self.assertEqual(self.short(), {(3, 0)})
        self.count(15, {1: RATE, 2: RATE, 3: RATE + 40})
        self.assert_found_after_work()

    def test_a_replica_that_applies_nothing_is_only_behind(self) -> None:
        self.miss_writes()
        self.restart(3, replayed=100)
        for _ in range(4):
            self.count(1, {1: 1, 2: 1})
            self.cluster.wait(14)
        self.assertEqual((self.found(), self.short()), ([], {(3, 0)}))

    def test_the_end_of_an_old_write_is_no_new_one(self) -> None:
        self.report(3, begun=1, ended=0)
        self.work(30, 1, 2)
        self.report(3, begun=0, ended=1)
        self.count(1, {1: 1, 2: 1})
        self.cluster.wait(30)
        self.assertEqual(self.found(), [])

    def test_a_burst_that_only_the_others_have_reported_so_far_is_no_loss(self) -> None:
        self.cluster.close(3)
        self.work(3, 1, 2)
        self.cluster.revive(3)
        for _ in range(4):
            self.count(1, {3: 400})
            self.cluster.wait(7)
            self.count(2, {1: 200, 2: 200})
        self.assertEqual(self.found(), [])

    def test_a_node_that_is_killed_while_its_reports_are_late_may_have_got_all(self) -> None:
        self.cluster.send(marks=[self.cluster.mark(3, is_waiting=True)])
        self.work(30, 1, 2)
        self.cluster.close(3)
        self.restart(3)
        self.assert_found_after_work()

    def test_a_backlog_that_does_not_shrink_is_no_loss(self) -> None:
        self.report(3, begun=1, ended=0)
        self.work(30, 1, 2)
        self.work(40, 1, 2, 3)
        self.assertEqual(self.found(), [])

    def test_a_killed_process_has_not_reported_its_last_second(self) -> None:
        self.cluster.wait(5)
        self.count(2, {1: 400, 2: 400})
        self.cluster.kill(3)
        self.work(10, 1, 2)
        self.restart(3, replayed=10 * RATE)
        self.assert_found_after_work()

    def test_the_old_writes_of_a_rolling_restart_are_not_compared(self) -> None:
        for node, replayed in ((1, 100), (2, 1_000), (3, 1_000)):
            self.cluster.close(node)
            self.work(4, *self.cluster.talking())
            self.restart(node, replayed)
        self.assert_found_after_work()

    def test_a_replica_that_still_applies_old_writes_is_no_witness(self) -> None:
        self.cluster.close(2)
        self.restart(2, replayed=10)
        self.cluster.close(3)
        self.count(6, {1: RATE, 2: 200})
        self.restart(3, replayed=6 * RATE)
        self.cluster.close(1)
        self.restart(1)
        self.assert_found_after_work()

    def test_lost_events_explain_a_difference(self) -> None:
        self.work(30, 1, 2)
        self.cluster.send(marks=[self.cluster.mark(3, lost=30)])
        self.assert_found_after_work()

    def test_a_pause_of_the_daemon_ends_the_comparison(self) -> None:
        self.miss_writes()
        self.cluster.pause_daemon(8)
        self.restart(3)
        self.assertEqual(self.short(), set())
        self.assert_found_after_work()

    def test_a_snapshot_explains_a_difference(self) -> None:
        self.miss_writes()
        self.cluster.revive(3)
        self.cluster.send(self.cluster.event("Shard.SnapshotDone", 3, shard=0))
        self.assert_found_after_work()

    def test_a_node_that_has_worked_without_a_path_to_the_daemon_may_have_got_all(self) -> None:
        for end, has_swim in ((CLOSED, True), (SILENT, False)):
            with self.subTest(end):
                self.begin(nodes=3, has_swim=has_swim)
                self.cluster.close(3, end=end)
                self.work(40, 1, 2)
                self.restart(3)
                self.assert_found_after_work()

    def test_reports_that_arrive_late_are_no_loss(self) -> None:
        self.work(30, 1, 2)
        for _ in range(25):
            self.work(1, 1, 2)
            late = self.cluster.event(
                "Lsm.Operations", 3, 30_000, owner=0, node=3, writes_begun=RATE, writes_ended=RATE
            )
            self.cluster.send(late, is_waiting=True)
        self.assertEqual(self.found(), [])

    def test_a_shard_that_was_never_open_on_a_node_is_not_compared(self) -> None:
        self.cluster = NotifiedCluster(shards=1, leaders=[1], has_storage=False)
        self.work(40, 1, 2)
        self.count(1, {3: 1_000})
        self.assert_found_after_work()

    def test_a_process_without_counters_may_have_got_all(self) -> None:
        self.cluster.close(3)
        self.cluster.revive(3)
        for _ in range(35):
            self.work(1, 1, 2)
            self.cluster.write(1, 3)
        self.assertEqual(self.short(), set())
        self.cluster.close(3)
        self.restart(3)
        self.assert_found_after_work()


class RecordingTests(SynchronousTestCase):
    def test_the_real_node_that_has_lost_keys_is_found_and_no_other(self) -> None:
        findings = played("restarts/long-absence").insight.findings()
        subjects = [each.subject for each in findings if each.rule == "writes-missed"]
        self.assertEqual(sorted((each["name"], each["shard"]) for each in subjects), [("node0", 0), ("node0", 1)])
