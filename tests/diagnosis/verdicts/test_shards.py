"""Tests of ``vizd.diagnosis.verdicts.shards.shards`` and the modules that it uses: the verdict about each shard.

By default, a cluster has three nodes and 12 shards. Node 1 leads shard 0, node 2 leads shard 1, and so on in turn.
"""

from tests.support.folds.restored import Keyframes, fold
from tests.support.folds.scripted_cluster import HOUR_MS, ScriptedCluster, ScriptedTests
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.findings.thresholds_file import parse_thresholds
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore


class ShardTests(ScriptedTests):
    """The helpers of all tests in this module."""

    def leader(self, number: int = 1) -> tuple[str, str, int | None]:
        """Return the state of a shard, the reason, and the current or last leader."""
        status = self.cluster.statuses.shards[number]
        return status.state, status.reason, status.latest_leader

    def writes(self, number: int = 1) -> tuple[str, str]:
        """Return whether a shard takes writes, and the reason as a sentence."""
        status = self.cluster.statuses.shards[number]
        return status.writes, status.writes_detail


class LeaderTests(ShardTests):
    def test_the_leader_is_unknown_while_it_is_disconnected_and_after_a_restart(self) -> None:
        self.assertEqual((self.leader(), self.writes()), (("led", "elected", 2), ("yes", "")))
        self.cluster.close(2)
        self.assertEqual(self.leader(), ("unknown", "disconnected", 2))
        self.assertEqual(self.writes(), ("unknown", "Node 2 sends no data, and may lead it."))
        self.cluster.reconnect(2)
        self.assertEqual(self.leader(), ("led", "returned", 2))
        self.cluster.start(2)
        self.assertEqual(self.leader(), ("unknown", "restarted", 2))

    def test_a_shard_without_a_leader_is_forgotten_if_it_has_not_occurred_for_long(self) -> None:
        cluster = ScriptedCluster(shards=2, thresholds=Thresholds(forget_after_ms=60_000))
        cluster.send(cluster.event("Raft.StepDown", 1, shard=0, term=1))
        cluster.wait(50)
        self.assertEqual(sorted(cluster.statuses.shards), [0, 1])
        cluster.wait(130)
        self.assertEqual(sorted(cluster.statuses.shards), [1])

    def test_a_shard_has_no_leader_if_there_is_evidence_for_it(self) -> None:
        cluster = self.cluster = ScriptedCluster(5)
        cluster.send(cluster.event("Raft.StepDown", 1, shard=0, term=1))
        cluster.kill(2)
        cluster.leave(3)
        self.assertEqual(
            [self.leader(number) for number in range(3)],
            [("none", "stepped-down", 1), ("none", "dead", 2), ("none", "left", 3)],
        )

    def test_the_term_of_a_process_that_has_ended_does_not_outrank_a_new_election(self) -> None:
        cluster = self.cluster = ScriptedCluster(shards=2, leaders=[3])
        cluster.send(cluster.election(3, 1, 2))
        cluster.leave(3)
        cluster.close(1, 2)
        cluster.start(1, 2)
        cluster.open_shards(1, 2)
        cluster.send(cluster.election(1, 0, 1), cluster.election(1, 1, 1))
        cluster.wait(20)
        self.assertEqual([self.leader(0), self.leader(1)], [("led", "elected", 1)] * 2)
        self.assertEqual((cluster.reasons(), cluster.rules()), ({"majority": 2}, set()))
        state = [fragment for part in cluster.folds.projection.view().slices() for fragment in part.fragments]
        new_elections = [fragment for fragment in state if b'"LeaderElected","node":1' in fragment]
        self.assertEqual(len(new_elections), 2)

    def test_nodes_that_return_under_new_names_take_over_the_shards(self) -> None:
        cluster = self.cluster
        cluster.send(*(cluster.election(3, shard, 7) for shard in cluster.shards))
        cluster.wait(20)
        cluster.close(1, 2, 3)
        cluster.start(4, 5, 6)
        cluster.open_shards(4, 5, 6)
        cluster.replace_leader(3, 4, term=1)
        self.assertEqual(cluster.reasons(), {"majority": 12})
        self.assertEqual(set(cluster.statuses.replicas_by_shard().values()), {(4, 5, 6)})

    def test_a_later_election_in_a_lower_term_counts_when_the_process_of_the_higher_one_ends(self) -> None:
        cluster = self.cluster
        cluster.send(cluster.election(2, 1, 90))
        cluster.send(cluster.election(1, 1, 3), cluster.election(3, 1, 5, age_ms=5_000))
        self.assertEqual(self.leader(), ("led", "elected", 2))
        cluster.close(2)
        self.assertEqual(self.leader(), ("led", "elected", 1))

    def test_quiet_shards_stay_while_their_leader_is_away(self) -> None:
        cluster = ScriptedCluster(has_storage=False)
        cluster.wait(4_000)
        cluster.close(2)
        cluster.wait(31)
        self.assertEqual(cluster.reasons(), {"majority": 8, "leader-unseen": 4})

    def test_shards_beyond_the_limit_are_ignored_and_the_findings_count_as_truncated(self) -> None:
        self.assertFalse(self.cluster.folds.insight.truncated)
        self.patch(ShardStore, "MAX_SHARDS", 12)
        self.cluster.open_shards(1, shards=[99])
        self.assertEqual((len(self.cluster.statuses.shards), self.cluster.folds.insight.truncated), (12, True))


