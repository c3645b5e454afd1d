"""What pages when a node seems to be back or gone, while another fault or a pause of the daemon hides the truth."""

from dataclasses import replace

from tests.support.stories.case import FaultCase
from tests.support.stories.play import play
from tests.support.stories.receivers import CHAT
from tests.support.stories.story import TAKEOVER_S, DaemonFault, Fault, Kind, Silence, Span, Story

_SLOW_STARTS_OF_LEADERS = Fault(Kind.CRASH, 10, {3: 13}), Fault(Kind.LEAVE, 22, {1: 60, 2: 60}, amount=33)


class TwinTests(FaultCase):
    def test_an_outage_that_pages_before_the_confirmation_names_the_twin(self) -> None:
        outcome = self.play(Fault(Kind.TWIN, 5, {2: 45}), Fault(Kind.CRASH, 15, {1: 45}), nodes=5)
        _, outage = self.titles(outcome)
        self.assertIn("a second node 2 has taken its number", outage)
        self.assertEqual(outcome.chat[-1].title, "ENDED: Another process had taken the number of node 2; node 1 died.")

    def test_so_does_one_whose_shards_turn_out_to_be_only_at_risk(self) -> None:
        faults = Fault(Kind.TWIN, 45, {2: 105}), Fault(Kind.FREEZE, 70.5, {3: 105, 4: 105})
        [title] = self.titles(self.play(*faults, nodes=5, seed=84142))
        self.assertIn("a second node 2 has taken its number", title)

    def test_so_does_one_beside_a_full_disk(self) -> None:
        outcome = self.play(Fault(Kind.TWIN, 5, {2: 45}), Fault(Kind.FULL_DISK, 15, {1: 45}))
        _, outage = self.titles(outcome)
        self.assertIn("a second node 2 has taken its number", outage)

    def test_so_does_one_beside_a_start_that_hangs(self) -> None:
        outcome = self.play(Fault(Kind.HANGING_START, 5, {1: 50}), Fault(Kind.TWIN, 6, {2: 50}))
        self.assertIn("a second node 2 has taken its number", outcome.rings[0].told.text)

    def test_an_earlier_loss_does_not_let_its_page_go_out_before_the_outage_is_counted(self) -> None:
        twin = Fault(Kind.TWIN, 47, {6: 90}, has_other_name=True)
        faults = Fault(Kind.LOST_WRITE, 45, {6: 46}), twin, Fault(Kind.FREEZE, 56, {1: 88.5})
        self.assertEqual(len(self.play(*faults, nodes=6, seed=83008).rings), 3)

    def test_a_twin_pages_when_a_node_that_restarts_confirms_the_death(self) -> None:
        unnoticed = Fault(Kind.LEAVE, 5, {4: 10}), Fault(Kind.TWIN, 15, {4: 160})
        faults = *unnoticed, Fault(Kind.CRASH, 110, {3: 112})
        outcome = self.play(*faults, nodes=5, has_seeds=True, swim_gives_up=True)
        self.assertIn("a second node 4 has taken its number", " ".join(self.titles(outcome)))

    def test_the_start_after_a_twin_has_not_hung(self) -> None:
        outcome = self.play(Fault(Kind.TWIN, 5, {2: 100}), Fault(Kind.CRASH, 15, {1: 105}), nodes=5)
        self.assertNotIn("start", outcome.chat[-1].title)

    def test_a_node_that_gets_its_number_back_has_not_restarted(self) -> None:
        faults = Fault(Kind.BRIEF_TWIN, 45, {5: 48}), Fault(Kind.FREEZE, 53.5, {2: 65, 3: 65})
        outcome = self.play(*faults, nodes=5, seed=80202)
        self.assertNotIn("restarted", outcome.chat[-1].title)


