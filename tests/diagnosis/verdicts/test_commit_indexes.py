"""Which commit indexes of watched nodes end the reports of Swim. Node 1 leads, and node 3 is reported."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.watched_cluster import WatchedCluster
from vizd.diagnosis.verdicts.shards.commit_indexes import risen_after_ms


class ReportTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = WatchedCluster()
        self.cluster.commit(10, 1, 2, 3)

    def report(self) -> None:
        self.cluster.report("Suspect", [3], by=[1, 2])
        self.cluster.report("Confirm", [3], by=[1, 2])

    def assert_verdict(self, verdict: str) -> None:
        self.assertEqual(self.cluster.verdicts()[3], verdict)

    def test_an_index_that_rises_with_that_of_the_leader_ends_them(self) -> None:
        self.report()
        self.cluster.commit(10, 1, 2)
        self.assert_verdict("partitioned")
        self.cluster.commit(2, 1, 2, 3)
        self.assert_verdict("up")

    def test_one_write_to_an_idle_shard_is_enough(self) -> None:
        self.report()
        self.cluster.wait(30)
        self.cluster.commit(1, 1, 2, 3)
        self.assert_verdict("up")

    def test_equal_indexes_do_not(self) -> None:
        self.report()
        for _ in range(3):
            self.cluster.wait(10)
            self.cluster.report_index(self.cluster.index, 1, 2, 3)
        self.assert_verdict("partitioned")

    def test_a_rise_that_may_be_from_before_the_report_does_not(self) -> None:
        self.report()
        self.cluster.commit(1, 1, 2, 3)
        self.cluster.commit(10, 1, 2)
        self.assert_verdict("partitioned")

    def test_the_first_answer_after_a_break_can_show_an_old_rise(self) -> None:
        reports = ((10_000, 7), (60_000, 8))
        self.assertEqual(risen_after_ms(reports, 60_000, polled_since_ms=0), 55_000)
        self.assertEqual(risen_after_ms(reports, 60_000, polled_since_ms=60_000), 10_000)

    def test_a_follower_that_catches_up_without_a_rise_of_the_leader_does_not(self) -> None:
        self.report()
        self.cluster.commit(5, 1, 2)
        self.cluster.wait(10)
        self.cluster.report_index(self.cluster.index, 3)
        self.assert_verdict("partitioned")

    def test_the_leader_may_publish(self) -> None:
        cluster = self.cluster
        cluster.publishing.add(1)
        cluster.start(1)
        cluster.send(cluster.election(1, shard=0, term=2))
        cluster.wait(30)
        self.report()
        cluster.wait(10)
        self.assert_verdict("partitioned")
        cluster.send(cluster.applied(1))
        cluster.commit(1, 2, 3)
        self.assert_verdict("up")
