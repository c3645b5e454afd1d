"""The promises of the alarm, in stories of faults and repairs. ``python -m bench.alarm`` plays further random ones."""

from dataclasses import replace
from functools import cache
from itertools import count

from twisted.trial.unittest import SynchronousTestCase

from tests.support.stories.draw import draw_story
from tests.support.stories.duties import find_duties
from tests.support.stories.judge import Promise, judge
from tests.support.stories.outcome import Outcome
from tests.support.stories.play import play
from tests.support.stories.story import TAKEOVER_S, DaemonFault, Fault, Kind, OnCall, Silence, Span, Story
from tests.support.stories.timeline import timeline
from vizd.diagnosis.deliveries.failures import Failures
from vizd.diagnosis.incidents.response.faults import SEVERITY
from vizd.diagnosis.incidents.response.known import Known
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.incidents.text import sentences
from vizd.diagnosis.notify import alerts
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.recorder import Recorder
from vizd.diagnosis.verdicts.status import DEAD

SEEDS = (2, 6, 13, 14, 15, 22, 33, 43, 63)


def story_of(*faults: Fault, nodes: int = 3, **fields: object) -> Story:
    return Story(seed=1, nodes=nodes, faults=faults, **fields)


def silence(from_s: float, to_s: float, *nodes: int) -> Silence:
    return Silence(Span(from_s, to_s), frozenset(nodes))


def loses_page(story: Story, outcome: Outcome) -> bool:
    return any(breach.promise is Promise.NO_LOST_PAGE for breach in judge(story, outcome))


class StoryCase(SynchronousTestCase):
    def check(self, story: Story) -> Outcome:
        """Play a story that has to keep all promises."""
        outcome = play(story)
        self.assertEqual(judge(story, outcome), [], timeline(story, outcome))
        return outcome

    def rings(self, story: Story) -> list[str]:
        return [ring.told.title.removeprefix("CRITICAL: ") for ring in self.check(story).rings]


@cache
def played(seed: int) -> tuple[Story, Outcome]:
    story = draw_story(seed)
    return story, play(story)


class RandomTests(SynchronousTestCase):
    def test_all_promises_hold(self) -> None:
        for story, outcome in map(played, SEEDS):
            self.assertEqual(judge(story, outcome), [], timeline(story, outcome))
        ring_counts = {len(outcome.rings) for _, outcome in map(played, SEEDS)}
        self.assertLessEqual({0, 1, 2}, ring_counts)

    def test_a_mute_pager_fails_each_story_that_has_a_duty(self) -> None:
        with_duty = [(story, outcome) for story, outcome in map(played, SEEDS) if find_duties(story, outcome)]
        self.assertGreaterEqual(3 * len(with_duty), 2 * len(SEEDS))
        for story, outcome in with_duty:
            self.assertTrue(loses_page(story, replace(outcome, rings=[])), timeline(story, outcome))

    def test_no_ring_can_be_deleted_that_alone_meets_a_duty(self) -> None:
        needed_count = 0
        for story, outcome in map(played, SEEDS):
            rings_by_duty = [list(filter(duty.is_met_by, outcome.rings)) for duty in find_duties(story, outcome)]
            for ring in outcome.rings:
                is_needed = [ring] in rings_by_duty
                needed_count += is_needed
                others = [each for each in outcome.rings if each is not ring]
                is_missed = loses_page(story, replace(outcome, rings=others))
                self.assertTrue(is_missed or not is_needed, f"{ring.at_s} s in {timeline(story, outcome)}")
        self.assertGreaterEqual(needed_count, 5)


