"""The judgement of a run that ends now, by a daemon that can wait."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.checks import LiveCheck, has_passed
from tests.support.sim.daemon import Simulation
from vizd.sim.scenarios.probes import report_probes_and_counters
from vizd.web.endpoints import check

FOR_MS = 300_000


class WaitingTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.simulation = simulation = Simulation("healthy", rate=40, tick_ms=250, nodes=3, shards=3)
        self.addCleanup(simulation.end)
        self.parts = simulation.cluster.parts
        self.membership = self.parts.membership
        self.parts.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report_probes_and_counters)
        simulation.run(35)
        self.leader = self.parts.groups[0].leader
        self.engine = next(engine for engine in self.parts.engines_of(self.leader) if not engine.is_busy)

    def said(self, live: LiveCheck) -> str:
        result = live.wait()
        return " ".join([*(problem["rule"] for problem in result["problems"]), *result["doubts"]])

    def test_a_healthy_run_passes_when_a_fault_of_its_last_seconds_would_have_shown(self) -> None:
        live = LiveCheck(self.simulation, "expect_nodes=3")
        self.assertTrue(has_passed(live.wait()))
        self.assertTrue(7 <= live.waited_s <= 9, live.waited_s)

    def test_a_flush_is_awaited_until_it_finishes(self) -> None:
        self.engine.flush_slowly(20_000)
        live = LiveCheck(self.simulation.run(1))
        self.assertEqual(self.said(live), "")
        self.assertGreater(live.waited_s, 15)
        self.assertIn(f"A flush of shard {self.engine.shard} on node-{self.leader} has not finished.", live.pending)

    def test_a_flush_that_fails_is_a_problem_and_one_that_is_left_a_doubt(self) -> None:
        self.engine.fail_flush(FOR_MS)
        self.simulation.run(1)
        patch = self.patch(check, "MAX_WAIT_MS", 10_000)
        self.assertRegex(self.said(LiveCheck(self.simulation)), r"^After .*: A flush of .* has not finished\.$")
        patch.restore()
        self.assertEqual(self.said(LiveCheck(self.simulation.run(25))), "flush-unfinished")

    def test_a_case_that_becomes_a_finding_fails_and_one_that_ends_does_not(self) -> None:
        self.engine.stall(2_000, max_writes=1)
        self.assertEqual(self.said(LiveCheck(self.simulation.run(1.5))), "")
        self.membership.fill_disk(self.leader, FOR_MS)
        self.assertIn("disk-full", self.said(LiveCheck(self.simulation.run(1.5))))

    def test_a_disk_that_has_just_begun_to_hang_does_not_pass(self) -> None:
        self.membership.hang_disk(self.leader % 3 + 1, FOR_MS)
        self.assertIn("disk-hanging", self.said(LiveCheck(self.simulation.run(1.5))))

    def test_a_partition_that_swim_reports_only_after_the_end_is_a_doubt(self) -> None:
        self.membership.partition_network({self.leader % 3 + 1}, FOR_MS)
        self.assertIn("may have begun just before the end", self.said(LiveCheck(self.simulation.run(0.25))))

    def test_a_write_that_may_be_lost_is_awaited(self) -> None:
        self.engine.write_counter.lose_write()
        self.assertEqual(self.said(LiveCheck(self.simulation.run(13))), "writes-lost")

    def test_an_election_after_an_allowed_crash_is_awaited(self) -> None:
        self.membership.crash(self.leader, 500)
        live = LiveCheck(self.simulation.run(0.75), "allow=node-dead")
        self.assertEqual(self.said(live), "")
        self.assertEqual([problem["rule"] for problem in live.wait()["tolerated"]], ["crash"])

    def test_an_outage_after_allowed_crashes_fails(self) -> None:
        for node in (1, 2):
            self.membership.crash(node, FOR_MS)
        self.assertIn("shard-", self.said(LiveCheck(self.simulation.run(0.5), "allow=node-dead")))

    def test_what_begins_after_the_end_does_not_count(self) -> None:
        live = LiveCheck(self.simulation)
        for _ in range(12):
            self.simulation.run(0.25)
            live.advance()
        self.membership.crash(self.leader, FOR_MS)
        self.membership.fill_disk(self.leader % 3 + 1, FOR_MS)
        self.assertEqual(self.said(live), "")

    def test_a_node_that_sends_nothing_after_the_end_is_a_doubt_even_if_its_absence_is_allowed(self) -> None:
        follower = self.leader % 3 + 1
        self.membership.freeze(follower, FOR_MS)
        live = LiveCheck(self.simulation.run(0.25), "allow=node-dead")
        self.assertIn(f"At the end, no data comes from node {follower}.", self.said(live))


class MissedWritesTests(SynchronousTestCase):
    def test_a_replica_that_is_back_with_too_few_writes_is_awaited(self) -> None:
        simulation = Simulation("missed-writes", rate=40, tick_ms=250, nodes=3, shards=3)
        self.addCleanup(simulation.end)
        self.assertEqual(simulation.run(48).folds.insight.findings(), [])
        live = LiveCheck(simulation)
        self.assertEqual({problem["rule"] for problem in live.wait()["problems"]}, {"writes-missed"})
        self.assertIn("has missed are not applied yet.", " ".join(live.pending))
