"""Tests of ``vizd.diagnosis.findings.rules.single_writes``. Node 1 leads all shards."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster


class SingleWriteTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = NotifiedCluster(leaders=[1])

    def fail_write(self) -> None:
        self.cluster.send(self.cluster.event("Lsm.WritesOverdue", 1, owner=7, node=1, count=1))

    def end_writes(self, seconds: int, shard: int = 7) -> None:
        for _ in range(seconds):
            self.cluster.send(self.cluster.event("Lsm.Operations", 1, owner=shard, node=1, writes_ended=1))
            self.cluster.wait(0.95)

    def test_an_engine_is_critical_from_an_overdue_write_until_one_of_its_writes_ends(self) -> None:
        self.fail_write()
        self.end_writes(100, shard=6)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Writes to shard 7 on node 1 fail or hang."])
        self.assertEqual(self.cluster.statuses.shards_at_risk, {7})
        self.end_writes(40)
        self.assertEqual(self.cluster.kinds(), ["failure", "success"])

    def test_successes_do_not_hide_frequent_failures(self) -> None:
        for _ in range(8):
            self.fail_write()
            self.end_writes(3)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_only_a_burst_that_has_all_overdue_writes_is_a_recovery_at_once(self) -> None:
        for _ in range(12):
            self.fail_write()
            self.cluster.wait(0.95)
        for begun, ended, is_open in (0, 11, True), (100, 120, True), (10, 22, False):
            counts = {"writes_begun": begun, "writes_ended": ended}
            self.cluster.send(self.cluster.event("Lsm.Operations", 1, owner=7, node=1, **counts))
            self.cluster.wait(0.5)
            open_rules = {finding.rule for finding in self.cluster.folds.insight.open_findings()}
            self.assertEqual("writes-overdue" in open_rules, is_open)

    def test_one_failure_among_successes_is_nothing_and_three_are_a_warning(self) -> None:
        for rules in (set(), set(), {"write-errors"}):
            self.fail_write()
            self.end_writes(60)
            self.assertEqual(self.cluster.rules(), rules)

    def test_lost_counters_wake_nobody(self) -> None:
        self.fail_write()
        self.cluster.send(marks=[self.cluster.mark(1, lost=5)])
        self.cluster.wait(30)
        self.assertEqual(self.cluster.kinds(), [])

    def test_one_error_in_a_thousand_writes_is_a_warning(self) -> None:
        self.cluster.answer(20, 1, writes_succeeded=999, writes_failed=1)
        self.assertEqual(self.cluster.said(), "[warning] Some writes have failed on node 1.")

    def test_a_leader_without_any_outcome_is_a_warning_while_other_nodes_serve_writes(self) -> None:
        for node, rules in ((3, set()), (1, {"writes-unanswered"})):
            for _ in range(15):
                self.cluster.answer(1, 2, writes_succeeded=1)
                self.cluster.answer(1, node, writes_unanswered=1)
            self.assertEqual(self.cluster.rules(), rules)
        impact = self.cluster.one().impact
        self.assertEqual((impact.may_have_failed_writes, impact.has_failed_writes), (True, False))