class PlantedFaultTests(SynchronousTestCase):
    """The judge finds a fault in the daemon for each promise."""

    CRASH = story_of(Fault(Kind.CRASH, 10, {2: 50}))

    def broken(self, story: Story) -> set[Promise]:
        return {breach.promise for breach in judge(story, play(story))}

    def test_without_a_fault(self) -> None:
        self.assertEqual(self.broken(self.CRASH), set())

    def test_a_further_death_that_is_no_news(self) -> None:
        follow = Known.follow
        self.patch(Known, "follow", lambda *arguments: follow(*arguments) & {SEVERITY})
        story = story_of(Fault(Kind.CRASH, 10, {2: 100}), Fault(Kind.CRASH, 50, {3: 100}))
        self.assertIn(Promise.NO_LOST_PAGE, self.broken(story))

    def test_a_setback_without_a_failure(self) -> None:
        ticks = count()
        follow = Notice.follow

        def follow_forgetfully(notice: Notice, *arguments: object) -> None:
            if next(ticks) == 30:
                notice.known.faults = frozenset()
            follow(notice, *arguments)

        self.patch(Notice, "follow", follow_forgetfully)
        self.assertEqual(self.broken(self.CRASH), {Promise.NO_NEEDLESS_PAGE})

    def test_a_silence_that_covers_no_node(self) -> None:
        self.patch(Silenced, "by", lambda _: Silenced())
        self.assertEqual(self.broken(replace(self.CRASH, silences=(silence(5, 70, 2),))), {Promise.SILENT_WORK})

    def test_an_end_that_closes_nothing(self) -> None:
        self.patch(alerts._PagerAlerts, "to_close", lambda *_: [])
        self.assertEqual(self.broken(self.CRASH), {Promise.EACH_ALERT_CLOSES})

    def test_a_failing_pager_that_nobody_reports(self) -> None:
        story = replace(self.CRASH, failing_receivers={"second pager": Span(5, 70)})
        self.assertEqual(self.broken(story), set())
        self.patch(Failures, "due_reports", lambda *_: [])
        self.assertEqual(self.broken(story), {Promise.NO_LOST_PAGE})

    def test_a_history_that_lacks_the_messages(self) -> None:
        self.patch(Recorder, "record_attempt", lambda *_: None)
        self.assertEqual(self.broken(self.CRASH), {Promise.NO_FALSE_STATEMENT})

    def test_a_title_that_blames_the_network(self) -> None:
        self.patch(sentences, "_PAST_TEMPLATES", {**sentences._PAST_TEMPLATES, DEAD: "{node} could not reach others"})
        self.assertEqual(self.broken(self.CRASH), {Promise.NO_FALSE_STATEMENT})


