"""A duration that a message calls a bound is one, by the truth of each story."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.stories.durations import find_wrong_durations
from tests.support.stories.judge import judge
from tests.support.stories.play import Player, play
from tests.support.stories.story import DaemonFault, Fault, Kind, Span, Story
from tests.support.stories.timeline import timeline
from vizd.util.time_units import exact_duration_text, two_units_text, upper_bound_text


class BoundTests(SynchronousTestCase):
    def last_text(self, story: Story) -> str:
        """Play a story that has to keep all promises, and return its last message."""
        outcome = play(story)
        self.assertEqual(judge(story, outcome), [], timeline(story, outcome))
        return f"{outcome.chat[-1].title} {outcome.chat[-1].text}"

    def test_an_upper_bound_is_rounded_up_to_the_unit_that_is_shown(self) -> None:
        durations_ms = 0, 3_001, 4_000, 59_001, 600_001, 7_200_001, 86_400_001
        expected = ["0 s", "4 s", "4 s", "1 min", "11 min", "2 h 1 min", "1 d 1 h"]
        self.assertEqual(list(map(upper_bound_text, durations_ms)), expected)
        self.assertEqual(upper_bound_text(3_001, exact_duration_text), "3.1 s")
        self.assertEqual(upper_bound_text(600_001, two_units_text), "10 min 1 s")

    def test_an_outage_that_begins_just_before_a_pause_of_the_daemon_counts_from_its_last_write(self) -> None:
        disks = Fault(Kind.FULL_DISK, 15, {2: 35, 3: 35})
        self.assertIn("for up to", self.last_text(Story(1, 3, (disks,), downtimes=(Span(17, 22.5),))))

    def test_a_few_writes_of_a_stalled_replica_end_no_outage_while_the_third_one_is_cut_off(self) -> None:
        faults = Fault(Kind.PARTITION, 10, {3: 55}), Fault(Kind.STALL, 15, {2: 50}, amount=1)
        self.assertIn("may have failed", self.last_text(Story(1, 3, faults)))

    def test_nor_do_they_while_the_third_one_is_down_without_swim(self) -> None:
        faults = Fault(Kind.CRASH, 45, {2: 84, 3: 125.5}), Fault(Kind.STALL, 69, {2: 160}, amount=1)
        story = Story(6113, 6, faults, downtimes=(Span(101, 104),), has_swim=False)
        self.assertIn("may have failed", self.last_text(story))

    def test_nor_do_they_while_the_third_one_is_cut_off_from_a_leader_that_has_restarted(self) -> None:
        restarts = Fault(Kind.FAILING_START, 25, {3: 43}, amount=1)
        faults = Fault(Kind.STALL, 15, {1: 65}, amount=1), restarts, Fault(Kind.PARTITION, 35.5, {2: 70})
        self.assertIn("for up to", self.last_text(Story(1, 3, faults, swim_gives_up=True)))

    def test_a_stall_in_a_pause_of_the_daemon_counts_if_a_further_replica_is_down(self) -> None:
        faults = Fault(Kind.CRASH, 45, {4: 120, 7: 120}), Fault(Kind.STALL, 54.5, {6: 117}, amount=1)
        story = Story(70305, 7, faults, downtimes=(Span(35, 83.5),), daemon_fault=DaemonFault.FREEZE)
        self.assertIn("for up to", self.last_text(story))

    def test_an_outage_goes_on_while_no_node_has_opened_its_shards_again(self) -> None:
        faults = Fault(Kind.CRASH, 10, {1: 75}), Fault(Kind.LEAVE, 20, {2: 65, 3: 65}, amount=30)
        self.assertIn("for up to", self.last_text(Story(1, 3, faults)))

    def test_the_backlog_after_a_short_stall_is_no_second_outage(self) -> None:
        self.assertNotIn("times", self.last_text(Story(1, 3, (Fault(Kind.STALL, 15.5, {2: 26}),))))

    def test_an_absence_whose_start_a_pause_of_the_daemon_hides_has_a_lower_bound(self) -> None:
        crash = Fault(Kind.REPLACEMENT, 15, {3: 60})
        story = Story(1, 3, (crash,), downtimes=(Span(10, 35),), has_swim=False, daemon_fault=DaemonFault.FREEZE)
        self.assertIn("sent no data for at least", self.last_text(story))

    def test_so_has_one_of_a_node_whose_last_messages_a_frozen_daemon_reads_late(self) -> None:
        freeze = Fault(Kind.FREEZE, 21.5, {3: 51})
        story = Story(1, 3, (freeze,), downtimes=(Span(20, 32),), has_swim=False, daemon_fault=DaemonFault.FREEZE)
        self.assertIn("sent no data for at least", self.last_text(story))

    def test_the_bound_of_a_freeze_that_has_looked_like_a_partition_starts_before_that_report(self) -> None:
        freeze = Fault(Kind.FREEZE, 15, {1: 60})
        story = Story(81173, 3, (freeze,), downtimes=(Span(20, 45),), idle=(Span(12.5, 100),), swim_gives_up=True)
        outcome = play(replace(story, daemon_fault=DaemonFault.FREEZE))
        self.assertRegex(outcome.chat[-1].title, "did not answer for at most (4[5-9]|5[0-2]) s")


class OverlapTests(SynchronousTestCase):
    """One fault hides the start or the end of the outage that another one causes."""

    def check_bound(self, story: Story) -> None:
        outcome = play(story)
        self.assertRegex(outcome.chat[-1].text, r"Impact: .* for (up to|at most) ")
        self.assertEqual(list(find_wrong_durations(story, outcome)), [], timeline(story, outcome))

    def test_a_crash_hides_that_the_disk_of_its_node_has_hung(self) -> None:
        faults = Fault(Kind.CRASH, 10, {3: 25}), Fault(Kind.HANGING_DISK, 14, {2: 25}), Fault(Kind.CRASH, 17, {2: 25})
        self.check_bound(Story(1, 3, faults))

    def test_a_crash_hides_a_stall_that_has_no_finding_yet(self) -> None:
        faults = Fault(Kind.STALL, 10, {2: 25}, amount=1), Fault(Kind.CRASH, 13.5, {2: 25, 3: 25})
        self.check_bound(Story(1, 3, faults))

    def test_a_stall_has_stopped_its_shard_before_further_ones_stop(self) -> None:
        faults = Fault(Kind.STALL, 14, {2: 35.5}), Fault(Kind.CRASH, 17, {1: 42}), Fault(Kind.FREEZE, 19, {2: 34.5})
        self.check_bound(Story(900862, 3, faults, downtimes=(Span(26.5, 44.5),), daemon_fault=DaemonFault.KILL))

    def test_the_few_writes_of_a_stall_look_like_the_recovery_from_a_freeze(self) -> None:
        faults = (
            Fault(Kind.STALL, 16, {2: 34}, amount=1),
            Fault(Kind.FREEZE, 18.5, {2: 28}),
            Fault(Kind.FREEZE, 20, {1: 35}),
        )
        self.check_bound(Story(900943, 3, faults))

    def test_they_end_no_outage_in_a_pause_of_the_daemon(self) -> None:
        faults = Fault(Kind.STALL, 15, {2: 37}, amount=1), Fault(Kind.FREEZE, 21.5, {1: 48})
        self.check_bound(Story(900884, 3, faults, downtimes=(Span(32.5, 52),), idle=(Span(18, 36),)))

    def test_a_write_after_a_pause_of_the_daemon_does_not_show_that_its_shard_has_worked_in_it(self) -> None:
        disks = Fault(Kind.FULL_DISK, 20.5, {2: 50.5}), Fault(Kind.HANGING_DISK, 20.5, {3: 35})
        faults = Fault(Kind.CRASH, 14, {1: 29.5}), *disks, Fault(Kind.CRASH, 22.5, {3: 47.5})
        self.check_bound(Story(900547, 3, faults, downtimes=(Span(16.5, 39.5),), daemon_fault=DaemonFault.FREEZE))

    def test_a_freeze_hides_that_disks_were_full_while_no_daemon_and_no_client_ran(self) -> None:
        faults = Fault(Kind.FULL_DISK, 30, {2: 47, 3: 47}), Fault(Kind.FREEZE, 43, {2: 70, 3: 70})
        self.check_bound(Story(1, 3, faults, downtimes=(Span(12, 49),), idle=(Span(8, 60),)))

    def test_a_stall_has_stopped_its_shard_in_a_pause_of_the_daemon_before_further_ones_stop(self) -> None:
        stall = Fault(Kind.STALL, 14, {1: 31.5}, amount=1)
        faults = stall, Fault(Kind.CRASH, 18.5, {4: 38}), Fault(Kind.PARTITION, 25.5, {3: 41.5})
        self.check_bound(Story(901284, 4, faults, downtimes=(Span(13.5, 22),), daemon_fault=DaemonFault.KILL))

    def test_a_restart_hides_a_stall_with_a_few_writes_long_before_the_outage_is_found(self) -> None:
        crashes = Fault(Kind.CRASH, 20, {1: 33.5, 3: 44}), Fault(Kind.FREEZE, 21.5, {2: 42})
        self.check_bound(Story(900916, 3, (Fault(Kind.STALL, 16, {1: 42.5}, amount=1), *crashes)))

    def stall_without_clients(self, until_s: float) -> Story:
        faults = Fault(Kind.STALL, 15, {1: until_s}, amount=1), Fault(Kind.LEAVE, 20, {3: 35.5})
        pauses = {"downtimes": (Span(29.5, 33.5),), "idle": (Span(20, until_s + 4.5),)}
        return Story(900469, 3, faults, has_swim=False, daemon_fault=DaemonFault.KILL, **pauses)

    def test_a_stall_goes_on_while_no_client_writes(self) -> None:
        self.check_bound(self.stall_without_clients(until_s=50))

    def test_it_has_no_upper_bound_if_the_clients_do_not_return_in_time(self) -> None:
        outcome = play(self.stall_without_clients(until_s=80))
        self.assertRegex(outcome.chat[1].text, "^ENDED.* for at least")

    def test_the_backlog_that_a_stall_ends_without_clients_does_not_end_it(self) -> None:
        faults = Fault(Kind.STALL, 11, {3: 55}, amount=1), Fault(Kind.FREEZE, 44.5, {3: 53})
        self.check_bound(Story(20, 5, faults, idle=(Span(12, 42),)))

    def test_a_stall_from_before_a_pause_of_the_daemon_counts_if_it_ends_just_before_its_shard_is_found(self) -> None:
        faults = (
            Fault(Kind.STALL, 15, {3: 40}),
            Fault(Kind.HANGING_DISK, 22.5, {2: 40}),
            Fault(Kind.CRASH, 24, {2: 37.5}),
        )
        pauses = {"downtimes": (Span(16.5, 25.5),), "idle": (Span(27.5, 61),)}
        self.check_bound(Story(902023, 3, faults, has_swim=False, daemon_fault=DaemonFault.FREEZE, **pauses))

    def test_the_few_writes_of_a_stall_show_no_work_if_they_arrive_before_its_reports(self) -> None:
        stalls = Fault(Kind.STALL, 14.5, {3: 31}, amount=1), Fault(Kind.STALL, 19.5, {2: 41.5})
        faults = *stalls, Fault(Kind.CRASH, 21, {2: 45}), Fault(Kind.FREEZE, 27.5, {1: 45.5})
        self.check_bound(Story(903736, 4, faults, downtimes=(Span(14, 31.5),), daemon_fault=DaemonFault.FREEZE))

    def test_nor_do_they_end_an_outage_in_a_pause_of_the_daemon_before_the_stall_has_a_finding(self) -> None:
        stall = Fault(Kind.STALL, 22.5, {1: 57}, amount=1)
        faults = Fault(Kind.LEAVE, 15, {2: 47}), Fault(Kind.CRASH, 16.5, {3: 30.5}), stall
        story = Story(2001344, 3, faults, downtimes=(Span(25, 42.5),), daemon_fault=DaemonFault.FREEZE)
        self.assertEqual(list(find_wrong_durations(story, play(story))), [])

    def test_a_write_that_a_briefly_frozen_daemon_reads_late_counts_by_its_own_time(self) -> None:
        faults = Fault(Kind.FREEZE, 16, {2: 48.5}), Fault(Kind.LEAVE, 16, {1: 37})
        self.check_bound(Story(2000073, 4, faults, downtimes=(Span(14.5, 18),), daemon_fault=DaemonFault.FREEZE))

    def test_a_write_in_a_pause_of_the_daemon_does_not_end_an_outage_that_begins_after_it(self) -> None:
        faults = (
            Fault(Kind.FREEZE, 15.5, {1: 31}),
            Fault(Kind.STALL, 17.5, {2: 31.5}),
            Fault(Kind.FREEZE, 20, {4: 35.5}),
        )
        self.check_bound(Story(2002081, 4, faults, downtimes=(Span(12, 18.5),)))

    def test_a_stall_counts_that_has_stopped_its_shard_until_a_moment_before_the_outage(self) -> None:
        faults = (
            Fault(Kind.STALL, 16, {1: 41}, amount=1),
            Fault(Kind.CRASH, 21, {1: 38}),
            Fault(Kind.CRASH, 23.5, {2: 45}),
        )
        outcome = play(Story(2002001, 3, faults, has_swim=False))
        self.assertEqual(sum(stop.span.length_s for stop in outcome.stops if stop.shard == 0), 20)
        self.assertRegex(outcome.chat[-1].text, "for up to 2[0-5] s")

    def test_it_also_counts_if_its_reports_arrive_after_the_writes_of_the_next_leader(self) -> None:
        stall = Fault(Kind.STALL, 16, {3: 33.5}, amount=1)
        faults = stall, Fault(Kind.FREEZE, 19.5, {3: 43}), Fault(Kind.PARTITION, 22.5, {2: 49})
        outcome = play(Story(2002087, 3, faults, downtimes=(Span(12.5, 29),)))
        self.assertEqual(sum(stop.span.length_s for stop in outcome.stops if stop.shard == 2), 24.5)
        self.assertRegex(outcome.chat[-1].text, "for up to 2[5-9] s")

    def test_so_does_the_stall_of_another_listed_shard_that_ends_before_the_outage_is_found(self) -> None:
        stalls = Fault(Kind.STALL, 14, {1: 42.5}, amount=1), Fault(Kind.STALL, 23.5, {2: 45.5}, amount=1)
        faults = *stalls, Fault(Kind.HANGING_DISK, 19.5, {3: 48.5})
        self.check_bound(Story(905991, 3, faults, downtimes=(Span(11.5, 28.5),), daemon_fault=DaemonFault.KILL))

    def test_a_stall_that_is_found_after_the_recovery_of_the_other_shards_counts(self) -> None:
        stall = Fault(Kind.STALL, 27.5, {3: 52}, amount=1)
        faults = Fault(Kind.CRASH, 15.5, {2: 38.5}), Fault(Kind.PARTITION, 23, {1: 50.5}), stall
        self.check_bound(Story(900534, 3, faults, downtimes=(Span(26, 36),)))

    def test_a_crash_hides_that_the_disk_of_an_idle_node_has_hung(self) -> None:
        faults = Fault(Kind.CRASH, 10, {3: 35}), Fault(Kind.HANGING_DISK, 16, {2: 35}), Fault(Kind.CRASH, 20, {2: 35})
        self.check_bound(Story(1, 3, faults, idle=(Span(5, 34),)))

    def test_the_stall_of_a_follower_does_not_count_while_the_other_replicas_write(self) -> None:
        faults = Fault(Kind.STALL, 10, {1: 60}, amount=1), Fault(Kind.CRASH, 35, {2: 55, 3: 55})
        self.assertRegex(play(Story(4, 3, faults)).chat[-1].text, r"for up to 2[0-9] s")

    def test_a_fault_at_the_end_of_a_long_pause_of_the_daemon_has_a_close_bound(self) -> None:
        for fault in Fault(Kind.CRASH, 60, {2: 100, 3: 100}), Fault(Kind.STALL, 60, {2: 100}, amount=1):
            outcome = play(Story(1, 3, (fault,), downtimes=(Span(15, 70),)))
            self.assertRegex(outcome.chat[-1].text, r"for up to 4\d s")

    def test_a_single_fault_has_a_close_bound(self) -> None:
        for fault in Fault(Kind.CRASH, 15, {2: 35, 3: 35}), Fault(Kind.STALL, 15, {2: 35}):
            self.assertRegex(play(Story(1, 3, (fault,))).chat[-1].text, r"for (up to )?2[0-2] s")


class UnseenStartTests(ScriptedTests):
    def test_an_outage_counts_from_the_pause_of_the_daemon_in_which_its_leader_has_restarted(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.wait(0.5)
        paused_ms = cluster.now_ms
        cluster.restart_daemon(has_log=True, after_s=30)
        cluster.reconnect(1, 3)
        cluster.start(2)
        cluster.open_shards(2)
        cluster.wait(12)
        cluster.replace_leader(2, 1)
        self.assertGreaterEqual(cluster.one().impact.outage_ms, cluster.now_ms - paused_ms - 100)


class OldStallTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=1, leaders=[1])
        self.cluster.apply(15, 1, 2, 3)
        self.stall()
        self.cluster.wait(0.5)

    def stall(self) -> None:
        self.cluster.send(self.cluster.event("Lsm.L0Stall", 1, owner=0, node=1, file_count=13, threshold=12))

    def test_one_that_has_left_no_write_waiting_hides_no_later_recovery(self) -> None:
        cluster = self.cluster
        cluster.apply(1, 1, 2, 3)
        cluster.wait(40)
        cluster.kill(2, 3)
        cluster.wait(18)
        cluster.start(2, 3)
        cluster.open_shards(2, 3)
        cluster.report("Alive", [2, 3], [1])
        cluster.send(cluster.election(1, 0, 2))
        cluster.wait(60)
        self.assertRegex(cluster.one().rest, r"for (up to )?2\d s")

    def test_one_that_no_write_has_followed_does_not_date_a_much_later_stall(self) -> None:
        cluster = self.cluster
        cluster.wait(300)
        for _ in range(20):
            self.stall()
            cluster.wait(1)
        cluster.apply(10, 1, 2, 3)
        self.assertRegex(cluster.all_incidents()[-1].rest, r"for (up to )?2\d s")


class CountTests(SynchronousTestCase):
    def stops(self, story: Story) -> int:
        player = Player(story, receivers=())
        player.play()
        [incident] = player.incidents.between(None, None)
        return incident.impact.stops

    def test_clients_that_pause_just_after_a_recovery_are_no_second_outage(self) -> None:
        freeze = Fault(Kind.FREEZE, 10, {2: 50, 3: 29})
        self.assertEqual(self.stops(Story(1, 3, (freeze,), idle=(Span(31, 55),))), 1)

    def test_nor_is_a_short_risk_of_a_further_shard_during_an_outage(self) -> None:
        faults = Fault(Kind.FULL_DISK, 45, {1: 80, 3: 80}), Fault(Kind.FREEZE, 55.5, {2: 75, 3: 75})
        self.assertEqual(self.stops(Story(81247, 4, faults)), 1)

    def test_a_further_failure_that_puts_shards_at_risk_is_a_second_outage(self) -> None:
        faults = Fault(Kind.CRASH, 10, {2: 45, 3: 17}), Fault(Kind.FREEZE, 25, {3: 45})
        self.assertEqual(self.stops(Story(1, 3, faults)), 2)


class UnknownRecoveryTests(SynchronousTestCase):
    def setUp(self) -> None:
        """Two nodes without Swim have ended and restarted, and have not opened their shards."""
        self.cluster = ScriptedCluster(leaders=[2])
        self.cluster.open_shards(1, 2, 3)
        self.stopped_ms = self.cluster.now_ms
        self.cluster.close(2, 3)
        self.cluster.wait(15)
        self.cluster.start(2, 3)
        self.cluster.wait(20)

    def test_an_outage_without_a_known_end_has_no_upper_bound(self) -> None:
        self.cluster.wait(60)
        incident = self.cluster.one()
        self.assertFalse(incident.open)
        self.assertIn("took no writes for at least", incident.rest)
        self.assertTrue(incident.impact.is_recovery_unknown)
        self.assertEqual(incident.as_of(self.cluster.now_ms + 60_000).impact, incident.impact)

    def test_it_counts_until_the_shards_take_writes(self) -> None:
        stopped_for_ms = self.cluster.now_ms - self.stopped_ms
        self.cluster.open_shards(2, 3)
        self.cluster.replace_leader(2, 1)
        self.cluster.apply(3, 1, 2, 3)
        incident = self.cluster.one()
        self.assertIn("took no writes for up to", incident.rest)
        self.assertGreaterEqual(incident.impact.outage_ms, stopped_for_ms - 100)
