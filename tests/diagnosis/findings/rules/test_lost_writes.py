"""Tests of ``vizd.diagnosis.findings.rules.lost_writes``. The engine is that of shard 7 on node 1."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster


class LostWritesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = NotifiedCluster(leaders=[1])
        self.count(20)

    def count(self, seconds: int, begun: int = 100, ended: int = 100, overdue: int = 0) -> None:
        cluster = self.cluster
        for _ in range(seconds):
            events = [cluster.event("Lsm.Operations", 1, owner=7, node=1, writes_begun=begun, writes_ended=ended)]
            if overdue:
                events.append(cluster.event("Lsm.WritesOverdue", 1, owner=7, node=1, count=overdue))
            cluster.send(*events)
            cluster.wait(0.95)

    def fail_writes(self) -> None:
        self.count(3, begun=500, ended=0)
        self.count(2)
        self.count(3, overdue=500)

    def is_lost(self) -> bool:
        return any(each.impact.may_have_lost_data for each in self.cluster.folds.incidents.between(None, None))

    def test_a_short_burst_of_skipped_writes_pages_and_never_ends_as_a_success(self) -> None:
        self.fail_writes()
        self.count(180)
        self.assertEqual(self.cluster.titles()[0], "CRITICAL: Writes to shard 7 on node 1 began and never ended.")
        self.assertEqual(self.cluster.kinds(), ["failure", "info"])
        self.assertRegex(self.cluster.received[-1][1].body, r"shard 7 on node 1 from [\d:]+ UTC until [\d:]+ UTC")

    def test_writes_that_end_late_are_no_loss_even_if_that_takes_long(self) -> None:
        self.fail_writes()
        self.count(30, ended=150)
        self.count(30)
        self.assertFalse(self.is_lost())

    def hang_once(self) -> None:
        self.count(1, begun=1, ended=0)
        self.cluster.wait(4)
        self.count(1, begun=0, ended=0, overdue=1)

    def test_a_backlog_with_one_write_in_flight_is_no_loss(self) -> None:
        self.hang_once()
        self.count(40, begun=200, ended=200)
        self.count(1, ended=101)
        self.count(30)
        self.assertEqual(self.cluster.received, [])

    def test_the_usual_rate_of_a_new_engine_is_no_backlog(self) -> None:
        self.cluster = NotifiedCluster(leaders=[1])
        self.count(1, ended=99)
        self.count(1, overdue=1)
        self.count(25)
        self.assertTrue(self.is_lost())

    def test_a_write_that_is_still_open_after_the_backlog_is_lost(self) -> None:
        self.hang_once()
        self.count(20, begun=200, ended=200)
        self.count(20)
        self.assertTrue(self.is_lost())

    def test_a_loss_is_withdrawn_when_the_writes_end_after_all(self) -> None:
        self.hang_once()
        self.count(20)
        self.assertTrue(self.is_lost())
        self.count(1, ended=101)
        self.count(45)
        self.assertFalse(self.is_lost())
        self.assertEqual(self.cluster.kinds(), ["failure", "info", "success"])
        self.assertEqual(self.cluster.titles()[2], "ENDED: Writes to shard 7 on node 1 failed or hung.")
        # The id stays as it was when the incident opened.
        text, _, _ = self.cluster.received[2][1].body.partition("Incident: ")
        self.assertNotRegex(text, "lost|Read back")

    def test_writes_that_hang_are_no_loss_while_no_later_one_ends(self) -> None:
        self.count(1, ended=0)
        self.cluster.wait(4)
        self.count(1, begun=0, ended=0, overdue=100)
        self.cluster.wait(60)
        self.assertFalse(self.is_lost())

    def test_writes_that_are_always_in_flight_do_not_make_a_late_one_a_loss(self) -> None:
        self.count(1, begun=105)
        self.count(20)
        self.fail_writes()
        self.count(1, ended=1_600)
        self.count(30)
        self.assertFalse(self.is_lost())

    def test_the_counts_of_another_process_show_no_loss(self) -> None:
        self.fail_writes()
        self.count(2)
        self.cluster.revive(1)
        self.count(30)
        self.assertFalse(self.is_lost())

    def test_the_counts_show_no_loss_if_events_are_missing(self) -> None:
        self.fail_writes()
        self.cluster.send(marks=[self.cluster.mark(1, lost=1)])
        self.count(30)
        self.assertFalse(self.is_lost())
