"""The answers about a stop beside a silence, an election storm, an added node, a full disk and missed writes."""

from msgspec.structs import replace

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.folds.stop_answers import advice_of, answers_of
from vizd.diagnosis.verdicts.nodes.voting import added_nodes
from vizd.eventlog.requests import BeginSilence
from vizd.messages.stops import OkToStop


class AdviceTests(ScriptedTests):
    def setUp(self) -> None:
        self.start(nodes=3)

    def start(self, nodes: int, shards: int = 2) -> None:
        self.cluster = ScriptedCluster(nodes, shards, leaders=[1], voters=nodes)
        self.work(20)

    def work(self, seconds: int) -> None:
        self.cluster.apply(seconds, *self.cluster.nodes)

    def ask(self, *nodes: int) -> OkToStop:
        return answers_of(self.cluster).about(set(nodes))

    def each(self) -> list[str]:
        return [each["answer"] for each in answers_of(self.cluster).about_each["nodes"]]

    def restart(self, node: int) -> None:
        self.cluster.close(node)
        self.cluster.start(node)
        self.cluster.open_shards(node)
        self.cluster.report("Alive", [node], by=self.cluster.nodes)


class SilenceTests(AdviceTests):
    def silence(self, *nodes: int, by: str | None = "Ana", reason: str = "") -> None:
        self.cluster.request(BeginSilence(id=str(nodes), by=by, duration_ms=3_600_000, nodes=nodes, reason=reason))

    def test_the_silence_of_another_node_counts_as_its_stop_until_it_has_restarted_and_works(self) -> None:
        self.silence(3, reason="new [disk|disks] for {node}")
        answer = self.ask(2)
        self.assertEqual((answer["answer"], answer["can_become_yes"], answer["shards"]), ("no", True, [0, 1]))
        self.assertEqual(
            answer["reason"],
            "The silence of node 3 by Ana (new [disk|disks] for {node}) counts as a stop, so no further replica of"
            " shards 0 and 1 may be stopped.",
        )
        self.assertEqual(self.each(), ["no", "no", "yes"])
        self.restart(3)
        self.work(5)
        self.assertEqual(self.each()[:2], ["no", "no"])
        self.work(20)
        self.assertEqual(self.each(), ["yes"] * 3)

    def test_it_counts_for_10_minutes(self) -> None:
        self.silence(3, by=None)
        self.cluster.wait(599)
        self.assertRegex(self.ask(2)["reason"], "^The silence of node 3 counts as a stop")
        self.cluster.wait(1)
        self.assertEqual(self.ask(2)["answer"], "yes")
        self.assertIn("Node 3 is silenced, so somebody may be about to stop it", advice_of(self.ask(2)))

    def test_a_node_that_is_silenced_itself_gets_only_a_remark(self) -> None:
        self.silence(3)
        self.silence(2, by="Ben")
        self.assertEqual(self.each(), ["no", "yes", "yes"])
        self.assertIn("Node 3 is silenced", advice_of(self.ask(2)))

    def test_five_voters_can_spare_one_silenced_node_and_not_two(self) -> None:
        self.start(nodes=5)
        self.silence(5)
        self.assertEqual(self.ask(2)["answer"], "yes")
        self.silence(4)
        self.assertEqual(self.ask(2)["answer"], "no")
        self.assertIn("Wait until nodes 4 and 5 have restarted", advice_of(self.ask(2)))

    def test_silenced_nodes_without_a_common_shard_block_nothing(self) -> None:
        cluster = self.cluster = ScriptedCluster(6, shards=2, leaders=[1, 4], has_storage=False, voters=3)
        cluster.open_shards(1, 2, 3, shards=[0])
        cluster.open_shards(4, 5, 6, shards=[1])
        cluster.wait(30)
        self.silence(5, 6)
        self.assertEqual(self.each(), ["yes", "yes", "yes", "no", "yes", "yes"])

    def test_a_process_that_has_ended_may_still_be_stopped(self) -> None:
        self.cluster.kill(2)
        self.silence(3)
        self.assertEqual(self.ask(2)["answer"], "yes")


