"""Tests of ``storage.disks``: the verdict ``yes`` needs evidence, and the end of a batch job wakes nobody.

By default, a cluster has three nodes and 12 shards. ``write(20, 1, 2)`` lets nodes 1 and 2 store writes for 20 s.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from random import Random

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.sim.daemon import Simulation
from tests.support.sim.messages import Messages
from vizd.diagnosis.verdicts.stops.stop_judge import is_safe_to_end
from vizd.events.watchers import STAND_IN

ALL_LED = "All 3 nodes are up, all 12 shards have a leader."
ALL_UP = "All 3 nodes are up, all 12 shards take writes."


def placed(nodes: int, replicas: Mapping[int, Iterable[int]]) -> ScriptedCluster:
    """Return a cluster with these replicas of each shard. The first replica of a shard leads it."""
    cluster = ScriptedCluster(nodes, shards=0)
    for shard, (leader, *followers) in replicas.items():
        cluster.open_shards(leader, *followers, shards=[shard])
        cluster.send(cluster.election(leader, shard, 1))
    return cluster


def write(cluster: ScriptedCluster, seconds: int, replicas: Mapping[int, Iterable[int]]) -> None:
    """Store five writes a second on these replicas of each shard."""
    for _ in range(seconds):
        pairs = [(shard, node) for shard, nodes in replicas.items() for node in nodes] * 5
        cluster.send(*(cluster.event("Wal.Fsync", node, owner=shard, node=node, ms=1) for shard, node in pairs))
        # The window with the fsyncs has taken the rest of the second.
        cluster.wait(0.95)


class BatchJobTests(ScriptedTests):
    """Writes that end because the clients have stopped are no problem."""

    def test_writes_that_end_everywhere_are_not_known_until_the_cluster_counts_as_idle(self) -> None:
        cluster = self.cluster
        cluster.write(20, 1, 2, 3)
        cluster.wait(20)
        self.assertEqual(cluster.said(), ALL_LED)
        self.assertEqual(cluster.reasons(), {"quiet": 12})
        cluster.wait(110)
        self.assertEqual((cluster.said(), cluster.reasons(), cluster.rules()), (ALL_LED, {"majority": 12}, set()))
        cluster.write(1, 1, 2, 3)
        self.assertEqual(cluster.said(), ALL_UP)

    def test_a_shard_that_was_idle_before_takes_writes(self) -> None:
        self.cluster.write(20, 1, 2, 3, shards=range(8))
        self.cluster.wait(10)
        self.assertEqual(self.cluster.reasons(), {"quiet": 8, "majority": 4})

    def test_short_bursts_and_rare_writes_leave_no_doubt(self) -> None:
        cluster = self.cluster
        rng = Random(1)
        for second in range(600):
            has_bursts = second < 200
            if has_bursts and second % 20 < 5:
                cluster.write(1, 1, 2, 3)
            elif not has_bursts and rng.random() < 0.6:
                cluster.write(1, 1, 2, 3, shards=[rng.randrange(12)])
            else:
                cluster.wait(1)
            self.assertEqual(cluster.said(), ALL_UP, second)

    def test_a_job_on_one_shard_may_end_while_another_shard_goes_on(self) -> None:
        replicas = {0: (1, 2, 3), 1: (4, 5, 1)}
        cluster = placed(5, replicas)
        write(cluster, 20, replicas)
        write(cluster, 20, {1: replicas[1]})
        self.assertEqual(cluster.reasons(), {"quiet": 1, "majority": 1})
        self.assertEqual(cluster.said(), "All 5 nodes are up, both shards have a leader.")
        write(cluster, 60, {1: replicas[1]})
        self.assertEqual((cluster.reasons(), cluster.rules()), ({"majority": 2}, set()))

    def test_a_job_may_end_on_nodes_that_share_no_shard_with_those_that_go_on(self) -> None:
        replicas = {0: (1, 2, 3), 1: (4, 5, 6)}
        cluster = placed(6, replicas)
        write(cluster, 20, replicas)
        write(cluster, 40, {1: replicas[1]})
        self.assertEqual((cluster.said(), cluster.rules()), ("All 6 nodes are up, both shards have a leader.", set()))

    def test_a_job_may_end_just_before_a_planned_restart(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.write(20, 1, 2, 3)
        cluster.wait(3)
        cluster.leave(2)
        cluster.wait(120)
        self.assertEqual(cluster.rules(), set())

    def test_a_job_may_end_long_after_a_death(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.kill(3)
        cluster.write(30, 1, 2)
        cluster.wait(120)
        self.assertEqual(cluster.said(), "[critical] Node 3 died. All shards have a leader.")
        self.assertEqual(cluster.one().impact.unknown_shards, 0)

    def test_fsyncs_that_the_publisher_has_dropped_are_no_pause(self) -> None:
        cluster = self.cluster
        cluster.write(20, 1, 2, 3)
        for _ in range(20):
            cluster.send(marks=[cluster.mark(node, lost=12) for node in cluster.nodes])
            cluster.wait(0.95)
        self.assertEqual(cluster.reasons(), {"majority": 12})

    def test_the_simulated_job_sends_no_message(self) -> None:
        simulation = Simulation("batch-job", 100, tick_ms=500, shards=6)
        messages = Messages(simulation.folds)
        reasons = set()
        for second in range(260):
            simulation.run(1)
            messages.deliver(second * 1_000)
            reasons.update(status.writes_reason for status in simulation.folds.cluster.statuses.shards.values())
        simulation.end()
        self.assertIn("quiet", reasons)
        self.assertEqual((simulation.told, messages.received), ([], []))


class HangingDiskTests(ScriptedTests):
    """Writes that end only on some nodes show that these nodes store nothing."""

    def test_a_majority_that_stops_while_another_node_shows_a_fault_is_at_risk(self) -> None:
        replicas = {0: (1, 2, 3), 1: (4, 5, 1), 2: (3, 4, 2)}
        cluster = placed(5, replicas)
        write(cluster, 20, replicas)
        # The leader of shard 1 goes on writing, which shows that its follower, node 1, misses writes.
        write(cluster, 20, {1: (4, 5)})
        self.assertEqual(
            cluster.said(),
            "[critical] Fsyncs have stopped on nodes 1, 2 and 3."
            " Their disks may hang, or they do not follow their leaders. 2 shards probably take no writes.",
        )
        write(cluster, 120, {1: (4, 5)})
        self.assertEqual(cluster.statuses.shards_at_risk, {0, 2})
        write(cluster, 4, replicas)
        self.assertEqual(cluster.reasons(), {"majority": 3})

    def test_a_pause_is_compared_with_the_loss_of_a_leader_and_not_with_the_end_of_the_wait(self) -> None:
        replicas = {0: (1, 2, 3), 1: (4, 1, 2)}
        cluster = placed(4, replicas)
        write(cluster, 20, {0: replicas[0]})
        cluster.wait(5)
        cluster.send(cluster.event("Raft.StepDown", 4, shard=1, term=1))
        cluster.wait(10)
        self.assertEqual(cluster.reasons(), {"stalled": 1, "no-leader": 1})

    def test_followers_that_store_other_shards_but_not_this_one_are_no_majority(self) -> None:
        replicas = {0: (1, 2, 3), 1: (1, 2, 3)}
        cluster = placed(3, replicas)
        write(cluster, 20, replicas)
        write(cluster, 15, {0: (1, 2), 1: (1, 2, 3)})
        self.assertEqual(cluster.reasons(), {"majority": 2})
        write(cluster, 22, {0: (1,), 1: (1, 2, 3)})
        self.assertEqual(cluster.reasons(), {"stalled": 1, "majority": 1})
        self.assertEqual(cluster.statuses.shards_at_risk, {0})
        self.assertEqual(cluster.said(), "[critical] Shard 0 probably takes no writes.")
        write(cluster, 4, replicas)
        self.assertEqual(cluster.reasons(), {"majority": 2})

    def test_a_node_whose_shards_have_lost_their_majority_is_not_blamed(self) -> None:
        replicas = {0: (1, 2, 3), 1: (4, 5, 6)}
        cluster = placed(6, replicas)
        write(cluster, 20, replicas)
        cluster.kill(2, 3)
        write(cluster, 30, {1: replicas[1]})
        self.assertEqual(cluster.said(), "[critical] Nodes 2 and 3 died. 1 shard takes no writes.")
        self.assertNotIn("fsync-stopped", cluster.rules())


class FirstFsyncTests(SynchronousTestCase):
    """Node 3 has never reported an fsync. The daemon has started without its log, and each node leads a shard."""

    def setUp(self) -> None:
        cluster = self.cluster = NotifiedCluster(shards=3)
        cluster.restart_daemon(has_log=False)
        for node in cluster.nodes:
            cluster.resume(node)
        cluster.open_shards(1, 2)
        cluster.send(*(cluster.election(shard + 1, shard, 1) for shard in cluster.shards), restated=True)
        cluster.wait(2)

    def write_without_node_3(self) -> None:
        self.cluster.write(20, 1, 2, shards=[0, 1])

    def test_it_gets_a_warning_that_stays_when_the_others_go_idle_and_no_page(self) -> None:
        self.cluster.open_shards(3)
        self.write_without_node_3()
        self.cluster.wait(100)
        self.assertRegex(self.cluster.said(), r"^\[warning\] Fsyncs have stopped on node 3\.")
        self.assertEqual((self.cluster.kinds(), self.cluster.reasons()), ([], {"majority": 3}))

    def test_its_first_fsync_or_applied_write_ends_the_warning(self) -> None:
        for work in (ScriptedCluster.write, ScriptedCluster.apply):
            self.setUp()
            self.cluster.open_shards(3)
            self.write_without_node_3()
            work(self.cluster, 3, 1, 2, 3)
            self.assertEqual(self.cluster.rules(), {"fsync-stopped"})
            self.assertIsNone(self.cluster.incidents.summary().severity)

    def test_after_its_first_fsync_an_applied_write_ends_no_warning(self) -> None:
        self.cluster.open_shards(3)
        self.cluster.write(1, 1, 2, 3)
        self.write_without_node_3()
        self.cluster.apply(3, 1, 2, 3)
        self.assertIn("fsync-stopped", {each.rule for each in self.cluster.folds.insight.open_findings()})

    def test_no_advice_counts_on_it(self) -> None:
        self.cluster.open_shards(3)
        self.write_without_node_3()
        self.assertFalse(is_safe_to_end(self.cluster.folds.cluster, 2))

    def test_it_gets_none_if_it_has_sent_no_storage_event(self) -> None:
        self.write_without_node_3()
        self.assertEqual(self.cluster.rules(), set())

    def test_it_gets_none_if_it_has_not_opened_the_shards_that_write(self) -> None:
        self.cluster.open_shards(3, shards=[2])
        self.write_without_node_3()
        self.assertEqual(self.cluster.rules(), set())

    def test_it_gets_none_while_it_is_starting(self) -> None:
        self.cluster.start(3)
        self.cluster.open_shards(3)
        self.cluster.write(55, 1, 2, shards=[0, 1])
        self.assertNotIn("fsync-stopped", self.cluster.rules())

    def test_it_gets_none_if_it_is_watched(self) -> None:
        cluster = self.cluster
        stand_in = replace(cluster.mark(3).publisher, incarnation=STAND_IN)
        cluster.send(marks=[cluster.mark(3, publisher=stand_in, connected=True, last_seq=500)])
        cluster.wait(70)
        opened = [cluster.event("Watch.Follows", 3, owner=shard, node=3) for shard in (0, 1)]
        cluster.send(*opened, publisher=stand_in)
        self.write_without_node_3()
        self.assertEqual(cluster.statuses.shards[0].replicas, (1, 2, 3))
        self.assertNotIn("fsync-stopped", cluster.rules())

    def test_it_gets_none_if_the_writes_do_not_get_through(self) -> None:
        self.cluster.open_shards(3)
        self.cluster.write(20, 1, shards=[0])
        self.assertEqual(self.cluster.rules(), set())


class IgnoredElectionTests(ScriptedTests):
    """A leader that a candidate reaches, and that does not step down, is blocked."""

    def setUp(self) -> None:
        self.cluster = ScriptedCluster(leaders=[1])
        self.cluster.report("Alive", (1, 2, 3), by=(1, 2, 3))
        self.cluster.wait(30)

    def request_votes(self, term: int = 2) -> None:
        """Let node 2 begin an election in shard 0."""
        self.cluster.send(self.cluster.event("Raft.VoteReq", 2, shard=0, term=term, **{"from": 2}))

    def assert_never_stalled(self) -> None:
        for _ in range(20):
            self.cluster.wait(1)
            self.assertNotIn("stalled", self.cluster.reasons())

    def test_the_shard_is_stalled_until_the_next_leader(self) -> None:
        cluster = self.cluster
        self.request_votes()
        cluster.wait(2)
        self.assertEqual(cluster.reasons(), {"majority": 12})
        cluster.wait(2)
        self.assertEqual(cluster.statuses.shards_at_risk, {0})
        detail = cluster.statuses.shards[0].writes_detail
        self.assertEqual(detail, "Its leader, node 1, does not react to a new election.")
        cluster.send(cluster.election(2, 0, 2))
        self.assertEqual(cluster.reasons(), {"majority": 12})

    def test_a_leader_that_stores_a_write_works(self) -> None:
        self.request_votes()
        self.cluster.write(1, 1, 2, 3, shards=[0])
        self.assert_never_stalled()

    def test_a_candidate_that_is_cut_off_proves_nothing_even_after_it_is_back(self) -> None:
        self.request_votes()
        self.cluster.wait(1)
        self.cluster.report("Suspect", [2], by=[1])
        self.assert_never_stalled()
        self.cluster.report("Alive", [2], by=[1])
        self.assert_never_stalled()

    def test_a_late_request_of_the_leaders_own_term_proves_nothing(self) -> None:
        self.request_votes(term=1)
        self.assert_never_stalled()

    def test_without_swim_the_candidate_may_be_cut_off(self) -> None:
        self.cluster = ScriptedCluster(leaders=[1])
        self.request_votes()
        self.assert_never_stalled()


class OverloadTests(ScriptedTests):
    """Fsyncs that wait or are dropped at a node say nothing about its disk."""

    def setUp(self) -> None:
        super().setUp()
        self.cluster.write(20, 1, 2, 3)

    def assert_only_overload(self) -> None:
        self.assertEqual(self.cluster.reasons(), {"majority": 12})
        self.assertEqual(self.cluster.rules(), {"daemon-late"})
        self.assertRegex(self.cluster.said(), r"^\[warning\] The daemon is overloaded\.")

    def test_nodes_whose_fsyncs_wait_are_not_stalled(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(node, is_waiting=True) for node in (2, 3)])
        cluster.write(30, 1)
        self.assert_only_overload()

    def test_a_cluster_that_waits_is_not_quiet_and_its_clocks_are_not_wrong(self) -> None:
        cluster = self.cluster
        for _ in range(30):
            cluster.send(marks=[cluster.mark(1, is_waiting=True, skew_ms=-4_000, lost=1_000)])
            cluster.send(marks=[cluster.mark(node, is_waiting=True) for node in (2, 3)])
            cluster.wait(0.9)
        self.assert_only_overload()

    def test_the_old_fsyncs_of_a_waiting_leader_are_not_expected_of_its_followers(self) -> None:
        cluster = self.cluster
        for _ in range(15):
            fsyncs = [cluster.event("Wal.Fsync", 1, owner=shard, node=1, ms=1) for shard in cluster.shards]
            cluster.send(*fsyncs, is_waiting=True)
            cluster.wait(0.95)
        self.assertNotIn("stalled", cluster.reasons())

    def test_nodes_that_drop_their_fsyncs_are_not_stalled(self) -> None:
        cluster = self.cluster
        for _ in range(30):
            cluster.send(marks=[cluster.mark(node, lost=12) for node in (2, 3)])
            cluster.write(1, 1)
        self.assertEqual((cluster.reasons(), cluster.rules()), ({"majority": 12}, {"node-lossy"}))

    def test_followers_that_lag_have_that_much_longer_to_report_fsyncs(self) -> None:
        cluster = self.cluster
        # The cluster becomes idle. Then the messages of both followers start to take 10 s longer.
        cluster.wait(130)
        cluster.send(marks=[cluster.mark(node, skew_ms=skew_ms) for node in (2, 3) for skew_ms in (0, -10_000)])
        cluster.write(12, 1)
        self.assertNotIn("stalled", cluster.reasons())
        cluster.write(6, 1)
        self.assertEqual(cluster.reasons(), {"stalled": 12})

    def test_a_disk_that_hangs_is_noticed_after_the_wait(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(node, is_waiting=True) for node in (2, 3)])
        cluster.write(10, 1)
        cluster.send(marks=[cluster.mark(node) for node in (2, 3)])
        cluster.write(9, 1)
        self.assertEqual(cluster.reasons(), {"stalled": 12})

    def test_a_daemon_that_was_late_and_then_makes_nodes_wait_is_overloaded(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(node, skew_ms=skew_ms) for node in (1, 2, 3) for skew_ms in (0, -4_000)])
        cluster.write(6, 1, 2, 3)
        self.assertIn("4 s late", cluster.said())
        cluster.send(marks=[cluster.mark(node, is_waiting=True) for node in (1, 2, 3)])
        cluster.wait(12)
        self.assert_only_overload()

    def test_a_short_pause_does_not_end_an_overload_and_bursts_start_none(self) -> None:
        cluster = self.cluster
        for waiting_s, rules in ((1, set()), (1, set()), (1, set()), (6, {"daemon-late"})):
            cluster.send(marks=[cluster.mark(1, is_waiting=True)])
            cluster.wait(waiting_s)
            cluster.send(marks=[cluster.mark(1)])
            cluster.wait(1.9)
            self.assertEqual(cluster.rules(), rules)

    def test_a_loss_in_a_short_overload_is_reported(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(1, is_waiting=True, lost=5)])
        cluster.write(4, 1, 2, 3)
        self.assert_only_overload()
        cluster.write(10, 1, 2, 3)
        self.assertEqual(cluster.said(), ALL_UP)
