"""The summary of the cluster, now and at earlier instants."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import FoldedIncidents
from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster, ScriptedTests
from vizd.diagnosis.findings.thresholds_file import parse_thresholds
from vizd.diagnosis.incidents.history import versions
from vizd.diagnosis.incidents.text.summary import summarize_stored


class SummaryTests(ScriptedTests):
    def test_without_data(self) -> None:
        cluster = ScriptedCluster(0)
        cluster.wait(5)
        self.assertEqual(cluster.said(), "No node has sent data yet.")
        self.assertEqual(cluster.said(START_MS - 1), "There is no data for this time.")

    def test_for_a_time_of_an_earlier_version_it_is_made_from_the_statuses_and_incidents(self) -> None:
        cluster = self.cluster
        summary = summarize_stored(cluster.statuses.newest(), cluster.all_incidents())
        self.assertEqual((summary.severity, summary.title), (None, "3 of 3 nodes are up."))
        cluster.kill(2)
        summary = summarize_stored(cluster.statuses.newest(), cluster.all_incidents())
        self.assertEqual((summary.severity, summary.short, summary.nodes["up"]), ("critical", "Node 2 died", 2))

    def test_it_has_the_id_of_the_incident_that_it_names_as_the_last_also_in_the_past(self) -> None:
        cluster = self.cluster
        times_ms = []
        for _ in range(2):
            cluster.kill(2)
            cluster.replace_leader(2, 1)
            cluster.wait(3)
            self.assertIsNone(cluster.incidents.summary().last_incident)
            cluster.start(2)
            cluster.wait(100)
            times_ms.append(cluster.now_ms - 1_000)
        second, first = (incident.id for incident in cluster.incidents.between(None, None))
        self.assertEqual([cluster.incidents.summary(at_ms).last_incident for at_ms in times_ms], [first, second])
        self.assertEqual(cluster.incidents.newest_summary().last_incident, second)

    def test_it_counts_nodes_and_shards(self) -> None:
        self.cluster.kill(2)
        self.cluster.wait(3)
        summary = self.cluster.incidents.summary()
        self.assertEqual(summary.nodes, {"total": 3, "up": 2})
        self.assertEqual(summary.shards, {"total": 12, "led": 8, "with_writes": 8, "without_writes": 4})
        self.assertEqual((summary.short, summary.also), ("Node 2 died", "The problem began 5 s ago."))

    def test_a_node_that_is_disconnected_is_named_before_its_finding_opens(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.report("Alive", [2, 3], [1])
        cluster.close(2, 3)
        self.assertEqual(cluster.said(), "1 of 3 nodes is up. It is not known whether 12 of 12 shards take writes.")
        cluster.wait(2)
        self.assertRegex(cluster.said(), r"^\[warning\] Nodes 2 and 3 disconnected\.")
        self.assertEqual(cluster.rules(), set())

    def test_slow_fsyncs_are_named_before_their_finding_opens(self) -> None:
        self.cluster.write(5, 1, 2, 3, ms=300)
        self.assertEqual(
            (self.cluster.incidents.summary().short, self.cluster.rules()), ("fsync is slow on nodes 1, 2 and 3", set())
        )

    def test_shards_without_writes_are_critical_although_their_rule_is_disabled(self) -> None:
        cluster = ScriptedCluster(
            leaders=[], thresholds=parse_thresholds('{"shard-without-leader": {"enabled": false}}')
        )
        cluster.wait(20)
        self.assertEqual(cluster.said(), "[critical] 12 of 12 shards take no writes.")
        self.assertEqual(cluster.incidents.summary().short, "12 of 12 shards take no writes")

    def test_shards_that_are_not_open_yet_are_no_doubt_if_another_one_takes_writes(self) -> None:
        cluster = ScriptedCluster(leaders=[], has_storage=False)
        cluster.wait(40)
        cluster.open_shards(1, shards=[4, 5])
        self.assertEqual(cluster.said(), "All 3 nodes are up. It is not known whether 2 of 2 shards take writes.")
        cluster.open_shards(1, 2, 3, shards=[6])
        cluster.send(cluster.election(1, 6, 1))
        self.assertEqual(cluster.said(), "All 3 nodes are up. 2 of 3 shards are not open yet.")
        self.assertEqual(cluster.incidents.summary().shards["unopened"], 2)

    def test_nodes_that_are_known_only_from_swim(self) -> None:
        cluster = ScriptedCluster(1, 0)
        self.assertEqual(cluster.said(), "Node 1 is up.")
        cluster.report("Alive", [2, 3], [1])
        self.assertEqual(cluster.said(), "All 3 nodes are up. Nodes 2 and 3 are known only from Swim.")
        cluster.close(1)
        self.assertEqual(cluster.incidents.summary().title, "No node sends data.")

    def test_a_cluster_that_starts_again_is_a_warning_until_a_shard_has_a_leader(self) -> None:
        cluster = self.cluster
        cluster.leave(1, 2, 3)
        cluster.wait(30)
        cluster.start(1, 2, 3)
        cluster.open_shards(1, 2, 3)
        cluster.wait(2)
        doubt = "It is not known whether 12 of 12 shards take writes."
        self.assertEqual(cluster.said(), f"[warning] {doubt}")
        cluster.send(cluster.election(1, 0, 2))
        cluster.wait(1)
        self.assertIsNone(cluster.incidents.summary().severity)

    def test_a_cluster_that_starts_again_without_clients_is_no_warning_for_long(self) -> None:
        cluster = self.cluster
        cluster.leave(1, 2, 3)
        cluster.wait(30)
        cluster.start(1, 2, 3)
        cluster.wait(12)
        self.assertIsNone(cluster.incidents.summary().severity)
        self.assertEqual(cluster.all_incidents(), [])

    def test_a_node_that_has_left_is_not_counted(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.leave(3)
        cluster.wait(20)
        self.assertEqual(cluster.said(), "Both nodes are up, all 12 shards take writes. Node 3 has left.")

    def test_the_worst_problem_comes_first_and_then_the_newest(self) -> None:
        cluster = ScriptedCluster(5, 0)
        cluster.kill(2)
        cluster.wait(40)
        cluster.send(marks=[cluster.mark(3, lost=5)])
        self.assertEqual(cluster.said(), "[critical] Node 2 died.")
        cluster.kill(4)
        summary = cluster.incidents.summary()
        self.assertEqual(summary.title, "Node 4 died.")
        self.assertEqual(summary.also, "The problem began 2 s ago. Also: node 2 died; some events of node 3 were lost.")
        cluster.send(marks=[cluster.mark(1, skew_ms=9_000)])
        cluster.wait(6)
        self.assertTrue(cluster.incidents.summary().also.endswith("; and 1 more."))

    def test_a_name_cannot_change_the_sentence(self) -> None:
        cluster = ScriptedCluster(2, 0, names={2: "All nodes are up.\n\u202eNode {age}"})
        cluster.kill(2)
        self.assertEqual(cluster.said(), "[critical] All_nodes_are_up died.")


class EarlierInstantTests(ScriptedTests):
    """``at`` answers what was known then."""

    def answer(self, at_ms: int | None = None) -> tuple[object, ...]:
        incidents = self.cluster.incidents
        found = self.cluster.all_incidents() if at_ms is None else incidents.at(at_ms)
        return incidents.summary(at_ms), [each.fields(str) for each in found], incidents.reachability(at_ms)

    def test_later_knowledge_does_not_change_the_answer(self) -> None:
        cluster = self.cluster
        answers = {}
        for act in (
            lambda: cluster.fall_silent(2),
            lambda: cluster.wait(300),
            lambda: cluster.report("Confirm", [2], [1, 3]),
            lambda: cluster.replace_leader(2, 1),
            lambda: cluster.start(2),
            lambda: cluster.wait(40),
            lambda: cluster.write(15, 1, 2, 3, ms=150),
            lambda: cluster.write(15, 1, 2, 3, ms=900),
        ):
            act()
            cluster.wait(4)
            answers[cluster.now_ms] = self.answer()
            cluster.wait(1)
        cluster.wait(120)
        for at_ms, answer in answers.items():
            self.assertEqual(self.answer(at_ms), answer)

    def test_a_time_that_has_left_the_log_has_no_data(self) -> None:
        self.cluster.kill(2)
        dead_ms = self.cluster.now_ms
        self.cluster.wait(3_700)
        self.assertEqual(
            (self.cluster.said(dead_ms), self.cluster.incidents.at(dead_ms)), ("There is no data for this time.", [])
        )
        self.assertEqual(self.cluster.incidents.at(dead_ms + 200_000)[0].title, "Node 2 died.")

    def test_beyond_the_limit_the_history_says_since_when_it_is_exact(self) -> None:
        self.patch(versions, "_CHUNK_BYTES", 1_300)  # Three versions.
        self.patch(versions, "_MAX_PACKED_BYTES", 3_000)  # Room for two chunks.
        cluster = self.cluster
        said = {}
        for ms in range(200, 400):
            cluster.write(1, 1, 2, 3, ms=ms, shards=[0])
            said[cluster.now_ms - 2_000] = cluster.said(cluster.now_ms - 2_000)
        kept = {at_ms: text for at_ms, text in said.items() if at_ms >= cluster.incidents.complete_from_ms}
        self.assertEqual({at_ms: cluster.said(at_ms) for at_ms in kept}, kept)
        self.assertTrue(5 < len(kept) < 100)


class QuietClusterTests(SynchronousTestCase):
    """Without events, the log has only one window a second."""

    def elect(self, folded: FoldedIncidents, shard: int) -> None:
        folded.happen([window_event("Raft.LeaderElected", 1, None, folded.now_ms, shard=shard, node=1, term=1)])

    def test_a_state_that_lasts_a_second_is_sent_to_clients_and_stays_in_the_past(self) -> None:
        for offset_ms in range(0, 1_000, 50):
            folded = FoldedIncidents()
            folded.connect(1)
            folded.wait(1_000 + offset_ms)
            self.elect(folded, shard=1)
            self.elect(folded, shard=2)
            elected_ms = folded.now_ms
            folded.wait(999)  # The clocks are rounded, so an empty window can be shorter than a second.
            self.assertEqual(folded.incidents.newest_summary().shards["led"], 2, offset_ms)
            self.elect(folded, shard=3)
            self.assertEqual(folded.incidents.summary(elected_ms).shards["led"], 2, offset_ms)


class ElectionTests(ScriptedTests):
    def test_an_ordinary_election_keeps_the_headline_and_a_long_one_does_not(self) -> None:
        cluster = self.cluster
        cluster.wait(20)
        before = cluster.said()
        cluster.send(cluster.event("Raft.StepDown", 1, shard=0, term=1))
        cluster.wait(2)
        self.assertEqual((cluster.reasons()["electing"], cluster.said()), (1, before))
        self.assertEqual(cluster.incidents.summary().shards["pausing"], 1)
        cluster.wait(2)
        self.assertEqual(cluster.said(), "[critical] Shard 0 has no leader. It takes no writes.")
