"""Which nodes can't reach which others."""

from itertools import product

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests


class ReachabilityTests(ScriptedTests):
    def reports(self) -> list[tuple[int, int, str]]:
        return [each[:3] for each in self.cluster.incidents.reachability().reports]

    def test_both_sides_report_each_other_while_the_cluster_is_partitioned(self) -> None:
        cluster = ScriptedCluster(5)
        one = (1, 2)
        other = (3, 4, 5)
        before_ms = cluster.now_ms - 1
        cluster.partition(one, other)
        during_ms = cluster.now_ms
        cluster.wait(5)
        cluster.partition(one, other, ["Alive"])
        during = cluster.incidents.reachability(during_ms)
        self.assertEqual((during.sides, cluster.one().sides), ((one, other), (one, other)))
        pairs = {(report.reporter, report.node) for report in during.reports}
        self.assertEqual(pairs, {*product(one, other), *product(other, one)})
        fields = during.fields()
        self.assertEqual(fields["nodes"][0], {"node": 1, "name": "node-1", "connected": True})
        self.assertEqual(set(fields["reports"][0]), {"from", "to", "state", "since_ms"})
        for at_ms in (None, before_ms):
            self.assertEqual(cluster.incidents.reachability(at_ms).fields()["reports"], [])

    def test_a_report_of_life_ends_all_suspicions_and_the_own_confirmation(self) -> None:
        self.cluster.report("Suspect", [3], [1, 2])
        self.cluster.report("Alive", [3], [1])
        self.assertEqual(self.reports(), [])
        self.cluster.report("Confirm", [3], [1, 2])
        self.cluster.report("Alive", [3], [1])
        self.assertEqual(self.reports(), [(2, 3, "dead")])

    def test_a_report_ends_when_the_node_has_restarted(self) -> None:
        self.cluster.kill(3)
        self.cluster.start(3)
        self.assertEqual(self.reports(), [])

    def test_a_restated_report_from_before_a_process_does_not_count(self) -> None:
        self.cluster.report("Suspect", [3], [1], age_ms=60_000, restated=True)
        self.assertEqual(self.reports(), [])

    def test_the_reports_of_a_dead_node_end(self) -> None:
        self.cluster.report("Suspect", [2], [3])
        self.cluster.close(3)
        self.cluster.report("Confirm", [3], [1])
        self.assertEqual(self.reports(), [(1, 3, "dead")])
