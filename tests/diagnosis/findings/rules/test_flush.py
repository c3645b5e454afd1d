"""Tests of ``vizd.diagnosis.findings.rules.flush``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.engine_cluster import EngineCluster
from tests.support.sim.messages import Messages
from vizd.diagnosis.incidents import condense


class FlushUnfinishedTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = EngineCluster()
        self.cluster.start_flush()

    def findings(self) -> list[bool]:
        """Return whether each finding is open."""
        return [each.open for each in self.cluster.folds.insight.findings() if each.rule == "flush-unfinished"]

    def keep_incident_open(self, seconds: int) -> None:
        """Let the disk of the node run out, which is critical and stops no writes."""
        for _ in range(seconds):
            self.cluster.send(self.cluster.event("Lsm.DiskProbe", 1, node=1, ms=1, free_bytes=1, total_bytes=1 << 30))
            self.cluster.wait(0.95)

    def test_it_is_critical_and_closes_if_the_flush_completes_after_all(self) -> None:
        self.cluster.talk(32)
        self.assertRegex(self.cluster.said(), r"^\[critical] A flush of shard 0 on node 1 did not finish\..* lost")
        self.cluster.complete_flush()
        self.assertEqual(self.findings(), [False])

    def test_only_its_own_completion_disproves_the_loss(self) -> None:
        for is_later_flush in False, True:
            self.setUp()
            self.cluster.talk(32)
            if is_later_flush:
                self.cluster.start_flush()
            self.cluster.complete_flush()
            self.cluster.talk(160)
            incident = self.cluster.one()
            self.assertEqual((incident.open, incident.impact.may_have_lost_data), (False, is_later_flush))
            about_loss = ("does not restore" in incident.rest, "Read back" in incident.advice[0].text)
            self.assertEqual(about_loss, (is_later_flush, is_later_flush))

    def test_a_long_incident_remembers_the_result_of_a_flush_whose_problem_it_has_dropped(self) -> None:
        self.patch(condense, "_KEPT_MS", 10_000)
        for is_lost in False, True:
            self.setUp()
            cluster = self.cluster
            cluster.talk(32)
            self.keep_incident_open(5)
            if is_lost:
                cluster.start_flush()
            cluster.complete_flush()
            self.keep_incident_open(160)
            self.assertEqual(cluster.one().impact.may_have_lost_data, is_lost)
            cluster.start_flush()
            self.keep_incident_open(32)
            cluster.complete_flush()
            self.keep_incident_open(2)
            self.assertEqual((cluster.one().open, cluster.one().impact.may_have_lost_data), (True, is_lost))

    def test_a_large_flush_has_more_time(self) -> None:
        self.cluster.complete_flush()
        self.cluster.start_flush(mib=64)
        self.cluster.talk(90)
        self.assertEqual(self.findings(), [])
        self.cluster.talk(6)
        self.assertEqual(self.findings(), [True])

    def test_flushes_that_overlap_are_no_failure(self) -> None:
        for writes in range(11, 31):
            self.cluster.start_flush(writes)
            self.cluster.talk(3)
            self.cluster.complete_flush(entries=writes - 1)
        self.cluster.start_flush(writes=30)
        self.cluster.complete_flush(entries=1)
        self.cluster.complete_flush(entries=1)
        self.cluster.talk(35)
        self.assertEqual(self.findings(), [])

    def test_a_restart_lost_events_or_a_move_explain_it(self) -> None:
        for explain in (
            lambda: self.cluster.start(1),
            lambda: self.cluster.talk(1, lost=1),
            lambda: self.cluster.send(self.cluster.event("Shard.Cutover", 2, shard=0)),
        ):
            self.setUp()
            explain()
            self.cluster.talk(40)
            self.assertEqual(self.findings(), [])

    def test_time_in_which_its_end_could_not_arrive_does_not_count(self) -> None:
        for delay in (
            lambda: (self.cluster.fall_silent(1), self.cluster.wait(40)),
            lambda: self.cluster.talk(40, is_waiting=True),
            lambda: self.cluster.pause_daemon(40),
        ):
            self.setUp()
            delay()
            self.cluster.talk(25)
            self.assertEqual(self.findings(), [])
            self.cluster.talk(10)
            self.assertEqual(self.findings(), [True])

    def test_a_later_flush_or_a_restart_is_no_all_clear(self) -> None:
        for end in (
            lambda: (self.cluster.start_flush(), self.cluster.complete_flush()),
            lambda: (self.cluster.start(1), self.cluster.open_shards(1), self.cluster.replace_leader(1, 2)),
        ):
            self.setUp()
            messages = Messages(self.cluster.folds)
            for second in range(0, 350, 10):
                self.cluster.talk(1)
                self.cluster.wait(9)
                messages.deliver(second * 1_000)
                if second == 70:
                    end()
            first, last = (message for _, message in messages.received)
            self.assertEqual((first.kind, last.kind), ("failure", "info"))
            self.assertIn("Writes may be lost.", last.body)
            self.assertIn("Writes may be lost.", self.cluster.said() + self.cluster.incidents.summary().also)

    def test_starts_without_an_end_are_no_progress_in_a_stall(self) -> None:
        for _ in range(10):
            self.cluster.start_flush()
            self.cluster.engine("Lsm.L0Stall", file_count=2, threshold=12)
            self.cluster.talk(2)
        self.assertIn("stall-without-compaction", self.cluster.rules())