class OneFaultTests(StoryCase):
    def test_a_freeze_rings_once_and_does_not_blame_the_network(self) -> None:
        outcome = self.check(story_of(Fault(Kind.FREEZE, 20, {2: 50})))
        self.assertEqual(len(outcome.rings), 1)
        self.assertNotRegex(" ".join(told.text for told in outcome.chat), "reach|network|partition")

    def test_nodes_that_boot_one_by_one_do_not_ring(self) -> None:
        power_cut = Fault(Kind.CRASH, 20, {1: 60, 2: 75, 3: 90})
        self.assertEqual(len(self.rings(story_of(power_cut, has_seeds=True))), 1)

    def test_a_stall_rings_although_a_write_ends_each_second(self) -> None:
        self.assertEqual(len(self.rings(story_of(Fault(Kind.STALL, 20, {2: 45}, amount=1)))), 1)

    def test_a_short_stall_is_quiet(self) -> None:
        self.assertEqual(self.rings(story_of(Fault(Kind.STALL, 20, {2: 20.5}, amount=1))), [])

    def test_shards_that_stall_one_after_the_other_ring_once(self) -> None:
        on_call = OnCall(after_s=1, for_s=23)
        faults = Fault(Kind.STALL, 45, {1: 106}), Fault(Kind.HANGING_DISK, 67.5, {2: 89.5})
        self.check(Story(1013, 5, faults, downtimes=(Span(88.5, 137.5),), idle=(Span(99.5, 159),), on_call=on_call))
        leaves = Fault(Kind.LEAVE, 53.5, {2: 111, 4: 124}), Fault(Kind.LEAVE, 127.5, {3: 130})
        faults = Fault(Kind.STALL, 45, {2: 103}), *leaves
        self.check(Story(2075, 5, faults, idle=(Span(112.5, 335),), has_seeds=True, on_call=on_call))
        faults = Fault(Kind.STALL, 45, {4: 54.5}), Fault(Kind.STALL, 47, {1: 49.5}), Fault(Kind.STALL, 75, {1: 112.5})
        self.check(Story(10137, 4, faults, silences=(silence(73, 82),), idle=(Span(46.5, 92),), on_call=on_call))

    def test_an_outage_rings_once_although_it_joins_the_incident_of_an_earlier_one(self) -> None:
        disks = Fault(Kind.HANGING_DISK, 45, {2: 47.5, 5: 47.5}), Fault(Kind.HANGING_DISK, 77, {1: 108, 5: 108})
        faults = *disks, Fault(Kind.STALL, 100, {2: 155.5})
        self.check(Story(10431, 5, faults, silences=(silence(98, 189.5, 2),), has_swim=False))

    def test_the_repair_of_an_outage_of_two_incidents_does_not_ring(self) -> None:
        story = story_of(Fault(Kind.CRASH, 10, {2: 90}), Fault(Kind.PARTITION, 47, {1: 70}))
        self.assertEqual(len(self.rings(story)), 2)

    def test_an_outage_goes_on_when_its_frozen_replica_is_noticed(self) -> None:
        faults = Fault(Kind.PARTITION, 10, {1: 60}), Fault(Kind.FREEZE, 12.5, {2: 60})
        self.check(story_of(*faults, silences=(silence(5, 35),), has_swim=False))

    def test_a_story_lasts_until_its_lost_write_has_to_ring(self) -> None:
        outcome = self.check(story_of(Fault(Kind.LOST_WRITE, 10, {2: 11})))
        self.assertGreaterEqual(outcome.end_s, 55)
        self.assertEqual(len(outcome.rings), 1)

    def test_a_full_disk_rings_once(self) -> None:
        self.assertEqual(self.rings(story_of(Fault(Kind.FULL_DISK, 10, {2: 45}))), ["The disk of node 2 is full."])

    def test_a_failed_flush_rings_once(self) -> None:
        [title] = self.rings(story_of(Fault(Kind.FAILED_FLUSH, 5, {2: 15})))
        self.assertRegex(title, "A flush of shard . on node 2 did not finish")

    def test_a_death_rings_once_however_the_daemon_is_interrupted(self) -> None:
        crash = story_of(Fault(Kind.CRASH, 10, {2: 60}), downtimes=(Span(25, 45),), swim_gives_up=True)
        for daemon_fault in DaemonFault.KILL, DaemonFault.FREEZE:
            self.assertEqual(self.rings(replace(crash, daemon_fault=daemon_fault)), ["Node 2 died."])

    def test_a_takeover_rings_once(self) -> None:
        self.assertEqual(len(self.rings(story_of(Fault(Kind.TAKEOVER, 20, {2: 50}, is_forgotten=True)))), 1)

    def test_a_harmless_partition_stays_quiet_when_the_daemon_restarts(self) -> None:
        story = story_of(Fault(Kind.PARTITION, 10, {2: 70}), nodes=5, downtimes=(Span(40, 47),))
        self.assertEqual(self.rings(story), [])

    def test_the_end_names_the_process_that_has_died(self) -> None:
        outcome = self.check(story_of(Fault(Kind.REPLACEMENT, 10, {2: 40})))
        self.assertEqual(outcome.chat[-1].title, "ENDED: Node 2 died.")

    def test_an_outage_across_a_restart_of_the_daemon_is_not_too_short(self) -> None:
        outcome = self.check(story_of(Fault(Kind.CRASH, 20, {2: 40, 3: 40}), downtimes=(Span(20.5, 27.5),)))
        self.assertRegex(outcome.chat[-1].text, r"for up to 2[0-2] s")

    def test_a_stall_that_begins_while_no_daemon_runs_is_not_too_short(self) -> None:
        outcome = self.check(story_of(Fault(Kind.STALL, 20, {2: 55}, amount=1), downtimes=(Span(10, 30),)))
        self.assertRegex(outcome.chat[-1].text, r"for up to (3[5-9]|4[0-2]) s")

    def test_a_stall_across_a_restart_of_the_daemon_is_not_too_short(self) -> None:
        self.check(Story(30499, 5, (Fault(Kind.STALL, 83.5, {1: 128}),), downtimes=(Span(116, 122),), has_swim=False))

    def test_disks_that_hang_while_no_daemon_and_no_client_runs_are_not_too_short(self) -> None:
        disks = Fault(Kind.HANGING_DISK, 15, {1: 45, 2: 45})
        outcome = self.check(story_of(disks, downtimes=(Span(10, 30),), idle=(Span(5, 50),)))
        self.assertRegex(outcome.chat[-1].text, r"for up to 3[0-9] s")

    def test_a_node_that_freezes_just_after_another_was_in_no_partition(self) -> None:
        self.check(story_of(Fault(Kind.FREEZE, 10, {2: 25}), Fault(Kind.FREEZE, 12, {1: 25}), nodes=5))

    def test_a_freeze_across_a_restart_of_the_daemon_was_no_partition(self) -> None:
        freezes = Fault(Kind.FREEZE, 10, {2: 22}), Fault(Kind.FREEZE, 18, {4: 45})
        self.check(story_of(*freezes, nodes=5, downtimes=(Span(8, 25),)))

    def test_a_crash_beside_a_hanging_disk_rings_once(self) -> None:
        story = story_of(Fault(Kind.HANGING_DISK, 10, {1: 45}), Fault(Kind.CRASH, 25, {2: 45}), has_swim=False)
        self.assertEqual(len(self.rings(story)), 2)

    def test_an_outage_rings_without_swim_if_no_election_follows_the_death_of_a_leader(self) -> None:
        faults = Fault(Kind.PARTITION, 15, {2: 50}), Fault(Kind.CRASH, 17.5, {1: 50})
        self.check(story_of(*faults, has_swim=False))

    def test_so_does_one_whose_leader_steps_down_long_after_a_replica_has_gone(self) -> None:
        faults = Fault(Kind.CRASH, 10, {1: 80}), Fault(Kind.PARTITION, 40, {2: 80})
        self.check(story_of(*faults, has_swim=False))

    def test_the_page_about_a_stall_names_the_disk_that_hangs_beneath_it(self) -> None:
        faults = Fault(Kind.HANGING_DISK, 15, {3: 62}), Fault(Kind.STALL, 17.5, {3: 62})
        self.check(Story(5094, 3, faults, downtimes=(Span(10, 20),)))

    def test_a_second_shard_that_stalls_on_the_same_node_does_not_ring(self) -> None:
        stall = Fault(Kind.STALL, 45, {1: 62}, amount=1)
        self.assertEqual(len(self.rings(Story(5119, 5, (stall,)))), 1)

    def test_good_news_is_not_the_first_to_name_a_disk_that_fails_after_a_stall(self) -> None:
        stall = Fault(Kind.STALL, 10, {3: 80}, amount=1)
        faults = stall, Fault(Kind.FREEZE, 22, {3: 65}), Fault(Kind.HANGING_DISK, 41, {2: 59, 3: 85})
        self.check(story_of(*faults, swim_gives_up=True))

    def test_a_full_disk_that_stops_a_shard_beside_a_stall_rings_once(self) -> None:
        faults = Fault(Kind.STALL, 45, {5: 90}, amount=1), Fault(Kind.FULL_DISK, 79, {3: 90})
        self.assertEqual(len(self.rings(Story(6143, 5, faults))), 2)

    def test_the_page_about_an_outage_names_the_twin_that_has_caused_it(self) -> None:
        faults = Fault(Kind.TWIN, 10, {2: 60}, has_other_name=True), Fault(Kind.CRASH, 15, {1: 60})
        _, second = self.rings(story_of(*faults))
        self.assertIn("node-2t has taken its number", second)

    def test_a_page_names_a_node_that_an_ending_incident_has_reported_before(self) -> None:
        self.check(draw_story(5193))

    def test_an_outage_that_another_incident_has_paged_ends_no_acknowledgement(self) -> None:
        faults = Fault(Kind.TWIN, 45, {3: 117}), Fault(Kind.STALL, 71.5, {1: 129.5})
        self.check(Story(5114, 3, faults, has_seeds=True, on_call=OnCall(after_s=4.5, for_s=1_000)))


