"""A node restarts during a partition. Swim does not report it again, and its new process reports nothing."""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests


class RestartInPartitionTests(ScriptedTests):
    def test_a_new_process_does_not_count_for_a_leader_that_has_not_seen_it(self) -> None:
        cluster = ScriptedCluster(leaders=[3])
        cluster.kill(2)
        cluster.partition([1], [3])
        cluster.start(2)
        cluster.open_shards(2)
        cluster.report("Alive", [2], by=[1])
        self.assertEqual(cluster.reasons(), {"majority-unseen": 12})
        cluster.report("Alive", [2], by=[3])
        self.assertEqual(cluster.reasons(), {"majority": 12})
