"""Tests of ``vizd.diagnosis.incidents.tracking.absences``."""

from tests.support.folds.scripted_cluster import ScriptedTests


class RemovedNodeTests(ScriptedTests):
    def test_a_node_that_failed_and_left_is_no_part_of_a_later_incident(self) -> None:
        cluster = self.cluster
        cluster.kill(3)
        cluster.replace_leader(3, 1, 2)
        cluster.report("Leave", [3], [1, 2])
        cluster.wait(600)
        cluster.fall_silent(2)
        cluster.report("Confirm", [2], [1])
        cluster.wait(20)
        cluster.reconnect(2)
        cluster.report("Alive", [2], [1])
        cluster.wait(600)
        later = max(cluster.all_incidents(), key=lambda each: each.from_ms)
        self.assertRegex(later.title, r"^Node 2 did not answer")


class PartitionTests(ScriptedTests):
    def test_a_partition_stays_one_if_all_its_nodes_later_send_no_data(self) -> None:
        cluster = self.cluster
        cluster.partition([1, 2], [3])
        cluster.apply(20, 1, 2)
        cluster.fall_silent(1, 2, 3)
        cluster.wait(10)
        cluster.reconnect(1, 2, 3)
        cluster.report("Alive", [3], [1, 2])
        cluster.report("Alive", [1, 2], [3])
        cluster.apply(60, 1, 2, 3)
        self.assertIn("The cluster was partitioned", cluster.one().title)
