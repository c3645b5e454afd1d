"""An incident is about its worst problem, and keeps its name."""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.diagnosis.incidents.text.report import report


def titles(cluster: ScriptedCluster) -> list[tuple[str, str, bool]]:
    return [(each.severity, each.title, each.open) for each in cluster.all_incidents()]


class NameTests(ScriptedTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(leaders=[1])

    def revive(self, *nodes: int) -> None:
        self.cluster.start(*nodes)
        self.cluster.open_shards(*nodes)
        self.cluster.report("Alive", nodes, [1, *nodes])

    def test_short_partitions_of_one_node_add_up_beside_a_long_one_of_another(self) -> None:
        cluster = self.cluster = ScriptedCluster(5, leaders=[1])
        for node, seconds in ((5, 3), (5, 3), (4, 14)):
            cluster.report("Suspect", [node], [1, 2, 3])
            cluster.wait(seconds)
            cluster.report("Alive", [node], [1, 2, 3])
            cluster.wait(1)
        self.assertEqual(cluster.one().title, "Nodes 1, 2 and 3 could not reach nodes 4 and 5.")

    def test_a_slow_disk_after_an_outage_is_an_incident_of_its_own(self) -> None:
        cluster = self.cluster
        cluster.kill(2, 3)
        cluster.wait(38)
        self.revive(2, 3)
        cluster.write(60, 1, 2, 3, ms=300)
        self.assertEqual(
            titles(cluster),
            [("warning", "fsync is slow on nodes 1, 2 and 3.", True), ("critical", "Nodes 2 and 3 died.", False)],
        )
        self.assertEqual(cluster.all_incidents()[1].impact.shards, 12)

    def test_a_warning_that_outlasts_the_outage_neither_renames_it_nor_keeps_it_open(self) -> None:
        cluster = self.cluster
        cluster.kill(2, 3)
        self.revive(3)
        cluster.send(marks=[cluster.mark(3, skew_ms=3_000)])
        cluster.wait(20)
        self.revive(2)
        ended_ms = cluster.now_ms
        cluster.wait(5)
        self.assertEqual(cluster.said(), "[warning] The clock of node 3 is 3 s ahead.")
        self.assertEqual(titles(cluster), [("critical", "Nodes 2 and 3 died.", True)])
        cluster.wait(30)
        self.assertEqual(
            titles(cluster),
            [("warning", "The clock of node 3 is 3 s ahead.", True), ("critical", "Nodes 2 and 3 died.", False)],
        )
        self.assertApproximates(cluster.all_incidents()[1].to_ms, ended_ms, 200)
        self.assertRegex(cluster.all_incidents()[1].rest, r"A lesser problem goes on as another incident\.$")

    def test_the_warning_that_has_opened_an_incident_gets_another_id_when_it_outlasts_it(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(1, skew_ms=3_000)])
        cluster.wait(10)
        cluster.kill(2, 3)
        cluster.wait(10)
        self.revive(2, 3)
        cluster.wait(40)
        self.assertEqual(
            [(each.severity, each.open) for each in cluster.all_incidents()], [("warning", True), ("critical", False)]
        )
        self.assertEqual([word for word, _ in cluster.told if word != "updated"].count("opened"), 2)

    def test_an_outage_during_a_long_warning_is_a_new_incident(self) -> None:
        cluster = self.cluster
        cluster.write(200, 1, 2, 3, ms=300)
        cluster.kill(2, 3)
        cluster.write(5, 1, ms=300)
        self.assertEqual(
            titles(cluster),
            [("critical", "Nodes 2 and 3 died.", True), ("warning", "fsync is slow on node 1.", True)],
        )

    def test_a_warning_that_is_over_does_not_date_the_next_outage(self) -> None:
        cluster = self.cluster
        cluster.write(20, 1, 2, 3, ms=300)
        cluster.write(15, 1, 2, 3)
        killed_ms = cluster.now_ms
        cluster.kill(2, 3)
        cluster.write(5, 1)
        self.assertEqual(
            titles(cluster),
            [("critical", "Nodes 2 and 3 died.", True), ("warning", "fsync was slow on nodes 1, 2 and 3.", True)],
        )
        self.assertApproximates(cluster.all_incidents()[0].from_ms, killed_ms, 200)

    def test_the_incident_keeps_its_name_while_the_shards_recover(self) -> None:
        cluster = self.cluster
        cluster.write(5, 1, 2, 3)
        cluster.kill(2, 3)
        cluster.wait(20)
        self.revive(2, 3)
        self.assertEqual(
            cluster.said(),
            "[critical] Nodes 2 and 3 died. This has ended, and the shards have to recover."
            " 12 shards probably take no writes.",
        )

    def test_the_first_sentence_about_an_outage_names_all_nodes_that_have_gone(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.wait(60)
        cluster.close(1, 3)
        cluster.wait(2)
        self.assertEqual(
            cluster.said(), "[critical] Node 2 died; nodes 1 and 3 disconnected. 12 shards probably take no writes."
        )

    def test_an_outage_in_the_middle_of_a_long_incident_keeps_its_steps(self) -> None:
        cluster = self.cluster
        cluster.kill(3)
        for turn in range(50):
            cluster.report("Suspect", [2], [1])
            cluster.report("Alive", [2], [1])
            cluster.wait(20)
            if turn == 25:
                cluster.kill(2)
                cluster.wait(60)
                self.revive(2)
        self.assertIn("12 shards lost their majority.", cluster.steps())
        cluster.wait(2 * 3_600)
        self.assertIn("12 shards lost their majority.", cluster.steps())
        [(from_ms, to_ms)] = cluster.one().impact.outages
        self.assertApproximates(to_ms - from_ms, 62_000, 1_000)

    def test_time_without_writes_is_not_also_time_at_risk(self) -> None:
        cluster = self.cluster
        cluster.write(5, 1, 2, 3)
        cluster.close(2, 3)
        cluster.wait(15)
        cluster.report("Confirm", [2, 3], [1])
        cluster.wait(600)
        self.revive(2, 3)
        cluster.write(5, 1, 2, 3)
        impact = cluster.one().impact
        self.assertApproximates(impact.no_writes_ms, 615_000, 1_000)
        # Only the recovery is left, because the stop is dated back over the first 15 s.
        self.assertApproximates(impact.unknown_ms, 2_000, 1_000)

    def test_no_report_implies_that_nothing_happened_to_shards_at_risk(self) -> None:
        cluster = self.cluster
        cluster.close(1, 2, 3)
        for seconds in (6, 24):
            cluster.wait(seconds)
            self.assertNotIn("No shard is known", report(cluster.one()))
        self.assertIn("12 shards probably took no writes for up to 30.0 s.", report(cluster.one()))
        self.assertIn("- Cluster: `prod-eu`", report(cluster.one(), "prod-eu"))


class RestartLoopTests(ScriptedTests):
    def restart(self, cluster: ScriptedCluster, times: int, *, is_planned: bool = False) -> None:
        for _ in range(times):
            if is_planned:
                cluster.leave(3)
            else:
                cluster.close(3)
                cluster.report("Suspect", [3], [1])
            cluster.wait(3)
            cluster.start(3)
            cluster.report("Alive", [3], [1])
            cluster.wait(4)

    def test_new_processes_in_a_row_are_a_restart_loop_and_not_flapping(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        self.restart(cluster, 6)
        incident = cluster.one()
        self.assertEqual(
            (incident.title, incident.rest), ("Node 3 is in a restart loop.", "It has restarted at least 6 times.")
        )
        self.assertRegex(incident.advice[0].text, r"^Find out why node 3 ends after each start")
        self.assertNotIn("swim-flapping", cluster.rules())
        cluster.wait(60)
        self.assertEqual(titles(cluster), [("warning", "Node 3 was in a restart loop.", False)])

    def test_the_crashes_of_a_loop_stay_in_its_incident_after_one_was_a_death(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.kill(3)
        cluster.start(3)
        self.restart(cluster, 4)
        self.assertEqual(titles(cluster), [("critical", "Node 3 is in a restart loop.", True)])

    def test_planned_restarts_are_no_loop(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        self.restart(cluster, 6, is_planned=True)
        self.assertEqual(cluster.rules(), set())
