"""A ``yes`` needs proof that the other replicas have caught up, and that none is moving."""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.folds.stop_answers import AskedRecording, advice_of, answers_of
from tests.support.folds.watched_cluster import WatchedCluster
from vizd.eventlog.requests import BeginSilence
from vizd.messages.stops import OkToStop


class AskingTests(ScriptedTests):
    def ask(self, *nodes: int) -> OkToStop:
        return answers_of(self.cluster).about(set(nodes))

    def restart(self, node: int) -> None:
        self.cluster.close(node)
        self.cluster.start(node)
        self.cluster.report("Alive", [node], by=self.cluster.nodes)


class WatchedTests(AskingTests):
    def setUp(self) -> None:
        self.cluster = WatchedCluster()
        self.cluster.commit(20, 1, 2, 3)

    def test_a_restarted_replica_that_stays_at_its_first_index_does_not_count(self) -> None:
        self.restart(3)
        self.cluster.open_shards(3)
        self.cluster.report_index(0, 3)
        self.cluster.commit(30, 1, 2)
        answer = self.ask(2)
        self.assertEqual(answer["answer"], "no")
        self.assertEqual(
            answer["reason"],
            "Node 3 has not caught up with shards 0, 1 and 2: in shard 0, node 3 has the commit index 0, and its leader"
            " had 50,450.",
        )
        self.assertEqual(self.ask(3)["answer"], "yes")
        self.cluster.commit(25, 1, 2, 3)
        self.assertEqual((self.ask(2)["answer"], self.ask(2)["unchecked"]), ("yes", 0))

    def test_a_replica_counts_while_it_is_at_most_5_s_behind_also_in_an_idle_cluster(self) -> None:
        self.cluster.commit(4, 1, 2)
        self.assertEqual(self.ask(2)["answer"], "yes")
        self.cluster.wait(60)
        self.assertIn("has the commit index 50,200, and its leader had 50,240", self.ask(2)["reason"])

    def test_the_index_of_the_previous_process_is_no_proof(self) -> None:
        self.restart(3)
        self.cluster.open_shards(3)
        self.cluster.wait(30)
        self.assertEqual(self.ask(2)["unchecked"], 3)

    def test_a_node_that_has_begun_to_publish_has_to_store_what_the_watched_ones_have(self) -> None:
        cluster = self.cluster
        cluster.publishing.add(3)
        self.restart(3)
        ScriptedCluster.open_shards(cluster, 3)
        cluster.wait(30)
        self.assertIn("Node 3 has stored no write", self.ask(2)["reason"])
        cluster.apply(1, 3)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_the_indexes_survive_a_restart_of_the_daemon(self) -> None:
        self.cluster.commit(10, 1, 2)
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3)
        self.cluster.wait(15)
        self.assertIn("has the commit index 50,200", self.ask(2)["reason"])

    def test_the_shards_beyond_the_ten_listed_ones_are_unchecked(self) -> None:
        self.cluster = WatchedCluster(shards=32)
        self.cluster.commit(20, 1, 2, 3)
        answer = self.ask(2)
        self.assertEqual((answer["answer"], answer["unchecked"]), ("yes", 22))
        self.assertIn("; in 22 shards, nothing shows whether all replicas have caught up.", answer["reason"])
        self.assertEqual(answers_of(self.cluster).about_each["unchecked"], 22)

    def test_an_index_does_not_count_when_its_shard_is_no_longer_listed(self) -> None:
        self.cluster = WatchedCluster(shards=12)
        self.cluster.report_index(50_000, 1, shards=[11])
        self.restart(3)
        self.cluster.open_shards(3, shards=[11])
        self.cluster.report_index(0, 3, shards=[11])
        self.cluster.open_shards(3)
        self.cluster.commit(30, 1, 2, 3)
        self.assertEqual((self.ask(2)["answer"], self.ask(2)["unchecked"]), ("yes", 2))