class StormTests(AdviceTests):
    def storm(self, seconds: int) -> None:
        """Let the shards elect every 3 s, while all replicas apply writes."""
        cluster = self.cluster
        for term in range(2, 2 + seconds // 3):
            cluster.send(*(cluster.election(1 + term % 2, shard, term) for shard in cluster.shards))
            self.work(3)

    def advised_stops(self) -> list[int]:
        return [node for node in self.cluster.nodes if "stopping it can help" in advice_of(self.ask(node))]

    def test_after_a_restart_only_the_stop_of_that_node_is_advised_however_long_the_storm_lasts(self) -> None:
        self.restart(3)
        self.storm(180)
        self.assertEqual(self.advised_stops(), [3])
        self.assertIn("Node 3 has restarted, and may cause this, so stop no other node.", advice_of(self.ask(1)))

    def test_of_several_restarts_the_last_one_counts(self) -> None:
        self.restart(3)
        self.work(25)
        self.restart(2)
        self.storm(30)
        self.assertEqual(self.advised_stops(), [2])

    def test_a_restart_long_before_the_storm_does_not_count(self) -> None:
        self.restart(3)
        self.work(130)
        self.storm(30)
        self.assertEqual(self.advised_stops(), [1, 2, 3])


class AddedNodeTests(AdviceTests):
    REASON = "The members state different numbers of voters: nodes 1, 2 and 3 state 3; node 4 states 4."

    def setUp(self) -> None:
        """As in NoriKV, node 4 opens shard 0, and gets no writes."""
        super().setUp()
        cluster = self.cluster
        cluster.send(marks=[cluster.mark(4, connected=True).with_voters(4)])
        cluster.open_shards(4, shards=[0])
        self.work(30)

    def test_the_answer_names_the_numbers_and_advises_to_stop_that_node(self) -> None:
        answer = self.ask(1)
        self.assertEqual((answer["answer"], answer["reason"]), ("no", self.REASON))
        self.assertRegex(advice_of(answer), "^If you have added a node, stop it")
        self.assertNotIn("open-shards", advice_of(answer))

    def test_nobody_is_told_to_start_it_again(self) -> None:
        self.cluster.kill(4)
        self.work(20)
        advice = " ".join(each.text for each in self.cluster.all_incidents()[-1].advice)
        self.assertIn("Do not start node 4", advice)
        self.assertNotIn("Start node 4", advice)

    def test_no_node_counts_as_added_if_the_cluster_may_need_it(self) -> None:
        member = self.cluster.folds.cluster.members.evidence[1]

        def added(*stated: int) -> set[int]:
            return added_nodes({node: replace(member, voters=voters) for node, voters in enumerate(stated, 1)})

        self.assertEqual(added(3, 3, 3, 4), {4})
        # A longer list of seeds; a node without seeds; shards on three of five nodes; the nodes of a test cluster.
        for stated in (3, 3, 4, 4), (3, 3, 3, 1), (3, 3, 1), (2, 2, 3), (3, 3, 3, 3, 5), (3, 3, 3, 5, 5, 5, 5, 5):
            self.assertEqual(added(*stated), set(), stated)

    def test_its_shards_are_not_opened(self) -> None:
        answers = answers_of(self.cluster)
        self.assertIn("election storm", answers.open_shards(4)["doubt"])
        self.assertEqual((answers.open_shards(4)["in_use"], answers.open_shards(1)["in_use"]), ([], [0, 1]))

    def test_it_may_be_stopped_also_in_the_storm_that_it_causes(self) -> None:
        for term in (2, 3, 4):
            self.cluster.send(self.cluster.election(1 + term % 2, 0, term))
            self.work(2)
        answer = self.ask(4)
        self.assertEqual(answer["answer"], "yes")
        self.assertIn(self.REASON, advice_of(answer))

    def test_the_others_may_be_stopped_once_it_is_forgotten(self) -> None:
        self.cluster.request(BeginSilence(id="4", by="Ana", duration_ms=300_000, nodes=(4,)))
        self.cluster.kill(4)
        self.assertEqual(self.ask(1)["reason"], self.REASON)
        self.cluster.forget(4)
        self.work(15)
        self.assertEqual(self.each(), ["yes"] * 3)
        self.assertEqual(self.ask(1)["silences"], [])


class FullDiskTests(AdviceTests):
    def setUp(self) -> None:
        super().setUp()
        for _ in range(5):
            self.cluster.send(self.cluster.event("Lsm.DiskProbeFailed", 3, node=3, full=True))
            self.work(1)

    def test_its_yes_says_to_free_space_first(self) -> None:
        answer = self.ask(3)
        self.assertEqual(answer["answer"], "yes")
        self.assertRegex(answer["reason"], "^The other replicas work")
        self.assertIn("Free disk space on node 3 first", advice_of(answer))

    def test_so_does_the_advice_to_start_it(self) -> None:
        self.cluster.kill(3)
        self.cluster.wait(30)
        self.assertRegex(advice_of(self.ask(1)), "^Free disk space on node 3 first.* Start node 3 first.$")
        self.assertRegex(advice_of(self.ask(3)), "^Free disk space on node 3 first")


class MissedWritesTests(AdviceTests):
    def setUp(self) -> None:
        """Node 3 is down for 1,500 writes, and gets 1,000 of them."""
        self.start(nodes=3, shards=1)
        self.cluster.kill(3)
        for _ in range(30):
            self.count(50, 1, 2)
        self.cluster.start(3)
        self.cluster.open_shards(3)
        self.cluster.report("Alive", [3], by=self.cluster.nodes)
        self.count(1_000, 3)
        self.cluster.wait(30)

    def count(self, writes: int, *nodes: int) -> None:
        counts = {"writes_begun": writes, "writes_ended": writes}
        self.cluster.send(*(self.cluster.event("Lsm.Operations", n, owner=0, node=n, **counts) for n in nodes))
        self.cluster.wait(0.95)

    def test_until_the_replica_is_in_step_the_answer_is_unknown_and_advises_a_write(self) -> None:
        self.assertEqual(self.each(), ["unknown", "unknown", "yes"])
        self.assertRegex(self.ask(2)["reason"], "^Node 3 has applied fewer writes of shard 0 than the other replicas")
        self.assertIn("write a key", advice_of(self.ask(2)))

    def test_one_that_catches_up_blocks_nothing(self) -> None:
        self.count(500, 3)
        self.work(15)
        self.assertEqual(self.each(), ["yes"] * 3)

    def test_the_finding_ends_a_script_and_no_yes_comes_before_it(self) -> None:
        for _ in range(30):
            self.work(1)
            self.assertNotEqual(self.ask(2)["answer"], "yes")
        self.assertEqual(self.each(), ["no", "no", "yes"])
        for answer in (self.ask(2), answers_of(self.cluster).about_each):
            self.assertEqual((answer["can_become_yes"], answer["shards"]), (False, [0]))
            self.assertRegex(answer["reason"], "^Node 3 has missed writes of shard 0")
            self.assertIn("Stop no other node", advice_of(answer))