class StartTests(FaultCase):
    def test_an_incident_does_not_call_a_start_that_hangs_a_restart(self) -> None:
        outcome = self.play(Fault(Kind.FREEZE, 5, {2: 20}), Fault(Kind.HANGING_START, 18.5, {4: 85}), nodes=7)
        self.assertRegex(outcome.chat[-1].title, "^ENDED: .*its start hung")
        self.assertNotIn("node 4 restarted", " ".join(told.title for told in outcome.chat))

    def test_a_start_that_hangs_pages_although_its_restart_has_joined_a_page_about_another_node(self) -> None:
        faults = Fault(Kind.HANGING_DISK, 45, {3: 85}), Fault(Kind.TWIN, 46.5, {3: 151.5})
        start = Fault(Kind.HANGING_START, 100.5, {2: 170})
        outcome = self.play(*faults, start, nodes=5, seed=85001, silences=(Silence(Span(43, 180), frozenset({3})),))
        self.assertEqual(self.titles(outcome)[-1], "Node 2 is down: its start hangs.")

    def test_a_slow_start_does_not_hide_that_a_further_leave_stops_a_shard(self) -> None:
        leaves = Fault(Kind.LEAVE, 50, {2: 120}, amount=45), Fault(Kind.LEAVE, 82, {1: 120})
        outcome = self.play(Fault(Kind.FREEZE, 35, {5: 120}), *leaves, nodes=5)
        self.assertIn("node 1 has left", self.titles(outcome)[-1])

    def test_a_start_that_hangs_pages_although_its_restart_has_joined_an_incident_without_a_page(self) -> None:
        faults = Fault(Kind.HANGING_START, 5, {5: 70}), Fault(Kind.HANGING_START, 40.5, {6: 105})
        self.assertIn("6", self.titles(self.play(*faults, nodes=6, seed=92060))[-1])

    def test_slow_starts_that_stop_busy_shards_page_without_swim(self) -> None:
        outcome = self.play(*_SLOW_STARTS_OF_LEADERS, has_swim=False)
        self.assertIn("probably take no writes", outcome.rings[0].told.text)

    def test_they_are_quiet_if_the_clients_have_stopped_before(self) -> None:
        outcome = self.play(*_SLOW_STARTS_OF_LEADERS, has_swim=False, idle=(Span(17, 65),))
        self.assertEqual(outcome.rings, [])

    def test_an_outage_pages_without_swim_while_a_start_keeps_failing(self) -> None:
        faults = Fault(Kind.FREEZE, 10, {1: 80}), Fault(Kind.FAILING_START, 40, {2: 80}, amount=1)
        _, outage = self.play(*faults, nodes=5, has_swim=False).rings
        self.assertIn("its start fails", outage.told.text)
        self.assertIn("no writes", outage.told.text)

    def test_a_start_does_not_hang_if_only_a_full_disk_keeps_its_node_from_writing(self) -> None:
        faults = Fault(Kind.FAILING_START, 15, {3: 33.5}, amount=1), Fault(Kind.FULL_DISK, 17, {3: 100})
        titles = [told.title for told in self.play(*faults, has_swim=False).chat]
        self.assertNotRegex(" ".join(titles), "start h[au]ng")

    def test_a_failed_start_is_named_at_once_if_a_disk_has_failed_beside_it(self) -> None:
        faults = Fault(Kind.HANGING_DISK, 5, {3: 45}), Fault(Kind.FAILING_START, 20, {1: 45}, amount=4)
        [named_s] = [ring.at_s for ring in play(Story(1, 3, faults)).rings if "its start fails" in ring.told.title]
        self.assertLess(named_s, 30)


