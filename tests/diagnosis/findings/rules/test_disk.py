"""Tests of ``vizd.diagnosis.findings.rules.disk``, and of what a probe means for the verdicts.

Node 1 leads all shards.
"""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from vizd.diagnosis.findings.thresholds import Thresholds

GIB = 1 << 30
ALL_UP = "All 3 nodes are up, all 12 shards take writes."


class ProbeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = NotifiedCluster(leaders=[1])

    def probe(self, seconds: int, kind: str = "DiskProbe", node: int = 1, **fields: Any) -> None:
        """Let one node report this result in each second, and the others a disk that works."""
        cluster = self.cluster
        talking = set(cluster.talking())
        usual = {"ms": 1, "free_bytes": 50 * GIB, "total_bytes": 100 * GIB}
        fields = (usual if kind == "DiskProbe" else {"ms": 1}) | fields
        for _ in range(seconds):
            others = [cluster.event("Lsm.DiskProbe", each, node=each, **usual) for each in talking - {node}]
            cluster.send(cluster.event(f"Lsm.{kind}", node, node=node, **fields), *others)
            cluster.wait(0.95)

    def test_shards_take_writes_after_a_burst_while_the_probes_succeed(self) -> None:
        self.cluster.write(20, 1, 2, 3)
        self.probe(30)
        self.assertEqual((self.cluster.said(), self.cluster.reasons()), (ALL_UP, {"majority": 12}))
        self.cluster.wait(20)
        self.assertEqual(self.cluster.reasons(), {"quiet": 12})

    def test_a_good_probe_does_not_excuse_a_follower_that_stores_nothing(self) -> None:
        self.cluster.write(5, 1, 2, 3)
        for _ in range(10):
            self.cluster.write(1, 1, 2)
            self.probe(1)
        self.assertEqual(
            self.cluster.said(),
            "[warning] Fsyncs have stopped on node 3. Its disk works, but it does not follow its leaders.",
        )

    def test_a_follower_is_not_blamed_for_the_writes_that_its_full_disk_has_missed(self) -> None:
        self.cluster.write(5, 1, 2, 3)
        for _ in range(12):
            self.cluster.write(1, 1, 2)
            self.probe(1, "DiskProbeFailed", node=3, full=True)
        self.probe(10)
        self.assertEqual(self.cluster.rules(), {"disk-full"})

    def test_a_disk_that_fails_now_and_then_does_not_excuse_it_for_ever(self) -> None:
        self.cluster.write(5, 1, 2, 3)
        for _ in range(8):
            self.probe(1, "DiskProbeFailed", node=3, full=True)
            self.probe(1)
            self.cluster.write(3, 1, 2)
        self.cluster.kill(2)
        self.probe(1)
        self.assertEqual(self.cluster.reasons(), {"stalled": 12})

    def test_a_probe_of_eight_seconds_wakes_nobody(self) -> None:
        self.probe(5)
        for second in range(1, 9):
            self.probe(1, "DiskProbePending", ms=second * 1_000)
        self.assertEqual(self.cluster.reasons(), {"stalled": 12})
        self.probe(20)
        self.assertEqual((self.cluster.said(), self.cluster.titles()), (ALL_UP, []))

    def test_a_full_disk_pages_once_without_traffic_and_ends_only_with_a_good_probe(self) -> None:
        cluster = self.cluster
        self.probe(6, "DiskProbeFailed", full=True)
        self.assertEqual(cluster.titles(), ["CRITICAL: The disk of node 1 is full."])
        self.assertEqual(cluster.reasons(), {"failing": 12})
        cluster.fall_silent(1)
        cluster.wait(60)
        self.assertEqual(cluster.kinds(), ["failure"])
        cluster.reconnect(1)
        self.probe(35)
        self.assertEqual(cluster.kinds(), ["failure", "success"])

    def test_the_full_disk_of_a_follower_stops_no_shard_until_it_is_needed(self) -> None:
        self.probe(6, "DiskProbeFailed", node=2, full=True)
        self.assertEqual((self.cluster.reasons(), self.cluster.kinds()), ({"majority": 12}, ["failure"]))
        self.cluster.kill(3)
        self.assertEqual(self.cluster.reasons(), {"failing": 12})

    def test_an_error_is_critical_only_if_the_probe_has_worked(self) -> None:
        self.probe(15, "DiskProbeFailed", full=False, error="{no} directory")
        self.assertEqual(
            self.cluster.said(),
            "[warning] The disk probe of node 1 does not work. The probe fails with '{no} directory'.",
        )
        self.probe(1)
        self.probe(8, "DiskProbeFailed", full=False)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 1 can't write to its disk."])

    def test_a_restart_repairs_no_disk(self) -> None:
        self.probe(1)
        self.probe(8, "DiskProbeFailed", node=2, full=False)
        self.cluster.revive(2)
        self.probe(60, "DiskProbeFailed", node=2, full=False)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_a_hanging_probe_that_is_stopped_gives_no_all_clear(self) -> None:
        self.probe(15, "DiskProbePending", ms=6_000)
        self.cluster.wait(60)
        self.assertEqual(self.cluster.kinds(), ["failure", "info"])

    def test_a_full_disk_beside_a_dead_node_is_one_further_message_that_names_both(self) -> None:
        self.cluster.kill(3)
        self.probe(60)
        self.probe(40, "DiskProbeFailed", node=2, full=True)
        self.assertEqual(self.cluster.titles()[1:], ["CRITICAL: The disk of node 2 is full."])
        _, message = self.cluster.received[-1]
        self.assertIn("Node 3 died; the disk of node 2 is full.", message.body)

    def test_a_full_disk_is_sent_during_a_restart_loop(self) -> None:
        for _ in range(4):
            self.cluster.kill(3)
            self.cluster.revive(3)
            self.probe(20)
        self.probe(6, "DiskProbeFailed", node=3, full=True)
        self.assertEqual(self.cluster.titles()[-1], "CRITICAL: The disk of node 3 is full.")

    def test_little_space_is_a_warning_and_an_unknown_size_is_none(self) -> None:
        self.probe(5, free_bytes=0, total_bytes=0)
        self.assertEqual(self.cluster.said(), ALL_UP)
        self.probe(1, free_bytes=3 * GIB)
        self.assertEqual(self.cluster.said(), "[warning] The disk of node 1 may soon be full. 3 GiB are free.")

    def test_space_that_keeps_falling_is_a_warning_and_one_step_is_none(self) -> None:
        self.probe(70, free_bytes=90 * GIB)
        self.probe(70)
        self.assertEqual(self.cluster.rules(), set())
        for free_gib in range(49, 41, -1):
            self.probe(10, free_bytes=free_gib * GIB)
        self.assertEqual(self.cluster.rules(), {"disk-nearly-full"})

    def test_a_disk_that_fills_is_one_incident_until_clearly_more_is_free_than_at_its_start(self) -> None:
        cluster = self.cluster
        self.probe(130, free_bytes=4 * GIB)
        self.assertEqual((cluster.rules(), cluster.kinds()), ({"disk-nearly-full"}, []))
        self.probe(10, free_bytes=200 << 20)
        self.assertEqual(cluster.titles(), ["CRITICAL: The disk of node 1 is running out of space."])
        self.assertIn("200 MiB are free", cluster.received[0][1].body)
        self.probe(60, free_bytes=4 * GIB)
        self.assertEqual(cluster.said(), "[warning] The disk of node 1 may soon be full. 4 GiB are free.")
        self.assertEqual(cluster.kinds(), ["failure"])
        self.probe(45)
        self.assertEqual(cluster.kinds(), ["failure", "success"])
        self.assertEqual(len(list(cluster.folds.incidents.between(None, None))), 1)

    def test_a_disk_that_stays_near_the_limit_sends_one_message_also_across_a_restart(self) -> None:
        for _ in range(2):
            self.probe(10, node=2, free_bytes=250 << 20, total_bytes=GIB)
            self.cluster.revive(2)
            self.probe(50, node=2, free_bytes=290 << 20, total_bytes=GIB)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_a_trend_that_has_stopped_is_a_warning_within_2_minutes_and_ends_after_an_hour(self) -> None:
        for free_gib in range(45, 20, -3):
            self.probe(10, free_bytes=free_gib * GIB)
        self.probe(110, free_bytes=21 * GIB)
        self.assertEqual(self.cluster.kinds(), ["failure", "info"])
        self.assertEqual([each.severity for each in self.cluster.incidents.open_incidents()], ["warning"])
        self.cluster.pause_daemon(3_600)
        self.probe(45, free_bytes=21 * GIB)
        self.assertEqual((self.cluster.incidents.open_incidents(), len(self.cluster.received)), ([], 2))

    def test_a_quick_loss_pages_when_it_has_lasted_for_2_minutes(self) -> None:
        for second in range(0, 140, 5):
            self.probe(5, free_bytes=55 * GIB - second * 150_000_000)
        self.assertEqual(self.cluster.kinds(), ["failure"])
        self.assertRegex(self.cluster.received[0][1].body, "enough for about [45] min")

    def test_a_configured_share_counts_even_if_it_equals_the_default(self) -> None:
        self.cluster = NotifiedCluster(thresholds=Thresholds({"disk-nearly-full": {"percent": 5}}))
        self.probe(3, free_bytes=150 * GIB, total_bytes=8_192 * GIB)
        self.assertEqual(self.cluster.rules(), {"disk-nearly-full"})

    def test_a_long_compaction_pages_nobody_and_its_warning_ends_when_the_space_returns(self) -> None:
        for free_gib in range(30, 21, -1):
            self.probe(10, free_bytes=free_gib * GIB)
        self.assertEqual(self.cluster.rules(), {"disk-nearly-full"})
        self.probe(60, free_bytes=29 * GIB)
        self.assertEqual((self.cluster.incidents.open_incidents(), self.cluster.kinds()), ([], []))

    def test_the_default_share_has_a_limit_in_bytes(self) -> None:
        self.probe(3, free_bytes=750 * GIB, total_bytes=16_384 * GIB)
        self.assertEqual(self.cluster.said(), ALL_UP)
        self.probe(3, free_bytes=90 * GIB, total_bytes=16_384 * GIB)
        self.assertEqual(self.cluster.rules(), {"disk-nearly-full"})

    def test_the_advice_for_a_full_disk_names_inodes_and_quotas(self) -> None:
        self.probe(6, "DiskProbeFailed", full=True)
        self.assertRegex(self.cluster.received[0][1].body, "space.*inodes.*quotas")

    def test_an_error_of_the_device_is_critical_from_the_first_probe_on(self) -> None:
        self.probe(8, "DiskProbeFailed", full=False, error="Read-only file system (os error 30)")
        self.assertEqual((self.cluster.kinds(), self.cluster.reasons()), (["failure"], {"failing": 12}))
        self.assertIn("'Read-only file system (os error 30)'", self.cluster.received[0][1].body)

    def test_a_read_only_directory_is_a_wrong_one_if_writes_go_on(self) -> None:
        for _ in range(8):
            self.probe(1, "DiskProbeFailed", full=False, error="Read-only file system")
            self.cluster.write(1, 1, 2, 3)
        self.probe(40, "DiskProbeFailed", full=False, error="Read-only file system")
        self.assertEqual((self.cluster.rules(), self.cluster.kinds()), ({"probe-failing"}, []))

    def test_an_error_beside_writes_does_not_say_that_they_have_failed(self) -> None:
        self.probe(1)
        for _ in range(8):
            self.probe(1, "DiskProbeFailed", full=False, error="Too many open files")
            self.cluster.write(1, 1, 2, 3)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 1 can't write new files to its disk."])
        [incident] = self.cluster.folds.incidents.between(None, None)
        self.assertFalse(incident.impact.has_failed_writes)

    def probe_slowly(self, seconds: int, times: int) -> None:
        for _ in range(times):
            for second in range(1, seconds + 1):
                self.probe(1, "DiskProbePending", ms=second * 1_000)
            self.probe(1, ms=seconds * 1_000)

    def test_slow_probes_of_an_idle_node_count_like_slow_fsyncs(self) -> None:
        self.probe_slowly(4, times=1)
        self.probe(15)
        self.assertEqual(self.cluster.rules(), set())
        self.probe_slowly(4, times=4)
        self.assertEqual(self.cluster.said(), "[warning] fsync is slow on node 1.")
        self.probe(15)
        self.assertIn(ALL_UP, self.cluster.said())

    def test_probes_that_keep_taking_eight_seconds_page(self) -> None:
        self.probe_slowly(8, times=5)
        self.assertEqual(self.cluster.kinds()[0], "failure")

    def test_a_foreseen_full_disk_pages_again_even_if_no_shard_needs_it(self) -> None:
        self.probe(10, node=2, free_bytes=200 << 20)
        self.probe(60, "DiskProbeFailed", node=2, full=True)
        self.assertEqual(self.cluster.kinds(), ["failure", "failure"])
        self.assertEqual(self.cluster.titles()[1], "CRITICAL: The disk of node 2 is full.")