class PlannedWorkTests(StoryCase):
    RESTARTS = (Fault(Kind.CRASH, 15, {1: 27}), Fault(Kind.CRASH, 45, {2: 57}), Fault(Kind.CRASH, 75, {3: 87}))
    TAKEOVER = story_of(Fault(Kind.TAKEOVER, 20, {2: 20 + TAKEOVER_S}), silences=(silence(10, 60, 2),))

    def test_a_rolling_restart_is_quiet(self) -> None:
        for length_s in 25, 45:
            silences = tuple(silence(each.at_s - 3, each.at_s - 3 + length_s, *each.nodes) for each in self.RESTARTS)
            self.assertEqual(self.rings(story_of(*self.RESTARTS, silences=silences)), [])

    def test_an_outage_in_a_rolling_restart_rings(self) -> None:
        too_early = (Fault(Kind.CRASH, 15, {1: 60}), Fault(Kind.CRASH, 30, {2: 60}))
        self.assertEqual(len(self.rings(story_of(*too_early, silences=(silence(10, 80, 1), silence(25, 80, 2))))), 1)

    def test_a_node_that_outlasts_its_turn_rings(self) -> None:
        slow_boot = (Fault(Kind.CRASH, 15, {1: 27}), Fault(Kind.CRASH, 45, {2: 110}))
        [title] = self.rings(story_of(*slow_boot, silences=(silence(10, 40, 1), silence(40, 70, 2))))
        self.assertEqual(title, "Node 2 died.")

    def test_work_that_ends_while_no_daemon_runs_is_quiet(self) -> None:
        story = story_of(self.RESTARTS[0], silences=(silence(10, 40, 1),), downtimes=(Span(24, 50),))
        self.assertEqual(self.rings(story), [])

    def test_a_replacement_in_a_silence_is_quiet(self) -> None:
        self.assertEqual(self.rings(self.TAKEOVER), [])

    def test_without_swim_it_is_quiet_only_if_the_old_name_is_forgotten(self) -> None:
        for forgotten_s, ring_count in (45, 0), (100, 1):
            takeover = Fault(Kind.TAKEOVER, 20, {2: forgotten_s}, is_forgotten=True)
            self.assertEqual(len(self.rings(replace(self.TAKEOVER, faults=(takeover,), has_swim=False))), ring_count)