class PublishingTests(AskingTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1])
        self.cluster.apply(20, 1, 2, 3)

    def test_a_restarted_replica_counts_once_it_has_stored_a_write(self) -> None:
        # In the second of its last write.
        self.cluster.send(*(self.cluster.applied(node, shard) for node in (1, 2, 3) for shard in range(3)))
        self.restart(3)
        self.cluster.wait(1)
        self.cluster.open_shards(3)
        self.cluster.wait(30)
        answer = self.ask(2)
        self.assertEqual((answer["answer"], answer["shards"]), ("unknown", [0, 1, 2]))
        self.assertIn("Write a key", advice_of(answer))
        self.cluster.apply(1, 1, 2, 3)
        self.assertEqual((self.ask(2)["answer"], self.ask(2)["unchecked"]), ("yes", 0))

    def test_the_open_shards_are_those_of_a_process_that_has_answered_the_roll_call(self) -> None:
        self.cluster.open_shards(3)
        self.restart(3)
        self.cluster.open_shards(3, shards=[1])
        answer = answers_of(self.cluster).open_shards(3)
        self.assertEqual((answer["in_use"], answer["open"]), ([0, 1, 2], [1]))
        self.assertIsNone(answers_of(self.cluster, unheard={3}).open_shards(3)["open"])

    def test_the_fsyncs_of_a_start_are_no_writes(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1])
        self.cluster.write(20, 1, 2, 3)
        self.restart(3)
        self.cluster.write(2, 3)
        self.cluster.wait(30)
        self.assertEqual(self.ask(2)["answer"], "unknown")
        self.cluster.write(2, 1, 2, 3)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_shards_without_writes_block_nothing(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1])
        self.restart(3)
        self.cluster.open_shards(3)
        self.cluster.wait(30)
        self.assertEqual((self.ask(2)["answer"], self.ask(2)["unchecked"]), ("yes", 3))

    def test_such_a_shard_needs_proof_from_another_one_that_can_give_it(self) -> None:
        cluster = self.cluster = ScriptedCluster(nodes=5, shards=2, leaders=[3], has_storage=False, voters=3)
        cluster.open_shards(1, 2, 3, shards=[0])
        cluster.open_shards(3, 4, 5, shards=[1])
        cluster.wait(15)
        cluster.send(*(cluster.applied(node, 1) for node in (3, 4, 5)))
        cluster.wait(2)
        self.restart(3)
        cluster.open_shards(3)
        cluster.send(cluster.election(2, 0, 2), cluster.election(4, 1, 2))
        cluster.wait(30)
        self.assertEqual(self.ask(1)["reason"], "Node 3 has not shown in any shard that it has caught up.")
        cluster.send(*(cluster.applied(node, 1) for node in (3, 4, 5)))
        self.assertEqual((self.ask(1)["answer"], self.ask(1)["unchecked"]), ("yes", 1))

    def restart_daemon_without_its_log(self) -> None:
        """The nodes return, and restate their elections."""
        cluster = self.cluster
        cluster.restart_daemon(has_log=False)
        for node in cluster.nodes:
            cluster.resume(node)
        cluster.open_shards(1, 2, 3)
        cluster.send(*(cluster.election(1, shard, 1, age_ms=5_000) for shard in cluster.shards))

    def test_a_daemon_that_has_missed_the_writes_of_a_running_replica_asks_for_none(self) -> None:
        cluster = self.cluster
        self.restart_daemon_without_its_log()
        cluster.wait(5)
        self.restart(3)
        cluster.open_shards(3)
        cluster.apply(1, 3)
        cluster.wait(30)
        self.assertEqual(self.ask(1)["answer"], "yes")

    def test_it_asks_for_those_that_the_leader_has_made_since(self) -> None:
        cluster = self.cluster
        self.restart_daemon_without_its_log()
        cluster.apply(30, 1, 2)
        self.assertIn("Node 3 has stored no write", self.ask(2)["reason"])

    def test_writes_count_that_arrive_with_the_first_report_of_a_replica(self) -> None:
        cluster = self.cluster
        self.restart(3)
        cluster.send(*(cluster.applied(3, shard, age_ms=2_000) for shard in cluster.shards))
        cluster.wait(30)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_a_yes_does_not_warn_of_the_silence_of_a_node_that_is_back_from_its_restart(self) -> None:
        self.cluster.request(BeginSilence(id="2", by="Ben", duration_ms=300_000, nodes=(2,)))
        self.cluster.request(BeginSilence(id="3", by="Ana", duration_ms=300_000, nodes=(3,)))
        self.assertIn("Node 3 is silenced", advice_of(self.ask(2)))
        self.restart(3)
        self.cluster.apply(25, 1, 2, 3)
        answer = self.ask(2)
        self.assertEqual(answer["silences"], [])
        self.assertNotIn("silenced", advice_of(answer))
        self.cluster.request(BeginSilence(id="again", by="Ben", duration_ms=300_000, nodes=(3,)))
        self.assertIn("Node 3 is silenced", advice_of(self.ask(2)))


