"""Who votes in a shard: the stated number, watched members, and what refutes them."""

from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster, ScriptedTests
from tests.support.folds.stop_answers import AskedRecording, advice_of, answers_of
from tests.support.folds.watched_cluster import WatchedCluster
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.folds import Folds
from vizd.messages.stops import OkToStop


class VoterTests(ScriptedTests):
    def start(self, nodes: int, opened_by: tuple[int, ...] = (1, 2, 3), **options: object) -> None:
        """Shard 0 is open on all nodes, and the shards 1 to 3 on some. Node 1 leads all."""
        self.cluster = ScriptedCluster(nodes, shards=4, leaders=[1], has_storage=False, **options)
        self.cluster.open_shards(*self.cluster.nodes, shards=[0])
        self.cluster.open_shards(*opened_by)
        self.apply(20, *opened_by)

    def apply(self, seconds: int, *nodes: int, shards: tuple[int, ...] = (1, 2, 3)) -> None:
        for _ in range(seconds):
            self.cluster.send(*(self.cluster.applied(node, shard) for node in nodes for shard in shards))
            self.cluster.wait(0.95)

    def ask(self, node: int) -> OkToStop:
        return answers_of(self.cluster).about({node})

    def troubled(self) -> list[int]:
        return sorted(n for n, status in self.cluster.statuses.shards.items() if status.at_risk or status.is_stopped)

    def test_a_stop_needs_a_majority_of_open_replicas(self) -> None:
        self.start(5, voters=5)
        answer = self.ask(3)
        self.assertEqual((answer["answer"], answer["shards"]), ("no", [1, 2, 3]))
        self.assertIn('Run "vizctl open-shards" for nodes 4 and 5', advice_of(answer))
        self.assertEqual(self.ask(5)["answer"], "yes")
        self.cluster.open_shards(4)
        self.apply(12, 1, 2, 3, 4)
        self.assertEqual(self.ask(3)["answer"], "yes")

    def test_a_voter_that_lacks_the_shard_does_not_work(self) -> None:
        self.start(5, voters=5)
        self.cluster.kill(3)
        self.cluster.wait(15)
        self.assertEqual(self.troubled(), [1, 2, 3])
        detail = self.cluster.statuses.shards[1].writes_detail
        self.assertEqual(detail, "Its majority needs nodes 4 and 5, which have not opened it.")

    def test_the_largest_number_counts_also_after_a_restart_of_the_daemon_and_in_a_file(self) -> None:
        self.start(5, voters=3)
        self.assertEqual(self.ask(3)["answer"], "yes")
        self.cluster.send(marks=[self.cluster.mark(5, connected=True, voters=5)])
        self.cluster.restart_daemon(has_log=True)
        self.assertEqual(self.cluster.folds.cluster.shards.quorums.least_size, 5)

        position, end_ms = self.cluster.windows[-3].position, self.cluster.windows[-3].end_ms
        past = self.cluster.folds.past(position, (START_MS, end_ms))
        file = Folds(past.settings)
        file.insight.restore(list(past.insight.keyframe()))
        file.cluster.rewind(position, end_ms)
        answers = StopAnswers(file.insight, file.incidents, Present(file.silences, file.cluster), sample=None)
        self.assertEqual(answers.about({3})["reason"], "The daemon can't see all replicas of shards 1, 2 and 3.")

    def test_a_stated_number_does_not_lower_the_inferred_one(self) -> None:
        self.start(5, opened_by=(1, 2, 3, 4, 5), voters=3)
        self.assertEqual(answers_of(self.cluster).about({4, 5})["answer"], "yes")

    def test_the_option_wins(self) -> None:
        self.start(5, voters=5, thresholds=Thresholds(replication_factor=3))
        self.cluster.wait(20)
        self.assertNotIn(1, self.ask(3)["shards"])

    def test_an_inferred_size_gives_no_yes_that_would_be_wrong_if_all_members_voted(self) -> None:
        self.start(5)
        answer = self.ask(3)
        self.assertEqual((answer["answer"], answer["shards"]), ("unknown", [1, 2, 3]))
        self.assertIn("use --replication-factor 5 if all members are seeds", advice_of(answer))

    def test_replicas_that_are_no_majority_of_the_members_refute_that_all_vote(self) -> None:
        self.start(6)
        self.assertEqual(self.ask(3)["answer"], "yes")

    def test_they_still_do_when_the_leader_has_frozen(self) -> None:
        self.start(8)
        self.cluster.fall_silent(1)
        self.cluster.wait(15)
        self.assertNotIn("voters", self.ask(1)["reason"])

    def test_a_member_that_was_replaced_does_not_refute_it(self) -> None:
        self.start(6)
        self.cluster.kill(6)
        self.assertEqual(self.ask(3)["shards"], [0, 1, 2, 3])

    def test_a_shard_that_has_never_had_a_leader_is_no_problem(self) -> None:
        self.start(5, opened_by=(1, 2, 3, 4, 5), voters=5)
        self.cluster.open_shards(1, 2, shards=[9])
        self.cluster.kill(5)
        self.cluster.wait(40)
        self.assertEqual(self.troubled(), [])

    def test_new_writes_refute_the_number_of_an_added_node_until_the_next_fault(self) -> None:
        self.start(4, voters=4)
        self.cluster.close(3)
        for kind in ("Suspect", "Confirm"):
            self.apply(2, 1, 2, shards=(1,))
            self.cluster.report(kind, [3], by=[1, 2, 4])
        self.apply(40, 1, 2, shards=(1,))
        self.cluster.wait(60)
        self.assertEqual(self.cluster.reasons(), {"majority": 4})
        self.assertNotIn("shard-at-risk", self.cluster.rules())
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 4)
        self.cluster.wait(15)
        self.assertEqual(self.troubled(), [])
        self.cluster.start(3)
        self.cluster.wait(15)
        self.assertEqual([number for number in self.troubled() if number], [])
        self.cluster.kill(2)
        self.cluster.wait(10)
        self.assertEqual(self.troubled(), [0, 1, 2, 3])

    def test_writes_from_before_a_partition_do_not(self) -> None:
        self.start(5, voters=5)
        self.apply(20, 1, 2, 3)
        self.cluster.wait(60)
        self.cluster.partition([3], [1, 2, 4, 5])
        self.cluster.wait(15)
        self.assertEqual(self.troubled(), [1, 2, 3])

    def test_a_backlog_does_not(self) -> None:
        self.start(5, voters=5)
        self.cluster.kill(3)
        self.apply(5, 1, 2)
        self.cluster.wait(20)
        self.assertEqual(self.troubled(), [1, 2, 3])


