"""Whether nodes may be stopped: ``stop_answers`` and ``verdicts.stops``, with roll calls in simulated time."""

import gc
import time
from collections.abc import Iterable
from itertools import pairwise

from twisted.trial.unittest import SynchronousTestCase

from tests.support.durations import record_duration
from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.folds.stop_answers import advice_of, answers_of
from tests.support.sim.daemon import Simulation
from tests.support.sim.stop_questions import SimulatedQuestions
from tests.support.stories.draw import draw_story
from tests.support.stories.rolling_restart import DOWN_S, harmful_restarts, play_with_restarts
from tests.support.stories.story import Fault, Kind, Span, Story
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.diagnosis.verdicts.stops.open_shards import open_on
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.requests import BeginSilence
from vizd.messages.stops import OkToStop
from vizd.sim.model import context
from vizd.sim.scenarios.probes import report_probes_and_counters

CONDITIONS = (
    'NoriKV can lose keys in a restart. Have all repairs of "Prepare NoriKV" in the manual, stay below its limit of'
    " missed writes, send SIGTERM and not SIGINT, and keep the data directory."
)


class SimulatedTests(SynchronousTestCase):
    def start(self, scenario: str = "healthy", *, has_probes: bool = True, seconds: int = 35) -> None:
        self.patch(context, "_MIN_MOVE_MS", 10**9)  # A move blocks a stop.
        self.simulation = Simulation(scenario, 60, tick_ms=250, nodes=3, shards=6)
        self.addCleanup(self.simulation.end)
        self.parts = self.simulation.cluster.parts
        if has_probes:
            self.parts.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report_probes_and_counters)
        self.ask = SimulatedQuestions(self.simulation.run(seconds)).answer

    def seconds_until_yes(self, node: int) -> float:
        from_ms = self.simulation.now_ms
        while self.ask(node)["answer"] != "yes":
            self.assertLess(self.simulation.now_ms - from_ms, 120_000, self.ask(node))
        return (self.simulation.now_ms - from_ms) / 1_000

    def test_a_healthy_cluster_gets_yes_with_the_number_of_elections(self) -> None:
        self.start()
        asked_ms = self.simulation.now_ms
        answer = self.ask(1)
        leads = sum(group.leader == 1 for group in self.parts.groups)
        self.assertEqual((answer["answer"], answer["leads"], answer["shards"]), ("yes", leads, []))
        self.assertIn(f"{leads} shards will elect another leader", answer["reason"])
        self.assertLessEqual(self.simulation.now_ms - asked_ms, 4_000)

    def test_an_idle_cluster_gets_yes_also_without_probes_and_counters(self) -> None:
        for has_probes in (True, False):
            self.start(has_probes=has_probes)
            self.parts.pause_clients(600_000)
            for seconds in (5, 90):
                self.simulation.run(seconds)
                self.assertEqual(self.ask()["answer"], "yes")

    def test_a_daemon_that_has_just_started_does_not_know(self) -> None:
        self.start(seconds=3)
        self.assertEqual(self.ask(1)["answer"], "unknown")

    def test_two_of_three_can_never_be_stopped(self) -> None:
        self.start()
        answer = self.ask(1, 2)
        self.assertEqual((answer["answer"], answer["can_become_yes"], answer["shards"]), ("no", False, [*range(6)]))

    def test_a_node_that_froze_just_before_the_question_does_not_count(self) -> None:
        self.start(has_probes=False)
        self.parts.pause_clients(600_000)
        self.simulation.run(70)
        self.parts.membership.freeze(2, 60_000)
        answer = self.ask(1)
        self.assertEqual(answer["reason"], "Node 2 sends no data, and has replicas of shards 0, 1, 2, 3, 4 and 5.")

    def test_a_node_that_connects_during_the_question_is_not_called_silent(self) -> None:
        self.start()
        self.parts.membership.crash(2, 21_500)
        self.simulation.run(20)
        self.assertNotIn("sends no data", self.ask(1)["reason"])
        self.assertEqual(self.simulation.folds.cluster.statuses.nodes[2].stream, "talking")

    def test_scripts_that_ask_in_turn_share_their_answers_and_get_them_within_4_s(self) -> None:
        self.start()
        simulation, questions = self.simulation, SimulatedQuestions(self.simulation)
        times_ms: list[tuple[int, int]] = []
        for step in range(40):
            if step < 20:
                asked_ms = simulation.now_ms
                questions.ask([], lambda answer, asked_ms=asked_ms: times_ms.append((asked_ms, answer["at_ms"])))
            simulation.run(0.25)
            questions.advance()
        self.assertEqual(len(times_ms), 20)
        self.assertLessEqual(len({at_ms for _, at_ms in times_ms}), 6)
        self.assertTrue(all(2_000 < at_ms - asked_ms <= 4_000 for asked_ms, at_ms in times_ms), times_ms)

    def test_no_node_is_called_silent_if_the_log_stores_no_reply_in_time(self) -> None:
        self.start()
        questions = SimulatedQuestions(self.simulation)
        answers: list[OkToStop] = []
        questions.ask([1], answers.append)
        for step in range(18):
            (self.simulation.run if step < 4 else self.simulation.stand_still)(0.25)
            questions.advance()
        self.assertEqual([answer["answer"] for answer in answers], ["unknown"])

    def test_without_nodes_it_is_the_worst_answer_and_a_dead_node_may_be_stopped(self) -> None:
        self.start()
        self.parts.membership.crash(2, 60_000)
        self.simulation.run(15)
        answer = self.ask()
        self.assertEqual([each["answer"] for each in answer["nodes"]], ["no", "yes", "no"])
        self.assertEqual((answer["answer"], advice_of(answer)), ("no", "Start node 2 first."))
        self.assertEqual(answer["nodes"][1]["reason"], "The process of node 2 has ended.")

    def test_only_the_node_with_the_fault_may_be_stopped(self) -> None:
        for fault in ("hang_disk", "fill_disk", "freeze"):
            self.start()
            getattr(self.parts.membership, fault)(3, 60_000)
            self.simulation.run(8)
            self.assertEqual([each["answer"] for each in self.ask()["nodes"]], ["no", "no", "yes"], fault)

    def test_yes_comes_10_to_30_s_after_a_restart_in_each_set_up(self) -> None:
        for has_probes, gives_up in ((True, True), (True, False), (False, True), (False, False)):
            self.start(has_probes=has_probes)
            self.parts.membership.swim.gives_up = gives_up
            self.parts.membership.crash(2, 20_000)
            self.simulation.run(20)
            self.assertTrue(10 <= self.seconds_until_yes(1) <= 30)

    def test_a_yes_names_the_silences_of_other_nodes(self) -> None:
        self.start()
        for node in (1, 2):
            self.simulation.submit(BeginSilence(id=str(node), by="Ana", duration_ms=60_000, nodes=(node,)))
        answer = self.ask(1)
        self.assertEqual([silence["nodes"] for silence in answer["silences"]], [[2]])
        self.assertIn("Node 2 is silenced", advice_of(answer))

    def test_a_yes_names_a_silence_of_the_whole_cluster(self) -> None:
        self.start()
        self.simulation.submit(BeginSilence(id="all", by="Ana", duration_ms=60_000))
        answer = self.ask(1)
        self.assertEqual([silence["id"] for silence in answer["silences"]], ["all"])
        self.assertIn("The whole cluster is silenced", advice_of(answer))

    def test_a_lost_write_blocks_no_restart_and_its_advice_is_repeated(self) -> None:
        self.start()
        self.parts.engines[1, 0].write_counter.lose_write()
        self.simulation.run(50)
        self.assertEqual(self.ask(1)["answer"], "yes")
        self.assertIn("Read back the keys that were written to shard 0 on node 1", advice_of(self.ask(1)))
        self.assertEqual(advice_of(self.ask(2)), CONDITIONS)


