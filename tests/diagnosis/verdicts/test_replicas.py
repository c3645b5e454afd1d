"""Tests of ``vizd.diagnosis.verdicts.shards.replicas``: a replica moves while a node is away.

The daemon then does not see at once which nodes have the shard. ``write(5, 1, 4)`` lets nodes 1 and 4 store its writes
for 5 s.
"""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster


class MovedReplicaTests(SynchronousTestCase):
    def setUp(self) -> None:
        """Nodes 1 to 3 have the shard, and node 1 leads it. Node 4 has no replica."""
        self.cluster = ScriptedCluster(4, 1, leaders=[1], has_storage=False)
        self.cluster.write(12, 1, 2, 3)

    def test_a_dead_replica_remains_if_another_one_has_moved(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.write(2, 1, 3)
        cluster.write(5, 1, 4)
        cluster.kill(4)
        self.assertNotEqual(cluster.statuses.shards[0].writes, "yes")
        cluster.write(20, 1)
        self.assertEqual((cluster.statuses.shards[0].replicas, cluster.reasons()), ((1, 2, 4), {"no-majority": 1}))

    def test_a_dead_replica_is_replaced_when_the_others_have_written_with_the_new_one(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.write(5, 1, 3, 4)
        self.assertEqual(cluster.statuses.shards[0].replicas, (1, 3, 4))

    def test_two_dead_nodes_of_four_are_no_lost_majority_while_one_of_them_may_have_been_replaced(self) -> None:
        cluster = self.cluster
        cluster.write(1, 1, 4)
        cluster.kill(2, 3)
        self.assertEqual(cluster.statuses.shards[0].writes, "unknown")

    def test_a_replica_whose_fsyncs_have_stopped_may_have_moved_to_a_node_that_sends_no_data(self) -> None:
        cluster = self.cluster
        cluster.fall_silent(4)
        cluster.write(1, 1, 2, 3)
        cluster.write(3, 1, 2)
        cluster.kill(1)
        cluster.write(10, 2)
        self.assertEqual(cluster.reasons(), {"leader-unseen": 1})

    def test_a_replica_whose_fsyncs_have_stopped_may_have_moved_to_a_node_that_died(self) -> None:
        cluster = self.cluster
        cluster.close(4)
        cluster.write(3, 1, 2)
        cluster.kill(2, 4)
        self.assertNotEqual(cluster.statuses.shards[0].writes, "yes")


class NewGroupTests(SynchronousTestCase):
    def replicas_after_30_s(self, *reporting: int) -> tuple[int, ...]:
        """Let four nodes report a shard in its first seconds, and then only some of them."""
        cluster = ScriptedCluster(4, shards=1)
        for _ in range(6):
            cluster.wait(5)
            cluster.open_shards(*reporting)
        return cluster.statuses.shards[0].replicas

    def test_a_replica_that_moves_while_the_group_forms_is_no_fourth_one(self) -> None:
        self.assertEqual(self.replicas_after_30_s(1, 2, 4), (1, 2, 4))

    def test_four_replicas_that_keep_reporting_stay(self) -> None:
        self.assertEqual(self.replicas_after_30_s(1, 2, 3, 4), (1, 2, 3, 4))