class PauseTests(FaultCase):
    def test_a_move_is_not_checked_while_a_replica_has_not_delivered_its_buffer(self) -> None:
        faults = Fault(Kind.LEAVE, 15.5, {1: 30}), Fault(Kind.LEAVE, 17.5, {2: 30})
        outcome = self.play(*faults, downtimes=(Span(11.5, 15),), seed=2001307)
        self.assertNotIn("may be lost", " ".join(told.text for told in outcome.chat))

    def test_a_takeover_while_the_daemon_is_frozen_is_quiet(self) -> None:
        takeover = Fault(Kind.TAKEOVER, 10, {3: 10 + TAKEOVER_S})
        outcome = self.play(takeover, downtimes=(Span(10.5, 39),), daemon_fault=DaemonFault.FREEZE)
        self.assertEqual(outcome.rings, [])

    def test_a_start_that_begins_to_hang_while_the_daemon_is_frozen_pages(self) -> None:
        start = Fault(Kind.HANGING_START, 10, {3: 100})
        outcome = self.play(start, downtimes=(Span(8, 22),), daemon_fault=DaemonFault.FREEZE)
        self.assertEqual(self.titles(outcome), ["Node 3 is down: its start hangs."])

    def test_a_write_that_is_lost_just_before_the_daemon_freezes_pages(self) -> None:
        for lost_s in 17, 19, 21:
            loss = Fault(Kind.LOST_WRITE, lost_s, {2: lost_s + 1})
            outcome = self.play(loss, downtimes=(Span(lost_s + 4, lost_s + 12),), daemon_fault=DaemonFault.FREEZE)
            self.assertEqual(len(outcome.rings), 1)

    def test_a_death_pages_after_a_false_alarm_about_a_node_that_was_slow_to_reconnect(self) -> None:
        faults = Fault(Kind.STALL, 45, {1: 94}), Fault(Kind.PARTITION, 52.5, {3: 77.5, 4: 77.5})
        outcome = self.play(*faults, Fault(Kind.CRASH, 64.5, {1: 100}), nodes=6, seed=70349, downtimes=(Span(49, 56),))
        self.assertIn("Node 1 died", self.titles(outcome)[-1])

    def test_an_outage_rings_once_if_its_page_goes_out_just_after_a_pause(self) -> None:
        crashes = Fault(Kind.CRASH, 15, {2: 35, 3: 35})
        for fault, pause in (DaemonFault.FREEZE, Span(13, 19.5)), (DaemonFault.RESTART, Span(16.5, 21.5)):
            [ring] = self.play(crashes, downtimes=(pause,), daemon_fault=fault).rings
            self.assertIn("take no writes", ring.told.text)


class FreezeTests(FaultCase):
    def test_a_node_that_was_frozen_is_not_partitioned_afterwards(self) -> None:
        story = Story(1, 3, (Fault(Kind.FREEZE, 10, {2: 30}),), idle=(Span(25, 60),), swim_gives_up=True)
        outcome = play(story, [replace(CHAT, severity="warning")])
        warnings = [told.title for told in outcome.chat if told.title.startswith("WARNING")]
        self.assertEqual(warnings, ["WARNING: Node 2 does not answer."])

    def test_nor_is_it_if_it_continues_while_the_daemon_is_frozen(self) -> None:
        faults = Fault(Kind.FREEZE, 15.5, {2: 33}), Fault(Kind.STALL, 18.5, {1: 50.5}), Fault(Kind.CRASH, 26, {3: 54.5})
        outcome = play(Story(901367, 3, faults, downtimes=(Span(24, 46),), daemon_fault=DaemonFault.FREEZE))
        self.assertIn("ENDED: Node 2 did not answer", " ".join(told.title for told in outcome.chat))

    def test_nor_if_it_has_missed_another_frozen_node_while_the_daemon_was_frozen(self) -> None:
        faults = Fault(Kind.FREEZE, 18.5, {2: 30.5}), Fault(Kind.FREEZE, 20.5, {1: 45})
        story = Story(901196, 3, faults, downtimes=(Span(12, 22),), daemon_fault=DaemonFault.FREEZE)
        outcome = play(replace(story, faults=(Fault(Kind.FULL_DISK, 16, {2: 40}), *faults), idle=(Span(17, 36),)))
        self.assertRegex(outcome.chat[-1].title, "^ENDED: Nodes 1 and 2 did not answer")

    def test_nor_if_a_pause_of_the_daemon_hides_that_it_has_sent_no_data(self) -> None:
        faults = Fault(Kind.FULL_DISK, 15, {4: 50}), Fault(Kind.FREEZE, 16.5, {4: 32.5, 3: 28.5})
        pauses = {"downtimes": (Span(20.5, 37.5),), "idle": (Span(24.5, 56),)}
        outcome = play(Story(2000077, 4, faults, daemon_fault=DaemonFault.KILL, **pauses))
        self.assertRegex(outcome.chat[-1].title, "^ENDED: Nodes 3 and 4 did not answer")

    def test_nor_if_it_has_missed_a_frozen_node_that_has_not_reconnected(self) -> None:
        faults = Fault(Kind.FREEZE, 16, {1: 47}), Fault(Kind.FREEZE, 18.5, {3: 31.5})
        outcome = play(Story(2000130, 3, faults, downtimes=(Span(10, 23),)))
        self.assertRegex(outcome.chat[-1].title, "^ENDED: Nodes 1 and 3 did not answer")

    def test_nor_if_it_has_missed_one_before_its_own_freeze_and_reports_that_late(self) -> None:
        faults = Fault(Kind.FREEZE, 16, {1: 39}), Fault(Kind.FREEZE, 21, {3: 45})
        outcome = play(Story(2002375, 3, faults, downtimes=(Span(17, 38.5),), daemon_fault=DaemonFault.KILL))
        self.assertRegex(outcome.chat[-1].title, "^ENDED: Node 3 did not answer")


