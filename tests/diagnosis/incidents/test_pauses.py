"""A pause of the daemon changes no story, and an outage has one duration. The judge knows the truth of each story."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.stories.judge import judge
from tests.support.stories.play import play
from tests.support.stories.story import DaemonFault, Fault, Kind, Span, Story
from tests.support.stories.timeline import timeline


class StoryTests(SynchronousTestCase):
    def check(self, story: Story, rings: int) -> None:
        outcome = play(story)
        self.assertEqual(judge(story, outcome), [], timeline(story, outcome))
        self.assertEqual(len(outcome.rings), rings, timeline(story, outcome))

    def test_a_restart_and_two_leaves_in_a_pause_are_no_stop_of_the_whole_cluster(self) -> None:
        faults = Fault(Kind.LEAVE, 10, {2: 22}), Fault(Kind.LEAVE, 26, {1: 95, 3: 95})
        for daemon_fault in DaemonFault.FREEZE, DaemonFault.RESTART:
            self.check(Story(1, 3, faults, downtimes=(Span(20, 45),), daemon_fault=daemon_fault), rings=1)

    def test_a_restart_during_a_stall_rings_once(self) -> None:
        self.check(Story(40489, 5, (Fault(Kind.STALL, 45, {1: 73}),), downtimes=(Span(51, 58),)), rings=1)

    def test_a_few_writes_in_a_stall_do_not_end_an_outage(self) -> None:
        faults = Fault(Kind.STALL, 45, {3: 100}, amount=1), Fault(Kind.FREEZE, 55, {2: 78, 1: 105})
        self.check(Story(72105, 3, faults), rings=2)

    def test_an_outage_includes_the_stall_before_it(self) -> None:
        faults = Fault(Kind.STALL, 45, {2: 70}), Fault(Kind.LEAVE, 53.5, {2: 75, 4: 80})
        self.check(Story(2075, 5, faults), rings=1)

    def test_an_outage_counts_from_the_loss_of_the_majority_and_not_from_a_later_death(self) -> None:
        faults = Fault(Kind.CRASH, 45, {1: 70, 3: 70}), Fault(Kind.CRASH, 47.5, {2: 70})
        self.check(Story(164, 3, faults, downtimes=(Span(48, 49),)), rings=1)

    def test_nodes_that_freeze_while_the_daemon_is_down_get_their_times_and_were_in_no_partition(self) -> None:
        faults = Fault(Kind.CRASH, 45, {4: 95.5}), Fault(Kind.FREEZE, 133.5, {3: 211})
        faults += (Fault(Kind.FREEZE, 146.5, {5: 201.5, 4: 213}),)
        self.check(Story(810204, 5, faults, downtimes=(Span(139.5, 207.5),)), rings=3)

    def test_a_flush_that_fails_pages_although_its_shard_moves_afterwards(self) -> None:
        faults = Fault(Kind.FAILED_FLUSH, 45, {2: 55}), Fault(Kind.FREEZE, 47, {1: 260, 2: 260})
        self.check(Story(1, 3, faults, swim_gives_up=True), rings=2)

    def test_a_full_disk_stops_no_shard_because_other_replicas_have_to_reconnect(self) -> None:
        disk = Fault(Kind.FULL_DISK, 45, {3: 79})
        self.check(Story(3067, 3, (disk,), downtimes=(Span(70, 75),), has_swim=False), rings=1)

    def test_a_second_process_that_connects_for_a_moment_is_no_restart(self) -> None:
        faults = Fault(Kind.FREEZE, 45, {1: 80, 3: 80}), Fault(Kind.BRIEF_TWIN, 60, {2: 63})
        self.check(Story(3057, 5, faults), rings=1)


class PauseTests(SynchronousTestCase):
    def test_nothing_is_called_over_before_the_nodes_have_reconnected(self) -> None:
        cluster = NotifiedCluster()
        cluster.fall_silent(3)
        cluster.report("Confirm", [3], by=[1, 2])
        cluster.replace_leader(3, 1)
        cluster.wait(1)
        cluster.restart_daemon(has_log=True, after_s=70)
        cluster.wait(4)
        cluster.reconnect(1, 2)
        cluster.wait(60)
        self.assertEqual(cluster.kinds(), ["failure"])
        self.assertEqual(cluster.one().title, "Node 3 does not answer.")

    def test_streams_that_publishers_have_given_up_while_the_daemon_was_frozen_are_no_failure(self) -> None:
        cluster = ScriptedCluster()
        cluster.pause_daemon(25)
        cluster.close(*cluster.nodes)
        cluster.wait(8)
        cluster.reconnect(*cluster.nodes)
        cluster.wait(5)
        self.assertEqual(cluster.rules(), set())

    def test_a_short_restart_does_not_count_an_outage_twice(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.close(2, 3)
        cluster.report("Suspect", [2, 3], by=[1])
        cluster.wait(1)
        cluster.restart_daemon(has_log=True, after_s=0.5)
        cluster.wait(1.2)
        cluster.reconnect(1)
        cluster.report("Confirm", [2, 3], by=[1])
        cluster.wait(20)
        self.assertEqual(cluster.one().impact.stops, 1)

    def test_what_happened_while_the_daemon_was_frozen_is_dated_by_the_events(self) -> None:
        for frozen_s in 8, 25:
            cluster = ScriptedCluster(leaders=[1])
            cluster.send(marks=[cluster.mark(node, skew_ms=0) for node in cluster.nodes])
            cluster.apply(3, 1, 2, 3)
            missed_ms = cluster.now_ms + 2_000
            cluster.pause_daemon(frozen_s)
            cluster.send(*(cluster.applied(node, age_ms=cluster.now_ms - missed_ms + 1_500) for node in (1, 2, 3)))
            cluster.close(2, 3)
            for kind in "Suspect", "Confirm":
                cluster.report(kind, [2, 3], by=[1], age_ms=cluster.now_ms - missed_ms)
            cluster.wait(25)
            incident = cluster.one()
            self.assertEqual(incident.from_ms, missed_ms, frozen_s)
            self.assertIn("around 05:46:45 UTC", " ".join(advice.text for advice in incident.advice))

    def test_an_outage_counts_from_the_death_that_has_caused_it_also_while_that_node_returns(self) -> None:
        cluster = ScriptedCluster(leaders=[1])
        cluster.kill(2)
        cluster.wait(3)
        stopped_ms = cluster.now_ms
        cluster.kill(3)
        cluster.wait(7)
        cluster.start(3)
        cluster.wait(0.5)
        cluster.open_shards(3)
        cluster.report("Alive", [3], by=[1])
        cluster.apply(2, 1, 3)
        outage_ms = cluster.one().impact.outage_ms
        self.assertTrue(9_000 <= outage_ms <= cluster.now_ms - stopped_ms, outage_ms)