class ScriptedStopTests(ScriptedTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1])
        self.cluster.write(35, 1, 2, 3)

    def answers(self, *during: Iterable[int]) -> StopAnswers:
        """Ask. :param during: for each second of the question, the node of each fsync in all shards."""
        return answers_of(self.cluster, lambda: [self.cluster.write(1, *nodes) for nodes in during])

    def test_an_answer_in_slices_has_the_time_at_which_its_checks_began(self) -> None:
        answers = self.answers()
        began_ms = self.cluster.folds.cluster.time.now_ms
        next(answers.prepare({1}))
        self.cluster.close(2)
        self.assertEqual((answers.about({1})["at_ms"], answers.about_each["at_ms"]), (began_ms, began_ms))

    def restart_node_3(self) -> None:
        self.cluster.close(3)
        self.cluster.start(3)
        self.cluster.report("Alive", [3], by=[1, 2, 3])

    def test_a_shard_that_a_restarted_node_has_not_opened_is_in_the_way(self) -> None:
        self.restart_node_3()
        self.cluster.write(15, 1, 2, 3, shards=[0])
        answer = self.answers().about({2})
        self.assertEqual((answer["answer"], answer["shards"]), ("no", [1, 2]))
        self.assertIn('Run "vizctl open-shards" for node 3', advice_of(answer))
        self.assertEqual(self.answers().about({3})["answer"], "yes")

    def test_a_shard_that_a_process_reports_only_in_its_first_window_is_open_at_each_instant_of_a_second(self) -> None:
        cluster = self.cluster
        for _ in range(20):
            cluster.close(3)
            cluster._incarnations[3] += 1
            report = cluster.event("Lsm.WritePressureUpdate", 3, owner=1, node=3)
            cluster.send(report, marks=[cluster.mark(3, connected=True)])
            self.assertEqual(open_on(cluster.folds.cluster, 3), {1}, cluster.now_ms)
            cluster.wait(0.95)

    def test_a_process_that_has_waited_for_the_number_of_a_node_is_no_replica(self) -> None:
        twin = PublisherId(3, "other", incarnation=77)
        self.cluster.send(marks=[PublisherMark(twin, first_seq=1, last_seq=0, refused=True)])
        self.cluster.close(3)
        self.cluster._names[3], self.cluster._incarnations[3] = twin.name, twin.incarnation - 1
        self.cluster.start(3)
        self.cluster.write(70, 1, 2, 3)
        self.assertIn("a process of another cluster", self.answers().about({2})["reason"])

    def test_a_shard_that_no_node_has_opened_is_not(self) -> None:
        self.cluster.close(1, 2, 3)
        self.cluster.start(1, 2, 3)
        self.cluster.open_shards(1, 2, 3, shards=[0])
        self.cluster.send(self.cluster.election(1, 0, 1))
        self.cluster.write(35, 1, 2, 3, shards=[0])
        self.assertEqual(self.answers().about({2})["answer"], "yes")

    def test_a_replica_that_stores_old_writes_has_not_caught_up(self) -> None:
        self.restart_node_3()
        self.cluster.write(15, 1, 2, 3)
        catching_up = [1, 2, *[3] * 20]
        self.assertIn("Node 3 has not caught up", self.answers(catching_up, catching_up).about({2})["reason"])
        self.assertEqual(self.answers([1, 2, 3], [1, 2, 3]).about({2})["answer"], "yes")

    def test_a_replica_that_lacks_the_last_writes_has_not_caught_up(self) -> None:
        self.cluster.write(5, 1, 2)
        self.cluster.wait(60)
        self.assertIn("Node 3 has not caught up", self.answers().about({2})["reason"])

    def test_a_replica_that_has_moved_away_is_not_expected_to_catch_up(self) -> None:
        self.cluster.start(4)
        self.cluster.write(12, 1, 2, 4)
        answer = self.answers().about({2})
        self.assertEqual(answer["answer"], "no")
        self.assertIn("A replica of shards 0, 1 and 2 is moving", answer["reason"])

    def test_a_replica_that_moves_away_and_back_has_not_replaced_one_that_is_frozen(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1], voters=3)
        self.cluster.write(35, 1, 2, 3)
        self.cluster.start(4)
        self.cluster.fall_silent(3)
        self.cluster.write(1, 1, 2)
        self.cluster.write(13, 1, 4)
        self.cluster.write(1, 1, 2, 4)
        self.assertEqual(self.cluster.folds.cluster.statuses.shards[0].replicas, (1, 2, 4))
        self.assertEqual(self.answers([1, 2], [1, 2]).about({2})["answer"], "unknown")
        self.cluster.write(10, 1, 2, 4)
        self.assertEqual(self.answers().about({2})["answer"], "yes")

    def test_each_yes_for_a_running_node_has_the_conditions_of_a_restart(self) -> None:
        answers = self.answers()
        self.assertEqual({advice_of(each) for each in (answers.about({1}), answers.about({2}))}, {CONDITIONS})
        self.assertEqual(advice_of(answers.about_each), CONDITIONS)
        self.cluster.kill(3)
        self.assertEqual(advice_of(self.answers().about({3})), "")

    def test_a_shard_that_keeps_electing_has_not_settled(self) -> None:
        self.cluster.send(self.cluster.election(2, 1, 2))
        self.assertEqual(self.answers().about({3})["answer"], "yes")
        self.cluster.send(self.cluster.election(1, 1, 3))
        self.assertEqual(self.answers().about({3})["reason"], "The elections of shard 1 have not settled.")
        self.assertRegex(advice_of(self.answers().about({3})), "^Ask again in 10 s. If node 3 causes this")
        self.cluster.write(11, 1, 2, 3)
        self.assertEqual(self.answers().about({3})["answer"], "yes")

    def test_two_leaders_keep_the_nodes_of_their_shard_running(self) -> None:
        self.cluster.send(self.cluster.election(2, 1, 1))
        self.cluster.write(12, 1, 2, 3)
        answer = self.answers().about({3})
        self.assertEqual((answer["answer"], answer["shards"], answer["can_become_yes"]), ("no", [1], True))
        self.assertIn("copy the data", advice_of(answer))

    def test_a_replica_that_the_daemon_cannot_see_is_a_doubt(self) -> None:
        self.cluster = ScriptedCluster(nodes=2, shards=3, leaders=[1])
        self.cluster.report("Alive", [3], by=[1, 2])
        self.cluster.write(35, 1, 2)
        self.assertEqual([each["answer"] for each in self.answers().about_each["nodes"]], ["unknown"] * 3)

    def test_one_or_two_replicas_can_never_become_yes(self) -> None:
        for nodes in (1, 2):
            self.cluster = ScriptedCluster(nodes=nodes, shards=3)
            self.cluster.write(35, *self.cluster.nodes)
            answer = self.answers().about_each
            self.assertEqual((answer["answer"], answer["can_become_yes"]), ("no", False))

    def test_many_shards_are_checked_in_slices_between_which_a_node_may_be_forgotten(self) -> None:
        self.cluster = ScriptedCluster(shards=300, leaders=[1])
        self.cluster.wait(35)
        answers = self.answers()
        slices = answers.prepare(set())
        next(slices)
        self.cluster.close(3)
        self.cluster.forget(3)
        self.assertGreaterEqual(len(list(slices)), 2)
        self.assertEqual(answers.about({3})["answer"], "unknown")
        self.assertEqual([each["node"] for each in answers.about_each["nodes"]], [1, 2])

    def test_100_nodes_with_1024_shards(self) -> None:
        self.cluster = ScriptedCluster(nodes=100, shards=1_024, has_storage=False)
        for node in self.cluster.nodes:
            self.cluster.open_shards(node, shards=[shard for shard in range(1_024) if (node - 1 - shard) % 100 < 3])
        self.cluster.wait(35)
        started_s = time.process_time()
        answer = self.answers().about_each
        record_duration("ok-to-stop", time.process_time() - started_s)
        self.assertEqual([each["answer"] for each in answer["nodes"]], ["yes"] * 100)

    def test_10240_shards_are_judged_in_short_turns(self) -> None:
        self.cluster = ScriptedCluster(shards=10_240)
        self.cluster.wait(35)
        answers = self.answers()
        # A collection takes longer than a turn, and the daemon limits those itself.
        gc.disable()
        self.addCleanup(gc.enable)
        times_s = [time.process_time(), *(time.process_time() for _ in answers.prepare(set()))]
        answer = answers.about_each
        times_s.append(time.process_time())
        record_duration("ok-to-stop-turn", max(end_s - start_s for start_s, end_s in pairwise(times_s)))
        self.assertEqual((answer["answer"], answer["unchecked"]), ("yes", 10_240))
        self.assertGreaterEqual(len(times_s), 10_240 // 128)


class StoryTests(SynchronousTestCase):
    STORY = Story(1, nodes=3, faults=(Fault(Kind.HANGING_DISK, 60, {3: 110}),), idle=(Span(180, 181),))

    def test_restarts_by_the_recipe_cause_no_outage(self) -> None:
        played = play_with_restarts(self.STORY)
        self.assertEqual({restart.node for restart in played.restarts}, {1, 2, 3})
        self.assertEqual(list(harmful_restarts(self.STORY, played)), [])
        self.assertEqual(played.last_answer["answer"], "yes")

    def test_a_node_that_wakes_up_does_not_stand_in_for_the_replica_that_has_replaced_it(self) -> None:
        story = draw_story(900_089)
        self.assertEqual(list(harmful_restarts(story, play_with_restarts(story))), [])

    def test_restarts_that_ignore_the_answer_do(self) -> None:
        story = Story(1, nodes=3, faults=(), idle=(Span(20 + DOWN_S, 21 + DOWN_S),))
        self.assertTrue(list(harmful_restarts(story, play_with_restarts(story, trusts_answer=False))))
