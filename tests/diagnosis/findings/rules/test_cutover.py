"""Tests of ``vizd.diagnosis.findings.rules.cutover``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests, restated
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.folds.windows import mark


class CutoverWithoutSnapshotTests(RuleTests):
    """A shard that is cut over before its snapshot is done."""

    rule = "cutover-without-snapshot"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)

    def move(self, *kinds: str, shard: int = 7, node: int = 1) -> None:
        """Let a node report these steps of a move, each in its own window."""
        for kind in kinds:
            self.happen([window_event(f"Shard.{kind}", node, shard=shard)], mark(node, events=1))

    def test_it_opens_after_a_cutover_without_a_snapshot_and_closes_when_the_shard_moves_again(self) -> None:
        for first_steps in (("Plan",), ("Plan", "SnapshotStart"), ("SnapshotStart",)):
            for kind in ("Plan", "SnapshotStart", "SnapshotDone"):
                self.setUp()
                self.move(*first_steps, "Cutover")
                self.wait(1_900)
                self.assertNothing()
                self.wait(150)
                finding = self.one()
                self.assertEqual((finding.severity, finding.subject), ("critical", {"shard": 7}))
                self.assertEqual(finding.detail, "Shard 7 was cut over before its snapshot was done.")
                self.assertEqual(finding.positions[0].end_ms, START_MS + 100)
                self.assertTrue(finding.conclusive)
                self.move(kind)
                self.assertClosed()

    def test_complete_moves_are_no_finding(self) -> None:
        for _ in range(3):
            self.move("Plan", "SnapshotStart", "SnapshotDone", "Cutover")
            self.wait(5_000)
        self.assertNothing()

    def test_a_snapshot_of_the_previous_move_does_not_count(self) -> None:
        self.move("Plan", "SnapshotStart", "SnapshotDone", "Plan", "Cutover")
        self.move("SnapshotDone", "SnapshotStart", "Cutover", shard=8)
        self.wait(3_000)
        self.assertEqual({finding.subject["shard"] for finding in self.open}, {7, 8})

    def test_a_second_report_of_a_cutover_is_ignored(self) -> None:
        self.move("Plan", "SnapshotStart", "SnapshotDone", "Cutover", "Cutover")
        self.move("Cutover", node=2)
        self.wait(3_000)
        self.assertNothing()

    def test_a_cutover_without_any_earlier_report_is_not_checked(self) -> None:
        self.move("Cutover")
        self.wait(3_000)
        self.assertNothing()

    def test_another_node_may_report_the_snapshot_shortly_after_the_cutover(self) -> None:
        self.move("Plan", "SnapshotStart", "Cutover")
        self.wait(1_500)
        self.move("SnapshotDone", node=2)
        self.wait(5_000)
        self.assertNothing()

    def test_the_late_steps_of_a_node_that_was_frozen_do_not_undo_the_snapshot(self) -> None:
        self.wait(2_000)
        old_plan = window_event("Shard.Plan", 2, shard=7, ts=self.folded.now_ms)
        self.wait(7_000)
        self.happen([window_event("Shard.SnapshotDone", 1, shard=7, ts=self.folded.now_ms)], mark(1, events=1))
        self.happen([old_plan], mark(2, events=1))
        self.happen([window_event("Shard.Cutover", 1, shard=7, ts=self.folded.now_ms)], mark(1, events=1))
        self.wait(3_000)
        self.assertNothing()

    def test_a_restated_cutover_is_ignored(self) -> None:
        self.move("Plan")
        self.happen([window_event("Shard.Cutover", shard=7)], restated(1, 1))
        self.wait(5_000)
        self.assertNothing()

    def test_it_is_inconclusive_if_its_reporters_have_lost_events_since_the_move_began(self) -> None:
        self.move("Plan")
        self.happen([], mark(1, lost=1))
        self.move("Cutover", node=2)
        self.wait(3_000)
        self.assertFalse(self.one().conclusive)

    def test_a_move_is_not_checked_if_its_reporter_has_ended_while_the_daemon_was_stopped(self) -> None:
        for incarnation, finding_count in ((1, 1), (2, 0)):
            self.setUp()
            self.move("Plan")
            self.folded.now_ms += 20_000
            self.connect(1, incarnation=incarnation)
            self.move("Cutover", node=2)
            self.wait(3_000)
            self.assertEqual(len(self.open), finding_count)

    def test_nor_if_another_replica_has_ended_then_which_may_have_become_the_leader(self) -> None:
        for incarnation, finding_count in ((1, 1), (2, 0)):
            self.setUp()
            self.connect(3)
            self.happen([window_event("Lsm.WritePressureUpdate", 3, owner=7, node=3)], mark(3, events=1))
            self.move("Plan")
            self.folded.now_ms += 20_000
            self.connect(1, 2)
            self.connect(3, incarnation=incarnation)
            self.move("Cutover", node=2)
            self.wait(3_000)
            self.assertEqual(len(self.open), finding_count)

    def test_it_closes_after_ten_minutes(self) -> None:
        self.move("Plan", "Cutover")
        self.wait(601_000)
        self.assertClosed()

    def test_without_moves_there_is_no_data(self) -> None:
        self.assertNoDataUntil([window_event("Shard.Plan", shard=7)])


class ShortRestartTests(SynchronousTestCase):
    """The cutover arrives after a restart of the daemon, before nodes 2 and 3 have reconnected."""

    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=1, leaders=[1])
        self.cluster.apply(15, 1, 2, 3)
        self.step("SnapshotStart", node=1)
        self.cluster.restart_daemon(has_log=True, after_s=3)
        self.cluster.reconnect(1)
        self.step("Cutover", node=1)
        self.cluster.wait(4)

    def step(self, kind: str, node: int) -> None:
        self.cluster.send(self.cluster.event(f"Shard.{kind}", node, shard=0))

    def has_finding(self) -> bool:
        self.cluster.apply(10, 1, 2, 3)
        return "cutover-without-snapshot" in self.cluster.rules()

    def test_it_is_checked_when_they_are_back(self) -> None:
        self.cluster.reconnect(2, 3)
        self.assertTrue(self.has_finding())

    def test_one_of_them_can_still_report_the_snapshot(self) -> None:
        self.cluster.reconnect(2, 3)
        self.step("SnapshotDone", node=2)
        self.assertFalse(self.has_finding())
        self.assertEqual(self.cluster.all_incidents(), [])

    def test_it_is_not_checked_if_one_of_them_has_ended_with_its_buffer(self) -> None:
        self.cluster.reconnect(3)
        self.cluster.start(2)
        self.assertFalse(self.has_finding())
