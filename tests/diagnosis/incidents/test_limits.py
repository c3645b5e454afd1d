"""However many problems there are, incidents stay small and say what they leave out. Their counts stay exact."""

import cProfile
import json
import pstats

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.incidents import condense
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.tracking.related import IncidentIndex

MAX_BYTES = 64 * 1024


class LimitTests(ScriptedTests):
    def assertSmall(self, incident: Incident) -> None:
        self.assertLess(len(json.dumps(incident.fields(str))), MAX_BYTES)
        self.assertLessEqual(len(incident.steps), 40)
        texts = [incident.title, incident.rest, *(each.text for each in (*incident.steps, *incident.effects))]
        self.assertLess(max(map(len, texts)), 300)

    def test_999_nodes_that_die_at_once(self) -> None:
        cluster = ScriptedCluster(1_000, 0)
        cluster.kill(*range(2, 1_001))
        self.assertEqual(
            (cluster.one().title, cluster.one().omitted), ("Nodes 2, 3, 4 and 996 more died.", {"findings": 100})
        )
        self.assertEqual(cluster.incidents.summary().nodes, {"total": 1_000, "up": 1})
        self.assertSmall(cluster.one())

    def test_the_work_for_a_disconnect_grows_no_faster_than_the_number_of_absent_nodes(self) -> None:
        def visit(cluster: LoggedCluster, nodes: range) -> None:
            for node in nodes:
                events = [window_event("Swim.Alive", node, node=node), window_event("Wal.Fsync", node, 1, node=node)]
                cluster.happen(events, mark(node, connected=True, events=2), length_ms=5)
            cluster.happen([], *(mark(node, connected=False) for node in nodes))

        def most_calls(absent_count: int) -> int:
            cluster = LoggedCluster()
            visit(cluster, range(absent_count))
            counts = []
            # For some seconds, the shard is at risk and the absences are only a warning.
            for node in range(absent_count, absent_count + 4):
                cluster.wait(2)
                with cProfile.Profile() as profile:
                    visit(cluster, range(node, node + 1))
                counts.append(pstats.Stats(profile).total_calls)
            return max(counts)

        self.assertLess(most_calls(160), 4 * most_calls(40))

    def test_the_index_for_a_new_problem_does_not_grow_with_the_number_of_absent_nodes(self) -> None:
        def count_entries(absent_count: int) -> int:
            cluster = ScriptedCluster(absent_count + 2, 0)
            cluster.close(*range(3, absent_count + 3))
            cluster.wait(6)
            with cProfile.Profile() as profile:
                cluster.close(2)
                cluster.wait(6)
            self.assertIn(2, cluster.one().nodes)
            adding = (IncidentIndex.add_problem.__code__, IncidentIndex.add_absence.__code__)
            return sum(entry.callcount for entry in profile.getstats() if entry.code in adding)

        self.assertEqual(count_entries(40), count_entries(10))

    def test_more_shards_without_a_leader_than_there_can_be_findings(self) -> None:
        cluster = ScriptedCluster(shards=1_024)
        cluster.leave(2)
        cluster.wait(4)
        self.assertEqual(cluster.said(), "[critical] Node 2 has left. 341 shards take no writes.")
        cluster.replace_leader(2, 1)
        cluster.wait(31)
        self.assertEqual(cluster.one().rest, "341 shards took no writes for up to 5 s.")
        self.assertIn("341 shards take writes again.", cluster.steps())

    def test_more_shards_than_a_list_has(self) -> None:
        cluster = ScriptedCluster(shards=3_000, leaders=[2])
        cluster.kill(2)
        cluster.wait(3)
        before_ms = cluster.now_ms
        cluster.wait(1)
        cluster.send(*(cluster.election(1 + shard % 2 * 2, shard, 2) for shard in reversed(cluster.shards)))
        incident = cluster.one()
        self.assertEqual((incident.rest, incident.impact.shards), ("Its 3,000 shards have new leaders.", 3_000))
        self.assertIn("3,000 shards elected new leaders: nodes 1 and 3.", cluster.steps())
        self.assertEqual((len(incident.shards), incident.omitted["shards"]), (1_000, 2_000))
        self.assertEqual(cluster.incidents.at(before_ms)[0].rest, "3,000 shards take no writes.")
        self.assertSmall(incident)

    def test_the_summary_the_incident_and_the_statuses_have_one_number(self) -> None:
        cluster = ScriptedCluster(shards=1_024)
        cluster.kill(2)
        cluster.wait(3)
        for first in range(1, 900, 150):
            cluster.send(*(cluster.election(1, shard, 2) for shard in range(first, first + 150, 3)))
            count = cluster.reasons()["no-leader"]
            self.assertEqual(cluster.incidents.summary().shards["without_writes"], count)
            for text in (cluster.said(), cluster.one().rest, cluster.effects()[0]):
                self.assertIn(f"{count} shards", text)

    def test_problems_that_are_dropped_from_an_open_incident_are_counted(self) -> None:
        self.patch(condense, "_MAX_ENDED", 2)
        self.cluster.kill(2)
        self.cluster.wait(5)
        findings = len(self.cluster.one().findings)
        self.cluster.replace_leader(2, 1)
        self.cluster.wait(120)
        incident = self.cluster.one()
        self.assertEqual(incident.title, "Node 2 died.")
        self.assertLess(len(incident.findings), findings)
        self.assertEqual(incident.omitted, {"findings": findings - len(incident.findings)})

    def test_a_node_that_is_flapping_for_hours(self) -> None:
        cluster = self.cluster
        for _ in range(300):
            for kind in ("Suspect", "Alive"):
                cluster.wait(10)
                cluster.report(kind, [2], [1])
        incident = cluster.one()
        self.assertEqual(
            (incident.title, incident.rest), ("Node 2 is flapping.", "It was suspected 4 times in 1 min 1 s.")
        )
        self.assertGreater(incident.omitted["findings"], 40)
        self.assertGreater(incident.omitted["steps"], 400)
        self.assertEqual(cluster.steps()[:2], ["Node 2 lost contact with other nodes.", "Node 2 began to flap."])
        self.assertSmall(incident)

    def test_a_long_election_storm_says_that_it_counts_only_the_last_elections(self) -> None:
        cluster = self.cluster
        for term in range(2, 62):
            cluster.wait(0.9)
            cluster.send(cluster.election(leader=1, shard=7, term=term))
        self.assertRegex(cluster.one().rest, r"\AIts last 6 elections were within [56] s\.\Z")

    def test_a_rule_with_more_than_100_problems(self) -> None:
        cluster = ScriptedCluster(120, 0)
        for _ in range(12):
            cluster.send(*(cluster.event("Wal.Fsync", node, node=node, ms=200 + node) for node in cluster.nodes))
            cluster.wait(0.95)
        self.assertEqual(
            (cluster.one().title, cluster.one().rest), ("fsync is slow on nodes 1, 2, 3 and 117 more.", "")
        )
        self.assertEqual([word for word, _ in cluster.told].count("opened"), 1)
        self.assertSmall(cluster.one())

    def test_both_sides_of_a_past_partition_of_100_nodes_are_whole(self) -> None:
        cluster = ScriptedCluster(100, 0)
        sides = (tuple(range(1, 51)), tuple(range(51, 101)))
        cluster.partition(*sides, kinds=["Suspect"])
        cluster.wait(3)
        cluster.report("Alive", cluster.nodes, [1])
        cluster.wait(40)
        self.assertEqual((cluster.one().open, cluster.one().sides), (False, sides))

    def test_all_sides_of_a_partition_count_as_effects(self) -> None:
        cluster = ScriptedCluster(30, 0)
        cluster.report("Suspect", cluster.nodes, cluster.nodes)
        self.assertEqual((len(cluster.effects()), cluster.one().omitted), (10, {"effects": 20}))

    def test_all_slow_leaders_count_as_effects(self) -> None:
        cluster = ScriptedCluster(12, 12, has_storage=False)
        for _ in range(12):
            cluster.send(*(cluster.event("Wal.Fsync", node, node=node, ms=300) for node in cluster.nodes))
            cluster.wait(0.95)
        self.assertEqual((len(cluster.effects()), cluster.one().omitted), (10, {"effects": 2}))

    def test_a_report_says_that_versions_of_a_node_are_missing(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        truncations = []
        for version in "abcde":
            cluster.send(marks=[cluster.mark(1, version=version)])
            incident = cluster.incidents.get(cluster.one().id)
            truncations.append(incident and incident.observation and incident.observation.is_truncated)
        self.assertEqual(truncations, [False, False, False, False, True])

    def test_one_rule_opens_at_most_ten_incidents(self) -> None:
        cluster = ScriptedCluster(15, 0)
        for node in range(2, 16):
            cluster.kill(node)
            cluster.wait(40)
        self.assertEqual(sorted(len(each.nodes) for each in cluster.all_incidents()), [1] * 9 + [5])

    def test_few_ended_incidents_are_kept(self) -> None:
        self.patch(IncidentStore, "MAX_ENDED", 3)
        cluster = ScriptedCluster(2, 0, thresholds=Thresholds(disabled=frozenset({"restart-loop"})))
        for _ in range(5):
            cluster.kill(2)
            cluster.start(2)
            cluster.wait(40)
        incidents = cluster.incidents
        self.assertEqual(len(cluster.all_incidents()), 3)
        newest = cluster.all_incidents()[0]
        incidents.trim(newest.observation.at_ms - 1)
        self.assertEqual(cluster.all_incidents(), [newest])
        incidents.trim(newest.observation.at_ms + 1)
        self.assertEqual((cluster.all_incidents(), incidents.get(newest.id)), ([], None))