class MergeTests(FaultCase):
    def test_an_alert_closes_if_its_incident_joins_one_that_joins_a_third_at_once(self) -> None:
        faults = Fault(Kind.LOST_WRITE, 10, {4: 11}), Fault(Kind.FREEZE, 50.5, dict.fromkeys((1, 2, 4, 5), 70))
        outcome = self.play(*faults, nodes=5, seed=92027, has_swim=False)
        self.assertEqual([ring.is_open(outcome.end_s) for ring in outcome.rings], [True, False, False])


class DiskTests(FaultCase):
    def test_a_shard_has_no_planned_stop_while_a_replica_with_a_full_disk_stays(self) -> None:
        faults = Fault(Kind.FULL_DISK, 10, {1: 70}), Fault(Kind.LEAVE, 30, dict.fromkeys((2, 3, 4, 5), 70))
        _, outage = self.play(*faults, nodes=5).rings
        self.assertIn("no writes", outage.told.text)

    def test_a_disk_that_fills_after_a_stall_has_ended_is_no_late_evidence_of_it(self) -> None:
        earlier = Fault(Kind.LEAVE, 45, {5: 55}), Fault(Kind.STALL, 72.5, {5: 97})
        faults = *earlier, Fault(Kind.HANGING_START, 70.5, {3: 113.5}), Fault(Kind.FULL_DISK, 111, {5: 145})
        self.assertIn("disk of node 5 is full", self.play(*faults, nodes=5, seed=81177).rings[-1].told.text)

    def test_a_full_disk_that_stops_shards_beside_a_failing_start_rings_once(self) -> None:
        faults = Fault(Kind.FAILING_START, 10, {1: 60}, amount=12), Fault(Kind.FULL_DISK, 40, {3: 60})
        self.assertEqual(len(self.play(*faults, seed=92356, has_swim=False).rings), 2)

    def test_a_disk_that_a_page_has_named_does_not_ring_again_after_the_outage(self) -> None:
        faults = Fault(Kind.STALL, 15, {1: 40}), Fault(Kind.HANGING_DISK, 22.5, {3: 54.5})
        pause = {"downtimes": (Span(23.5, 31),), "daemon_fault": DaemonFault.KILL}
        self.assertEqual(len(self.play(*faults, nodes=4, seed=901733, has_swim=False, **pause).rings), 2)

    def test_an_outage_also_names_the_full_disks_that_it_does_not_need(self) -> None:
        [ring] = self.play(Fault(Kind.FULL_DISK, 10, {1: 25, 2: 25, 5: 25}), nodes=7).rings
        self.assertIn("disks of nodes 1, 2 and 5 are full", ring.told.text)