class WritesTests(ShardTests):
    def test_a_shard_without_a_majority_takes_no_writes_although_it_has_a_leader(self) -> None:
        for has_storage in (True, False):
            self.cluster = ScriptedCluster(leaders=[1], has_storage=has_storage)
            self.cluster.kill(2, 3)
            self.assertEqual((self.leader(), self.writes()[0]), (("led", "elected", 1), "no"))
            self.assertEqual(self.cluster.said(), "[critical] Nodes 2 and 3 died. 12 shards take no writes.")

    def test_nodes_that_have_left_still_count_for_the_majority(self) -> None:
        cluster = self.cluster = ScriptedCluster(leaders=[1])
        cluster.leave(2, 3)
        self.assertEqual(cluster.said(), "[critical] Nodes 2 and 3 have left. 12 shards take no writes.")
        self.assertEqual(self.writes(), ("no", "It has 1 of 3 replicas, and needs 2: nodes 2 and 3 are missing."))

    def test_forgotten_nodes_still_count_until_a_leader_is_elected_without_them(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.kill(2, 3)
        cluster.forget(2)
        cluster.forget(3)
        cluster.wait(10)
        self.assertEqual(cluster.reasons(), {"no-majority": 12})
        cluster.replace_leader(1, 1)
        self.assertEqual(cluster.said(), "Node 1 is up, all 12 shards take writes.")

    def test_an_election_without_the_replicas_that_are_dead_makes_the_verdict_unknown(self) -> None:
        self.cluster.kill(2, 3)
        self.cluster.wait(10)
        self.cluster.replace_leader(2, 1)
        self.assertEqual(self.cluster.reasons(), {"no-majority": 8, "majority-unseen": 4})

    def test_nodes_that_send_no_data_may_still_be_a_majority(self) -> None:
        self.cluster.fall_silent(2, 3)
        self.cluster.report("Confirm", [2, 3], [1])
        self.cluster.wait(30)
        self.assertEqual(self.cluster.reasons(), {"majority-unseen": 4, "leader-unseen": 8})

    def test_an_unreachable_node_is_no_majority_with_those_that_confirmed_it(self) -> None:
        self.cluster.kill(3)
        self.cluster.fall_silent(2)
        self.cluster.report("Confirm", [2], [1])
        self.assertEqual(self.cluster.reasons(), {"no-majority": 12})

    def test_the_doubt_about_a_leader_that_sends_no_data_reaches_the_summary(self) -> None:
        self.cluster.fall_silent(2)
        self.cluster.wait(30)
        self.assertEqual(
            self.cluster.said(),
            "[critical] Node 2 sends no data. It may still work. It is not known whether 4 shards take writes.",
        )

    def test_a_leader_on_the_smaller_side_is_in_doubt_unless_a_majority_is_seen_writing(self) -> None:
        self.cluster.partition([2], [1, 3])
        self.cluster.write(3, 2)
        self.assertEqual(self.writes(), ("unknown", "Its leader, node 2, may not reach a majority."))
        self.cluster.write(3, 1, 2)
        self.assertEqual(self.writes()[0], "yes")
        self.cluster.wait(4)
        self.assertEqual(self.writes()[0], "unknown")

    def test_a_restarted_replica_counts_when_it_has_shown_contact(self) -> None:
        cluster = self.cluster = ScriptedCluster(leaders=[1])
        cluster.kill(2, 3)
        cluster.start(2)
        self.assertEqual(self.writes()[0], "unknown")
        cluster.report("Alive", [2], [1])
        self.assertEqual(self.writes()[0], "yes")

    def test_a_node_that_restarts_in_a_partition_does_not_count_for_a_leader_that_has_not_seen_it(self) -> None:
        """Swim does not report the node again, and its new process reports nothing."""
        cluster = ScriptedCluster(leaders=[3])
        cluster.kill(2)
        cluster.partition([1], [3])
        cluster.start(2)
        cluster.open_shards(2)
        cluster.report("Alive", [2], by=[1])
        self.assertEqual(cluster.reasons(), {"majority-unseen": 12})
        cluster.report("Alive", [2], by=[3])
        self.assertEqual(cluster.reasons(), {"majority": 12})

    def test_shards_that_never_elect_a_leader_take_no_writes(self) -> None:
        cluster = ScriptedCluster(leaders=[])
        cluster.wait(14)
        self.assertEqual(cluster.said(), "All 3 nodes are up. It is not known whether 12 of 12 shards take writes.")
        cluster.wait(2)
        self.assertEqual(cluster.said(), "[critical] No shard has a leader. 12 shards take no writes.")

    def test_shards_that_store_writes_have_a_leader_that_was_not_reported(self) -> None:
        cluster = ScriptedCluster(leaders=[])
        cluster.write(30, 1, 2, 3)
        self.assertEqual((cluster.reasons(), cluster.told), ({"unreported": 12}, []))

    def test_a_shard_that_too_few_nodes_have_open_is_no_problem(self) -> None:
        self.cluster.open_shards(1, shards=[99])
        self.cluster.wait(60)
        self.assertEqual((self.cluster.reasons(), self.cluster.told), ({"majority": 12, "partly-open": 1}, []))

    def test_the_configured_time_for_an_election_is_used(self) -> None:
        cluster = ScriptedCluster(thresholds=parse_thresholds('{"shard-without-leader": {"after_s": 20}}'))
        cluster.kill(2)
        cluster.wait(18)
        self.assertEqual(cluster.said(), "[critical] Node 2 died. 4 shards have no leader yet.")
        cluster.wait(2)
        self.assertEqual(cluster.said(), "[critical] Node 2 died. 4 shards take no writes.")

    def test_a_node_whose_fsyncs_have_stopped_is_a_warning_and_no_part_of_a_majority(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.write(2, 1, 2, 3)
        cluster.write(7, 1, 3)
        self.assertRegex(cluster.said(), r"^\[warning\] Fsyncs have stopped on node 2\. Its disk may hang")
        self.assertEqual(cluster.reasons(), {"majority": 12})
        cluster.write(7, 1)
        self.assertEqual(cluster.reasons(), {"stalled": 12})
        cluster.write(2, 1, 2, 3)
        self.assertEqual(cluster.said(), "All 3 nodes are up, all 12 shards take writes.")
        self.assertEqual(cluster.steps()[-1], "Fsyncs continued on nodes 2 and 3.")

    def test_a_stall_is_forgotten_if_its_rule_is_disabled_at_a_restart(self) -> None:
        cluster = self.cluster
        for _ in range(30):
            cluster.send(cluster.event("Lsm.L0Stall", 2, node=2, owner=1, file_count=9, threshold=4))
            cluster.wait(1)
        self.assertEqual(cluster.statuses.shards[1].writes_reason, "stalled")
        keyframes = Keyframes(alone=True)
        keyframes.draw(cluster.windows[-1].position, cluster.folds)
        keyframes.make_all()
        restored, _ = keyframes.restored(parse_thresholds('{"stall-without-compaction": {"enabled": false}}'))
        cluster.send()
        fold(restored, cluster.windows[-1], HOUR_MS)
        self.assertEqual(restored.cluster.statuses.shards[1].writes_reason, "majority")


class ReplicaTests(ShardTests):
    def replicas(self) -> set[tuple[int, ...]]:
        """Return the different sets of replicas that the shards have."""
        return set(self.cluster.statuses.replicas_by_shard().values())

    def test_all_replicas_are_known_in_a_busy_cluster(self) -> None:
        cluster = self.cluster = ScriptedCluster(shards=1_024, has_storage=False)
        busy = [cluster.event("Wal.Fsync", 1, node=1, owner=0)] * 2_160
        quiet = [
            cluster.event("Lsm.WritePressureUpdate", node, node=node, owner=shard)
            for node in cluster.nodes
            for shard in cluster.shards
        ]
        cluster.send(*busy, *quiet)
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        self.assertEqual(self.replicas(), {(1, 2, 3)})
        self.assertEqual(
            cluster.effects(), ["1,024 shards have 2 of 3 replicas. If one more fails, they stop taking writes."]
        )

    def test_a_group_is_small_only_after_its_other_replicas_had_time_to_report(self) -> None:
        for seconds, reason in ((1, "majority-unseen"), (31, "no-majority")):
            cluster = ScriptedCluster(leaders=[1], has_storage=False)
            cluster.write(seconds, 1, 2)
            cluster.kill(2)
            self.assertEqual(cluster.reasons(), {reason: 12})

    def test_a_new_node_replaces_a_dead_one(self) -> None:
        cluster = self.cluster
        cluster.wait(20)
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        cluster.start(4)
        cluster.open_shards(4)
        self.assertEqual((self.replicas(), cluster.effects()), ({(1, 3, 4)}, []))

    def test_a_new_node_replaces_the_one_that_stops_reporting(self) -> None:
        cluster = self.cluster = ScriptedCluster(leaders=[1])
        cluster.wait(20)
        cluster.start(4)
        cluster.write(3, 1, 2, 3, 4)
        self.assertEqual(self.replicas(), {(1, 2, 3, 4)})
        cluster.write(20, 1, 3, 4)
        self.assertEqual((self.replicas(), cluster.told), ({(1, 3, 4)}, []))

    def test_a_group_grows_if_two_more_replicas_keep_reporting(self) -> None:
        cluster = self.cluster = ScriptedCluster(shards=2, leaders=[1])
        cluster.wait(20)
        cluster.start(4, 5)
        cluster.write(62, 1, 2, 3, 4, 5)
        cluster.kill(2, 3, 4)
        self.assertEqual(cluster.effects(), ["2 shards have 2 of 5 replicas and take no writes."])

    def test_a_replica_that_reports_only_other_shards_for_minutes_is_removed(self) -> None:
        cluster = self.cluster = ScriptedCluster(5, 2, leaders=[1])
        for _ in range(40):
            cluster.open_shards(1, 2, 3)
            cluster.open_shards(4, 5, shards=[0])
            cluster.wait(10)
        self.assertEqual(cluster.statuses.replicas_by_shard(), {0: (1, 2, 3, 4, 5), 1: (1, 2, 3)})

    def test_the_replication_factor_can_be_configured(self) -> None:
        for factor, reason in ((None, "no-majority"), (1, "majority")):
            cluster = ScriptedCluster(leaders=[1], has_storage=False, thresholds=Thresholds(replication_factor=factor))
            cluster.kill(2, 3)
            self.assertEqual(cluster.reasons(), {reason: 12})


class LinkTests(ShardTests):
    """Node 2 is partitioned from nodes 4 and 5, which have no replicas. Further reports do not change its status."""

    def setUp(self) -> None:
        self.cluster = ScriptedCluster(5, 3, has_storage=False)
        self.cluster.open_shards(1, 2, 3)
        self.cluster.partition([2], [4, 5])
        self.status = self.cluster.statuses.nodes[2]

    def test_reports_between_its_replicas_change_the_verdict_of_a_shard(self) -> None:
        self.cluster.report("Suspect", [2], [1])
        self.assertEqual(self.writes(), ("yes", ""))
        self.cluster.report("Suspect", [2], [3])
        self.assertEqual(self.writes(), ("unknown", "Its leader, node 2, may not reach a majority."))
        self.assertIs(self.cluster.statuses.nodes[2], self.status)

    def test_a_node_without_a_replica_can_end_the_suspicions_between_the_replicas(self) -> None:
        self.cluster.report("Suspect", [2], [1, 3])
        self.cluster.report("Alive", [2], [4])
        self.assertEqual(self.writes(), ("yes", ""))
        self.assertIs(self.cluster.statuses.nodes[2], self.status)