class MoveTests(AskingTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(nodes=4, shards=1, leaders=[1], has_storage=False, voters=3)
        self.cluster.write(20, 1, 2, 3)

    def step(self, kind: str, **fields: object) -> None:
        self.cluster.send(self.cluster.event(f"Shard.{kind}", 1, shard=0), **fields)

    def assert_moving(self) -> None:
        answer = self.ask(2)
        self.assertEqual((answer["answer"], answer["reason"]), ("no", "A replica of shard 0 is moving."))

    def test_it_blocks_from_the_snapshot_until_the_new_replica_works(self) -> None:
        self.step("Plan")
        self.assertEqual(self.ask(2)["answer"], "yes")
        for kind in ("SnapshotStart", "SnapshotDone", "Cutover"):
            self.step(kind)
            self.assert_moving()
        self.cluster.wait(60)
        self.assert_moving()
        self.cluster.write(2, 1, 2, 4)
        self.assertEqual(self.ask(2)["answer"], "no")
        self.cluster.write(20, 1, 2, 4)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_it_counts_as_given_up_10_minutes_after_its_last_step(self) -> None:
        self.step("SnapshotStart")
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3, 4)
        self.cluster.wait(590)
        self.assert_moving()
        self.cluster.wait(5)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_a_copy_in_place_ends_when_all_replicas_have_stayed(self) -> None:
        self.cluster = ScriptedCluster(shards=1)
        self.cluster.write(20, 1, 2, 3)
        for kind in ("SnapshotStart", "SnapshotDone", "Cutover"):
            self.step(kind)
        self.assert_moving()
        self.cluster.write(5, 1, 2, 3)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_a_restated_cutover_blocks_nothing(self) -> None:
        self.step("Cutover", restated=True)
        self.assertEqual(self.ask(2)["answer"], "yes")

    def test_a_replica_with_a_fault_may_be_stopped_meanwhile(self) -> None:
        self.step("SnapshotStart")
        self.cluster.fall_silent(3)
        self.assertEqual(self.ask(3)["answer"], "yes")


class RecordedTests(ScriptedTests):
    def play(self, name: str) -> AskedRecording:
        recording = AskedRecording(f"restarts/{name}")
        self.addCleanup(recording.end)
        return recording

    def test_a_node_that_has_applied_its_old_writes_counts(self) -> None:
        answer = self.play("repaired-idle").ask(64.5, "node1")
        self.assertEqual((answer["answer"], answer["unchecked"]), ("yes", 0))

    def test_a_node_that_applies_none_never_does(self) -> None:
        recording = self.play("unrepaired-idle")
        self.assertEqual({recording.ask(at_s, "node1")["answer"] for at_s in range(66, 100, 4)} - {"unknown"}, {"no"})

    def test_the_advice_allows_to_stop_the_cause_of_an_outage(self) -> None:
        answer = self.play("slow-link").ask(283, "node0")
        self.assertEqual(answer["answer"], "no")
        self.assertEqual(
            advice_of(answer),
            "If node 0 causes this, as by a slow link, stopping it can help: the other replicas have"
            " caught up, and are a majority. If another node causes it, this stop makes it worse.",
        )
