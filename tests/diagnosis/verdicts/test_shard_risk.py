"""Tests of ``shard_risk`` and ``absent_nodes``: a shard in doubt is either at risk, or only unseen.

By default, a cluster has three nodes and 12 shards. ``write(20, 1, 2)`` lets nodes 1 and 2 store writes for 20 s.
"""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.eventlog.marks import INTERRUPTED

ALL_UP = "All 3 nodes are up, all 12 shards take writes."


def with_swim(cluster: ScriptedCluster) -> ScriptedCluster:
    """Let each node report all nodes as alive, and return the cluster."""
    cluster.report("Alive", cluster.nodes, cluster.nodes)
    return cluster


def at_risk(cluster: ScriptedCluster) -> int:
    """Return the number of shards that are at risk."""
    return len(cluster.statuses.shards_at_risk)


class WholeClusterTests(ScriptedTests):
    """No node sends data, so none is left to report the others."""

    def test_the_end_of_all_nodes_is_a_warning_after_2_s_and_critical_after_10_s(self) -> None:
        for nodes in (1, 3):
            cluster = with_swim(ScriptedCluster(nodes))
            cluster.close(*cluster.nodes)
            cluster.wait(2)
            self.assertRegex(cluster.said(), r"^\[warning\] .* 12 shards probably take no writes\.$")
            cluster.wait(7)
            self.assertEqual(cluster.one().severity, "warning")
            cluster.wait(2)
            self.assertEqual(cluster.one().severity, "critical")
            self.assertEqual((cluster.one().impact.shards, cluster.one().impact.unknown_shards), (0, 12))
            self.assertEqual(cluster.incidents.summary().shards["at_risk"], 12)

    def test_streams_that_are_back_within_a_second_are_no_risk(self) -> None:
        cluster = with_swim(self.cluster)
        for _ in range(20):
            cluster.write(5, 1, 2, 3)
            cluster.close(1, 2, 3)
            cluster.wait(0.8)
            self.assertEqual(at_risk(cluster), 0)
            cluster.reconnect(1, 2, 3)
        self.assertEqual(cluster.all_incidents(), [])
        self.assertNotIn("risk", {period.state for period in cluster.folds.availability.record.periods})

    def test_a_risk_goes_on_while_closed_streams_may_come_back(self) -> None:
        cluster = with_swim(self.cluster)
        cluster.write(15, 1, 2, 3)
        cluster.write(7, 1)
        self.assertEqual(cluster.reasons(), {"stalled": 12})
        cluster.close(1, 2, 3)
        for _ in range(6):
            self.assertEqual((at_risk(cluster), cluster.incidents.summary().severity), (12, "warning"))
            cluster.wait(0.5)

    def test_a_node_that_ends_after_each_start_is_critical_although_it_is_never_away_for_long(self) -> None:
        cluster = ScriptedCluster(1)
        severities = []
        for _ in range(3):
            cluster.close(1)
            cluster.wait(6)
            severities.append(cluster.incidents.summary().severity)
            cluster.start(1)
            cluster.wait(2)
        self.assertEqual(severities[:2], ["warning", "critical"])
        cluster.close(1)
        cluster.wait(6)
        self.assertEqual(
            (cluster.one().title, cluster.one().impact.unknown_shards), ("Node 1 is in a restart loop.", 12)
        )

    def test_the_silence_of_all_nodes_is_critical_even_without_known_shards(self) -> None:
        cluster = ScriptedCluster(shards=0)
        cluster.fall_silent(1, 2, 3)
        cluster.wait(11)
        self.assertRegex(cluster.said(), r"^\[critical\] Nodes 1, 2 and 3 send no data\.")

    def test_nodes_that_have_all_left_are_a_warning(self) -> None:
        self.cluster.leave(1, 2, 3)
        self.cluster.wait(120)
        self.assertEqual((self.cluster.said(), self.cluster.all_incidents()), ("[warning] All 3 nodes have left.", []))

    def test_after_a_restart_of_the_daemon_nodes_have_time_to_connect(self) -> None:
        cluster = self.cluster
        cluster.write(15, 1, 2, 3)
        cluster.close(1, 2, 3, end=INTERRUPTED)
        cluster.pause_daemon(600)
        for node in cluster.nodes:
            cluster.wait(3)
            self.assertEqual((at_risk(cluster), cluster.incidents.summary().severity), (0, None))
            cluster.reconnect(node)
        cluster.write(15, 1, 2, 3)
        self.assertEqual((cluster.said(), cluster.rules()), (ALL_UP, set()))

    def test_nodes_that_do_not_publish_are_not_missed_while_their_witness_may_reconnect(self) -> None:
        cluster = ScriptedCluster(1)
        cluster.report("Alive", [2, 3], [1])
        cluster.close(1, end=INTERRUPTED)
        cluster.wait(8)
        self.assertEqual((at_risk(cluster), cluster.incidents.summary().severity), (0, None))

    def test_nodes_that_do_not_connect_after_a_restart_of_the_daemon_are_critical(self) -> None:
        self.cluster.close(1, 2, 3, end=INTERRUPTED)
        self.cluster.wait(22)
        self.assertRegex(self.cluster.said(), r"^\[critical\] .* 12 shards probably take no writes\.$")

    def test_the_first_node_that_starts_again_does_not_speak_for_the_others(self) -> None:
        cluster = with_swim(self.cluster)
        cluster.close(1, 2, 3)
        cluster.wait(3)
        cluster.start(1)
        cluster.wait(60)
        self.assertEqual((at_risk(cluster), cluster.one().severity), (12, "critical"))

    def test_shards_that_the_new_processes_do_not_open_are_not_at_risk_for_long(self) -> None:
        cluster = self.cluster
        cluster.close(1, 2, 3)
        cluster.wait(20)
        cluster.start(1, 2, 3)
        cluster.wait(5)
        self.assertEqual((cluster.reasons(), at_risk(cluster)), ({"not-open": 12}, 12))
        cluster.wait(6)
        self.assertEqual((at_risk(cluster), cluster.incidents.summary().severity), (0, None))

    def test_a_shard_that_only_one_node_has_open_is_not_at_risk_for_long(self) -> None:
        cluster = self.cluster
        cluster.close(1, 2, 3)
        cluster.wait(20)
        cluster.start(1, 2, 3)
        cluster.open_shards(1)
        cluster.wait(11)
        self.assertEqual((cluster.reasons(), cluster.incidents.summary().severity), ({"partly-open": 12}, None))

    def test_a_busy_shard_whose_majority_restarts_is_at_risk_for_a_minute(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.apply(15, 1, 2, 3)
        cluster.close(1, 2)
        cluster.wait(1)
        cluster.start(1, 2)
        cluster.wait(55)
        self.assertEqual((cluster.reasons(), at_risk(cluster)), ({"partly-open": 12}, 12))
        cluster.wait(10)
        self.assertEqual(at_risk(cluster), 0)

    def test_a_short_gap_in_the_network_of_the_daemon_does_not_become_an_alarm_afterwards(self) -> None:
        cluster = self.cluster
        cluster.write(5, 1, 2, 3)
        cluster.fall_silent(1, 2, 3)
        cluster.wait(6)
        cluster.reconnect(1, 2, 3)
        cluster.wait(30)
        self.assertEqual(cluster.rules(), {"node-silent"})


class MajorityTests(ScriptedTests):
    """Two of the three nodes are in doubt, and one still sends data."""

    def test_a_majority_that_no_node_misses_is_only_unseen(self) -> None:
        cluster = with_swim(self.cluster)
        cluster.fall_silent(2, 3)
        cluster.wait(60)
        self.assertEqual(
            cluster.said(),
            "[warning] Nodes 2 and 3 send no data. No node reports them missing."
            " It is not known whether 12 shards take writes.",
        )

    def test_a_majority_that_the_others_miss_is_at_risk_from_its_last_message(self) -> None:
        cluster = with_swim(self.cluster)
        cluster.fall_silent(2, 3)
        cluster.report("Suspect", [2, 3], [1])
        cluster.wait(30)
        self.assertEqual(cluster.said(), "[critical] Nodes 2 and 3 do not answer. 12 shards probably take no writes.")
        # The last message came 5 s before the silence was noticed.
        self.assertApproximates(cluster.one().impact.unknown_ms, 35_000, 100)

    def test_without_swim_only_a_follower_that_stores_writes_speaks_for_the_others(self) -> None:
        cluster = ScriptedCluster(leaders=[2])
        cluster.close(2, 3)
        cluster.write(20, 1)
        self.assertEqual((at_risk(cluster), cluster.rules()), (0, {"node-silent", "node-missing"}))
        cluster.wait(15)
        self.assertEqual((at_risk(cluster), cluster.one().impact.unknown_shards), (12, 12))

    def test_a_node_that_swim_has_confirmed_before_is_not_missed_and_may_have_failed(self) -> None:
        cluster = with_swim(ScriptedCluster(leaders=[1]))
        for node in (2, 3):
            cluster.kill(node)
            cluster.start(node)
            cluster.report("Alive", cluster.nodes, [node])
            cluster.wait(60)
        cluster.close(2, 3)
        cluster.wait(11)
        self.assertEqual(at_risk(cluster), 12)

    def test_writes_that_end_with_the_streams_are_no_risk_while_swim_reaches_the_nodes(self) -> None:
        cluster = with_swim(self.cluster)
        cluster.write(15, 1, 2, 3)
        cluster.close(2, 3)
        cluster.wait(18)
        self.assertEqual((at_risk(cluster), cluster.one().severity), (0, "warning"))

    def test_a_doubt_that_a_quick_restart_leaves_is_no_risk(self) -> None:
        cluster = with_swim(ScriptedCluster(leaders=[1]))
        for node in (2, 3):
            cluster.close(node)
            cluster.report("Suspect", [node], [1])
            cluster.start(node)
            cluster.open_shards(node)
            cluster.wait(5)
        cluster.wait(60)
        self.assertEqual((cluster.reasons(), at_risk(cluster)), ({"majority-unseen": 12}, 0))

    def test_the_doubt_after_an_outage_is_a_risk_for_a_minute_if_swim_never_withdraws_it(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.kill(2, 3)
        cluster.wait(30)
        cluster.start(2, 3)
        cluster.open_shards(2, 3)
        cluster.wait(55)
        self.assertEqual(at_risk(cluster), 12)
        cluster.wait(6)
        self.assertEqual((cluster.reasons(), at_risk(cluster)), ({"majority-unseen": 12}, 0))


class RecoveryTests(ScriptedTests):
    """After an outage, a shard has to show that it takes writes."""

    def setUp(self) -> None:
        """Two followers were dead for 20 s, and one of them is back."""
        self.cluster = cluster = ScriptedCluster(leaders=[1])
        cluster.write(5, 1, 2, 3)
        cluster.kill(2, 3)
        cluster.wait(20)
        cluster.start(2)
        cluster.report("Alive", [2], [1])
        cluster.open_shards(2)

    def test_a_shard_takes_writes_when_a_majority_stores_them(self) -> None:
        self.assertEqual((self.cluster.reasons(), at_risk(self.cluster)), ({"recovering": 12}, 12))
        self.cluster.write(3, 1, 2)
        self.assertEqual(self.cluster.reasons(), {"majority": 12})

    def test_a_follower_that_catches_up_is_no_majority(self) -> None:
        # Node 2 has nine fsyncs for each one of its leader.
        self.cluster.write(15, 1, *[2] * 9)
        self.assertEqual(self.cluster.reasons(), {"recovering": 12})
        self.cluster.write(5, 1, 2)
        self.assertEqual(self.cluster.reasons(), {"majority": 12})

    def test_a_shard_without_clients_recovers_if_its_disks_store_other_writes(self) -> None:
        self.cluster.write(7, 1, 2, shards=[0])
        self.assertEqual(self.cluster.reasons(), {"majority": 12})

    def test_without_any_write_the_recovery_takes_six_seconds(self) -> None:
        self.cluster.wait(5)
        self.assertEqual(self.cluster.reasons(), {"recovering": 12})
        self.cluster.wait(2)
        self.assertEqual(self.cluster.reasons(), {"majority": 12})