class WatchedVoterTests(ScriptedTests):
    def test_each_watched_member_votes(self) -> None:
        cluster = WatchedCluster(5, opened_by=(1, 2, 3))
        cluster.commit(20, 1, 2, 3)
        self.assertIn("open-shards", advice_of(answers_of(cluster).about({3})))
        cluster.kill(4, 5)
        cluster.commit(10, 1, 2, 3)
        self.assertEqual(advice_of(answers_of(cluster).about({3})), "Start nodes 4 and 5 first.")
        cluster.kill(3)
        cluster.wait(15)
        self.assertEqual(cluster.reasons(), {"no-majority": 3})

    def test_one_late_commit_index_does_not_end_an_outage(self) -> None:
        cluster = WatchedCluster(5, opened_by=(1, 2, 3))
        cluster.commit(20, 1, 2, 3)
        cluster.kill(3)
        cluster.wait(35)
        cluster.commit(1, 1)
        cluster.wait(30)
        self.assertEqual(len(cluster.statuses.shards_at_risk), 3)

    def test_a_shard_whose_commit_index_rises_is_not_stopped_by_a_replaced_member(self) -> None:
        cluster = WatchedCluster(4, opened_by=(1, 2, 3))
        cluster.kill(4)
        cluster.commit(20, 1, 2, 3)
        cluster.close(3)
        for kind in ("Suspect", "Confirm"):
            cluster.commit(2, 1, 2)
            cluster.report(kind, [3], by=[1, 2])
        cluster.commit(40, 1, 2)
        self.assertEqual(cluster.reasons(), {"majority": 3})
        self.assertEqual(cluster.rules() - {"node-dead", "node-suspected", "node-silent"}, set())


class RecordedVoterTests(ScriptedTests):
    def play(self, voters: int) -> AskedRecording:
        recording = AskedRecording("restarts/three-of-five", voters)
        self.addCleanup(recording.end)
        return recording

    def test_three_of_five_real_nodes_get_no_yes(self) -> None:
        self.assertEqual([self.play(voters).ask(44, "node2")["answer"] for voters in (0, 5)], ["unknown", "no"])

    def test_their_stop_is_reported_with_all_three_shards(self) -> None:
        recording = self.play(voters=5)
        recording.run_until(70)
        [incident] = recording.incidents.between(None, None)
        self.assertEqual(incident.impact.shards + incident.impact.unknown_shards, 3)
