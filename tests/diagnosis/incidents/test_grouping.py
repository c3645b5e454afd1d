"""Which problems become one incident, and when it begins and ends."""

from msgspec.structs import replace

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.eventlog.marks import PublisherId


class GroupingTests(ScriptedTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(5)

    @property
    def titles(self) -> list[str]:
        return sorted(incident.title for incident in self.cluster.incidents.open_incidents())

    def kill(self, node: int) -> None:
        self.cluster.kill(node)
        self.cluster.replace_leader(node, 1, term=1 + node)

    def test_a_dead_node_and_the_shards_that_it_led(self) -> None:
        self.cluster.kill(2)
        self.cluster.wait(5)
        self.assertEqual(
            {name.partition("/")[0] for name in self.cluster.one().findings},
            {"node-suspected", "node-dead", "node-silent", "shard-without-leader"},
        )
        self.assertEqual(self.cluster.said(), "[critical] Node 2 died. 3 shards take no writes.")

    def test_a_node_that_restarts_and_disconnects_at_once_stays_in_its_incident(self) -> None:
        cluster = self.cluster
        self.kill(2)
        first = cluster.one().id
        cluster.wait(5)
        marks = [
            replace(cluster.mark(2, connected=each), publisher=PublisherId(2, "node-2", 99)) for each in (True, False)
        ]
        cluster.send(marks=marks)
        cluster.wait(5)
        self.assertEqual((cluster.one().id, cluster.one().open), (first, True))
        self.assertIn("Node 2 came back with a new process.", cluster.steps())

    def test_problems_of_different_nodes_are_different_incidents(self) -> None:
        self.kill(2)
        self.cluster.wait(40)
        self.kill(5)
        self.assertEqual(self.titles, ["Node 2 died.", "Node 5 died."])

    def test_incidents_become_one_when_their_nodes_cost_a_shard_its_majority(self) -> None:
        cluster = self.cluster = ScriptedCluster(shards=24)
        self.kill(2)
        cluster.report("Alive", [3], [1])
        cluster.wait(60)
        cluster.close(3)
        cluster.wait(6)
        self.assertEqual(self.titles, ["Node 2 died.", "Node 3 disconnected."])
        cluster.report("Confirm", [3], [1])
        cluster.wait(2)
        remaining = cluster.one()
        self.assertEqual((remaining.title, remaining.rest), ("Nodes 2 and 3 died.", "24 shards take no writes."))
        self.assertEqual(cluster.effects(), ["24 shards have 1 of 3 replicas and take no writes."])
        [merged] = [each for word, each in cluster.told if word == "closed"]
        self.assertEqual((merged.part_of, merged.open), (remaining.id, False))
        self.assertEqual(cluster.incidents.get(merged.id), merged)

    def test_nodes_that_become_unreachable_together_are_one_incident(self) -> None:
        self.cluster.report("Suspect", [2, 5], [1, 3, 4])
        self.assertEqual(self.titles, ["Nodes 1, 3 and 4 can't reach nodes 2 and 5."])

    def test_nodes_that_fall_silent_together_are_one_incident(self) -> None:
        self.cluster = ScriptedCluster(5, shards=0)
        self.cluster.fall_silent(1, 2, 3)
        self.cluster.fall_silent(4)
        self.cluster.wait(40)
        self.cluster.fall_silent(5)
        self.cluster.wait(6)
        self.assertEqual(self.titles, ["Node 5 sends no data.", "Nodes 1, 2, 3 and 4 send no data."])

    def test_a_node_joins_an_incident_whose_last_node_has_disconnected_shortly_before(self) -> None:
        cluster = ScriptedCluster(5, 0)
        for node in (2, 3, 4):
            cluster.close(node)
            cluster.wait(20)
        self.assertEqual(cluster.one().nodes, (2, 3, 4))

    def test_slow_fsyncs_on_all_nodes_are_one_incident(self) -> None:
        self.cluster.write(20, 1, 2, 3, 4, 5, ms=300)
        self.assertEqual(self.titles, ["fsync is slow on nodes 1, 2, 3, 4 and 5."])

    def test_the_failure_of_a_node_does_not_explain_an_earlier_problem_of_a_shard(self) -> None:
        self.cluster.send(*(self.cluster.election(2, 1, term) for term in range(2, 9)))
        self.cluster.wait(10)
        self.cluster.kill(2)
        self.assertEqual(self.titles, ["Node 2 died.", "Shard 1 has had repeated elections."])

    def test_slow_fsyncs_join_a_stall_that_began_before_and_do_not_name_it(self) -> None:
        cluster = self.cluster
        for _ in range(20):
            cluster.send(cluster.event("Lsm.L0Stall", 4, owner=7, node=4, file_count=9, threshold=4))
            cluster.write(1, 4, ms=300)
        self.assertEqual(cluster.one().title, "Shard 7 on node 4 has stopped taking writes.")
        self.assertIn("fsync became slow on node 4.", cluster.steps())
        self.assertIn("Writes to shard 7 on node 4 wait.", cluster.effects())

    def test_an_incident_ends_30_s_after_its_problems(self) -> None:
        cluster = self.cluster
        self.kill(2)
        cluster.start(2)
        ended_ms = cluster.now_ms
        cluster.wait(29)
        self.assertTrue(cluster.one().open)
        cluster.wait(2)
        self.assertEqual((cluster.one().open, cluster.one().to_ms), (False, ended_ms))
        self.assertEqual([word for word, _ in cluster.told][:: len(cluster.told) - 1], ["opened", "closed"])

    def test_a_return_continues_the_incident(self) -> None:
        for pause_s, count in ((20, 1), (40, 1), (0, 2)):
            self.kill(2)
            self.cluster.start(2)
            self.assertEqual(len(self.cluster.all_incidents()), count)
            self.cluster.wait(pause_s)

    def test_a_short_election_is_no_incident(self) -> None:
        cluster = self.cluster
        cluster.send(cluster.event("Raft.StepDown", 2, shard=1, term=1))
        cluster.wait(2)
        cluster.send(cluster.election(1, 1, 2))
        cluster.wait(5)
        self.assertEqual(cluster.told, [])

    def test_an_incident_begins_when_the_connection_closed_or_with_the_last_message(self) -> None:
        self.cluster.write(1, 2)
        self.cluster.wait(4)
        self.cluster.close(2)
        closed_ms = self.cluster.now_ms
        self.cluster.wait(40)
        last_message_ms = self.cluster.now_ms + 50
        self.cluster.fall_silent(3)
        self.cluster.wait(6)
        self.assertEqual([each.from_ms for each in self.cluster.all_incidents()], [closed_ms, last_message_ms])

    def test_restarts_that_were_too_short_for_a_finding_are_part_of_a_rolling_restart(self) -> None:
        cluster = self.cluster = ScriptedCluster(leaders=[], has_storage=False, names={1: "db-c", 2: "db-a", 3: "db-b"})
        for node, seconds in ((1, 2), (2, 6), (3, 2)):
            cluster.close(node)
            cluster.wait(seconds)
            cluster.start(node)
            cluster.wait(15)
        self.assertEqual(cluster.one().title, "db-a, db-b and db-c restarted in turn.")

    def test_a_node_without_replicas_that_has_left_is_no_part_of_a_later_outage(self) -> None:
        cluster = self.cluster = ScriptedCluster(4, leaders=[1, 2, 3], has_storage=False)
        cluster.open_shards(1, 2, 3)
        cluster.wait(40)
        cluster.kill(4)
        cluster.report("Leave", [4], [1])
        cluster.wait(45)
        cluster.close(1, 2, 3)
        failed_ms = cluster.now_ms
        cluster.wait(20)
        [incident] = cluster.incidents.open_incidents()
        self.assertEqual((incident.title, incident.from_ms), ("Nodes 1, 2 and 3 disconnected.", failed_ms))
